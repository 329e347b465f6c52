"""Observes a client's requests for the followed keys (:mod:`gostore.client.operations`), and finds its stale reads.

A read is *stale* if its version precedes that of a write which was acknowledged before the read began. The two replies
prove this, so an unseen request (of another client, or from before the key was followed) can hide a stale read, but
cannot invent one. A linearizability checker would need to know every write.

The observer sends and schedules nothing, so it leaves a simulation unchanged.
"""

from __future__ import annotations

import contextlib
import itertools
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final
from weakref import WeakKeyDictionary

from gostore.core.errors import GoStoreError
from gostore.core.keyvalue import OPERATIONS, Path, PointRead, Value, VersionedValue, Write
from gostore.core.limits import WIDEST
from gostore.core.packing import pack
from gostore.core.transaction_blocks import named_objects
from gostore.core.values import MISSING, add_at, delete_at, get_at, set_at, unpack, without_numpy

if TYPE_CHECKING:
    from gostore.client.operations import Operation, Proceed

KEPT_MAX: Final = 64
"""The number of requests that are kept, and of writes with which a read is compared."""

_PLAIN_WRITES: Final = {f"db.{verb}": verb for verb in OPERATIONS}
_TRANSACTION_ENDS: Final = ("db.transact", "transaction.commit", "transaction.exit")

Place = tuple[str, str]
"""A container and a key."""


@dataclass(slots=True, eq=False)
class KeyRequest:
    """What one operation does to one key. ``packed`` is the value that it writes or has read, if there is one."""

    operation: Operation
    place: Place
    verb: str
    path: Path = ()
    packed: bytes | None = None
    transaction: int = 0
    """The number of its transaction, or 0."""
    number: int = 0
    begun_ms: float = 0.0
    ended_after: int | None = None
    """The number of the last request that had begun when this one ended; None while it waits."""
    error: str = ""
    is_definite: bool = True
    versions: Mapping[int, int] = field(default_factory=dict)
    missed: KeyRequest | None = None
    """The acknowledged write that a stale read has missed."""

    def precedes(self, other: KeyRequest) -> bool:
        return self.ended_after is not None and self.ended_after < other.number and self.is_definite


