"""The process of one node in a simulated protocol cluster, and its connection to the simulated network."""

from __future__ import annotations

import asyncio
import math
import socket
import weakref
from collections.abc import Callable, Hashable, Iterable
from contextvars import Context
from dataclasses import dataclass, field
from functools import partial
from types import TracebackType
from typing import TYPE_CHECKING, Any, Protocol, cast

from gostore.clusters.journal.journal import Journal
from gostore.common.events import Events, Subscriber
from gostore.common.link_fault import LinkFault
from gostore.common.system.env import Env, Tasks
from gostore.common.usercode.runtime.virtual_time import Clock
from gostore.protocol.class_loading import Runnable
from gostore.protocol.driver import Driver, MessageStamper, NodeCounters, Timer, fields_received, fields_sent
from gostore.protocol.message_labels import LARGE_BYTES, content_of
from gostore.protocol.punctual_timer import PunctualTimer
from gostore.protocol.rounds import ROUND_TIMER
from gostore.protocol.values import unpack
from gostore.sim.machines.deferred import deferred
from gostore.sim.machines.errors import DeterminismError
from gostore.sim.machines.fifo_channels import ReliableChannels
from gostore.sim.machines.handles import PlainHandle, PlainTimer
from gostore.sim.machines.net import DATAGRAM_OVERHEAD_BYTES, Host, Network
from gostore.sim.machines.scheduler import Scheduler
from gostore.sim.machines.sockets import SocketAddress
from gostore.sim.machines.trace import Trace
from gostore.sim.machines.world import SimNode
from gostore.sim.protocol.cpu_work import CpuWork
from gostore.sim.protocol.direct_driver import DirectDriver
from gostore.sim.protocol.large_messages import LargeMessageBudget
from gostore.sim.protocol.link_history import LinkHistory
from gostore.sim.protocol.machine import ProtocolMachine
from gostore.sim.protocol.packets import PORT, Parts, SimProtocolMessage, packet_of
from gostore.sim.protocol.round_driver import RoundDriver
from gostore.sim.protocol.rounds import RoundMessage, SynchronousChannels
from gostore.store.client.nodes import ProcessState

if TYPE_CHECKING:
    from gostore.sim.protocol.cluster import SimProtocolCluster


@dataclass(slots=True, eq=False)
class ProtocolNodeRecord:
    """A simulated cluster's record of one node that runs the user's protocol class. It outlives restarts."""

    name: str
    program: Runnable
    life: ProcessState = ProcessState.STOPPED
    figures: NodeCounters = field(default_factory=NodeCounters)
    driver: Driver | None = None
    failed_app: Any = None
    """The instance of the user's class, if it crashed the node by raising an exception."""
    raised: TracebackType | None = None
    """The traceback of the exception that crashed the node.

    Errors that result from the crash reuse it, so that ``%debug`` opens the faulty line.
    """
    wire: NodeWire | None = None
    has_started: bool = False
    """Whether the node's current start has succeeded or failed."""
    started: asyncio.Event | None = None
    """The event that is set then, if a caller waits for it."""


class MessageCarrier(Protocol):
    """The interface of a message transport that replaces datagrams and chooses its own delivery order.

    A carrier hands each message to its receiver with :func:`deliver`. If ``own`` is true, it also carries the messages
    that a node sends to itself.
    """

    own: bool

    def send(self, source: Host, target: Host, data: bytes) -> None: ...
    def waiting(self) -> list[tuple[Host, Host, bytes]]:
        """Return (source, target, data) for each message in flight."""
        ...


@dataclass(slots=True)
class MessageRouting:
    """The message transport that all nodes of a cluster use: ``carrier``, or simulated datagrams if that is None."""

    carrier: MessageCarrier | None
    rounds: SynchronousChannels | None = None
    """The carrier that also ends the rounds, if the channels are synchronous."""
    link_history: LinkHistory | None = None
    """None as long as no link of a graph has failed or been removed."""

    def is_lost(self, sender: str, receiver: str, sent_s: float, stamp: int) -> bool:
        """Return whether a message is lost because its link in the graph has not worked ever since it was sent."""
        return self.link_history is not None and self.link_history.is_lost(sender, receiver, sent_s, stamp)


