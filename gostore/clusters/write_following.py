"""Performs one write or read while all events are captured, for ``cluster.follow_write`` and ``follow_read``.

If the user gives no value, the write must not change any of the user's data. An existing file is therefore copied to a
temporary name in its directory: the copy has the same chunks and the same shard, so its write takes the same way. A key
is written in a separate container, as the shard depends only on the key.
"""

from __future__ import annotations

from gostore.common.system.lazy import OWN_MODULES

__lazy_modules__ = OWN_MODULES

import asyncio
import contextlib
import enum
import reprlib
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from gostore.clusters.base import check_number
from gostore.clusters.event_capture import EventCapture
from gostore.clusters.journal.followed_write import FollowedRead, FollowedWrite, WriteEvents
from gostore.clusters.journal.journal import Journal
from gostore.clusters.journal.read_hops import ReadNarrator
from gostore.clusters.journal.write_hops import Narrator
from gostore.common.errors import BadRequest, GoStoreError, NotFound, Timeout, Unavailable, Unreachable
from gostore.common.events import EventId, current_cause
from gostore.store.api.keyvalue import LINEARIZABLE, VersionedValue, Write, check_consistency, check_write_level
from gostore.store.client.remote_keyvalue import RemoteKeyValue
from gostore.store.client.status.data_health import is_leaderless

if TYPE_CHECKING:
    from gostore.clusters.store_cluster import Testbed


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

REPAIR_DURATIONS: Final = 4
"""How long to wait for read repair on a slow network, as a multiple of the read's own duration."""


class _Missing(enum.Enum):
    VALUE = enum.auto()

    def __repr__(self) -> str:
        return "<none>"


NO_VALUE: Final = _Missing.VALUE
"""The default of ``value``, as None is a value that an object can have."""


@dataclass(frozen=True, slots=True)
class _Plan:
    """A call to make: its ``subject`` for captions, a ``note`` for the user, and a ``temporary`` file to delete."""

    subject: str
    call: Callable[[], Awaitable[Any]]
    note: str = ""
    temporary: str = ""


@dataclass(frozen=True, slots=True)
class _CapturedCall[N: Narrator]:
    narrator: N
    result: Any
    error: GoStoreError | None
    duration_s: float
    notes: tuple[str, ...]


async def follow_write(
    cluster: Testbed,
    target: str,
    value: Any,
    container: str | None,
    via: str | None,
    timeout_s: float,
    consistency: str | None,
) -> FollowedWrite:
    """Perform a write and return its hops; see :meth:`gostore.clusters.store_cluster.Testbed.follow_write`."""
    _check_arguments(cluster, target, via, timeout_s)
    if container is not None and value is NO_VALUE:
        raise BadRequest(f"container = {container!r} needs a value to write; give one, or omit container")
    if container is None and value is not NO_VALUE and not target.startswith("/"):
        raise BadRequest(f"a value for the key {target!r:.100} needs container=...; the path of a file starts with /")
    if container is None and target.startswith("/"):
        if consistency is not None:
            raise BadRequest(f"consistency = {consistency!r} applies only to a key, not to a file")
        plan = await _plan_file(cluster, target, value, via)
    else:
        plan = await _plan_key(cluster, target, value, container, via, timeout_s, consistency)
    call = await _capture(cluster, plan, Narrator, timeout_s)
    notes = [plan.note] if plan.note else []
    if plan.temporary:
        notes += await _delete_copy(cluster, plan.temporary, call.error)
    hops = call.narrator.tell(call.error, call.duration_s)
    return FollowedWrite(plan.subject, hops, call.error, (*notes, *call.notes))


async def follow_read(
    cluster: Testbed, target: str, container: str | None, consistency: str, via: str | None, timeout_s: float
) -> FollowedRead:
    """Perform a read and return its hops; see :meth:`gostore.clusters.store_cluster.Testbed.follow_read`."""
    _check_arguments(cluster, target, via, timeout_s)
    check_consistency(consistency)
    if container is not None:
        store = RemoteKeyValue(cluster.checked_connection, via)
        read = partial(store.get, container, target, consistency=consistency, timeout_s=timeout_s)
        plan = _Plan(f"the key {target!r}", read)
    elif not target.startswith("/"):
        raise BadRequest(f"the key {target!r:.100} needs container=...; the path of a file starts with /")
    elif consistency != LINEARIZABLE:
        raise BadRequest(f"consistency = {consistency!r} applies only to a key, not to a file")
    else:
        plan = _Plan(target, partial(cluster.fs.read, target, via=via))
    call = await _capture(cluster, plan, ReadNarrator, timeout_s)
    value = call.result
    if isinstance(value, VersionedValue):
        call.narrator.answer = f"the value {reprlib.repr(value.value)}" if value.found else "no value"
        value = value.value
    elif value is not None:
        call.narrator.answer = f"{len(value):,} bytes"
    return FollowedRead(plan.subject, call.narrator.tell(call.error, call.duration_s), call.error, call.notes, value)