class KeyRequests:
    """An observer that keeps the latest requests for the keys in ``shards``, which has the shard of each."""

    def __init__(self, wall_ms: Callable[[], float], on_change: Callable[[], object]) -> None:
        self.shards: Mapping[Place, int] = {}
        self.latest: deque[KeyRequest] = deque(maxlen=KEPT_MAX)
        self.stale: KeyRequest | None = None
        """The latest stale read, which a load would soon push out of ``latest``."""
        self.waiting: dict[KeyRequest, None] = {}
        self.count = self.stale_count = 0
        self._numbers = itertools.count(1)
        self._transactions: WeakKeyDictionary[object, int] = WeakKeyDictionary()
        self._writes: deque[KeyRequest] = deque(maxlen=KEPT_MAX)
        self._wall_ms = wall_ms
        self._on_change = on_change

    async def __call__(self, operation: Operation, proceed: Proceed) -> Any:
        requests = self._begin(operation)
        try:
            result = await proceed()
        except BaseException as error:
            self._end(requests, None, error)
            self._end_transaction(operation, error)
            raise
        self._end(requests, result, None)
        self._end_transaction(operation, operation.arguments.get("error"))
        return result

    def _begin(self, operation: Operation) -> list[KeyRequest]:
        try:
            requests = self._requests_of(operation)
        except (TypeError, AttributeError):  # The operation itself reports its malformed arguments.
            return []
        if operation.name == "kv.commit" or operation.arguments.get("snapshot") is not None:
            for request in requests:
                request.transaction = self._transactions.get(operation.handle) or next(self._numbers)
                self._transactions[operation.handle] = request.transaction
        return [self._keep(request) for request in requests]

    def _requests_of(self, operation: Operation) -> list[KeyRequest]:
        arguments = operation.arguments
        place: Any = arguments.get("container"), arguments.get("key")
        if operation.parent is not None and operation.parent.name in _PLAIN_WRITES:
            return []
        if operation.name == "kv.get" and place in self.shards:
            return [KeyRequest(operation, place, "get", tuple(arguments.get("path", ())))]
        if operation.name in _PLAIN_WRITES and place in self.shards:
            value = arguments.get("value", arguments.get("amount"))
            return [_write(operation, place, _PLAIN_WRITES[operation.name], arguments.get("path", ()), value)]
        if operation.name == "db.run":
            places = dict.fromkeys(named_objects(arguments["block"].to_wire()))
            return [KeyRequest(operation, place, "run a block") for place in places if place in self.shards]
        if operation.name != "kv.commit":
            return []
        last: dict[Place, Write | None] = {one[:2]: None for one in arguments["reads"] if isinstance(one, PointRead)}
        last |= {(write.container, write.key): write for write in arguments["writes"]}
        return [
            _write(operation, place, write.operation, write.path, write.value)
            if write
            else KeyRequest(operation, place, "commit")
            for place, write in last.items()
            if place in self.shards
        ]

    def _end_transaction(self, operation: Operation, error: BaseException | None) -> None:
        """Note the end of a transaction that has read a followed key, if it has sent no commit."""
        if operation.name not in _TRANSACTION_ENDS:
            return
        own = [one for one in list(self.latest) if one.transaction and _belongs_to(one.operation, operation)]
        if own and (read := own[-1]).verb == "get":
            ending = KeyRequest(read.operation, read.place, "end", transaction=read.transaction)
            self._end([self._keep(ending)], None, error)

    def _keep(self, request: KeyRequest) -> KeyRequest:
        self.count += 1
        request.number, request.begun_ms = self.count, self._wall_ms()
        self.latest.append(request)
        self.waiting[request] = None
        if request.verb in OPERATIONS:
            self._writes.append(request)
        self._on_change()
        return request

    def _end(self, requests: list[KeyRequest], result: Any, error: BaseException | None) -> None:
        for request in requests:
            if error is not None:
                request.error = type(error).__name__
                request.is_definite = request.verb in ("get", "end") or getattr(error, "definite", False)
            elif request.verb == "get":
                self._judge(request, result)
            elif request.operation.name == "kv.commit":
                request.versions = result.versions
            elif request.operation.name in _PLAIN_WRITES:
                request.versions = {self.shards.get(request.place, -1): result}
            request.ended_after = self.count
            del self.waiting[request]
            self._on_change()

    def _judge(self, read: KeyRequest, found: VersionedValue) -> None:
        """Keep the answer of a read, and mark it if it is stale."""
        read.packed = pack(found.value) if found.found else None
        if found.shard in (read.operation.arguments.get("snapshot") or ()):  # A transaction keeps its snapshot.
            return
        seen = found.version or found.index  # An absent key has no version, but the shard's state has an index.
        writes = [write for write in self._writes if write.place == read.place]
        later = [write for write in writes if write.versions.get(found.shard, 0) > seen and write.precedes(read)]
        missed = next((write for write in reversed(later) if _would_change(write, read)), None)
        if missed is None:
            return
        # A client cannot tell an old value from the same value, written again.
        for write in writes:
            has_failed = write.error and write.is_definite
            replaces = write.verb != "add" and read.path[: len(write.path)] == write.path
            if replaces and not has_failed and not write.precedes(missed) and not _would_change(write, read):
                return
        read.missed = missed
        self.stale = read
        self.stale_count += 1


def _write(operation: Operation, place: Place, verb: str, path: Path, value: Value) -> KeyRequest:
    request = KeyRequest(operation, place, verb, tuple(path))
    with contextlib.suppress(
        GoStoreError, TypeError, ValueError, OverflowError
    ):  # The write fails for the same reason.
        WIDEST.size_of(value)
        request.packed = None if verb == "delete" else pack(without_numpy(value))
    return request


def _belongs_to(inner: Operation, ending: Operation) -> bool:
    if ending.name == "db.transact":
        return inner is ending or (inner.parent is not None and _belongs_to(inner.parent, ending))
    return inner.parent is not None and inner.parent.handle is ending.handle


def _would_change(write: KeyRequest, read: KeyRequest) -> bool:
    """Return whether the read would have another answer after the write. As for ``db.get``, absent equals None."""

    def value_of(request: KeyRequest) -> Value:
        return None if request.packed is None else unpack(request.packed)

    try:
        root = set_at(None, read.path, value_of(read))
        if write.verb == "delete":
            root = delete_at(root, write.path)
        else:
            root = (set_at if write.verb == "set" else add_at)(root, write.path, value_of(write))
        answer = get_at(root, read.path)
    except (GoStoreError, TypeError):  # The write does not fit the value that was read.
        return True
    return bool((None if answer is MISSING else answer) != value_of(read))