class _Events(Events, MessageStamper):
    """The event bus of a node that runs the user's protocol. Its only subscriber is the cluster's event log.

    For speed, it timestamps a message and records the message's event in one step.
    """

    __slots__ = ("_clock", "_env", "_journal", "_large_messages", "_scheduler")

    def __init__(
        self, env: Env, scheduler: Scheduler, journal: Journal, model: Events, large_messages: LargeMessageBudget
    ) -> None:
        Events.__init__(self, env.name, stamp=env.hlc.now, time_s=model.time_s)
        MessageStamper.__init__(self, env)
        self._scheduler = scheduler
        self._clock = env.hlc
        self._journal = journal
        self._large_messages = large_messages
        # The tables of subscribers take 2 kB, so all nodes share those of ``model``.
        self._subscribers = model._subscribers
        self._wanted = model._wanted
        self._by_category = model._by_category
        self.active = self.messages = True
        self.reason_listeners = journal.reason_listeners

    def subscribe(self, subscriber: Subscriber, categories: Iterable[str] | None = None) -> Callable[[], None]:
        self._subscribers = dict(self._subscribers)  # a copy, so that the other nodes do not get this subscriber
        return super().subscribe(subscriber, categories)

    def sent(self, to: str, number: int, label: str, data: bytes) -> int:
        """Append the ``send`` event of an outgoing message to the journal, and return the message's timestamp."""
        stamp = self._clock.sent()
        size = len(data)
        content = data if size <= LARGE_BYTES else self.large_content(data)
        self._seq = seq = self._seq + 1
        now = self._scheduler.now
        callback = self.callback_of("send")
        self._journal.append_message(
            (self.node, seq, "send", stamp, now, fields_sent, to, number, label, size, content, callback)
        )
        return stamp

    def large_content(self, data: bytes) -> bytes:
        """Return what the journal keeps of a large message: all of it until the event is read, or its description."""
        return data if self._large_messages.admit(len(data)) else content_of(data)

    def received(self, sender: str, number: int, label: str, size_bytes: int, stamp: int) -> None:
        """Merge an incoming message's timestamp into the logical clock, and append its ``recv`` event."""
        merged = self._clock.received(stamp)
        now = self._scheduler.now
        self._seq = seq = self._seq + 1
        callback = self.callback_of("recv")
        self._journal.append_message(
            (self.node, seq, "recv", merged, now, fields_received, sender, number, label, size_bytes, None, callback)
        )


