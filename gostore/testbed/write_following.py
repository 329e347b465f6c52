"""Performs one write while all events are captured, for ``cluster.follow_write``.

If the user gives no value, the write must not change any of the user's data. An existing file is therefore copied to a
temporary name in its directory: the copy has the same chunks and the same shard, so its write takes the same way. A key
is written in a separate container, as the shard depends only on the key.
"""

from __future__ import annotations

import asyncio
import contextlib
import enum
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from gostore.client.remote_keyvalue import RemoteKeyValue
from gostore.client.status.data_health import is_leaderless
from gostore.core.errors import BadRequest, GoStoreError, NotFound, Timeout, Unavailable, Unreachable
from gostore.core.events import EventId, current_cause
from gostore.core.keyvalue import Write
from gostore.testbed.base import check_number
from gostore.testbed.event_capture import EventCapture
from gostore.trace.followed_write import FollowedWrite, WriteEvents
from gostore.trace.journal import Journal
from gostore.trace.write_hops import hops_of

if TYPE_CHECKING:
    from gostore.testbed.store_cluster import Testbed

CONTAINER: Final = "gostore.followed"
"""The container of the keys that are followed without a value."""

SAMPLE_SIZE_BYTES: Final = 20_000
"""The size of a sample file. It exceeds the default of ``fs.inline_size_bytes_max``, so the file has a chunk."""

COPY_SIZE_BYTES_MAX: Final = 3 * 1024 * 1024
"""Of a larger file, only this many bytes are copied. More chunks would add no kind of step."""

WRITE_TIMEOUT_S: Final = 10.0
PREPARE_TIMEOUT_S: Final = 3.0
"""Seconds for each request before and after the followed write, such as reading the original or deleting the copy."""

LAGGING_TIMEOUT_S: Final = 0.3
"""Seconds to wait, after the acknowledgement, for the replicas that were not part of the majority."""


class _Missing(enum.Enum):
    VALUE = enum.auto()

    def __repr__(self) -> str:
        return "<none>"


NO_VALUE: Final = _Missing.VALUE
"""The default of ``value``, as None is a value that an object can have."""


@dataclass(frozen=True, slots=True)
class _Plan:
    """A write to perform: its ``subject`` for captions, a ``note`` for the user, and a ``temporary`` file to delete."""

    subject: str
    write: Callable[[], Awaitable[Any]]
    note: str = ""
    temporary: str = ""


async def follow_write(
    cluster: Testbed, target: str, value: Any, container: str | None, via: str | None, timeout_s: float
) -> FollowedWrite:
    """Perform a write and return its hops; see :meth:`gostore.testbed.store_cluster.Testbed.follow_write`."""
    connection = cluster._connected()
    _check_arguments(cluster, target, value, container, via, timeout_s)
    if container is None and target.startswith("/"):
        plan = await _plan_file(cluster, target, value, via)
    else:
        plan = await _plan_key(cluster, target, value, container, via, timeout_s)
    running = [name for name in cluster.nodes if cluster.process_state(name).answers]
    capture = EventCapture(connection, cluster.events, Journal(cluster._runner), running, cluster._event_buses())
    origin: EventId = ("followed write", id(capture))  # an invented cause that marks the events of this write
    loop = asyncio.get_running_loop()
    async with capture:
        begun_s = loop.time()
        # A task has its own context, so only the write's requests get `origin` as their cause.
        error = await asyncio.ensure_future(_perform(plan, origin, timeout_s))
        duration_s = loop.time() - begun_s
        await capture.flush()
        if error is None:
            await _wait_for_lagging(capture.journal, origin, running)
    events = WriteEvents(capture.journal, origin)
    # An error without any request is raised, unless it only says that the cluster could not be reached.
    if error is not None and not events.requests and not isinstance(error, Timeout | Unavailable | Unreachable):
        raise error  # the client has refused the arguments, so there is nothing to follow
    notes = [plan.note] if plan.note else []
    if plan.temporary:
        notes += await _delete_copy(cluster, plan.temporary, error)
    notes += [f"Steps at {node} may be missing: it {why}." for node, why in capture.unobserved.items()]
    down = [name for name in cluster.nodes if not cluster.process_state(name).answers]
    down_states = {name: str(cluster.process_state(name)) for name in down}
    leaderless = any(map(is_leaderless, cluster._statuses.values()))
    hops = hops_of(
        events, plan.subject, error, duration_s, down_states, shared_clock=cluster.shares_clock, leaderless=leaderless
    )
    return FollowedWrite(plan.subject, hops, error, tuple(notes))


def _check_arguments(
    cluster: Testbed, target: Any, value: Any, container: str | None, via: str | None, timeout_s: float
) -> None:
    """Raise an error if the arguments of ``follow_write`` are invalid, or contradict each other."""
    if not isinstance(target, str) or not target:
        raise BadRequest(f"target = {target!r:.100}: expected a key, or a path that starts with /")
    if via is not None and via not in cluster.nodes:
        raise BadRequest(f"via = {via!r}: this node does not exist; existing nodes: {', '.join(cluster.nodes)}")
    if container is not None and value is NO_VALUE:
        raise BadRequest(f"container = {container!r} needs a value to write; give one, or omit container")
    if container is None and value is not NO_VALUE and not target.startswith("/"):
        raise BadRequest(f"a value for the key {target!r:.100} needs container=...; the path of a file starts with /")
    check_number("timeout_s", timeout_s)


