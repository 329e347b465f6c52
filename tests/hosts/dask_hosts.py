"""A dask cluster in network namespaces: the scheduler and notebooks on ``h1``, and workers on ``h2`` to ``h4``."""

from __future__ import annotations

import ast
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import psutil
from jupyter_client import KernelManager

from .conftest import WAIT_S
from .namespaces import Switch

NUMBERS = (1, 2, 3, 4)
WORKERS = ("h2", "h3", "h4")
SCHEDULER = "tcp://10.77.7.1:8786"

CONNECT = f"""
import warnings
import gostore as gs
from distributed import Client
client = Client({SCHEDULER!r}, timeout={WAIT_S})
client.wait_for_workers({len(WORKERS)}, timeout={WAIT_S})
"""

# A machine's clocks, for every Python process that has this file on its path.
SITECUSTOMIZE = """
import time

def skewed(clock):
    # All processes of the machine must agree, so the drift counts from the origin of the real clock.
    real = time.monotonic
    return lambda: clock() + {offset_s} + {drift} * real()

time.time, time.monotonic = skewed(time.time), skewed(time.monotonic)
"""


def wait_for(what: str, condition: Callable[[], object], timeout_s: float = WAIT_S) -> None:
    deadline = time.monotonic() + timeout_s
    while not condition():
        assert time.monotonic() < deadline, f"still waiting for {what} after {timeout_s:g} s"
        time.sleep(0.1)


