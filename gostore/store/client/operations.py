"""The one hook through which loads, views and the fault search observe a program's calls of the store.

An *operation* is a call of a handle's method, such as ``db.set``, ``transaction.get`` or ``fs.move``. The reads and
commits by which ``db`` performs a call are operations too: ``kv.get``, ``kv.scan`` and ``kv.commit``. Their results
contain versions. Locks, leases, watches and the calls of users' services have theirs, such as ``lock.acquire`` and
``service.call``. Each public method of a lock, a lease or an election is also an operation ``coordination.METHOD``,
which surrounds those of its requests. All operations lie above batching and retries, so each has one outcome.

An *observer* wraps an operation. It may record it, delay it, fail it, or leave it out::

    async def log(operation, proceed):
        result = await proceed()
        print(operation.name, operation.arguments, result, operation.nodes)
        return result

    connection.observers.append(log)
"""

from __future__ import annotations

import functools
import inspect
from collections.abc import AsyncGenerator, Callable, Coroutine, Mapping, Sequence
from contextlib import aclosing
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, ClassVar, Final, cast

from gostore.common.errors import GoStoreError
from gostore.common.sync_wrappers import SyncTwins, is_read_only
from gostore.store.api.values import without_numpy

if TYPE_CHECKING:
    from gostore.store.client.connection import Connection


@dataclass(slots=True, eq=False)
class Operation:
    """One observed call. ``arguments`` has those that the caller has passed, by name."""

    name: str
    handle: Any
    """The object whose method is called. The ``kv`` operations of one transaction have the same one."""
    arguments: Mapping[str, Any]
    is_read: bool
    parent: Operation | None
    """The operation on whose behalf this one runs."""
    nodes: list[str] = field(default_factory=list)
    """The nodes that have been asked, each once. The last one has answered, or is being asked."""
    batch_size: int = 1
    """The number of file calls that one request has served, if this call was among them."""

    def note_attempt(self, node: str) -> None:
        self.nodes[:] = [*(other for other in self.nodes if other != node), node]
        if self.parent is not None:
            self.parent.note_attempt(node)


Proceed = Callable[[], Coroutine[Any, Any, Any]]
Observer = Callable[[Operation, Proceed], Coroutine[Any, Any, Any]]

TASK_OBSERVERS: Final[ContextVar[tuple[Observer, ...]]] = ContextVar("observers", default=())
"""The observers of the present task and of those that it starts, on any connection."""

CURRENT: Final[ContextVar[Sequence[Operation]]] = ContextVar("operations", default=())
"""The observed operations for which the present task sends requests: one, or those of a batch."""


async def observe(
    observers: Sequence[Observer],
    name: str,
    method: Callable[..., Coroutine[Any, Any, Any]],
    args: Sequence[Any],
    keywords: Mapping[str, Any],
    *,
    is_read: bool,
) -> Any:
    """Call ``method`` as the operation ``name``, within the observers. The first of ``args`` is its handle."""
    _, *arguments = _signature_of(method).bind(*args, **keywords).arguments.items()
    call = functools.partial(method, *args, **keywords)
    return await _within(observers, call, name, args[0], dict(arguments), is_read=is_read)()


async def observe_steps[T](name: str, handle: Any, items: AsyncGenerator[T], **arguments: Any) -> AsyncGenerator[T]:
    """Yield the items of a generator that reads. Each of its steps is an operation, and the last one returns None."""

    async def step() -> T | None:
        return await anext(items, None)

    async with aclosing(items):
        while (
            item := await _within(_observers_of_handle(handle), step, name, handle, arguments, is_read=True)()
        ) is not None:
            yield item


def _within(
    observers: Sequence[Observer], call: Proceed, name: str, handle: Any, arguments: Mapping[str, Any], *, is_read: bool
) -> Proceed:
    """Return a function that performs ``call`` as a new operation, within the observers."""
    if not observers:
        return call
    outer = CURRENT.get()
    operation = Operation(name, handle, arguments, is_read, outer[0] if outer else None)

    async def perform() -> Any:
        CURRENT.set([operation])
        try:
            return await call()
        finally:
            CURRENT.set(outer)  # A stopped simulation closes its coroutines in another context, where a token fails.

    proceed: Proceed = perform
    for observer in reversed(observers):
        proceed = functools.partial(observer, operation, proceed)
    return proceed


_signature_of: Final = functools.cache(inspect.signature)
_USUAL_TYPES: Final = frozenset({str, int, bytes, dict})


def _observers_of_handle(handle: Any) -> Sequence[Observer]:
    """Return the observers of the present task's operations on a handle's connection, outermost first."""
    try:
        shared: Sequence[Observer] = handle._connection().observers
    except GoStoreError:  # There is no connection, which the method itself reports.
        return ()
    own = TASK_OBSERVERS.get()
    return (*own, *shared) if own else shared


def observed[F: Callable[..., Coroutine[Any, Any, Any]]](name: str, *, is_read: bool) -> Callable[[F], F]:
    """Make one coroutine method the operation ``name``. Its object has a method ``_connection``."""

    def decorate(method: F) -> F:
        @functools.wraps(method)
        def call(*args: Any, **keywords: Any) -> Coroutine[Any, Any, Any]:
            if observers := _observers_of_handle(args[0]):
                return observe(observers, name, method, args, keywords, is_read=is_read)
            return method(*args, **keywords)

        return cast("F", call)

    return decorate


class ObservedHandle(SyncTwins):
    """A handle whose public coroutine methods are operations, named ``_operation_prefix.method``."""

    _operation_prefix: ClassVar[str]
    _connection: Callable[[], Connection]

    def _coroutine_of(
        self, method: Callable[..., Coroutine[Any, Any, Any]], args: Sequence[Any], keywords: Mapping[str, Any]
    ) -> Coroutine[Any, Any, Any]:
        values = (*args, *keywords.values()) if keywords else args
        for value in values:
            # An index of offsets in an array gives such numbers.
            if type(value) not in _USUAL_TYPES and type(value).__module__ == "numpy":
                args = [without_numpy(one, 0) for one in args]
                keywords = {name: without_numpy(one, 0) for name, one in keywords.items()}
                break
        observers = _observers_of_handle(self)
        coroutine = method(self, *args, **keywords)
        if not observers:
            return coroutine
        coroutine.close()  # Creating it has checked the arguments.
        name = f"{self._operation_prefix}.{method.__name__}"
        return observe(observers, name, method, (self, *args), keywords, is_read=is_read_only(method))
