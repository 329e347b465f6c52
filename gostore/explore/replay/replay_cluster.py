"""A simulated cluster that replays a recording: every node receives its recorded inputs at the recorded times.

The cluster is a regular simulation, with a history, deliveries, attributes and a diagram. The inputs of its nodes come
from the recording instead of the simulated network: :class:`RecordedCluster` holds each message and timer until the
recorded step that delivers or fires it. Clock readings and random numbers come from the recording too.

As long as the class behaves as it did, each callback issues the same actions, which are compared with a recorded
checksum. The first mismatch is where the replay diverges; see
:attr:`gostore.explore.replay.recording_replay.RecordingReplay.diverged_at`.
"""

from __future__ import annotations

import asyncio
import heapq
import math
import weakref
from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Hashable, Mapping
from dataclasses import dataclass, replace
from functools import cached_property, partial
from operator import attrgetter, itemgetter
from typing import Any, Final, cast

from gostore.check.history import Operation
from gostore.clusters.graph_cluster import LINK_CHANGES, SET_GRAPH
from gostore.clusters.protocol_cluster import PRINTED_MAX
from gostore.clusters.state_history import StateHistory
from gostore.common.errors import BadRequest
from gostore.common.usercode.runtime.virtual_time import Clock
from gostore.explore.replay.recorded_environment import RecordedLosses, RecordedMembership, final_state
from gostore.protocol import open_programs
from gostore.protocol.actions import is_indefinite
from gostore.protocol.class_loading import Runnable
from gostore.protocol.driver import Driver, Timer
from gostore.protocol.durable_state import state_after
from gostore.protocol.graph_change import GraphChange, GraphNode, change_of_link
from gostore.protocol.message_labels import label_of, text_of
from gostore.protocol.neighbourhood import (
    peers_from_wire,
)
from gostore.protocol.node import Action, Core, Deliver, Reply, Send, SetTimer, Write
from gostore.protocol.recordings import recorder
from gostore.protocol.recordings.checkpoints import ModuleVariables, restore_app
from gostore.protocol.recordings.clock_constants import with_recorded_constants
from gostore.protocol.recordings.memory_input_log import MemoryInputLog
from gostore.protocol.recordings.recorded_reads import RecordedReads
from gostore.protocol.recordings.recorder import (
    BEGUN,
    COPY,
    MESSAGE,
    REQUEST,
    RecordingProtocol,
    checksum_actions,
    keys_of_timer,
    send_as_recorded,
    timer_of,
)
from gostore.protocol.recordings.recording import ExternalEvent, RecordedRequest, RecordedStep, Recording
from gostore.protocol.recordings.rng_state import restored_state
from gostore.protocol.request_identity import RequestId, RequestNumber
from gostore.protocol.rounds import HeldTimer
from gostore.protocol.saved_value import SavedValue
from gostore.protocol.values import unpack
from gostore.sim.clusters.base import SimOptions
from gostore.sim.machines.loop import Processor
from gostore.sim.machines.world import SimNode
from gostore.sim.protocol.cluster import SimProtocolCluster
from gostore.sim.protocol.process import NodeWire, ProtocolNodeRecord
from gostore.store.client.nodes import ProcessState

VIRTUAL_S_MAX: Final = 1e9
MOMENT_S: Final = 1e-7
"""The virtual time inserted between two steps that were recorded with the same timestamp."""


@dataclass(frozen=True, slots=True)
class Divergence:
    """The point at which a replay diverges from its recording: the ``step`` number, the ``node``, and a description."""

    step: int
    node: str
    sentence: str

    @property
    def clause(self) -> str:
        """The step and the description, as part of a longer sentence."""
        return f"the replay diverges at step {self.step}: {self.sentence}"

    def __str__(self) -> str:
        return self.clause[0].upper() + self.clause[1:]


class _ReplayEnded(Exception):
    """Raised to end a replay when the next recorded step cannot be executed."""


@dataclass(slots=True, eq=False)
class _HeldMessage:
    """A message that a node has sent during the replay, held until the recording delivers it."""

    to: str
    number: int
    stamp: int
    sent_s: float
    label: str
    data: bytes
    arrived: bool = False


