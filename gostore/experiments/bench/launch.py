"""``gostore bench launch``: a cluster's startup time, memory and idle CPU use, compared with peers in the same run.

Startup is timed from outside, from starting a fresh interpreter until it reports that it is ready. GoStore is ready
when all members see each other and three replicas have acknowledged one write. Dask's ``LocalCluster`` is ready when
all its workers have joined. Rounds alternate between GoStore and the peer, so that both see the same noise.

Where GoStore forks its nodes, further rows show how it starts with spawn, as it does on Windows and macOS.
"""

from __future__ import annotations

import importlib.util
import json
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any

import psutil

from gostore.common.errors import NotSupported, Unavailable
from gostore.common.system.extras import how_to_install
from gostore.common.system.platforms import LINUX, START_METHOD_VARIABLE, start_method
from gostore.common.system.process.children import start_process
from gostore.experiments.bench.processes import cpu_s
from gostore.experiments.bench.result_format import Case, case, check_peers

START_TIMEOUT_S = 120.0
IDLE_S = 10.0
"""Seconds for which the idle CPU use is measured. A longer time gives a steadier result."""

# Each program prints one JSON line when it is ready, and exits after reading a line from its standard input.
OURS = """
import json, sys
import gostore as gs
with gs.launch({nodes}) as cluster:
    cluster.db.create_container_sync("bench")
    cluster.db.set_sync("bench", "ready", 1)
    print(json.dumps({{"pids": cluster.pids()}}), flush=True)
    sys.stdin.readline()
"""
DASK = """
import json, sys
from dask.distributed import Client, LocalCluster
if __name__ == "__main__":
    options = dict(threads_per_worker=1, dashboard_address=None)
    with LocalCluster(n_workers={nodes}, **options) as cluster, Client(cluster) as client:
        client.wait_for_workers({nodes})
        print(json.dumps({{}}), flush=True)
        sys.stdin.readline()
"""
_MEMORY = "PSS" if LINUX else "USS"

PEERS = {"dask": ("distributed", DASK)}


def bench_launch(peers: Sequence[str], *, rounds: int, progress: Callable[[str], None]) -> list[Case]:
    """Run the startup benchmark and return its result rows.

    Raises ``BadRequest`` for an unknown system in ``peers``, the systems to compare with, and ``NotSupported`` for one
    that is not installed.
    """
    check_peers(peers, PEERS)
    for peer in peers:
        if importlib.util.find_spec(PEERS[peer][0]) is None:
            raise NotSupported(f"--vs {peer}: not installed; {how_to_install('bench')}")
    ours = {"": ""} | ({"spawn": ", spawn"} if start_method() == "fork" else {})
    programs = {method: (OURS, method) for method in ours} | {peer: (PEERS[peer][1], "") for peer in peers}
    samples: dict[str, list[tuple[float, float]]] = {name: [] for name in programs}
    for number in range(rounds):
        for name, (code, method) in programs.items():
            samples[name].append(_time_and_memory(code.format(nodes=5), method))
        times = ", ".join(f"{name or start_method()} {taken[-1][0]:.2f} s" for name, taken in samples.items())
        progress(f"round {number + 1} of {rounds}: {times}")

    def compared(title: str, unit: str, column: int) -> list[Case]:
        median = {name: statistics.median(sample[column] for sample in taken) for name, taken in samples.items()}
        rows: list[Case] = []
        for method, suffix in ours.items():
            with_peers = [_case(title + suffix, unit, median[method], median[peer], peer) for peer in peers]
            rows += with_peers or [_case(title + suffix, unit, median[method])]
        return rows

    cases = compared("5 nodes ready", "s", 0)
    cases.append(_case("20 nodes ready", "s", _time_start(OURS.format(nodes=20))))
    progress("measured the startup of 20 nodes; now measuring memory and idle CPU use")
    memory_mb, idle_percent = _memory_and_idle()
    cases.append(_case(f"memory per node ({_MEMORY}), 5 nodes", "MB", memory_mb))
    cases.append(_case("idle 5 nodes, of one core", "%", idle_percent))
    cases.append(_case("import gostore", "s", statistics.median(_time_import() for _ in range(rounds))))
    return cases + compared(f"memory of all processes ({_MEMORY}), 5 nodes", "MB", 1)


_case = partial(case, digits=3, less_is_better=True)


@contextmanager
def _running(code: str, method: str = "") -> Iterator[tuple[float, dict[str, Any]]]:
    """Run ``code`` in a fresh interpreter, and yield the seconds until it reported readiness and its JSON report.

    ``method`` selects how GoStore starts its nodes. The report gains the interpreter's ``pid``.
    """
    started_s = time.perf_counter()
    process = start_process(
        [sys.executable, "-P", "-c", code],
        env={**os.environ, START_METHOD_VARIABLE: method or start_method()},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )
    assert process.stdout is not None
    line = next((line for line in process.stdout if line.startswith(b"{")), None)
    ready_s = time.perf_counter() - started_s
    if line is None:
        _, errors = process.communicate(timeout=START_TIMEOUT_S)
        raise Unavailable(f"a benchmarked program did not start: {errors.decode(errors='replace').strip()[-500:]}")
    try:
        yield ready_s, {**json.loads(line), "pid": process.pid}
    finally:
        try:
            process.communicate(b"\n", timeout=START_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.communicate()


def _time_start(code: str) -> float:
    with _running(code) as (ready_s, _):
        return ready_s


def _time_and_memory(code: str, method: str = "") -> tuple[float, float]:
    """Return the seconds until a program is ready, and the memory of all its processes at that moment, in MB."""
    with _running(code, method) as (ready_s, report):
        owner = psutil.Process(report["pid"])
        return ready_s, sum(map(_own_bytes, [owner, *owner.children(recursive=True)])) / 1e6


def _memory_and_idle() -> tuple[float, float]:
    """Return a node's mean memory (PSS) in MB, and the CPU use of five idle nodes in percent of one core."""
    with _running(OURS.format(nodes=5)) as (_, report):
        nodes = [psutil.Process(pid) for pid in report["pids"]]
        before = cpu_s(report["pids"])
        started_s = time.perf_counter()
        time.sleep(IDLE_S)
        idle = (cpu_s(report["pids"]) - before) / (time.perf_counter() - started_s)
        memory = statistics.mean(map(_own_bytes, nodes))
    return memory / 1e6, idle * 100


def _own_bytes(process: Any) -> int:
    """Return a process's share of memory: its PSS on Linux. Other systems only report its private memory (USS)."""
    memory = process.memory_full_info()
    return int(memory.pss if LINUX else memory.uss)


def _time_import() -> float:
    """Return the seconds that ``import gostore`` takes, measured inside a fresh interpreter."""
    code = "import time; t = time.perf_counter(); import gostore; print(time.perf_counter() - t)"
    completed = subprocess.run(
        [sys.executable, "-P", "-c", code], capture_output=True, text=True, check=True, timeout=START_TIMEOUT_S
    )
    return float(completed.stdout.splitlines()[-1])