class DaskHosts(Switch):
    """The hosts and their dask processes. With ``delay_s``, each packet between two workers takes that much longer.

    Each host has its own temporary directory. Call :meth:`start_dask`, and :meth:`close` in any case.
    """

    def __init__(self, root: Path, *, delay_s: float = 0.0) -> None:
        super().__init__(root)
        self._delay_s = delay_s
        self._notebooks: list[Notebook] = []

    def start_dask(self, *, clocks: Mapping[str, tuple[float, float]] | None = None) -> None:
        """Create the hosts. ``clocks`` has the offset and the drift of some of them."""
        if self._delay_s:
            router = Path(__file__).with_name("delay_line.py")
            command = self._inside("sw", sys.executable, str(router), str(self._delay_s), *map(str, NUMBERS))
            process = self._nodes["sw"] = subprocess.Popen(command, stdout=subprocess.PIPE)
            assert process.stdout.readline(), "the router did not start"
        for number in NUMBERS:
            host = self.add(number)
            (self._root / host / "tmp").mkdir(parents=True)
        for host, (offset_s, drift) in (clocks or {}).items():
            (self._root / host / "sitecustomize.py").write_text(SITECUSTOMIZE.format(offset_s=offset_s, drift=drift))
        self._start_dask("h1", "dask_scheduler", "--port", "8786", "--dashboard-address", "127.0.0.1:0")
        for host in WORKERS:
            options = ["--name", host, "--nthreads", "1", "--no-nanny", "--dashboard-address", "127.0.0.1:0"]
            self._start_dask(host, "dask_worker", SCHEDULER, *options)

    def _plug(self, host: str) -> None:
        if self._delay_s:
            self._ip("sw", "link", "set", host, "netns", f"{self._prefix}-{host}", "name", "eth0")
        else:
            super()._plug(host)

    def environment(self, host: str) -> dict[str, str]:
        return {**os.environ, "TMPDIR": str(self._root / host / "tmp"), "PYTHONPATH": str(self._root / host)}

    def _start_dask(self, host: str, program: str, *arguments: str) -> None:
        address = f"10.77.7.{host[1:]}"
        command = [sys.executable, "-m", f"distributed.cli.{program}", *arguments, "--host", address, "--no-dashboard"]
        with open(self._root / f"{host}.log", "ab") as log:
            self._nodes[host] = subprocess.Popen(
                self._inside(host, *command), stdout=subprocess.PIPE, stderr=log, env=self.environment(host),
                cwd=self._root / host,
            )  # fmt: skip

    def signal_dask(self, host: str, number: int) -> None:
        """Send a signal to the worker of a host, or on ``h1`` to the scheduler."""
        self._nodes[host].send_signal(number)

    def signal_all(self, host: str, number: int) -> None:
        """Send a signal to every process of a host."""
        for pid in self._processes(host):
            with suppress(ProcessLookupError):
                os.kill(pid, number)

    def drop_udp(self, host: str, sender: str) -> None:
        """Make the datagrams of one host to another vanish, and leave its TCP connections alone."""
        self._ip(sender, "rule", "add", "to", f"10.77.7.{host[1:]}", "ipproto", "udp", "blackhole")

    def block(self, host: str, other: str, action: str = "add") -> None:
        """Drop all packets between two hosts, or with ``del`` let them pass again."""
        for source, target in [(host, other), (other, host)]:
            self._ip(source, "route", action, "blackhole", f"10.77.7.{target[1:]}")

    def runs_nodes(self, host: str) -> bool:
        """Return whether a supervisor or one of the nodes that it has forked runs on a host."""
        return any("gostore.launch.zygote" in found for found in self.remains(host))

    def notebook(self, first_cell: str = CONNECT) -> Notebook:
        """Start a Jupyter kernel on ``h1``, in which ``client`` is connected to all workers by default."""
        folder = self._root / f"kernel{len(self._notebooks)}"
        folder.mkdir()
        notebook = Notebook(self._inside("h1"), self.environment("h1"), folder)
        self._notebooks.append(notebook)
        notebook.run(first_cell)
        return notebook

    def _processes(self, host: str) -> list[int]:
        listing = subprocess.run(
            ["ip", "netns", "pids", f"{self._prefix}-{host}"], capture_output=True, text=True, check=False
        )
        return [int(pid) for pid in listing.stdout.split()]

    def remains(self, *hosts: str) -> list[str]:
        """Return GoStore's directories on these hosts or on all, and the processes other than dask and kernels."""
        expected = {process.pid for process in self._nodes.values()} | {one.pid for one in self._notebooks}
        found = []
        for host in hosts or ("h1", *WORKERS):
            for pattern in ("gostore*", "dask-*/gostore*", "dask-*/worker-*/gostore*"):  # disks, and supervisors
                found += [str(path) for path in (self._root / host / "tmp").glob(pattern)]
            for pid in set(self._processes(host)) - expected:
                with suppress(psutil.NoSuchProcess):
                    if command := psutil.Process(pid).cmdline():  # It is empty while the kernel removes a process.
                        found.append(f"process {pid} on {host}: {command}")
        return found

    def close(self) -> None:
        for notebook in self._notebooks:
            notebook.close()
        for host in list(self._nodes):
            self.kill(host)
        for host in self._hosts:  # Only this object has started processes in these namespaces.
            self.signal_all(host, signal.SIGKILL)
        super().close()


class Notebook:
    """A Jupyter kernel whose command follows ``prefix``. Unix sockets connect it, which cross network namespaces."""

    def __init__(self, prefix: list[str], environment: dict[str, str], folder: Path) -> None:
        self._manager = KernelManager()
        self._manager.transport = "ipc"
        self._manager.ip = str(folder / "s")
        self._manager.kernel_spec.argv = [*prefix, sys.executable, "-m", "ipykernel", "-f", "{connection_file}"]
        self._manager.start_kernel(env=environment, cwd=str(folder))
        self.pid: int = self._manager.provisioner.pid
        self._client = self._manager.blocking_client()
        self._client.start_channels()
        self._client.wait_for_ready(WAIT_S)

    def run(self, cell: str) -> Any:
        """Run a cell, and return the value of its last line, which must be a literal or None."""
        results = [None]

        def note(message: dict[str, Any]) -> None:
            if message["msg_type"] == "execute_result":
                results.append(ast.literal_eval(message["content"]["data"]["text/plain"]))

        reply = self._client.execute_interactive(cell, timeout=2 * WAIT_S, output_hook=note)["content"]
        assert reply["status"] == "ok", "\n".join(reply["traceback"])
        return results[-1]

    def close(self) -> None:
        self._client.stop_channels()
        self._manager.shutdown_kernel(now=True)