class _ReplayProgram:
    """Wraps a protocol so that its nodes get the recorded clock readings, random numbers and saved values."""

    def __init__(self, program: Runnable, cluster: Callable[[], RecordedCluster], names: tuple[str, ...]) -> None:
        self._program = program
        self._cluster = cluster
        self.names = names
        self.name = program.name
        self.source = program.source
        self.user_classes = getattr(program, "user_classes", None)

    def core(
        self, name: str, peers: tuple[str, ...], *, life: int, rng: Any, clock: Callable[[], float],
        saved: bytes | None, note: Callable[[str], None],
    ) -> Core:  # fmt: skip
        """Create a node's runtime (:class:`Core`) from its recorded start or checkpoint.

        See :class:`~gostore.protocol.class_loading.Runnable` for the arguments.
        """
        cluster = self._cluster()
        start_step = cluster.begun.get(name)
        if start_step is None:
            return self._program.core(name, peers, life=life, rng=rng, clock=clock, saved=saved, note=note)
        life, _, saved, state, facts, *copied = start_step.what
        if saved is not None:
            unpack(saved)  # report a damaged value as such, not as a failure of the protocol
        program = self._program
        if not facts["virtual"] and name in cluster.played.sources:
            program = with_recorded_constants(program, cluster.played.sources[name][1])
        core = program.core(
            name, peers, life=life, rng=rng if state is None else restored_state(state),
            clock=cluster.reads.clock(facts), saved=saved, note=note,
        )  # fmt: skip
        send_as_recorded(core, facts)
        if copied:
            vars(core)["start"] = partial(cluster.resume, name, core, copied)
        cluster.follow(name, core)
        return core


class _ReplayDriver(Driver):
    """Executes a node's actions during a replay; a save completes only at its recorded step."""

    saving: bytes | None = None

    async def write(self, data: bytes) -> None:
        self.saving = data


class _ReplayWire(NodeWire):
    """The interface to the network, clients and timers that one incarnation of a node uses during a replay.

    It holds messages and timers until their recorded step instead of scheduling them.
    """

    _cluster: Any

    def _new_driver(self, clock: Clock) -> Driver:
        life, peers, *_ = self._cluster.begun[self._place.name].what
        self._node.incarnation = life
        return _ReplayDriver(
            self._node.env, self._place.program, self, peers=peers_from_wire(peers), life=life, clock=clock,
            figures=self._place.figures,
        )  # fmt: skip

    def send(self, to: str, number: int, stamp: int, label: str, data: bytes) -> None:
        sent = _HeldMessage(to, number, stamp, self._scheduler.now, label, data)
        self._cluster.sent.setdefault((self._place.name, number), []).append(sent)

    def call_later(self, seconds: float, function: Callable[[Hashable], None], name: Hashable) -> Timer:
        return HeldTimer(self._scheduler.now + seconds)

    def work(self, seconds: float) -> None:
        """Do nothing, because the recorded times include the work."""

    def reply(self, request: int, ok: bool, data: bytes) -> None:
        self._cluster.answered(request, ok, data)


