"""The calls that wait for, verify and check the stored copies of files, each with several requests."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from gostore.common.errors import (
    BadRequest,
    Timeout,
    Unavailable,
    Unreachable,
)
from gostore.store.api.results.files import FsCheckReply, FsCheckReport, ScrubReport
from gostore.store.client.transfer.upload import stored_path
from gostore.store.comm.call_constants import PATIENCE_S

if TYPE_CHECKING:
    from gostore.store.client.file_operations import FileOperations

FLUSH_PAUSE_S: Final = 0.1
"""The initial pause between two checks of :func:`flush`, in seconds. It doubles up to ten times this."""


async def flush(fs: FileOperations, path: str, timeout_s: float) -> None:
    """Wait until the files below ``path`` have all their copies. See :meth:`FileOperations.flush`."""
    loop = asyncio.get_running_loop()
    deadline_s = loop.time() + timeout_s
    pause_s = FLUSH_PAUSE_S
    while True:
        # The last check gets a short time to reply, even if the deadline has just passed.
        left_s = max(deadline_s - loop.time(), FLUSH_PAUSE_S)
        reply = await fs._connection().call("fs", "flush", stored_path(path), timeout_s=left_s)
        missing_copies = reply.value
        if not missing_copies:
            return
        if loop.time() + pause_s > deadline_s:
            raise Unavailable(f"{path}: {missing_copies} copies are still missing after {timeout_s:g} s; try again")
        await asyncio.sleep(pause_s)
        pause_s = min(2 * pause_s, 10 * FLUSH_PAUSE_S)


async def scrub(fs: FileOperations) -> ScrubReport:
    """Make each node verify its chunks, page by page. See :meth:`FileOperations.scrub`."""
    summary: ScrubReport = {"checked": 0, "damaged": 0, "unreached": []}
    with suppress(Timeout, Unreachable, Unavailable):  # Then no node is reached below either.
        await fs._connection().refresh(PATIENCE_S)  # A node may have joined a moment ago.
    for node in sorted(fs._connection().members):
        start: str | None = None  # Where the next page begins, or None before the first page.
        while start != "":  # The last page has an empty ``next_start``.
            try:
                page = await fs._ask("scrub", start or "", via=node)
            except Timeout, Unreachable, Unavailable, BadRequest:
                summary["unreached"].append(node)
                break
            summary["checked"] += page["checked"]
            summary["damaged"] += page["damaged"]
            start = page["next_start"]
    try:
        if lost := await fs.lost():
            summary["lost"] = lost
    except (Timeout, Unavailable) as error:
        summary["unknown"] = f"whether files are lost: {error.message}"
    return summary


async def check(fs: FileOperations, *, partial: bool) -> FsCheckReport:
    """Run a consistency check, if possible at a node that reaches all others. See :meth:`FileOperations.check`."""
    connection = fs._connection()
    for first in (None, *connection.members):
        report: FsCheckReply = (await connection.call("fs", "check", bool(partial), first=first)).value
        if not report.pop("cut_link", False):
            break
    return report
