"""The pure core of a protocol node: an event goes in, what the node does about it comes out.

Theory of operation
-------------------
:class:`Core` holds the user's object and runs its callbacks one at a time. What a callback asks for through ``me``
becomes *actions*, in order: plain values that a driver performs (``gostore.protocol.driver``) and that a search may
permute. The core itself touches no clock, no network and no disk.

**Messages sent after a save leave only when the saved value is on the disk.** So an action that others can see
(:class:`Send`, :class:`Reply`, :class:`Deliver`) and that follows a save waits inside the core: the driver is given
:class:`Write`, and gives back :meth:`Core.written` when the value is on the disk; that returns what has waited. One
write is under way at a time. Saves that come meanwhile wait together, and the last of them is the next write.

An exception in a callback ends the node: what it had asked for before the exception happens, as the lines before a
crash do, and :class:`Failed` is its last action.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable, Hashable, Iterable
from typing import Any, Final, NamedTuple

from gostore.core.ports import Rng
from gostore.protocol.values import pack, short, unpack
from gostore.usercode.iterators import ENDLESS, EndlessLoop
from gostore.usercode.steps import Steps

ACTIONS_MAX: Final = 20_000
"""Of one callback. A node that wants more floods its cluster."""

WAITING_MAX: Final = 100_000
"""Actions that wait for the disk."""

LABEL_CHARACTERS: Final = 40

_NUMBERS: Final = (int, float)
_FOREVER: Final = math.inf

new_action: Final = tuple.__new__
"""Makes the frequent actions in half the time that a call of their classes takes."""


class Send(NamedTuple):
    """``label``: what the message is called in pictures and figures."""

    to: str
    label: str
    data: bytes


class Reply(NamedTuple):
    """``ok``: false for ``request.fail``; ``data`` is then a text."""

    request: int
    ok: bool
    data: bytes


class Deliver(NamedTuple):
    data: bytes


class SetTimer(NamedTuple):
    name: Hashable
    seconds: float


class CancelTimer(NamedTuple):
    name: Hashable


class Write(NamedTuple):
    """Put this on the disk, then call :meth:`Core.written`."""

    data: bytes


class Note(NamedTuple):
    text: str


class Failed(NamedTuple):
    """The node has ended. ``error``: what was raised in ``callback``; ``facts``: where, if the error cannot tell."""

    callback: str
    error: BaseException
    facts: dict[str, Any] | None = None


Action = Send | Reply | Deliver | SetTimer | CancelTimer | Write | Note | Failed


class Flood(RuntimeError):
    """A node sends more than anybody can take."""


class Me:
    """What a protocol knows of its node, and all that it can do."""

    __slots__ = ("_core",)

    def __init__(self, core: Core) -> None:
        self._core = core

    @property
    def name(self) -> str:
        """This node's name, such as ``"n1"``."""
        return self._core.name

    @property
    def peers(self) -> tuple[str, ...]:
        """The names of all other nodes."""
        return self._core.peers

    @property
    def life(self) -> int:
        """Which start of this node it is, from 1."""
        return self._core.life

    @property
    def random(self) -> Rng:
        """A generator as ``random.Random``; in a simulation it repeats with the seed."""
        return self._core.rng

    def now(self) -> float:
        """Seconds since the cluster's start by this node's clock. Other nodes' clocks may differ."""
        return self._core.clock()

    def send(self, to: str, message: Any) -> None:
        """Send a copy of a plain value to another node. It may be lost without a notice."""
        core = self._core
        if to not in core.known:
            core.look_up(to)
        # Most messages are dictionaries with a type that is a word.
        label = message.get("type") if type(message) is dict else None
        if type(label) is not str or len(label) > LABEL_CHARACTERS or not label.isidentifier():
            label = label_of(message)
        action = new_action(Send, (to, label, pack(message)))
        if core.is_writing or core.flood or len(core.actions) >= ACTIONS_MAX:
            core.do_later(action)
        else:
            core.actions.append(action)

    def timer(self, name: Hashable, seconds: float) -> None:
        """Call ``on_timer(name)`` once after so many seconds; set again, it begins anew."""
        number = type(seconds) is float or (isinstance(seconds, _NUMBERS) and not isinstance(seconds, bool))
        if not number or not 0 <= seconds < _FOREVER:
            raise ValueError(f"timer({name!r}, {seconds!r}): expected seconds, 0 or more")
        hash(name)
        self._core.do(new_action(SetTimer, (name, float(seconds))))

    def cancel(self, name: Hashable) -> None:
        """Forget a timer; one that is not set is no error."""
        self._core.do(CancelTimer(name))

    def save(self, value: Any) -> None:
        """Keep a value over crashes, in place of the one before. What is sent from now on leaves when it is on disk."""
        self._core.save(pack(value))

    @property
    def saved(self) -> Any:
        """A copy of the value that was saved last, also in an earlier life; None when there is none."""
        data = self._core.saved
        return None if data is None else unpack(data)

    def deliver(self, value: Any) -> None:
        """Hand a value to the application."""
        self._core.do_later(Deliver(pack(value)))

    def __dir__(self) -> list[str]:
        return [name for name in vars(type(self)) if not name.startswith("_")]

    def __repr__(self) -> str:
        return f"<{self.name}>"


