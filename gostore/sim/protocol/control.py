"""Interactive control of a simulated protocol cluster: inspect it, advance it by one event, and interfere with it.

The live view uses this from its own threads. Each method waits until no other thread advances the simulation. Unlike
the cluster's own methods, reading runs no task on the simulated client, so it takes no virtual time.
"""

from __future__ import annotations

import contextlib
import heapq
import statistics
from collections.abc import Callable, Container, Hashable, Iterator, Mapping
from typing import Any, Final, NamedTuple, cast

from gostore.check.predicates import Invariant, Invariants, SkippedState, name_of
from gostore.common.errors import BadRequest, GoStoreError, NotFound, NotSupported, Unavailable
from gostore.protocol.reasons import Reason, ReasonLog
from gostore.protocol.rounds import ROUND_TIMER
from gostore.protocol.state_outline import Field, Outline, compact_text, outline_of
from gostore.protocol.values import short, unpack
from gostore.sim.machines.fifo_channels import ReliableChannels
from gostore.sim.machines.scheduler import Entry
from gostore.sim.protocol.cluster import SimProtocolCluster
from gostore.sim.protocol.direct_driver import expose_datagrams
from gostore.sim.protocol.invariant_log import InvariantOutcome
from gostore.sim.protocol.packets import SimProtocolMessage

CALLBACKS_MAX: Final = 20_000
"""One advance ends after this many callbacks, so that a very busy simulation does not block the view."""
REQUEST_TIMEOUT_S: Final = 600.0
"""The virtual time for which an interactive request waits for its reply."""
CONTENT_CHARACTERS_MAX: Final = 2_000
HANDLING_S: Final = 50e-6
"""A step runs this long past an event, which is enough for the node to handle it."""
SAVE_S_MAX: Final = 10.0
FLIGHT_S: Final = 0.6
"""In slow motion, the fastest message in flight takes this many real seconds."""
FOLLOWED_MAX: Final = 12
"""With more messages in flight, slow motion follows a typical one. It would hardly advance if it waited for each."""


class InFlight(NamedTuple):
    """A message or client request that has been sent and has not arrived. A request has no ``sender`` and number 0."""

    sender: str
    receiver: str
    number: int
    label: str
    data: bytes
    sent_s: float
    arrives_s: float
    stamp: int = 0
    is_held: bool = False
    """Whether it cannot leave its sender, because the link of its reliable channel is cut."""

    @property
    def id(self) -> str:
        """A name that also distinguishes the copies of a duplicated message."""
        return f"{self.sender}>{self.receiver}#{self.number}@{self.arrives_s!r}"