async def _plan_file(cluster: Testbed, path: str, content: Any, via: str | None) -> _Plan:
    """Plan the write of a file. Without ``content``, plan one that changes no existing file."""
    fs = cluster.fs
    if content is not NO_VALUE:
        return _Plan(path, lambda: fs.write(path, content, via=via))
    sample = _sample_content(path)
    try:
        header = await _briefly(fs.header(path))
    except BadRequest:  # the path itself is invalid
        raise
    except GoStoreError as error:
        # if_none_match="*" protects a file that could not be looked up, or that somebody creates meanwhile.
        note = f"{path} could not be looked up; the write has sample content and cannot replace an existing file."
        if isinstance(error, NotFound):
            note = f"{path} did not exist, so the write has sample content."
        return _Plan(path, lambda: fs.write(path, sample, via=via, if_none_match="*"), note)
    if header["type"] == "inode/directory":
        raise BadRequest(f"{path} is a directory; name a file in it")
    return await _plan_copy(cluster, header["path"], header["size"], sample, via)


def _sample_content(path: str) -> bytes:
    """Return :data:`SAMPLE_SIZE_BYTES` of text that tells a reader where the file comes from."""
    line = f"A sample file, written to trace the steps of a write to {path}.\n".encode()
    repetitions = SAMPLE_SIZE_BYTES // len(line) + 1
    return (line * repetitions)[:SAMPLE_SIZE_BYTES]


async def _plan_copy(cluster: Testbed, path: str, size: int, sample: bytes, via: str | None) -> _Plan:
    """Plan the write of a temporary copy beside an existing file, or of ``sample`` if the file cannot be read."""
    fs = cluster.fs
    directory, _, _ = path.rpartition("/")
    copy = f"{directory}/followed-{cluster._connected().env.rng.getrandbits(32):08x}"
    try:
        data = await _briefly(fs.read(path, 0, COPY_SIZE_BYTES_MAX))
        written = "a temporary copy of " + ("it" if len(data) == size else f"its first {len(data):,} bytes")
    except GoStoreError:
        data = sample
        written = "a temporary sample file beside it, because the original could not be read"
    note = f"{path} is unchanged: the steps show the write of {written}."
    return _Plan(f"a copy of {path}", lambda: fs.write(copy, data, via=via, if_none_match="*"), note, copy)


async def _plan_key(
    cluster: Testbed, key: str, value: Any, container: str | None, via: str | None, timeout_s: float
) -> _Plan:
    """Plan the write of a key. Without a ``container``, the key is written in :data:`CONTAINER`."""
    note = ""
    if container is None:
        container = CONTAINER
        note = f"Your objects are unchanged: the key is written in the container {CONTAINER}."
        try:
            await _briefly(cluster.db.create_container(CONTAINER))
        except GoStoreError as error:
            note = f"The container {CONTAINER}, which is used for this write, could not be prepared: {error.message}"
    write = Write("set", container, key, "followed" if value is NO_VALUE else value)
    store = RemoteKeyValue(cluster._connected, via)
    # A commit with its own timeout is not batched with others.
    return _Plan(f"the key {key!r}", lambda: store.commit((), [write], timeout_s=timeout_s), note)


async def _briefly(request: Awaitable[Any], timeout_s: float = PREPARE_TIMEOUT_S) -> Any:
    """Await a request, but raise :class:`Timeout` after ``timeout_s``."""
    try:
        async with asyncio.timeout(timeout_s):
            return await request
    except TimeoutError:
        raise Timeout(f"no answer within {timeout_s:g} s") from None


async def _perform(plan: _Plan, origin: EventId, timeout_s: float) -> GoStoreError | None:
    """Write, with ``origin`` as the cause of the client's requests, and return the error if there is one."""
    current_cause.set(origin)
    try:
        await _briefly(plan.write(), timeout_s)
    except GoStoreError as error:
        return error
    return None


async def _wait_for_lagging(journal: Journal, origin: EventId, running: list[str]) -> None:
    """Wait briefly until every running voter has synced the write's last log entry.

    The write was acknowledged once a majority had it, so the steps of the other replicas may still be missing.
    """
    proposals = WriteEvents(journal, origin).of_kind("entry_proposed")
    if not proposals:  # no Raft group has logged this write
        return
    proposal = proposals[-1]
    running_voters = [node for node in proposal.data["voters"] if node in running]
    with contextlib.suppress(Timeout):  # the first slow replica ends the wait
        for node in running_voters:
            await journal.wait_for(
                "entries_synced", node=node, where=WriteEvents.covers(proposal), since=0, timeout_s=LAGGING_TIMEOUT_S
            )


async def _delete_copy(cluster: Testbed, path: str, error: GoStoreError | None) -> list[str]:
    """Delete the temporary file after a write that ended with ``error``. Return a note if the file may remain."""
    if error is not None and error.definite:  # the file was certainly not created
        return []
    with contextlib.suppress(GoStoreError):
        await _briefly(cluster.fs.delete(path))
        return []
    return [f"The temporary file {path} may remain; you can delete it."]
