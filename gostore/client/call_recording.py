"""The hook through which a load records the calls of ``db`` and ``fs`` that its own tasks make."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Coroutine, Mapping
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, Final, Protocol, TypeVar, cast

if TYPE_CHECKING:
    from gostore.client.connection import Connection
    from gostore.client.remote_keyvalue import RemoteKeyValue

F = TypeVar("F", bound=Callable[..., Coroutine[Any, Any, Any]])


class CallRecorder(Protocol):
    """Records the calls of one request of a load."""

    def store(self, connection: Callable[[], Connection], via: str | None) -> RemoteKeyValue:
        """Return a key-value store that records its reads and commits."""
        ...

    async def call(self, name: str, arguments: Mapping[str, Any], send: Callable[[], Coroutine[Any, Any, Any]]) -> Any:
        """Record the call that ``send`` makes, or refuse it if a history cannot describe it."""
        ...


RECORDER: Final[ContextVar[CallRecorder | None]] = ContextVar("call recorder", default=None)


def recorded_as(name: str) -> Callable[[F], F]:
    """Let the present task's recorder, if any, see each call of a handle's method under this name."""

    def decorate(method: F) -> F:
        async def call(*args: Any, **keywords: Any) -> Any:
            recorder = RECORDER.get()
            if recorder is None:
                return await method(*args, **keywords)
            arguments = inspect.signature(method).bind(*args, **keywords).arguments
            return await recorder.call(name, arguments, functools.partial(method, *args, **keywords))

        return cast("F", functools.update_wrapper(call, method))

    return decorate
