"""Launches two nodes, pauses one, prints the directory and the process ids as JSON, and waits to be killed."""

import json
import sys

import gostore as gs

cluster = gs.launch(2, db={"shards": 1}, timeout_s=400).start_sync()
pids = cluster.pids()
cluster.nodes["n2"].pause_sync()
print(json.dumps({"root": str(cluster._place.root), "supervisor": cluster._place.process.pid, "nodes": pids}))
sys.stdout.flush()
sys.stdin.readline()