class Request:
    """What a client asks. Answer it now or in a later callback, once."""

    __slots__ = ("_core", "answered", "args", "kind", "number")

    def __init__(self, core: Core, number: int, kind: str, args: tuple[Any, ...]) -> None:
        self.kind = kind
        self.args = args
        self._core = core
        self.number = number
        self.answered = False

    def reply(self, value: Any = None) -> None:
        """Answer the client."""
        self._answer(True, pack(value))

    def fail(self, text: str) -> None:
        """Tell the client that it was not done, and why."""
        self._answer(False, pack(str(text)))

    def _answer(self, ok: bool, data: bytes) -> None:
        if self.answered:
            raise ValueError(f"{self!r} was answered before")
        self.answered = True
        self._core.do_later(Reply(self.number, ok, data))

    def __repr__(self) -> str:
        return f"<request {self.kind}({', '.join(short(value, 40) for value in self.args)})>"


class Core:
    """One start of one node. ``cls``: the user's class, loaded for it; ``steps``: those that it may take.

    ``saved``: what is on the node's disk; ``clock``: for ``me.now()``.

    Each event method returns the actions to perform now, in order.
    """

    saves_repeat: bool = True
    """Whether a run that is repeated saves the same."""

    def __init__(
        self,
        cls: Any,
        steps: Steps,
        name: str,
        peers: tuple[str, ...],
        *,
        life: int,
        rng: Rng,
        clock: Callable[[], float],
        saved: bytes | None,
    ) -> None:
        self.name = name
        self.peers = peers
        self.life = life
        self.rng = rng
        self.clock = clock
        self.saved = saved
        self.app: Any = None
        """The user's object."""
        self.failed = False
        self.me = Me(self)
        self._cls = cls
        self._steps = steps
        self.known = {name}
        """Names that a message may go to without a search among the peers, which takes long if there are many."""
        self.actions: list[Action] = []
        """What the running callback has asked for."""
        self.flood = ""
        """Why the node may ask for nothing more."""
        self._waiting: deque[Action] = deque()
        self.is_writing = False
        """Whether a save is on its way to the disk."""

    # events

    def start(self) -> list[Action]:
        """The node begins: its object is made, then ``on_start``."""
        actions = self._run("__init__", self._make)
        function = getattr(self.app, "on_start", None)
        return actions if function is None else actions + self._run("on_start", function)

    def message(self, sender: str, data: bytes) -> list[Action]:
        function = getattr(self.app, "on_message", None)
        return [] if function is None else self._run("on_message", function, sender, unpack(data))

    def timer(self, name: Hashable) -> list[Action]:
        function = getattr(self.app, "on_timer", None)
        return [] if function is None else self._run("on_timer", function, name)

    def request(self, number: int, kind: str, args: tuple[Any, ...]) -> list[Action]:
        request = Request(self, number, kind, args)
        function = getattr(self.app, "on_request", None)
        if function is None:
            return self._run("on_request", lambda: request.fail(f"{type(self.app).__name__} has no on_request"))

        def ask() -> None:
            value = function(request)
            if value is not None and not request.answered:
                try:
                    request.reply(value)
                except (TypeError, ValueError) as error:
                    raise _at(function, type(error)(f"on_request returned {short(value, 40)}: {error}")) from None

        return self._run("on_request", ask)

    def written(self) -> list[Action]:
        """The latest :class:`Write` is on the disk."""
        self.is_writing = False
        ready: list[Action] = []
        waiting = self._waiting
        while waiting and not isinstance(waiting[0], Write):
            ready.append(waiting.popleft())
        if waiting:
            # What was saved meanwhile goes to the disk at once, as its last value; all up to there waits for it.
            last = max(index for index, action in enumerate(waiting) if isinstance(action, Write))
            write = waiting[last]
            self._waiting = deque(action for action in waiting if not isinstance(action, Write))
            self.is_writing = True
            ready.append(write)
        return ready

    def held_back(self) -> list[Action]:
        """What others will see as soon as the latest :class:`Write` is on the disk."""
        return list(self._waiting)

    def resume(self, restored: Callable[[Any], Any], writing: bool, waiting: Iterable[Action]) -> None:
        """Go on from a copy instead of a start. ``restored``: makes the user's object of its class."""
        self.app = restored(self._cls)
        self.is_writing = writing
        self._waiting.extend(waiting)

    def meet(self, peers: tuple[str, ...]) -> None:
        """Nodes were added or removed."""
        self.known.update(self.peers)
        self.peers = peers

    def refuse(self, why: str) -> None:
        """The node floods its cluster: the next thing that it asks for ends it."""
        self.flood = why

    # what ``me`` asks for

    def do(self, action: Action) -> None:
        """Something that only this node sees."""
        if self.flood:
            raise Flood(self.flood)
        if len(self.actions) >= ACTIONS_MAX:
            raise Flood(f"more than {ACTIONS_MAX:,} messages, timers and the like in one callback")
        self.actions.append(action)

    def do_later(self, action: Action) -> None:
        """Something that others see: not before what was saved is on the disk."""
        if not self.is_writing:
            self.do(action)
        elif len(self._waiting) < WAITING_MAX:
            self._waiting.append(action)
        else:
            raise Flood(f"{WAITING_MAX:,} messages wait for the disk")

    def note(self, text: str) -> None:
        """The class has printed something."""
        self.do(Note(text))

    def look_up(self, to: str) -> None:
        """Raises ``ValueError`` if there is no such node."""
        if to not in self.peers:
            known = short(", ".join(self.peers), 1_000) or "none"
            raise ValueError(f"send to {to!r}: there is no such node; me.peers are {known}")
        self.known.add(to)

    def save(self, data: bytes) -> None:
        self.saved = data
        if self.is_writing:
            self.do_later(Write(data))
        else:
            self.is_writing = True
            self.do(Write(data))

    # callbacks

    def _make(self) -> None:
        cls = self._cls
        if cls.__init__ is object.__init__:
            # A class that has nothing to begin with is given its node all the same.
            self.app = cls()
            self.app.me = self.me
        else:
            self.app = cls(self.me)

    def _run(self, name: str, call: Callable[..., object], *args: Any) -> list[Action]:
        """Raises only a keyboard interrupt."""
        if self.failed:
            return []
        actions: list[Action] = []
        self.actions = actions
        self._steps.allow()
        try:
            call(*args)
        except KeyboardInterrupt:
            raise
        except BaseException as error:
            if self._steps.exhausted:
                error = EndlessLoop(ENDLESS).with_traceback(error.__traceback__)
            self.failed = True
            if isinstance(error, MemoryError):
                self.app = None  # the other nodes of this process need what it has taken
            actions.append(Failed(name, error))
        return actions


def _at(function: Any, error: Exception) -> Exception:
    """The error, as if the first line of a function that has returned had raised it: reports show that line."""
    code = getattr(function, "__code__", None)
    if code is not None:
        raising = compile("\n" * (code.co_firstlineno - 1) + "raise error", code.co_filename, "exec")
        try:
            exec(raising, {"error": error})
        except (TypeError, ValueError) as raised:
            return raised
    return error


def label_of(message: Any) -> str:
    """What a message is called: its ``type``, or that of the value."""
    if isinstance(message, dict):
        label = message.get("type")
        return short(label, LABEL_CHARACTERS) if label is not None else "message"
    # A pair such as ("ask", 7) names itself, too.
    if isinstance(message, list | tuple) and message and isinstance(message[0], str):
        return short(message[0], LABEL_CHARACTERS)
    return short(message, LABEL_CHARACTERS) if isinstance(message, str) else type(message).__name__
