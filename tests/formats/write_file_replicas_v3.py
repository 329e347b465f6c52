"""Wrote ``file_replicas_v3``, a cluster whose files have several numbers of copies. Do not run it again."""

import json
import shutil
import tempfile
from pathlib import Path

import gostore as gs

TARGET = Path(__file__).with_name("file_replicas_v3")


def write_cluster() -> None:
    settings = {"db": {"shards": 1}, "fs": {"chunk_size_bytes": 4096, "inline_size_bytes_max": 100}}
    with tempfile.TemporaryDirectory() as path:
        with gs.launch(4, path=path, secret="the secret of a sample", **settings) as cluster:
            fs = cluster.fs
            fs.write_sync("/d/usual", b"usual" * 100)
            fs.write_sync("/d/one", b"1" * 4096 + b"one", replicas=1)
            fs.write_sync("/d/two", b"former", keep=1)
            fs.write_sync("/d/two", b"two")
            fs.update_sync("/d/two", replicas=2)
            fs.write_sync("/d/four", b"four", replicas=4)
            fs.write_sync("/d/empty", b"", replicas=7)
            cluster.wait_settled_sync()
            fs.sync_down_sync("/d", TARGET / "backup")
        shutil.copytree(
            path, TARGET / "cluster", ignore=shutil.ignore_patterns("*.log", ".*", "place", "anchor", "lock")
        )
    record = json.loads((TARGET / "cluster" / "cluster.json").read_text("utf-8"))
    del record["place"], record["foreign"]
    for node in record["nodes"].values():
        node["ports"] = {}
    (TARGET / "cluster" / "cluster.json").write_text(json.dumps(record, indent=1), "utf-8")


if __name__ == "__main__":
    write_cluster()
