"""Converts a counterexample that starts from a running simulation into events that extend its event log.

The diagram can then show one continuous run: the original events, the steps of the search, and the violation.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from gostore.check.predicates import Invariants
from gostore.core.events import Event
from gostore.explore.diagnosis.model_states import ModelStates
from gostore.explore.model.clients import REQUESTS_MAX
from gostore.explore.model.global_state import GlobalState, Rules, Step, ViolationFound
from gostore.explore.model.transitions import Outcome
from gostore.explore.search.state_checker import guilty_nodes
from gostore.explore.search.subsumption_search import Failure
from gostore.lazy_views import load_view
from gostore.protocol.driver import fields_received, fields_sent
from gostore.protocol.message_labels import content_of
from gostore.protocol.node import Deliver, Reply, Send
from gostore.protocol.values import short, unpack
from gostore.recordings.recorder import TIMER, key_of_timer
from gostore.recordings.recording import RecordedStep
from gostore.testbed.state_history import StateHistory
from gostore.trace.export import TESTBED

if TYPE_CHECKING:
    from gostore.sim.protocol_cluster import SimProtocolCluster

STEP_S: Final = 0.001
"""The artificial time between two steps in the journal. The search itself knows only their order."""


class JournalContinuation:
    """A counterexample as log events that continue the simulation from which the model checker started.

    ``events`` holds the events of the steps. ``about`` holds the events that together show the violation.
    """

    def __init__(
        self, start: SimProtocolCluster, rules: Rules, failure: Failure, invariants: Invariants, peek: str | None
    ) -> None:
        self.events: list[Event] = []
        self.about: list[Event] = []
        self._earlier = list(start.events)
        self._rules = rules
        self._now = self._begun_s = start.sim.now
        self._seq: dict[str, int] = {}
        self._stamp = 0
        self._sent: dict[str, int] = {}
        """Maps each node to the number of the last message that it sent."""
        self._open: list[tuple[str, str, bytes, Event]] = []
        """The messages in flight, as (sender, receiver, content, ``send`` event)."""
        self._before = {
            number: (operation, start.history.operations[operation].kind)
            for number, operation in start.open_requests().items()
        }
        for driver in start.drivers().values():  # a node may still answer a request whose client has given up
            self._before |= driver.open_requests()
        """Maps each request that the simulation left unanswered to its operation number and kind."""
        self._read(start)
        self._release(start)
        world = rules.first()
        self._earlier_states = start.events.states
        self._states = ModelStates(rules)
        self._timers: list[RecordedStep] = []
        self._starts: list[float] = []
        for step in failure.steps:
            self._now += STEP_S
            self._starts.append(self._now)
            self._states.take(world, step, self._now)
            self._take(world, step)
            try:
                world = rules.after(world, step)
            except ViolationFound:
                self.about = self.events[-1:]
                return
        if failure.kind == "always":
            self._judge(world, invariants, peek)

    def event_of(self, step: int) -> Event | None:
        """Return the first log event of the counterexample's step number ``step`` (counted from 1), or None."""
        begun_s = self._begun_s + (step - 0.5) * STEP_S
        return next((event for event in self.events if event.time_s > begun_s), None)

    def states(self) -> StateHistory:
        """Return the nodes' states in the original run and in the counterexample, whose steps are the numbered ones."""
        history: StateHistory = StateHistory() if self._earlier_states is None else self._earlier_states()
        history.inputs = [step for step in history.inputs if step.time_s <= self._begun_s]
        history.advance(len(history.inputs))
        history.inputs = [*history.inputs, *self._timers]
        history.replayed, history.step_starts, history.has_prologue = len(history.inputs), self._starts, True
        return self._states.append_to(history)

    def space_time(self, **options: Any) -> Any:
        """Draw the original run, followed by the counterexample, as a space-time diagram."""
        options = {"states": self.states, "violation": self.about, **options}
        return load_view("space_time", "space_time")([*self._earlier, *self.events], self.about, **options)

    def _read(self, start: SimProtocolCluster) -> None:
        arrived = {event.cause for event in start.events if event.kind in ("recv", "drop")}
        for event in start.events:
            self._seq[event.node] = max(self._seq.get(event.node, 0), event.seq)
            self._stamp = max(self._stamp, event.stamp)
            if event.kind == "send":
                self._sent[event.node] = event.data["message"]
                if event.id not in arrived:
                    self._open.append((event.node, event.data["to"], event.data["content"], event))

    def _release(self, start: SimProtocolCluster) -> None:
        """Add the events of the actions that wait for a save, which the search counts as complete."""
        for name, driver in start.drivers().items():
            for action in driver.core.held_back():
                match action:
                    case Send():
                        self._send(name, *action)
                    case Reply():
                        self._reply(name, *action)
                    case Deliver(data):
                        self._add(name, "deliver", value=unpack(data))

    def _add(self, node: str, kind: str, cause: Any = None, **data: Any) -> Event:
        seq = self._seq[node] = self._seq.get(node, 0) + 1
        self._stamp += 1
        event = Event(node, seq, kind, self._stamp, self._now, cause, data)
        self.events.append(event)
        return event

    def _take(self, world: GlobalState, step: Step) -> None:
        rules = self._rules
        name = rules.nodes.names[step.node]
        match step.kind:
            case "message" | "double":
                message = rules.nodes.messages[step.what]
                sender, in_flight = rules.nodes.names[message.sender], self._in_flight(step)
                if in_flight is not None and step.kind == "message":
                    self._open.remove(in_flight)
                number = in_flight[3].data["message"] if in_flight else 0
                fields = fields_received(sender, number, message.label, len(message.data))
                self._add(name, "recv", in_flight and in_flight[3].id, **fields)
            case "request":
                client, position = divmod(rules.clients.request(world.clients, step.what), REQUESTS_MAX)
                ask = rules.clients.asks[client][position]
                self._add(name, "request", operation=-1, name=ask.kind, args=[short(arg) for arg in ask.args])
            case "timer":
                self._timers.append(RecordedStep(self._now, name, TIMER, (key_of_timer(step.what),), (0, [])))
            case "lose":
                self._lose(step)
            case "crash" | "restart" if rules.nodes.states[world.nodes[step.node]].app >= 0:
                self._power_cut(name)
        until, *restart = rules.effects(world, step)
        if step.kind == "restart":
            self._start(name)
        self._outcome(name, until)
        if step.cut:
            self._power_cut(name)
        for outcome in restart:
            self._start(name)
            self._outcome(name, outcome)

    def _in_flight(self, step: Step) -> tuple[str, str, bytes, Event] | None:
        """Return (sender, receiver, content, event) of the oldest in-flight copy of this step's message, or None."""
        names, message = self._rules.nodes.names, self._rules.nodes.messages[step.what]
        wanted = names[message.sender], names[message.to], content_of(message.data)
        return next((entry for entry in self._open if entry[:3] == wanted), None)

    def _lose(self, step: Step) -> None:
        if (entry := self._in_flight(step)) is not None:
            self._open.remove(entry)
            sender, receiver, _, sent = entry
            self._add(sender, "drop", sent.id, peer=receiver, reason="down", bytes=sent.data["bytes"])

    def _asked(self, request: int) -> tuple[int, str]:
        """Return a request's operation number in the simulation's history (-1 if the search sent it), and its kind."""
        if request in self._before:
            return self._before[request]
        client, position = divmod(request, REQUESTS_MAX)
        return -1, self._rules.clients.asks[client][position].kind

    def _start(self, name: str) -> None:
        lives = sum(event.kind == "node_started" and event.node == name for event in (*self._earlier, *self.events))
        self._add(name, "node_started", incarnation=lives + 1)

    def _power_cut(self, name: str) -> None:
        self._add(TESTBED, "fault", fault="power_cut", arguments={"node": name})

    def _send(self, name: str, to: str, label: str, data: bytes) -> None:
        content = content_of(data)
        self._sent[name] = self._sent.get(name, 0) + 1
        event = self._add(name, "send", **fields_sent(to, self._sent[name], label, len(data), content))
        self._open.append((name, to, content, event))

    def _reply(self, name: str, request: int, ok: bool, data: bytes) -> None:
        operation, kind = self._asked(request)
        self._add(name, "reply", operation=operation, name=kind, value=short(unpack(data)), ok=ok)

    def _outcome(self, name: str, outcome: Outcome) -> None:
        for text in outcome.notes:
            self._add(name, "note", text=text)
        for number in outcome.sent:
            message = self._rules.nodes.messages[number]
            self._send(name, self._rules.nodes.names[message.to], message.label, message.data)
        for reply in outcome.told.replies:
            self._reply(name, *reply)
        for data in outcome.told.delivered:
            self._add(name, "deliver", value=unpack(data))
        if outcome.failed is not None:
            self._add(name, "node_failed", callback=outcome.failed.callback, error=str(outcome.failed.error), line=0,
                      text="")  # fmt: skip

    def _judge(self, world: GlobalState, invariants: Invariants, peek: str | None) -> None:
        """Record the events that show an invariant violation in ``about``, one for each node that the violation needs.

        That is the node's last event or, with ``peek``, a new event for its reply to the request of that name, which is
        what the invariant inspects.
        """
        nodes = self._rules.apps(world.nodes)
        for name in guilty_nodes(self._rules, invariants, world):
            if peek is None:
                self.about += [event for event in self.events if event.node == name][-1:]
                continue
            self._now += STEP_S
            self._add(name, "request", operation=-1, name=peek, args=[])
            self.about.append(self._add(name, "reply", operation=-1, name=peek, value=short(nodes[name]), ok=True))
