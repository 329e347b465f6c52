"""A workload of calls on directory trees beside moves, which ``gostore sim --trees`` runs beside the other clients.

Each round writes a new tree of files that have one size and one modification time. During one call on that tree, they
are moved within it, and empty files take their names. A call that returns normally must have seen each of them once.
"""

from __future__ import annotations

import asyncio
import tempfile
from contextlib import ExitStack, suppress
from functools import partial
from itertools import count
from pathlib import Path
from typing import Final

from gostore.common.env_interfaces import Rng
from gostore.common.errors import Conflict, GoStoreError, IncompleteCopy
from gostore.sim.machines import determinism_guard
from gostore.store.client.file_operations import FileOperations
from gostore.store.client.transfer.bounded_tasks import cancel_and_wait, run_all
from gostore.store.client.tree.copy import log
from gostore.store.client.tree.validated_listing import list_directory

CONTENTS: Final = (b"0", b"1", b"2", b"3")
MOVES_MAX: Final = 6
"""The most moves during one call. With many more, the call would give up, which proves nothing."""


class TreeWorkload:
    """A client that works on trees while their files move. ``violations`` and ``counts`` hold the results."""

    def __init__(self, fs: FileOperations, rng: Rng) -> None:
        self._fs = fs
        self._rng = rng
        self._names = count()
        self._excused: tuple[type[GoStoreError], ...] = (GoStoreError,)
        self.violations: list[str] = []
        self.counts = {"tree_calls": 0, "tree_moves": 0}

    async def prepare(self) -> None:
        await self._fs.mkdir("/trees")

    async def run(self, seconds: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while True:
                    await self._play_round()
                    await asyncio.sleep(self._rng.uniform(0.1, 0.5))

    async def finish(self) -> None:
        """Play one round on the settled cluster, so that even a run of lasting faults checks a call.

        Errors propagate, except those with which a call gives up because of the moves.
        """
        self._excused = (Conflict, IncompleteCopy)
        await self._play_round()

    async def _play_round(self) -> None:
        fs = self._fs
        call = self._rng.choice(("copy", "update", "size", "list", "sync_down"))
        top = f"/trees/{next(self._names)}"
        folders = [top] if call == "list" else [f"{top}/a", f"{top}/b/c"]
        places = {self._new_path(folders): content for content in CONTENTS}
        with suppress(*self._excused):
            await run_all(places, lambda path: fs.write(path, places[path], modified_ns=0), len(places))
            mover = asyncio.ensure_future(self._move(places, folders))
            try:
                is_right = await self._check(call, top, mover, places)
            finally:
                await cancel_and_wait([mover])
            self.counts["tree_calls"] += 1
            if not is_right:
                self.violations.append(f"trees: {call} of {top} has missed or repeated a file that was moved")

    def _new_path(self, folders: list[str]) -> str:
        return f"{self._rng.choice(folders)}/{self._rng.choice('az')}{next(self._names)}"

    async def _move(self, places: dict[str, bytes], folders: list[str]) -> bool:
        """Move files to new names. Return whether ``places`` is still known to be true."""
        with suppress(GoStoreError):
            for _ in range(MOVES_MAX):
                path, target = self._rng.choice(list(places)), self._new_path(folders)
                await self._fs.move(path, target)
                places[target] = places.pop(path)
                self.counts["tree_moves"] += 1
                if self._rng.random() < 0.7:
                    await self._fs.write(path, b"")
            return True
        return False

    async def _check(self, call: str, top: str, mover: asyncio.Future[bool], places: dict[str, bytes]) -> bool:
        """Make one call, and return whether its result is right, as far as the mover knows where the files are."""
        fs = self._fs
        if call == "size":
            return await fs.size(top) == len(CONTENTS)
        if call == "list":
            return sum(entry["size"] for entry in await list_directory(fs, top, None, page_limit=2)) == len(CONTENTS)
        if call == "update":
            await fs.update(top, replicas=3)
            return not await mover or all(["replicas" in await fs.header(path) for path in places])
        with determinism_guard.suspended():  # The folder's random name does not affect the run.
            folder = tempfile.TemporaryDirectory()
        with folder as local, ExitStack() as stack:
            log.addFilter(is_shown := lambda record: False)  # Under faults, incomplete downloads are expected.
            stack.callback(log.removeFilter, is_shown)
            sync = partial(fs.sync_down, target=local, delete=True, attributes=False)
            if call == "copy":
                await fs.copy(top, f"{top} copy", recursive=True)
            await sync(f"{top} copy" if call == "copy" else top)
            if not _contents_below(local) >= {*CONTENTS}:
                return False
            if call == "copy" or not await mover:
                return True
            await sync(top)
            replaced, moved, *_ = places
            await fs.move(moved, replaced, overwrite=True)
            await sync(top)
            return _contents_below(local) - {b""} == {*CONTENTS} - {places[replaced]}


def _contents_below(folder: str) -> set[bytes]:
    return {file.read_bytes() for file in Path(folder).rglob("*") if file.is_file()}
