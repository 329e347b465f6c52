"""Runs the core of a protocol node on an event loop, real or simulated: timers, saves, events and figures.

What differs between the worlds is a :class:`Wire`: how a message gets to another node and an answer to a client.
"""

from __future__ import annotations

import asyncio
import random
from collections import defaultdict
from collections.abc import Callable, Hashable, Sized
from typing import Any, Final, Protocol

from gostore.core.link_fault import LinkFault
from gostore.env import Env
from gostore.protocol.node import (
    Action,
    CancelTimer,
    Core,
    Deliver,
    Failed,
    Note,
    Reply,
    Send,
    SetTimer,
    Write,
)
from gostore.protocol.program import Runnable
from gostore.protocol.store import SavedValue
from gostore.protocol.texts import attributes_of, content_of, text_of
from gostore.protocol.values import pack, short, unpack
from gostore.usercode.bounds import lift
from gostore.usercode.clocks import Clock
from gostore.usercode.failures import failure_facts

SERVICE: Final = "protocol"
"""The ``service`` of a protocol's messages in the journal."""

CIRCLE_MAX: Final = 20_000
"""Messages and timers of one node within a second in which no client asks anything; more is a flood."""

NOTE_CHARACTERS: Final = 500
DELIVERED_SHOWN: Final = 5


class Timer(Protocol):
    """What a driver needs of an ``asyncio.TimerHandle``."""

    def cancel(self) -> None: ...
    def when(self) -> float: ...


class Wire(Protocol):
    """The way to others."""

    @property
    def faults(self) -> Sized:
        """Empty as long as nothing was injected; then :meth:`fault` need not be asked."""
        ...

    def send(self, to: str, number: int, stamp: int, label: str, data: bytes) -> None:
        """A message leaves. ``number`` and ``stamp`` travel with it, for the journal."""
        ...

    def fault(self, to: str) -> LinkFault:
        """What was injected between this node and ``to``. The wire itself delays, loses and doubles."""
        ...

    def reply(self, request: int, ok: bool, data: bytes) -> None: ...

    def delivered(self, data: bytes) -> Any:
        """A value that the class has delivered, as its event takes it to the journal."""
        ...

    def asked(self) -> int:
        """How many requests clients have made so far."""
        ...

    def call_later(self, seconds: float, function: Callable[[Hashable], None], name: Hashable) -> Timer:
        """Set a timer. The function uses nothing of asyncio but the node's loop."""
        ...

    def failed(self, error: BaseException) -> None:
        """The class raised this: the node is to end, as if it had crashed."""
        ...


class Figures:
    """What a node counts. They may outlive it: a simulation adds up all lives."""

    __slots__ = ("callbacks", "delivered", "messages", "recent", "requests", "saved_bytes", "saves")

    def __init__(self) -> None:
        self.messages: defaultdict[str, list[float]] = defaultdict(lambda: [0, 0, 0, 0.0])
        """Label -> sent, received, bytes sent, seconds on the way of those received."""
        self.requests: dict[str, int] = {}
        self.callbacks = self.saves = self.saved_bytes = self.delivered = 0
        self.recent: list[str] = []

    def statistics(self) -> dict[str, Any]:
        messages = {
            label: {"sent": int(sent), "received": int(received), "bytes": int(size), "delay_s": delay_s}
            for label, (sent, received, size, delay_s) in sorted(self.messages.items())
        }
        return {
            "messages": messages,
            **{name: sum(row[name] for row in messages.values()) for name in ("sent", "received", "bytes")},
            "saves": self.saves,
            "saved_bytes": self.saved_bytes,
            "delivered": self.delivered,
            "callbacks": self.callbacks,
            "requests": dict(sorted(self.requests.items())),
        }


class Postmark:
    """Stamps the messages of a node, and publishes them as events."""

    def __init__(self, env: Env) -> None:
        self._env = env

    def sent(self, to: str, number: int, label: str, data: bytes) -> int:
        """A message leaves; returns its stamp."""
        stamp, events = self._env.hlc.sent(), self._env.events
        if events.messages:
            content = content_of(data)  # now, as the journal must not keep large messages
            events.publish_message("send", None, stamp, fields_sent, (to, number, label, len(data), content))
        return stamp

    def received(self, sender: str, number: int, label: str, size_bytes: int, stamp: int) -> None:
        """A message with this stamp has arrived."""
        merged, events = self._env.hlc.received(stamp), self._env.events
        if events.messages:
            parts = (sender, number, label, size_bytes)
            events.publish_message("recv", (sender, -number), merged, fields_received, parts)


