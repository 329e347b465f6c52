"""One side of the tests across systems: ``peer.py ACTION ARGUMENT...`` prints a line of JSON."""

import json
import sys
import time
from pathlib import Path

import gostore as gs
from gostore.experiments.simulation import run_seed
from gostore.sim.machines.trace import Trace, trace_factory

CONTENT = b"\r\n\n\x1a\0\xff" * 50_000


def visit(path: str, signature: str) -> list[str]:
    """Open or create a stored cluster, check the files of earlier visits, add one, and return all their names."""
    with gs.launch(3, path=path, db={"shards": 2}, timeout_s=400) as cluster:
        cluster.fs.write_sync(f"/visits/{signature}", CONTENT)
        names = [entry["name"] for entry in cluster.fs.list_sync("/visits")]
        assert all(cluster.fs.read_sync(f"/visits/{name}") == CONTENT for name in names)
        return names


def join(code: str) -> str:
    student = gs.join(code, name=sys.platform)
    student.fs.write_sync("/hello", CONTENT)
    joined = student.joined
    student.close_sync()
    return "joined" if joined else "left"


def teach(done: str) -> bool:
    """Print the code of a classroom, and check the student's file once the file ``done`` exists."""
    room = gs.classroom(shards=2)
    try:
        print(json.dumps(room.short_code), flush=True)
        deadline = time.monotonic() + 500
        while not Path(done).exists() and time.monotonic() < deadline:
            time.sleep(0.1)
        return room.fs.read_sync("/hello") == CONTENT
    finally:
        room.stop_sync()


def simulate(seed: str, seconds: str, file: str) -> str:
    """Run the store with random faults, write each entry of the trace as a line of a file, and return its hash."""
    with open(file, "w", encoding="utf-8") as lines:
        trace_factory.set(lambda _, hashed: Trace(lambda line: lines.write(f"{line}\n"), hashed=hashed))
        return run_seed(int(seed), seconds=float(seconds)).trace_sha256


print(json.dumps({"visit": visit, "join": join, "teach": teach, "simulate": simulate}[sys.argv[1]](*sys.argv[2:])))
