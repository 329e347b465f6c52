"""``gostore bench fs``: writes and reads of one large file and of many smaller ones, beside SeaweedFS.

Each file is one call, and :data:`IN_FLIGHT` calls run at a time. Rounds alternate between the stores, and use new
content each time, because GoStore deduplicates content that it has already stored. Both keep three copies, in three
processes on this machine. They guarantee different things:

*GoStore* acknowledges a write when a majority has synced its content and its name. It encrypts every packet, and every
holder verifies the content's SHA-256.

*SeaweedFS* has a master, three volume servers and a filer. It is asked to sync each write (``fsync=true``), and
acknowledges it when all three volume servers have the content. The filer keeps the names in one store, which is not
replicated. Nothing is encrypted.
"""

from __future__ import annotations

import asyncio
import io
import os
import statistics
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import AsyncExitStack, ExitStack
from pathlib import Path
from typing import Any, Final

import aiohttp

from gostore.common.errors import Timeout
from gostore.experiments.bench.processes import START_TIMEOUT_S, free_ports, need_program, run_program
from gostore.experiments.bench.result_format import Case, case, check_peers
from gostore.launch import launch
from gostore.store.client.files import FsHandle

COPIES: Final = 3
IN_FLIGHT: Final = 32
FILES: Final = {"128 MiB": (1, 128 * 2**20), "100 files of 1 MiB": (100, 2**20), "1,000 files of 20 kB": (1000, 20_000)}
"""The number and the size of the files of each case."""
QUIET_S: Final = 0.3
"""The pause after a case, in which the replicas finish its work, so that the next case does not pay for it."""


class SeaweedFs:
    """A SeaweedFS cluster on loopback, and its HTTP client."""

    name = "seaweedfs"

    def __init__(self, directory: Path, stack: ExitStack) -> None:
        need_program("weed", "conda install -c conda-forge seaweedfs")
        ports = iter(free_ports(2 * (COPIES + 2)))

        def start(role: str, folder_option: str, *options: str) -> str:
            port, grpc_port = next(ports), next(ports)
            folder = directory / f"{role}{port}"
            addresses = ["-ip=127.0.0.1", "-ip.bind=127.0.0.1", f"-port={port}", f"-port.grpc={grpc_port}"]
            run_program(stack, folder, ["weed", role, *addresses, f"{folder_option}={folder}", *options])
            return f"127.0.0.1:{port}.{grpc_port}"

        master = start("master", "-mdir", "-peers=none", "-telemetry=false", f"-defaultReplication=00{COPIES - 1}")
        for _ in range(COPIES):
            start("volume", "-dir", "-max=20", f"-master={master}")
        filer = start("filer", "-defaultStoreDir", f"-master={master}", f"-localSocket={directory / 'filer.sock'}")
        self._url = f"http://{filer.rpartition('.')[0]}"

    async def connect(self, stack: AsyncExitStack) -> None:
        """Wait until the cluster accepts concurrent writes, which takes longer than for one. Raises ``Timeout``."""
        self._session = await stack.enter_async_context(aiohttp.ClientSession(self._url, raise_for_status=True))
        deadline_s = time.monotonic() + START_TIMEOUT_S
        while True:
            writes = (self.write(f"/ready/{number}", os.urandom(10_000)) for number in range(IN_FLIGHT))
            errors = [error for error in await asyncio.gather(*writes, return_exceptions=True) if error is not None]
            if not errors:
                return
            if time.monotonic() > deadline_s:
                raise Timeout(f"SeaweedFS accepts no writes after {START_TIMEOUT_S:g} s: {errors[0]}")
            await asyncio.sleep(QUIET_S)

    async def write(self, path: str, content: bytes) -> None:
        body = io.BytesIO(content) if len(content) > 2**20 else content  # aiohttp warns of larger bytes.
        async with self._session.put(f"{path}?fsync=true", data=body):
            pass

    async def read(self, path: str) -> bytes:
        async with self._session.get(path) as response:
            return await response.read()


def bench_fs(peers: Sequence[str], *, rounds: int, progress: Callable[[str], None]) -> list[Case]:
    """Run the file system benchmark and return its result rows, as medians of ``rounds`` rounds.

    A row's ``spread`` has GoStore's lowest and highest rate, and ``peer_spread`` those of the peer. Raises
    ``BadRequest`` for an unknown peer, and ``NotSupported`` if it is not installed.
    """
    check_peers(peers, [SeaweedFs.name])
    with tempfile.TemporaryDirectory(prefix="gostore-bench-") as where, ExitStack() as stack:
        peer = SeaweedFs(Path(where), stack) if peers else None
        rates = asyncio.run(_measure(stack.enter_context(launch(COPIES)).fs, peer, rounds, progress))
    cases = []
    for name, by_store in rates.items():
        ours, theirs = by_store["gostore"], by_store.get(SeaweedFs.name)
        peer_rate, peer_name = (statistics.median(theirs), SeaweedFs.name) if theirs else (None, None)
        row = case(name, "MB/s", statistics.median(ours), peer_rate, peer_name, digits=1)
        cases.append(row | {"spread": _spread(ours), "peer_spread": theirs and _spread(theirs)})
    return cases


def _spread(rates: list[float]) -> list[float]:
    return [round(min(rates), 1), round(max(rates), 1)]


async def _measure(
    fs: FsHandle, peer: SeaweedFs | None, rounds: int, progress: Callable[[str], None]
) -> dict[str, dict[str, list[float]]]:
    """Return the rate of each round in MB/s, by case and store."""
    rates: dict[str, dict[str, list[float]]] = {}
    stores: dict[str, FsHandle | SeaweedFs] = {"gostore": fs}
    async with AsyncExitStack() as stack:
        if peer is not None:
            await peer.connect(stack)
            stores[peer.name] = peer
        for number in range(rounds):
            for what, (count, size) in FILES.items():
                files = {f"/{number}/{size}/{index}": os.urandom(size) for index in range(count)}
                for name, store in stores.items():
                    write_s, _ = await _time_calls(store.write, files.items())
                    read_s, contents = await _time_calls(store.read, zip(files))
                    if contents != list(files.values()):
                        raise AssertionError(f"{name} has not returned what was written")
                    for operation, seconds in (("write", write_s), ("read", read_s)):
                        rate = count * size / seconds / 1e6
                        rates.setdefault(f"{operation} {what}", {}).setdefault(name, []).append(rate)
                        progress(f"round {number + 1}, {name}, {operation} {what}: {rate:,.1f} MB/s")
    return rates


async def _time_calls(
    call: Callable[..., Awaitable[Any]], arguments: Iterable[Sequence[Any]]
) -> tuple[float, list[Any]]:
    """Make one call for each of the ``arguments``. Return the seconds that they took, and their results."""
    slots = asyncio.Semaphore(IN_FLIGHT)

    async def call_in_turn(args: Sequence[Any]) -> Any:
        async with slots:
            return await call(*args)

    await asyncio.sleep(QUIET_S)
    started_s = time.perf_counter()
    results = await asyncio.gather(*map(call_in_turn, arguments))
    return time.perf_counter() - started_s, results