class RecordedCluster(SimProtocolCluster):
    """A simulated cluster that replays the first ``until`` steps of a recording when it starts, and pauses there."""

    _step: RecordedStep | None = None
    """The step that is being replayed."""

    def __init__(
        self, recording: Recording, programs: Mapping[str, Runnable], steps: list[RecordedStep], until: int
    ) -> None:
        self.played = recording
        self.begun: dict[str, RecordedStep] = {}
        """Maps each node to the recorded step of its most recent start."""
        self.sent: dict[tuple[str, int], list[_HeldMessage]] = {}
        """Maps (sender, message number) to the messages sent. Each incarnation of a sender restarts the numbers at 1.
        """
        self.diverged_at: Divergence | None = None
        self.taken = 0
        """The number of recorded steps that have been replayed."""
        self.must_stop: Callable[[], bool] = lambda: False
        """Is called between the steps, and ends the replay by returning True."""
        self.latest_step: dict[str, int] = {}
        """Maps each node to the number of its most recent step."""
        first = {step.node: step for step in reversed(steps)}
        self.truncated = {node for node, step in first.items() if step.kind == COPY or step.what[0] > 1}
        """The nodes whose log does not begin at their first start. Only the receivers' logs have their earlier
        messages.
        """
        self.refusing: dict[str, Callable[[str], None]] = {}
        self._postponed: set[tuple[str, str | bytes]] = set()
        """The timers, as (node, key), that now run longer than they did, so they cannot expire at their recorded
        step.
        """
        self._original_programs = dict(programs)
        self.membership = RecordedMembership(steps)
        self._steps = steps
        self._until = until
        self._operations: dict[int, Operation] = {}
        """The operations of the client history, by their index in the recording."""
        self._open: dict[int, tuple[str, int]] = {}
        """Maps the number of an unanswered request to its node and its index in the recording."""
        self._writes: dict[str, list[bytes]] = {}
        """What each node found on its disk at its latest start, and the writes that it has completed since."""
        self._answers: dict[int, tuple[str, Reply]] = {}
        """Maps the index of a request in the recording to its node and its reply."""
        self._altered = {
            (event.node, event.data.get("message")) for event in recording.happened if event.kind == "altered"
        }  # fmt: skip
        self.reply_steps: dict[int, int] = {}
        """Maps the id of an operation in the history to the number of the step in which its node replied."""
        self._named = frozenset(recording.named)
        self._losses = RecordedLosses(recording, steps)
        reference = weakref.ref(self)
        names = recording.nodes
        _, programs, ends = open_programs(programs[names[0]], programs)
        replaying = {name: _ReplayProgram(program, cast(Any, reference), names) for name, program in programs.items()}
        super().__init__(
            names, replaying[names[0]],
            SimOptions(name="recording", processor=Processor(0.0, 0.0), virtual_s_max=VIRTUAL_S_MAX, hashed=False),
            others=replaying, channels="lossy",
        )  # fmt: skip
        self._programs_end += ends
        self._adopt_settings(recording)
        self._prepare_debugging()
        self.printed = PRINTED_MAX  # suppress the nodes' printed output; the diagram shows it
        self.reads = RecordedReads(lambda: self.sim.now)
        self._outside: dict[str, Runnable] = {}
        """The programs of the nodes that have not been added yet, or have been removed."""
        for name in self.membership.joiners:
            self._leave(name)

    def _adopt_settings(self, recording: Recording) -> None:
        self.channels = recording.channels
        self.request_ids.base = recording.ids_base
        self.request_ids.connections = dict(recording.connections)
        # A recording does not say who chose its faults. Only a breach that holds in either case is named.
        self.model_watch.has_random_faults = True

    def _prepare_debugging(self) -> None:
        self.round_starts: list[int] = []
        """The number of replayed steps before each synchronous round."""
        self.altered_steps: list[int] = []
        """The numbers of the replayed steps in which an altered message has arrived."""
        self._replayed: list[RecordedStep] = []
        """The steps as they were replayed: at the times of this simulation, and with the messages sent in it."""
        self.events.states = partial(
            StateHistory, self._replayed, self._original_programs, is_faithful=False, sources=self.played.sources
        )

    def original_programs(self) -> dict[str, Runnable]:
        """Return the protocol code of every recorded node, without the wrapper that feeds it recorded values."""
        return self._original_programs

    def wire_of(self, place: ProtocolNodeRecord, node: SimNode) -> NodeWire:
        return _ReplayWire(self, place, node)

    def noted(self, place: ProtocolNodeRecord, life: int) -> RecordingProtocol:
        """Return an inactive recorder, because a replay is not recorded again."""
        return RecordingProtocol(place.program, MemoryInputLog(life, active=False), float)

    async def recording(self) -> Recording:
        """Return the recording that this cluster replays."""
        return self.played

    async def wait_ready(self, timeout_s: float = 0.0) -> None:
        """Return immediately, because the nodes stay in the state in which the replay left them."""

    # starting the cluster replays the steps

    async def _boot(self) -> None:
        self._initial_nodes = frozenset(self.played.nodes) - self.membership.joiners  # the replay adds the others
        scheduler = self.sim.scheduler
        self._record_faults(self.sim.client().env, lambda: scheduler.now)
        try:
            await self._perform()
        except _ReplayEnded:
            pass
        if self.round_starts[-1:] == [self.taken]:  # no node has taken its turn yet
            self.is_within_round = False
        await self._put_on_disks()

    async def _perform(self) -> None:
        until_s = self._steps[self._until].time_s if self._until < len(self._steps) else math.inf
        # A request that has not reached its node by the last replayed step is treated as not yet sent.
        self._stepped = {step.what[1] for step in self._steps if step.kind == REQUEST}
        later = {step.what[1] for step in self._steps[self._until :] if step.kind == REQUEST}
        moments: list[tuple[float, int, Callable[[], object]]] = [
            (self._time_of(one), -1, partial(self._replay_event, one)) for one in self.played.happened
        ]
        for index, request in enumerate(self.played.asked):
            if index not in later:
                moments.append((request.invoked_s, request.invoked, partial(self._invoke, index, request)))
                if request.returned_s is not None and request.returned is not None:
                    moments.append((request.returned_s, request.returned, partial(self._return, index, request)))
        # In a simulation, a client may get a reply and send its next request at the same time, so order by sequence
        # too.
        moments = sorted((one for one in moments if one[0] < until_s), key=itemgetter(0, 1))
        steps: list[tuple[float, int, Callable[[], object]]] = [
            (step.time_s, 0, partial(self._replay_step, step)) for step in self._steps[: self._until]
        ]
        for time_s, _, happen in heapq.merge(steps, moments, key=itemgetter(0)):
            await asyncio.sleep(max(time_s - self.sim.now, MOMENT_S))
            if self.must_stop():
                return
            happen()
        await asyncio.sleep(MOMENT_S)
        if self.must_stop():
            return
        has_replayed_all_steps = self._until >= len(self._steps)
        if has_replayed_all_steps:
            for name, why in self.played.ended.items():
                self._terminate(name, final_state(why))

    async def _put_on_disks(self) -> None:
        """Write the nodes' saved values to their simulated disks, so that a search from here can restart the nodes."""
        for name, writes in self._writes.items():
            data = state_after(None, *writes)
            if data is not None:
                saved = SavedValue(self.sim.node(name).disk)
                saved.open()
                await saved.write(data)

    def _time_of(self, event: ExternalEvent) -> float:
        """Return the time at which to replay an external event.

        A kill is recorded when it is requested, but the node may run a few more steps before it dies. The kill is
        therefore replayed after those steps.
        """
        if event.kind == "round" and not event.data["has_ended"]:
            return event.time_s - MOMENT_S / 2  # a simulation takes the first turn at the same time
        if event.kind != "fault" or event.data["fault"] not in _ENDING:
            return event.time_s
        node = event.data["arguments"].get("node")
        last_s = event.time_s
        for step in self._steps[bisect_right(self._steps, event.time_s, key=attrgetter("time_s")) :]:
            if step.node == node:
                if step.kind == BEGUN:
                    break
                last_s = step.time_s
        return last_s + MOMENT_S / 2

    def _terminate(self, name: str, life: ProcessState) -> None:
        if name in self._places and self._places[name].life.alive:
            self._kill_node(name)
            self._places[name].life = life
            self._open = {number: one for number, one in self._open.items() if one[0] != name}

    # membership

    def _follow_membership(self, step: RecordedStep) -> None:
        """Add a node at its first step, and remove the nodes that are missing among the peers that a step lists."""
        if step.node in self._outside:
            self._add_place(step.node, self._outside.pop(step.node))
            self._update_graph_node(step.node)
            self.model_watch.note_change(joined=[step.node])
        for name in self.membership.follow(step, self.taken):
            if name in self._places:  # otherwise a change of the graph has removed it
                self._leave(name)
                self.model_watch.note_change(removed=[name])

    def _leave(self, name: str) -> None:
        self._terminate(name, ProcessState.KILLED)
        self._outside[name] = self._places.pop(name).program
        self.nodes.remove(name)
        self._update_graph_node(name)

    def _update_graph_node(self, name: str) -> None:
        """Add a node that has joined to the graph, if there is one, or remove a node that has left."""
        if (graph := self.topology) is not None and (name in graph) != (name in self.nodes):
            joins = GraphChange({name: GraphNode(graph.label_of(name), {})})
            self._set_topology(graph.changed(GraphChange(left=(name,)) if name in graph else joins))

    def _replay_graph_change(self, kind: str, arguments: Mapping[str, Any]) -> None:
        assert self.topology is not None
        if kind in LINK_CHANGES:
            change = change_of_link(self.topology, kind, **arguments)
        else:
            change = GraphChange.from_wire(arguments["change"])
            for name in change.left:
                if name in self._places:  # otherwise a step at the same instant has revealed its departure
                    self._leave(name)
        self._set_topology(self.topology.changed(replace(change, left=())))
        self.model_watch.note_change(removed=change.left, of_links=any(change.links()))

    # inputs of the nodes

    def _replay_step(self, step: RecordedStep) -> None:
        self._step = step
        self.reads.left = deque(step.did[1])
        name = step.node
        fields = step.what
        self.latest_step[name] = self.taken = self.taken + 1
        self._replayed.append(step._replace(time_s=self.sim.now))
        self._follow_membership(step)
        slot = self._places[name]
        if step.kind in (BEGUN, COPY):
            self._terminate(name, ProcessState.KILLED)
            self.begun[name] = step
            self._writes[name] = [] if fields[2] is None else [fields[2]]
            self._power_on(slot)
            return
        driver = cast(_ReplayDriver | None, slot.driver)
        if driver is None or driver.core.failed:
            if slot.life is ProcessState.CRASHED and step.kind not in (MESSAGE, REQUEST):
                return  # a failed process takes a moment to exit, and may still have logged this
            raise self._end(f"{name} is not running")
        match step.kind:
            case recorder.MESSAGE:
                sent = self._message(name, *fields)
                if sent.data != fields[2]:  # a modified class has sent another message
                    self._replayed[-1] = self._replayed[-1]._replace(what=(*fields[:2], sent.data))
                message = fields[0], fields[1], sent.stamp, self.sim.now - sent.sent_s, sent.label, sent.data
                self.node_context.post(name, driver.on_message, *message)
            case recorder.TIMER:
                timers = {key: timer for timer, _ in driver.timers_left() for key in keys_of_timer(timer)}
                if fields[0] not in timers:
                    raise self._end(f"{name} has no timer {timer_of(fields[0])!r}")
                if (name, fields[0]) in self._postponed:
                    raise self._end(f"the timer {timer_of(fields[0])!r} of {name} is not due yet")
                self.node_context.post(name, driver.fire, timers[fields[0]])
            case recorder.REQUEST:
                self._replay_request(name, driver, *fields[1:])
            case recorder.SAVED:
                if driver.saving is None:
                    raise self._end(f"{name} saves nothing")
                self._writes[name].append(driver.saving)
                self.node_context.post(name, driver.wrote, len(driver.saving))
                driver.saving = None
            case _:
                self._replay_rare_step(step, driver)

    def _replay_request(self, name: str, driver: Driver, index: int, kind: str, args: bytes) -> None:
        operation = self._operations[index].id if index in self._operations else -1
        number = self._requests.next_number()  # renumber, because each recorded node numbered its requests separately
        self._open[number] = name, index
        if index in self._request_ids:
            number = RequestNumber(number, self._request_ids[index])
        self.node_context.post(name, driver.on_request, number, operation, kind, tuple(unpack(args)))

    @cached_property
    def _request_ids(self) -> dict[int, RequestId]:
        return self.played.request_ids()

    def _replay_rare_step(self, step: RecordedStep, driver: Driver) -> None:
        name = step.node
        what = step.what
        match step.kind:
            case recorder.MET:
                self.node_context.post(name, driver.meet, peers_from_wire(what[0]))
            case recorder.REFUSED:
                self.node_context.post(name, self.refusing[name], what[0])
            case recorder.ENDED:
                raise self._end(f"the input log of {name} ends: {what[0]}")
            case _:
                raise BadRequest(f"the recording has a step of kind {step.kind}, which this release does not know")

    def resume(self, name: str, core: Core, copied: list[Any]) -> list[Action]:
        """Restore a node from a checkpoint, and return the actions that set its timers again."""
        app, writing, waiting, timers, sent, requests = copied
        driver = cast(_ReplayDriver, self._places[name].driver)
        numbers: dict[int, int] = {}

        def number_of(number: int) -> int:
            if number not in numbers:
                numbers[number] = self._requests.next_number()
                if number in requests and requests[number][0] in self._operations:
                    self._open[numbers[number]] = name, requests[number][0]
            return numbers[number]

        core.resume(
            lambda cls: restore_app(app, core, ModuleVariables(cls), number_of), writing,
            [_ACTIONS[kind](*(map(number_of, parts[:1]) if kind == "Reply" else parts[:1]), *parts[1:])
             for kind, *parts in waiting],
        )  # fmt: skip
        driver.saving = core.saved if writing else None
        driver.go_on(sent, {number_of(number): tuple(request) for number, request in requests.items()})
        return [SetTimer(timer_of(key, core.classes), left_s) for key, left_s in timers]

    def _message(self, to: str, sender: str, number: int, data: bytes) -> _HeldMessage:
        """Return the message to deliver at a recorded step: the one that its sender has sent in this replay."""
        known = [sent for sent in self.sent.get((sender, number), ()) if sent.to == to]
        for sent in reversed(known):
            if sent.data == data:
                sent.arrived = True
                return sent
        if not known and (sender not in self.begun or sender in self.truncated):
            return _HeldMessage(to, number, 0, self.sim.now, label_of(unpack(data)), data)
        if not known:
            raise self._end(f'{sender} does not send "{text_of(unpack(data))}" to {to}')
        if (sender, number) in self._altered:
            unpack(data)
            known[-1].arrived = True
            self.altered_steps.append(self.taken)
            return replace(known[-1], data=data)
        return known[-1]

    def follow(self, name: str, core: Core) -> None:
        """Wrap the event methods of a node's runtime, to compare each callback's actions with the recording."""
        self.refusing[name] = core.refuse
        wrappers: dict[str, Any] = {"refuse": lambda why: None}
        for event in ("start", "message", "timer", "request", "written", "meet"):
            wrappers[event] = partial(self._call, name, core, getattr(core, event))
        vars(core).update(wrappers)

    def _call(self, name: str, core: Core, function: Callable[..., list[Action]], *args: Any) -> list[Action]:
        actions = function(*args)
        step = self._step
        if (
            self.diverged_at is None
            and step is not None
            and step.kind != COPY
            and checksum_actions(actions, core) != step.did[0]
        ):
            if step.did[0] == 0 and self._is_last(step):
                return []  # the node was killed during this callback, before any of its actions took effect
            self.diverged_at = Divergence(self.taken, name, f"{name} behaves differently from the recording ({step})")
        if step is not None and step.kind != COPY and core.saves_repeat:
            self._compare_timeouts(step, [action for action in actions if isinstance(action, SetTimer)])
        return actions

    def _compare_timeouts(self, step: RecordedStep, timers: list[SetTimer]) -> None:
        """Record a divergence if a step has set a timer with another duration than in the recording.

        Recordings of version 0.1.0 have no durations.
        """
        if step.timeouts is None or len(step.timeouts) != len(timers):
            return
        for timer, recorded_s in zip(timers, step.timeouts, strict=True):
            for key in keys_of_timer(timer.name):
                (self._postponed.add if timer.seconds > recorded_s else self._postponed.discard)((step.node, key))
            if timer.seconds != recorded_s and self.diverged_at is None:
                change = f"the timer {timer.name!r} to {timer.seconds:g} s instead of {recorded_s:g} s"
                self.diverged_at = Divergence(self.taken, step.node, f"{step.node} sets {change}")

    def _is_last(self, step: RecordedStep) -> bool:
        """Return whether ``step`` is the last recorded step of its node's incarnation."""
        following = next((later for later in self._steps[self.taken :] if later.node == step.node), None)
        return following is None or following.kind == BEGUN

    def _end(self, why: str) -> _ReplayEnded:
        """Record that the current step cannot be executed, and return the exception that ends the replay."""
        if self.diverged_at is None:
            self.diverged_at = Divergence(self.taken, self._step.node if self._step else "", why)
        self.taken -= 1
        del self._replayed[self.taken :]
        return _ReplayEnded()

    # the interface for a search that starts from this state

    def open_requests(self) -> dict[int, int]:
        pending = {number: self._operations[index].id for number, (_, index) in self._open.items()}
        return pending | {reply.request: self._operations[index].id for index, (_, reply) in self._unreceived().items()}

    def replies_in_flight(self) -> list[tuple[str, Reply]]:
        return list(self._unreceived().values())

    def _unreceived(self) -> dict[int, tuple[str, Reply]]:
        """Return the entries of ``_answers`` for which the client still waits."""
        waiting = {index for index, operation in self._operations.items() if not operation.finished}
        return {index: answer for index, answer in self._answers.items() if index in waiting}

    def later_requests(self) -> list[RecordedRequest]:
        """Return the recorded requests that the clients have not sent yet at this point of the replay."""
        return [request for index, request in enumerate(self.played.asked) if index not in self._operations]

    def _other_statistics(self) -> list[dict[str, Any]]:
        return []  # a recording does not say what has become of every message

    def under_way(self) -> list[tuple[str, str, str, bytes]]:
        """Return the undelivered messages that arrive later in the recording, or are still in flight at its end."""
        steps = self._steps[self.taken :]
        later = {(step.what[0], step.what[1], step.node): step.what[2] for step in steps[::-1] if step.kind == MESSAGE}
        altered = {key: data for key, data in later.items() if key[:2] in self._altered}
        return [
            (sender, sent.to, sent.label, altered.get((sender, number, sent.to), sent.data))
            for (sender, number), messages in self.sent.items()
            for sent in messages
            if not sent.arrived and ((sender, number, sent.to) in later or self._is_in_flight_at_end(sender, sent))
        ]

    def _is_in_flight_at_end(self, sender: str, sent: _HeldMessage) -> bool:
        """Return whether a message that never arrives in the recording is known not to be lost.

        Only a simulation records every loss. In a run of real processes, such a message counts as lost.
        """
        is_simulated = sent.to in self._places and sent.to in self.begun and self.begun[sent.to].what[4]["virtual"]
        return is_simulated and not self._losses.is_lost(sender, sent.number, sent.to, sent.sent_s)

    # the client history

    def _invoke(self, index: int, asked: RecordedRequest) -> None:
        argument = {"node": asked.node, "args": unpack(asked.args, self.classes)}
        if not isinstance(argument["args"], list | str):  # a string describes arguments that could not be sent
            raise TypeError("the arguments of a request are not a list")
        if index in self._named:
            argument["named"] = True
        self._recorder.ids.next_of(asked.process)
        self._operations[index] = self.history.invoke(asked.process, asked.kind, None, argument)

    def answered(self, request: int, ok: bool, data: bytes) -> None:
        """Store a node's reply to a request until the time at which the client received it in the recording."""
        if (pending := self._open.pop(request, None)) is not None:
            self._answers[pending[1]] = pending[0], Reply(request, ok, data)
            if pending[1] in self._operations:
                self.reply_steps[self._operations[pending[1]].id] = self.taken

    def _return(self, index: int, asked: RecordedRequest) -> None:
        """Complete an operation in the client history with the node's reply, or with its recorded failure."""
        operation = self._operations[index]
        _, reply = self._answers.get(index, ("", None))
        if asked.outcome in ("ok", "fail") and reply is not None and is_indefinite(reply.ok, reply.data):
            self.history.info(operation, unpack(reply.data)["text"])
        elif asked.outcome == "ok":
            if index not in self._stepped:  # the request is older than the node's input log
                self.history.ok(operation, unpack(asked.result, self.classes))
            elif reply is not None and reply.ok:
                self.history.ok(operation, unpack(reply.data, self.classes))
            elif reply is not None:
                self.history.fail(operation, str(unpack(reply.data)))
        elif asked.outcome == "fail":
            self.history.fail(operation, asked.error)
        else:
            self.history.info(operation, asked.error)

    # external events

    def _replay_event(self, event: ExternalEvent) -> None:
        data = dict(event.data)
        if event.kind == "round":
            self.note_round(has_ended=data["has_ended"])
            if self.is_within_round:
                self.round_starts.append(self.taken)
            return
        if event.kind == "fault" and data["fault"] in (*LINK_CHANGES, SET_GRAPH) and self.topology is not None:
            self._replay_graph_change(data["fault"], data["arguments"])
        if event.kind == "fault":
            self.publish_fault(data["fault"], data["arguments"])
            start_step = self.begun.get(data["arguments"].get("node"))
            # In a simulation, a node may be killed and restarted at the same time; do not kill the new incarnation.
            if data["fault"] in _ENDING and start_step is not None and start_step.time_s < event.time_s:
                self._terminate(start_step.node, ProcessState.KILLED)
            return
        cause = data.pop("cause", None)
        if (node := self.sim.nodes.get(event.node)) is not None:
            node.env.events.publish(event.kind, cause=tuple(cause) if cause else None, **data)


_ACTIONS: Final[dict[str, Any]] = {kind.__name__: kind for kind in (Send, Reply, Deliver, Write)}
_ENDING: Final = ("kill", "power_cut", "lose_disk")
