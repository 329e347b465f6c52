"""The actions of a protocol node: plain values that its core issues and that a driver or the model checker performs."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any, Final, NamedTuple

from gostore.protocol.values import unpack

ACTIONS_MAX: Final = 20_000
"""The maximum number of actions in one callback. A node that exceeds it is flooding its cluster and is terminated."""

new_action: Final = tuple.__new__
"""Constructs the most frequent actions in half the time that calling their classes takes."""


class Send(NamedTuple):
    """The action of sending a serialized message to the node ``to``. ``label`` names it in diagrams and statistics."""

    to: str
    label: str
    data: bytes


class Reply(NamedTuple):
    """The action of replying to a client request. After ``request.fail``, ``ok`` is false and ``data`` says why."""

    request: int
    ok: bool
    data: bytes


def is_indefinite(ok: bool, data: bytes) -> bool:
    """Return whether a :class:`Reply` is a failure after which its request may still take effect."""
    reason = None if ok else unpack(data)
    return isinstance(reason, dict) and not reason.get("definite", True)


class Deliver(NamedTuple):
    """The action of delivering a serialized value to the application (``me.deliver``)."""

    data: bytes


class SetTimer(NamedTuple):
    """The action of starting the timer ``name``, or restarting it if it is already set."""

    name: Hashable
    seconds: float


class WatchCrash(SetTimer):
    """The action of ``me.watch``: a timer of 0 s that the engine starts only when another node is down.

    Once it has started, it is an ordinary timer for recordings, counterexamples and diagrams.
    """

    __slots__ = ()

    @property
    def node(self) -> str:
        """The watched node. Its name is the last part of the timer's, also within that of a layer."""
        name: Any = self.name
        while not isinstance(name, str):
            name = name[-1]
        return name


NO_ORACLE: Final = (
    "only a simulation or a search knows for certain that a node has crashed; "
    "use a detector with timeouts, such as detector=gs.algorithms.HeartbeatDetector"
)
"""Why real processes and the grader refuse ``me.watch``."""


class CancelTimer(NamedTuple):
    """The action of cancelling the timer ``name``."""

    name: Hashable


class Write(NamedTuple):
    """The action of writing a saved value, or changes of ``me.storage``, to disk.

    :mod:`gostore.protocol.durable_state` describes ``data``. Call :meth:`Core.written` once it is durable.
    """

    data: bytes


class Note(NamedTuple):
    """The action of logging text that the protocol printed."""

    text: str


class Failed(NamedTuple):
    """The last action of a node that terminated because ``callback`` raised ``error``.

    ``facts`` describes where the error occurred, if the exception itself does not carry that information.
    """

    callback: str
    error: BaseException
    facts: dict[str, Any] | None = None


Action = Send | Reply | Deliver | SetTimer | CancelTimer | Write | Note | Failed