class Driver:
    """One start of one node. ``clock``: the node's clocks, in seconds from the cluster's start.

    ``names``: of all nodes, where many share this process and thus the set.
    """

    def __init__(
        self,
        env: Env,
        program: Runnable,
        wire: Wire,
        *,
        peers: tuple[str, ...],
        life: int,
        clock: Clock,
        figures: Figures | None = None,
        names: set[str] | None = None,
        postmark: Postmark | None = None,
    ) -> None:
        self.figures = figures or Figures()
        self.life = life
        self.saves = False
        """Whether a value is on its way to the disk."""
        self.core: Core
        self.after_callback: Callable[[], None] | None = None
        """None: nobody looks on."""
        self._env = env
        self._program = program
        self._wire = wire
        self._peers = peers
        self._names = names
        self._clock = clock
        self._loop = asyncio.get_running_loop()
        self._postmark = postmark or Postmark(env)
        self._timers: dict[Hashable, Timer] = {}
        self.sent = 0
        """How many messages it has sent."""
        self._actions_left = CIRCLE_MAX
        """Until the next :meth:`_take_stock`."""
        self._stock = (0, 0.0)
        """As of the latest one: requests of clients, time."""
        self._requests: dict[int, tuple[int, str]] = {}
        self._saved = SavedValue(env.disk)

    def start(self) -> None:
        """Make the user's object and call ``on_start``; whatever goes wrong is a failure of the node."""
        env = self._env
        env.events.publish("node_started", incarnation=self.life)
        try:
            self.core = self._program.core(
                env.name, self._peers, life=self.life, rng=random.Random(env.rng.getrandbits(64)),
                clock=self._clock, saved=self._saved.open(), note=self._note,
            )  # fmt: skip
            if self._names is not None:
                self.core.known = self._names
        except KeyboardInterrupt:
            raise
        except BaseException as error:
            self._fail(Failed("the class itself", error))
            return
        self._do(self.core.start())

    def stop(self) -> None:
        """No timer fires any more."""
        for timer in self._timers.values():
            timer.cancel()
        self._timers.clear()

    def end(self) -> None:
        """The node's process is gone: a core that runs something outside of this process ends it."""
        if (end := getattr(getattr(self, "core", None), "end", None)) is not None:
            end()

    # events of the world

    def on_message(self, sender: str, number: int, stamp: int, delay_s: float, label: str, data: bytes) -> None:
        core = self.core
        if core.failed:
            return
        row = self.figures.messages[label]
        row[1] += 1
        row[3] += delay_s
        self._postmark.received(sender, number, label, len(data), stamp)
        self._do(core.message(sender, data))

    def on_request(self, request: int, operation: int, kind: str, args: tuple[Any, ...]) -> None:
        """``request``: what :meth:`Wire.reply` is told; ``operation``: its number in the client's history."""
        if self.core.failed:
            return
        self._requests[request] = (operation, kind)
        self.figures.requests[kind] = self.figures.requests.get(kind, 0) + 1
        if self._env.events.active:
            self._env.events.publish("request", operation=operation, name=kind, args=[short(arg) for arg in args])
        self._do(self.core.request(request, kind, args))

    def timers_left(self) -> list[tuple[Hashable, float]]:
        """The timers that are set, with the seconds until each expires, in the order in which they were set."""
        now = self._loop.time()
        return [(name, max(timer.when() - now, 0.0)) for name, timer in self._timers.items()]

    def open_requests(self) -> dict[int, tuple[int, str]]:
        """Number -> operation in the client's history, and kind."""
        return dict(self._requests)

    def go_on(self, sent: int, requests: dict[int, tuple[int, str]]) -> None:
        """Begin as a node that has sent so many messages, and has these requests open."""
        self.sent = sent
        self._requests.update(requests)

    def meet(self, peers: tuple[str, ...]) -> None:
        self.core.meet(peers)

    def fire(self, name: Hashable) -> None:
        """A timer is to expire now."""
        self._cancel(name)
        self._do(self.core.timer(name))

    def _expire(self, name: Hashable) -> None:
        self._timers.pop(name, None)  # the class may have changed a name that is an object
        self._do(self.core.timer(name))

    async def write(self, data: bytes) -> None:
        """Put the value that the class saves on the disk, then go on with :meth:`wrote`."""
        try:
            await self._saved.write(data)
        except OSError as error:
            self._fail(Failed("save", error))
            return
        self.wrote(len(data))

    def wrote(self, size_bytes: int) -> None:
        """The latest save is on the disk."""
        self.saves = False
        self.figures.saves += 1
        self.figures.saved_bytes += size_bytes
        self._env.events.publish("saved", bytes=size_bytes)
        self._do(self.core.written())

    # actions

    def _do(self, actions: list[Action]) -> None:
        self.figures.callbacks += 1
        for action in actions:
            if type(action) is Send:  # the most frequent, and then timers
                self._send(action)
                continue
            if type(action) is SetTimer:
                self._set_timer(action)
                continue
            match action:
                case Reply():
                    self._reply(action)
                case CancelTimer(name):
                    self._cancel(name)
                case Deliver(data):
                    self._deliver(data)
                case Write(data):
                    self.saves = True
                    self._env.tasks.start(self.write(data), name="save", loop=self._loop)
                case Note(text):
                    self._note(text)
                case Failed():
                    self._fail(action)
        self._actions_left = left = self._actions_left - len(actions)
        if left < 0:
            self._take_stock()
        if self.after_callback is not None:
            self.after_callback()

    def _take_stock(self) -> None:
        """Nodes that answer each other with ever more messages never come to rest, though each callback is short."""
        asked, since_s = self._stock
        self._stock = self._wire.asked(), self._loop.time()
        self._actions_left = CIRCLE_MAX
        if self._stock[0] == asked and self._stock[1] - since_s < 1:
            self.core.refuse(f"more than {CIRCLE_MAX:,} messages and timers in a second, and nobody asked for anything")

    def _send(self, action: Send) -> None:
        to, label, data = action
        wire = self._wire
        self.sent = number = self.sent + 1
        row = self.figures.messages[label]
        row[0] += 1
        row[2] += len(data)
        stamp = self._postmark.sent(to, number, label, data)
        if wire.faults and (fault := wire.fault(to)).alter:
            data = self._altered(fault, to, number, data)
        wire.send(to, number, stamp, label, data)

    def _altered(self, fault: LinkFault, to: str, number: int, data: bytes) -> bytes:
        """What arrives of a message. The journal has what was sent, and an event if that is not the same."""
        message = unpack(data)
        arrives = fault.altered(message, self._env.rng)
        if arrives is message:
            return data
        self._env.events.publish("altered", message=number, to=to, text=text_of(arrives))
        return pack(arrives)

    def _set_timer(self, action: SetTimer) -> None:
        name, seconds = action
        if name in self._timers:
            self._cancel(name)
        self._timers[name] = self._wire.call_later(seconds, self._expire, name)

    def _reply(self, action: Reply) -> None:
        # A program may answer a request that another node has passed on to it.
        operation, kind = self._requests.pop(action.request, (-1, "a request of another node"))
        if self._env.events.active:
            value = short(unpack(action.data))
            self._env.events.publish("reply", operation=operation, name=kind, value=value, ok=action.ok)
        self._wire.reply(*action)

    def _deliver(self, data: bytes) -> None:
        figures = self.figures
        figures.delivered += 1
        figures.recent = [*figures.recent[1 - DELIVERED_SHOWN :], short(unpack(data))]
        self._env.events.publish("deliver", value=self._wire.delivered(data))

    def _cancel(self, name: Hashable) -> None:
        if (timer := self._timers.pop(name, None)) is not None:
            timer.cancel()

    # what is told to people

    def _note(self, text: str) -> None:
        """The class prints, perhaps while it is defined."""
        self._env.events.publish("note", text=text[:NOTE_CHARACTERS])

    def _fail(self, failed: Failed) -> None:
        if isinstance(failed.error, MemoryError):
            lift()
        self.stop()
        source = self._program.source
        if failed.facts:  # of another process, which knows only the lines of the source
            facts = {**failed.facts, "line": source.place_of(failed.facts["line"])[1]}
        else:
            facts = failure_facts(source, failed.callback, failed.error)
        self._env.events.publish("node_failed", **facts)
        self._wire.failed(failed.error)

    def fail(self, error: BaseException) -> None:
        """End the node for an error outside of its callbacks."""
        self._fail(Failed("the node", error))

    def status(self) -> dict[str, Any]:
        """What a snapshot shows of the node. ``attributes``: of the user's object, in the order of their making."""
        return {
            "name": self._env.name,
            "life": self.life,
            "protocol": self._program.name,
            "attributes": attributes_of(self.core.app),
            "delivered": self.figures.recent,
            "figures": self.figures.statistics(),
        }


def fields_sent(to: str, number: int, label: str, size_bytes: int, content: bytes) -> dict[str, Any]:
    """The fields of the event ``send``."""
    return {
        "message": number, "to": to, "service": SERVICE, "function": label, "frame": "message", "request": 0,
        "bytes": size_bytes, "transport": "udp", "content": content,
    }  # fmt: skip


def fields_received(sender: str, number: int, label: str, size_bytes: int) -> dict[str, Any]:
    """The fields of the event ``recv``."""
    return {
        "message": number, "service": SERVICE, "function": label, "frame": "message", "request": 0,
        "bytes": size_bytes, "transport": "udp", "from": sender,
    }  # fmt: skip