async def _capture[N: Narrator](cluster: Testbed, plan: _Plan, narrator: type[N], timeout_s: float) -> _CapturedCall[N]:
    """Make a call while all events are captured."""
    running = [name for name in cluster.member_names if cluster.process_state(name).answers]
    journal = Journal(cluster.runner)
    capture = EventCapture(
        cluster.checked_connection(), cluster.events, journal, running, cluster.queries.event_buses()
    )
    origin: EventId = ("followed write", id(capture))  # an invented cause that marks the events of this call
    leaderless = any(map(is_leaderless, cluster.reports.statuses.values()))
    loop = asyncio.get_running_loop()
    async with capture:
        begun_s = loop.time()
        # A task has its own context, so only the call's requests get `origin` as their cause.
        result, error = await asyncio.ensure_future(_perform(plan, origin, timeout_s))
        duration_s = loop.time() - begun_s
        if leaderless and narrator is ReadNarrator:  # No event says that no more replicas will be repaired.
            await asyncio.sleep(min(max(LAGGING_TIMEOUT_S, REPAIR_DURATIONS * duration_s), PREPARE_TIMEOUT_S))
        await capture.flush()
        if error is None:
            await _wait_for_lagging(journal, origin, running)
    events = WriteEvents(journal, origin)
    # An error without any request is raised, unless it only says that the cluster could not be reached.
    if error is not None and not events.requests and not isinstance(error, Timeout | Unavailable | Unreachable):
        raise error  # the client has refused the arguments, so there is nothing to follow
    notes = tuple(f"Steps at {node} may be missing: it {why}." for node, why in capture.unobserved.items())
    down = {name: str(state) for name in cluster.member_names if not (state := cluster.process_state(name)).answers}
    return _CapturedCall(
        narrator(events, plan.subject, down, cluster.shares_clock, leaderless), result, error, duration_s, notes
    )


def _check_arguments(cluster: Testbed, target: Any, via: str | None, timeout_s: float) -> None:
    """Raise an error if one of the arguments that a followed write and a followed read share is invalid."""
    if not isinstance(target, str) or not target:
        raise BadRequest(f"target = {target!r:.100}: expected a key, or a path that starts with /")
    if via is not None and via not in cluster.nodes:
        raise BadRequest(f"via = {via!r}: this node does not exist; existing nodes: {', '.join(cluster.nodes)}")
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
    copy = f"{directory}/followed-{cluster.checked_connection().env.rng.getrandbits(32):08x}"
    try:
        data = await _briefly(fs.read(path, 0, COPY_SIZE_BYTES_MAX))
        written = "a temporary copy of " + ("it" if len(data) == size else f"its first {len(data):,} bytes")
    except GoStoreError:
        data = sample
        written = "a temporary sample file beside it, because the original could not be read"
    note = f"{path} is unchanged: the steps show the write of {written}."
    return _Plan(f"a copy of {path}", lambda: fs.write(copy, data, via=via, if_none_match="*"), note, copy)


async def _plan_key(
    cluster: Testbed, key: str, value: Any, container: str | None, via: str | None, timeout_s: float, level: str | None
) -> _Plan:
    """Plan the write of a key. Without a ``container``, the key is written in :data:`CONTAINER`."""
    if level is not None:
        check_write_level(level, is_conditional=False)
    note = ""
    if container is None:
        container = CONTAINER
        note = f"Your objects are unchanged: the key is written in the container {CONTAINER}."
        try:
            await _briefly(cluster.db.create_container(CONTAINER))
        except GoStoreError as error:
            note = f"The container {CONTAINER}, which is used for this write, could not be prepared: {error.message}"
    write = Write("set", container, key, "followed" if value is NO_VALUE else value)
    store = RemoteKeyValue(cluster.checked_connection, via)
    # A commit with its own timeout is not batched with others.
    return _Plan(f"the key {key!r}", lambda: store.commit((), [write], timeout_s=timeout_s, level=level), note)


async def _briefly(request: Awaitable[Any], timeout_s: float = PREPARE_TIMEOUT_S) -> Any:
    """Await a request, but raise :class:`Timeout` after ``timeout_s``."""
    try:
        async with asyncio.timeout(timeout_s):
            return await request
    except TimeoutError:
        raise Timeout(f"no answer within {timeout_s:g} s") from None


async def _perform(plan: _Plan, origin: EventId, timeout_s: float) -> tuple[Any, GoStoreError | None]:
    """Make the call, with ``origin`` as the cause of the client's requests, and return its result or its error."""
    current_cause.set(origin)
    try:
        return await _briefly(plan.call(), timeout_s), None
    except GoStoreError as error:
        return None, error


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