class ProtocolControl:
    """Reads and steers one simulated protocol cluster."""

    def __init__(self, cluster: SimProtocolCluster) -> None:
        self.lock = cluster.runner._turn
        """Hold this lock so that several calls see the same instant."""
        self.cluster = cluster
        self._scheduler = cluster.sim.scheduler
        self._net = cluster.sim.net
        self._outcomes: list[InvariantOutcome] = []
        self._evaluated_at: object = None
        self.reasons = ReasonLog()
        """What the nodes have said with ``me.explain`` since :meth:`listen_to_reasons`."""

    @property
    def now_s(self) -> float:
        return self._scheduler.now

    @property
    def progress(self) -> tuple[float, int, int]:
        """A value that changes whenever the simulation advances or gets another invariant."""
        return self._scheduler.now, self._scheduler.count, len(self.cluster.invariants)

    def observed(self, observer: Callable[[str, Any], None]) -> contextlib.AbstractContextManager[None]:
        """Call ``observer(name, protocol object)`` after each callback of a node, within this block."""

        def notify(apps: Mapping[str, Any]) -> None:
            loop = self._scheduler.current
            if loop is not None and loop.host.name in apps:
                observer(loop.host.name, apps[loop.host.name])

        return self.sampled(notify, stride=1)

    @contextlib.contextmanager
    def sampled(self, observer: Callable[[Mapping[str, Any]], None], stride: int) -> Iterator[None]:
        """Pass all protocol objects to ``observer`` every ``stride`` callbacks, within this block."""
        with contextlib.ExitStack() as stack:
            with self.lock:
                stack.enter_context(self.cluster.after_callbacks(observer, stride))
            yield
            with self.lock:
                stack.close()

    def listen_to_reasons(self) -> None:
        """Collect the nodes' :attr:`reasons` from now on."""
        listeners = self.cluster.events.reason_listeners
        if self._hear not in listeners:
            listeners.append(self._hear)

    def ignore_reasons(self) -> None:
        """Stop collecting reasons, so that the nodes no longer format them."""
        with contextlib.suppress(ValueError):
            self.cluster.events.reason_listeners.remove(self._hear)

    def _hear(self, node: str, text: str, layer: str) -> None:
        running_callback = self.cluster.interventions.counters[node].callbacks + 1
        self.reasons.add(node, running_callback, Reason(text, layer))

    # reading

    def snapshot(self, unchanged: Container[str] = ()) -> dict[str, Any]:
        """Return the cluster's snapshot. The ``unchanged`` nodes keep their entries of the previous one."""
        with self.lock:
            return self.cluster.snapshot_now(unchanged)

    def inspect[T](self, node: str, read: Callable[[], T]) -> tuple[T, bool]:
        """Return the result of ``read``, and whether it has read a clock of this running node."""
        wire = self.cluster.node_context.places[node].wire
        assert wire is not None, "the node is running"
        machine = wire._node
        was_read = machine.is_clock_read
        machine.is_clock_read = False
        try:
            return read(), machine.is_clock_read
        finally:
            machine.is_clock_read = was_read

    def outlines(self, fields_of: Callable[[str, Any], tuple[Field, ...]]) -> dict[str, Outline]:
        """Return the outline of each running node. ``fields_of`` converts a node's name and object."""
        with self.lock:
            drivers = self.cluster.drivers()
            apps = self.cluster.running_instances()
            return {name: outline_of(drivers[name], fields_of(name, app)) for name, app in apps.items()}

    def in_flight(self) -> list[InFlight]:
        """Return the messages and requests in flight, in order of arrival."""
        with self.lock:
            found = [message for message, _ in self._datagrams()]
            if isinstance(carrier := self.cluster.mail.carrier, ReliableChannels):
                for queue in carrier._queues:
                    if not queue.messages:
                        continue
                    ends = queue.source.name, queue.target.name
                    queued = (_message(*ends, data, arrives_s) for arrives_s, data in queue.messages)
                    found += (
                        [message._replace(is_held=True) for message in queued] if carrier._is_cut(queue) else queued
                    )
            if (rounds := self.cluster.mail.rounds) is not None:
                found += [_message(a.name, b.name, data, rounds.ends_s) for a, b, data in rounds.waiting()]
            # A message on a link that has failed is lost, although it is discarded only when it arrives.
            is_lost = self.cluster.mail.is_lost
            found = [one for one in found if not is_lost(one.sender, one.receiver, one.sent_s, one.stamp)]
            for arrives_s, request in self.cluster.node_context.requests.in_flight():
                sent_s = min(arrives_s - self._net.links.default.latency_s, self.now_s)
                found.append(InFlight("", request.node, 0, request.kind, request.args, sent_s, arrives_s))
            return sorted(found, key=lambda message: message.arrives_s)

    def invariants(self) -> list[InvariantOutcome]:
        """Return the outcome of each invariant of ``cluster.always``. They are called once for each moment."""
        with self.lock:
            moment = self.progress, len(self.cluster.interventions.entries)
            if moment != self._evaluated_at:
                self._outcomes = [self._evaluate(invariant) for invariant in self.cluster.invariants]
                self._evaluated_at = moment
            return self._outcomes

    def _evaluate(self, invariant: Invariant) -> InvariantOutcome:
        cluster = self.cluster
        skipped: list[SkippedState] = []
        single = Invariants([invariant], cluster.nodes, skipped.append)
        try:
            messages = cluster.messages_in_flight() if single.reads_messages else None
            violation = single.violation(cluster.running_instances(), messages)
        except Exception as error:  # the simulation raises it at its next callback
            return InvariantOutcome.of_error(name_of(invariant), error)
        if skipped:
            return InvariantOutcome.of_skip(skipped[0])
        return InvariantOutcome.of(name_of(invariant), str(violation))

    def content_of(self, message: InFlight) -> str:
        """Return the text of a message, or of a request's arguments."""
        return short(unpack(message.data, self.cluster.classes), CONTENT_CHARACTERS_MAX)

    def _datagrams(self) -> Iterator[tuple[InFlight, Callable[[], None]]]:
        """Yield each datagram in flight, with a function that takes it off the network."""
        expose_datagrams(self._net)
        ties = self._net.ties
        unseen = {moment: list(packets) for moment, packets in ties._moments.items()} if ties is not None else {}
        # The heap's own order differs in a rerun, which must drop the same slot of a moment.
        for entry in sorted(self._scheduler.heap, key=lambda entry: entry[:2]):
            arrives_s, _, function, packet = entry
            tied = None
            if ties is not None and function == ties._next:
                # Any of the packets of one moment may take this slot, so they are listed with the moment's time.
                arrives_s = packet
                tied = ties._moments[packet]
                packet = unseen[packet].pop()
            elif function != self._net._arrive:
                continue
            source, target, *_, data = packet
            yield _message(source.name, target.name, data, arrives_s), self._remover(entry, packet, tied)

    def _remover(self, entry: Entry, packet: Any, tied: list[Any] | None) -> Callable[[], None]:
        def remove() -> None:
            self._scheduler.heap.remove(entry)
            heapq.heapify(self._scheduler.heap)
            if tied is not None:
                tied.remove(packet)
            source, target, *_, data = packet
            self._net.dropped("fault", source.index, target.index, data)

        return remove

    # steering

    def advance(self, seconds: float, until: Callable[[], bool] | None = None) -> None:
        """Let virtual time pass, and stop early after the callback that makes ``until()`` true.

        Errors of the simulation, such as a violated invariant, propagate.
        """
        with self.lock:
            self._run_scheduler(self.now_s + seconds, CALLBACKS_MAX, until)

    def _run_scheduler(self, until_s: float, callbacks_max: int, is_done: Callable[[], bool] | None) -> None:
        runner = self.cluster.runner
        with self.lock:
            self._check_running()
            with runner.around(), runner._bounds.applied():
                self._scheduler.drive(until=until_s, count_max=callbacks_max, predicate=is_done)

    def advance_in_slow_motion(self, real_s: float) -> None:
        """Advance by ``real_s``, or by so much less that each message in flight takes ``FLIGHT_S`` of real time."""
        with self.lock:
            between = [one for one in self.in_flight() if one.sender != one.receiver and not self._is_held_up(one)]
            latency_s = min((message.arrives_s - message.sent_s for message in between), default=FLIGHT_S)
            seconds = real_s * min(max(latency_s, HANDLING_S) / FLIGHT_S, 1.0)
            if len(between) > FOLLOWED_MAX:
                typical_s = statistics.median(message.arrives_s - message.sent_s for message in between)
                self.advance(real_s * min(max(typical_s, HANDLING_S) / (2 * FLIGHT_S), 1.0))
                return
            drivers = self.cluster.drivers().values()
            before = sum(driver.sent for driver in drivers)

            def has_sent() -> bool:
                return sum(driver.sent for driver in drivers) != before

            # A new message may be much faster than those in flight, and must not arrive unseen.
            self.advance(seconds, has_sent if seconds > HANDLING_S else None)

    def _advance_to_callback(self, seconds: float) -> None:
        """Advance until a node has run one callback, but at most by ``seconds``."""
        with self.lock:
            before = self._callbacks()
            self.advance(seconds, lambda: self._callbacks() != before)

    def step(self) -> None:
        """Advance to the next arrival, timeout or completed save. Raises :class:`BadRequest` if none is pending."""
        with self.lock:
            cluster = self.cluster
            drivers = [driver for name, driver in cluster.drivers().items() if cluster.process_state(name).answers]
            retry_s = self._net.config.retransmit_s
            waits_s = [retry_s if self._is_held_up(one) else one.arrives_s - self.now_s for one in self.in_flight()]
            waits_s += [left_s for driver in drivers for name, left_s in driver.timers_left() if name != ROUND_TIMER]
            if (rounds := cluster.mail.rounds) is not None and rounds.is_busy:
                waits_s.append(rounds.ends_s - self.now_s)
            waits_s += [SAVE_S_MAX for driver in drivers if driver.saves]
            before = self._callbacks()
            self._advance_to_callback(max(min(waits_s, default=0.0), 0.0) + HANDLING_S)
            if not waits_s and self._callbacks() == before:
                raise BadRequest("no message or timer is pending; send a request")

    def _is_held_up(self, message: InFlight) -> bool:
        """Return whether a message is overdue, because a reliable channel retransmits it over a link that was cut."""
        return message.arrives_s < self.now_s - HANDLING_S

    def _callbacks(self) -> int:
        return self.cluster.interventions.count_steps()

    def drop(self, message_id: str) -> InFlight:
        """Lose a message in flight, and return it.

        Raises :class:`NotFound` if it has arrived, and :class:`NotSupported` if it cannot be lost.
        """
        with self.lock:
            message = next((message for message in self.in_flight() if message.id == message_id), None)
            if message is None:
                raise NotFound("this message is no longer in flight")
            if not self.can_lose(message):
                raise NotSupported("only a message between two nodes can be dropped, and only on a lossy channel")
            next(remove for datagram, remove in self._datagrams() if datagram == message)()
            self.cluster.interventions.add("drop", {"message": message_id})
            return message

    def can_lose(self, message: InFlight) -> bool:
        return self.cluster.mail.carrier is None and message.sender not in ("", message.receiver)

    def expire(self, node: str, timer: str) -> None:
        """Make a pending timer expire now. ``timer`` is its name in the node's outline.

        Raises :class:`BadRequest` if the node is not running or has no such timer.
        """
        with self.lock:
            self._check_running()
            driver = self.cluster.drivers().get(node)
            if driver is None or not self.cluster.process_state(node).answers:
                raise BadRequest(f"{node} is not running, so its timers cannot expire")
            names = [name for name, _ in driver.timers_left() if compact_text(name) == timer]
            if not names:
                raise BadRequest(f"{node} has no pending timer {timer}")
            before = driver.figures.callbacks
            self._fire(node, names[0])
            self.advance(1.0, lambda: driver.figures.callbacks != before)

    def _fire(self, node: str, timer: Hashable) -> None:
        self.cluster.interventions.add("expire", {"node": node, "timer": timer})
        # A node's callback may run only while the scheduler is driven.
        self._scheduler.after(0.0, lambda _: self.cluster.fire(node, timer))

    def send_request(self, node: str, kind: str, args: tuple[Any, ...]) -> None:
        """Put a client's request in flight, and do not wait for the reply. Errors in sending it propagate."""
        cluster = self.cluster
        errors = []

        async def request() -> None:
            try:
                await cluster.ask(node, kind, *args, timeout_s=REQUEST_TIMEOUT_S)
            except GoStoreError as error:  # the history has recorded it
                errors.append(error)

        with self.lock:
            self._check_running()
            before = cluster.asked
            cluster.sim.client().spawn(request(), name="request")
            self.advance(1.0, lambda: bool(errors) or cluster.asked != before)
        if errors:
            raise errors[0]

    def _check_running(self) -> None:
        if self._scheduler.dead or not self.cluster.is_running:
            raise Unavailable("this simulated cluster is not running")


def _message(sender: str, receiver: str, packet: bytes, arrives_s: float) -> InFlight:
    number, stamp, sent_s, label, data = cast(SimProtocolMessage, packet).parts
    return InFlight(sender, receiver, number, label, data, sent_s, arrives_s, stamp)