class NodeWire:
    """Connects the runtime of the user's protocol class on one node to the simulator, and acts as its UDP socket.

    Each start of the node gets a new instance.
    """

    _work: CpuWork | None = None
    """The work of the latest callback, until it is done."""

    def __init__(self, cluster: SimProtocolCluster, place: ProtocolNodeRecord, node: SimNode) -> None:
        self._cluster = weakref.proxy(cluster)
        self._mail = cluster.mail
        shared = cluster.node_context  # It refers to the cluster, so the wire must not keep it.
        self._table = shared.members.table
        self._roster = self._table.roster
        """The membership that the node's core was last given; see :meth:`update_peers`."""
        self._place = place
        """The cluster's record of this node, which outlives this start."""
        self._node = cast(ProtocolMachine, node)
        self._host: Host = node.host
        self._loop = node.loop
        self._net: Network = node.host.net
        self._context: Context = Context()
        """The ``contextvars`` context that this node's timer and message callbacks share."""
        self.queued_bytes = 0
        """The bytes in the node's receive buffer, including the overhead of each datagram."""
        self.faults = node.host.net.links.rules
        self._scheduler: Scheduler = self._net.scheduler
        self._noted = cluster.noted(place, node.incarnation)
        """The node's program, wrapped to record its inputs."""
        self._postmark = _Events(node.env, self._scheduler, cluster.events, shared.model_bus, shared.large_messages)
        node.env.events = self._postmark
        self._driver = self._new_driver(Clock(self._node.since_start_s, self._node.steady_s))
        self._noted.driver = self._driver
        # A node that is saving counts as not ready.
        self._driver.on_save = shared.unready.add
        self.watch()

    def _new_driver(self, clock: Clock) -> Driver:
        """Create the node's driver: one with a fast path if the channels allow it, else the general one.

        A fast path bypasses the methods of the wire and the trace, so a subclass of either, or a trace sink, rules it
        out.
        """
        shared = self._cluster.node_context
        trace = self._scheduler.trace
        is_observed = trace.sink is not None or type(trace) is not Trace
        driver_class: type[Driver] = Driver
        if type(self) is NodeWire and not is_observed:
            if self._mail.rounds is not None:
                driver_class = RoundDriver
            elif self._mail.carrier is None and self._net.latency is None:
                driver_class = DirectDriver
        return driver_class(
            self._node.env,
            self._noted,
            self,
            peers=shared.members.first_peers(self._place),
            life=self._node.incarnation,
            clock=clock,
            figures=self._place.figures,
            names=self._table.known,
            postmark=self._postmark,
            actions_per_s_max=shared.actions_per_s_max,
        )

    def update_peers(self) -> None:
        """Give the node's core the present membership, if that has changed."""
        # Each change creates a new roster. The record has another driver, or none, once this start has ended.
        if self._roster is not self._table.roster and self._place.driver is self._driver:
            self._roster = self._table.roster
            self._driver.core.set_peers(self._cluster.node_context.members.peers_of(self._place.name))

    def watch(self) -> None:
        """Check the cluster's invariants, if it has any, after each of this node's callbacks."""
        self._driver.after_callback = self._after_callback if self._cluster.has_invariants else None

    def _after_callback(self) -> None:
        self._cluster.check_invariants()

    def start(self) -> None:
        """Bind the node's socket, start the user's protocol, and wake the tasks that wait for that start."""
        self._name = self._host.bind(socket.SOCK_DGRAM, self._host.address, PORT, self)
        self._host.direct = None
        if isinstance(self._driver, DirectDriver):
            self._driver.connect()
        self._loop.set_exception_handler(self._on_error)
        # Most nodes never start a task, so their owner is created on first use.
        self._node.env.tasks = deferred(NodeWire._new_tasks, self)
        self._place.driver = self._driver
        self._place.wire = self
        self._place.failed_app = self._place.raised = None
        self._cluster.node_context.instances.note_start(self._place)
        self._driver.on_report = self._cluster.model_watch.take_report
        seed = self._node.draw_seed()[0]
        self._driver.start(seed, has_disk=self._node.has_disk)
        has_survived = self._place.driver is not None
        # In a large cluster without a graph, the core fetches its peers when the protocol reads them.
        if has_survived and self._cluster.node_context.members.is_pulled and self._cluster.topology is None:
            self._driver.core.update_peers = self.update_peers
        if self._place.life is ProcessState.STARTING:
            self._place.life = ProcessState.RUNNING
        self._place.has_started = True
        if self._place.started is not None:
            self._place.started.set()
            self._place.started = None

    def _new_tasks(self) -> Tasks:
        """Create the owner of the node's asyncio tasks, such as its disk writes."""
        return Tasks(self._place.name, lambda _, error: self._fail(error))

    def take_request(self, number: int, operation: int, kind: str, args: tuple[Any, ...], data: bytes) -> None:
        """Pass a client's request to the user's protocol. ``data`` is ``args`` serialized, for the replay log."""
        self._noted.asked = operation, data
        self._driver.on_request(number, operation, kind, args)

    # called by the driver

    def send(self, to: str, number: int, stamp: int, label: str, data: bytes) -> None:
        """Send a message as a datagram, or through the cluster's carrier. One to an unknown host is ignored."""
        target = self._net.hosts.get(to)
        if target is None:
            return
        source = self._host
        packet = packet_of((number, stamp, self._scheduler.now, label, data))
        carrier = self._mail.carrier
        if carrier is None or (target is source and not carrier.own):
            self._net.send_to(target, source, self._name, (target.address, PORT), packet)
        else:
            carrier.send(source, target, packet)

    def call_later(self, seconds: float, function: Callable[[Hashable], None], name: Hashable) -> Timer:
        """Call ``function(name)`` after ``seconds`` of virtual time. The round timer is fired by its round instead."""
        if self._mail.rounds is not None and name == ROUND_TIMER:
            return self._mail.rounds.set_timer(self._host, seconds)
        # Only a node that reads its clock could notice that a timer is early by that clock.
        if self._node.is_clock_read and 0 < seconds < math.inf:
            left_s = partial(self._node.reach, self._node.deadline_after(seconds))
            return PunctualTimer(self._start_timer, seconds, left_s, partial(function, name))
        return self._start_timer(seconds, function, name)

    def _start_timer(self, seconds: float, *call: Any) -> Timer:
        """Start a timer on the node's loop. ``call`` is a function followed by its arguments."""
        scheduler = self._scheduler
        return self._loop.start(PlainTimer(scheduler.now + seconds, call, self._context, scheduler))

    def is_down(self, node: str) -> bool:
        """Return whether ``node`` has crashed or does not exist, and register this node as a watcher of crashes."""
        is_down: bool = self._cluster.node_context.is_down(node, watcher=self._place.name)
        return is_down

    def fault(self, to: str) -> LinkFault:
        return self._net.links.get(self._host.name, to).fault

    def work(self, seconds: float) -> None:
        """Charge the running callback CPU time, unless a runner such as a counterexample's chooses all times."""
        if not isinstance(self._mail.carrier, ReliableChannels | None):
            return
        if self._work is None:
            self._work = CpuWork(self._loop, self._host, self._context, self._end_work)
        self._work.add(seconds)

    def _end_work(self) -> None:
        self._work = None

    def reply(self, request: int, ok: bool, data: bytes) -> None:
        if self._work is None:
            self._cluster.node_context.requests.reply(self._place.name, request, ok, data, self.delivered)
        else:
            self._work.replies.append(partial(NodeWire.reply, self, request, ok, data))

    def delivered(self, data: bytes) -> Any:
        return unpack(data, self._cluster.classes)

    def asked(self) -> int:
        """Return the number of client requests and synchronous rounds in the cluster so far."""
        asked: int = self._cluster.asked + self._cluster.rounds
        return asked

    def failed(self, error: BaseException) -> None:
        """Crash the node, because the user's class has raised ``error``."""
        scheduler = self._net.scheduler
        if isinstance(error, DeterminismError) and scheduler.failure is error:
            scheduler.failure = None  # the bug is in the user's class, so only its node crashes and the run continues
        self.discard_unread()
        self._node.stop_process()
        self._cluster.node_context.note_end(self._place, ProcessState.CRASHED, error)

    # called by the network

    def has_room(self, data: bytes) -> bool:
        """Return whether ``data`` fits in the node's receive buffer."""
        size = self.queued_bytes + len(data) + DATAGRAM_OVERHEAD_BYTES
        return size <= self._net.config.receive_buffer_bytes

    def receive(self, data: SimProtocolMessage, source: SocketAddress) -> None:
        """Put an arriving message into the receive buffer, and schedule its handling on the node's loop."""
        size = len(data) + DATAGRAM_OVERHEAD_BYTES
        self.queued_bytes += size
        # Use one callback per message, so that an interrupt (Ctrl-C) loses at most the message being handled.
        self._loop.post(PlainHandle((self._take, data.parts, source, size), self._context))

    def unread_messages(self) -> list[tuple[str, Parts]]:
        """Return the sender and the fields of each message in the receive buffer, oldest first."""
        hosts = self._net.by_address
        # `source` is the sender's (address, port).
        return [(hosts[source[0]].name, parts) for parts, source, _ in self._waiting_for("_take")]

    def discard_unread(self) -> None:
        """Count the messages in the receive buffer as lost, just before the process ends."""
        self._net.discarded["down"] += len(self.unread_messages())

    def _waiting_for(self, method: str) -> list[tuple[Any, ...]]:
        """Return the arguments of the calls of one of these methods that wait in the node's loop."""
        return self._loop.waiting_for(getattr(self, method))

    def unread_requests(self) -> list[str]:
        """Return the kind of each client request that has arrived, but that the node has not handled yet."""
        # The tuples are the arguments of take_request.
        return [kind for _, _, kind, _, _ in self._waiting_for("take_request")]

    def take_round(self, letters: list[RoundMessage]) -> None:
        """Handle the messages of a synchronous round within the running callback of the node's loop."""
        driver = self._driver
        # The fast path takes all messages at once, or none of them.
        if type(driver) is RoundDriver and driver.take_all(letters):
            return
        for letter in letters:
            sender = letter[0]
            parts = letter[2:]  # those after the receiver
            self.take_now(sender, parts)

    def take_now(self, sender: str, parts: Parts) -> None:
        """Handle a message within the running callback of the node's loop."""
        if self._loop.dead:
            self._net.discarded["down"] += 1
            return
        number, stamp, sent_s, label, value = parts
        self._noted.number = number
        self._driver.on_message(sender, number, stamp, self._scheduler.now - sent_s, label, value)

    def _take(self, parts: Parts, source: SocketAddress, size: int) -> None:
        """Take a message out of the receive buffer and handle it, unless its link has failed since it was sent."""
        self.queued_bytes -= size
        # `source` is the sender's (address, port), and `size` is the room that the message has taken in the buffer.
        sender = self._net.by_address[source[0]]
        if self._mail.link_history is not None:
            _, stamp, sent_s, _, _ = parts
            if self._mail.is_lost(sender.name, self._host.name, sent_s, stamp):
                self._net.dropped("cut", sender.index, self._host.index, packet_of(parts))
                return
        self.take_now(sender.name, parts)

    def _on_error(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        """Handle an error that the node's event loop reports. This is the loop's exception handler."""
        if (error := context.get("exception")) is None:
            loop.default_exception_handler(context)
        else:
            self._fail(error)

    def _fail(self, error: BaseException) -> None:
        """Stop the run, because the driver or an observer has raised and the rest of the node's step is lost.

        A ``MemoryError`` only crashes the node: a user's callback can leave so little memory that the simulator's own
        work, such as delivering a message, fails.
        """
        if isinstance(error, MemoryError):
            self._driver.fail(error)
        else:
            self._scheduler.abort(error, self._place.name)


def deliver(target: Host, source: Host, data: bytes) -> None:
    """Deliver a message from a non-datagram transport to the node on the host ``target``, unless that node is down."""
    process = target.sockets.get((socket.SOCK_DGRAM, target.address, PORT))
    if process is not None:
        process.receive(data, (source.address, PORT))
    else:
        target.net.discarded["down"] += 1
