"""Converts the steps of a ``gs.play`` game to log events, so that they can be drawn and checked like any other run."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from gostore.check.api import check as check_run
from gostore.check.deliveries import BROADCAST_CHECKS, CHECKS, Delivered
from gostore.check.history import History, Operation
from gostore.check.request_mapping import MODEL
from gostore.check.shrinking import minimal_failing_subset
from gostore.core.events import Event
from gostore.core.plural import plural
from gostore.explore.inherited_history import history_before
from gostore.explore.model.clients import REQUESTS_MAX
from gostore.explore.model.transitions import Outcome
from gostore.play.game import Game, Position
from gostore.protocol.message_labels import content_of
from gostore.protocol.values import short, unpack
from gostore.testbed.protocol_cluster import Delivery
from gostore.testbed.state_history import StateHistory
from gostore.trace.export import TESTBED
from gostore.viz.spacetime.model import SpaceTime, space_time

ROWS_MAX = 60
NAMES_EVERY = 12
"""The number of diagram rows after which the node names are repeated."""


class GameJournal:
    """The event log (``events``) and client ``history`` of the steps taken so far in an interactive game.

    The time of an event is the number of its step. ``words`` maps the index of an event to a custom label, for
    occurrences that have no event kind of their own.
    """

    def __init__(self, game: Game) -> None:
        self.events: list[Event] = []
        self.words: dict[int, str] = {}
        self.contents: dict[int, bytes] = {}
        """Maps the ``id`` of each ``send`` event to its complete message."""
        self.history = History(MODEL)
        self.latest: list[Event] = []
        """The events of the last step."""
        self._game = game
        self._sent = [0] * len(game.names)
        self._lives = dict.fromkeys(game.names, 0)
        self._seq: dict[str, int] = {}
        self._open: dict[int, Operation] = {}
        self._latest_event: dict[int, Event] = {}
        """Maps the id of each operation to its latest event."""
        self._delivered: list[Delivery] = []
        if (start := game.found.start) is not None:
            self.history, self._open = history_before(start)
        for step, position in zip(game.step_numbers(), game.path(), strict=True):
            first_index = len(self.events)
            self._add_position(position, float(step))
            self.latest = self.events[first_index:]

    def _add(self, node: str, kind: str, time_s: float, cause: Any = None, **data: Any) -> None:
        seq = self._seq[node] = self._seq.get(node, 0) + 1
        event = Event(node, seq, kind, (len(self.events) + 1) << 16, time_s, cause, data)
        self.events.append(event)
        if kind == "deliver":
            self._delivered.append(Delivery(node, data["value"], time_s, event))

    def _start(self, node: str, time_s: float) -> None:
        # Count starts here: the model merges states that differ only in their incarnation number.
        self._lives[node] += 1
        self._add(node, "node_started", time_s, incarnation=self._lives[node])

    def _add_beginning(self, position: Position, time_s: float) -> None:
        rules, from_start = position.walk.rules, self._game.found.start is None
        sent = rules.sent_before(position.before)
        cut = {later.step.node for later in self._game.path() if later.step and later.step.kind == "start"}
        for node, name in enumerate(self._game.names):
            if node in cut:  # a later step replaces this start
                continue
            if rules.nodes.states[position.before.nodes[node]].app >= 0:
                if not from_start:
                    self.words[len(self.events)] = "continues as recorded"
                self._start(name, time_s)
            self._outcome(node, rules.nodes.start(node) if from_start else Outcome(0, tuple(sent[node])), time_s)

    def _add_position(self, position: Position, time_s: float) -> None:
        rules = position.walk.rules
        if position.step is None:
            self._add_beginning(position, time_s)
            return
        step, name = position.step, self._game.names[position.step.node]
        match step.kind:
            case "message" | "double" | "lose":
                message = rules.nodes.messages[step.what]
                sender = self._game.names[message.sender]
                assert position.told is not None
                number = position.told[2][1] + 1
                if step.kind == "lose":
                    self._add(sender, "drop", time_s, (sender, -number), peer=name, reason="you lost it",
                              bytes=len(message.data))  # fmt: skip
                    return
                self._add(name, "recv", time_s, (sender, -number), message=number, service="protocol",
                          function=message.label, frame="message", request=0, bytes=len(message.data),
                          transport="udp", **{"from": sender})  # fmt: skip
            case "request":
                number = rules.clients.request(position.before.clients, step.what)
                client, request_index = divmod(number, REQUESTS_MAX)
                ask = rules.clients.asks[client][request_index]
                self._open[number] = self.history.invoke(
                    ask.client, ask.kind, None, {"node": name, "args": list(ask.args), "named": True}, time_s=time_s
                )
                self._add(
                    name, "request", time_s, operation=number, name=ask.kind, args=[short(arg) for arg in ask.args]
                )
                self._latest_event[self._open[number].id] = self.events[-1]
            case "timer":
                self.words[len(self.events)] = f"sees its timer {step.what!r} expire"
                self._add(name, "note", time_s, text=f"timer {step.what}")
            case "start":
                self._start(name, time_s)
            case "crash" | "restart":
                if rules.nodes.states[position.before.nodes[step.node]].app >= 0:
                    self._add(TESTBED, "fault", time_s, fault="power_cut", arguments={"node": name})
                if step.kind == "crash":
                    return
                self._start(name, time_s)
        self._outcome(step.node, position.outcomes[0], time_s)
        if step.cut:
            moment = "when" if position.outcomes[0].withheld else "before"
            self.words[len(self.events)] = f"{name} loses its power {moment} this is saved"
            self._add(TESTBED, "fault", time_s, fault="power_cut", arguments={"node": name})
        for outcome in position.outcomes[1:]:
            self._start(name, time_s)
            self._outcome(step.node, outcome, time_s)

    def _outcome(self, node: int, outcome: Outcome, time_s: float) -> None:
        name, rules = self._game.names[node], self._game.now.walk.rules
        for text in outcome.notes:
            self._add(name, "note", time_s, text=text)
        for number in outcome.sent:
            message = rules.nodes.messages[number]
            self._sent[node] += 1
            self._add(name, "send", time_s, message=self._sent[node], to=self._game.names[message.to],
                      service="protocol", function=message.label, frame="message", request=0, bytes=len(message.data),
                      transport="udp", content=content_of(message.data))  # fmt: skip
            self.contents[id(self.events[-1])] = message.data
        for request, ok, data in outcome.told.replies:
            client, request_index = divmod(request, REQUESTS_MAX)
            value = unpack(data, rules.clients.judge.classes)
            operation = self._open.pop(request, None)
            kind = operation.kind if operation is not None else rules.clients.asks[client][request_index].kind
            self._add(name, "reply", time_s, operation=request, name=kind, value=short(value), ok=ok)
            if operation is not None:
                self._latest_event[operation.id] = self.events[-1]
                if ok:
                    self.history.ok(operation, value, time_s=time_s)
                else:
                    self.history.fail(operation, str(value), time_s=time_s)
        for data in outcome.told.delivered:
            self._add(name, "deliver", time_s, value=unpack(data, rules.clients.judge.classes))
        if outcome.failed is not None:
            self._add(name, "node_failed", time_s, callback=outcome.failed.callback, error=str(outcome.failed.error),
                      line=0, text="")  # fmt: skip

    def sentence(self) -> str:
        """Return the description of the violation that the game's steps so far have caused, or "" if there is none."""
        return self.judged()[0]

    def judged(self) -> tuple[str, list[Event]]:
        """Return the check's description of the violation, and the events that together show it."""
        game, now = self._game, self._game.now
        spec = game.found.spec
        check = spec.check
        match now.kind:
            case "check" if isinstance(check, str) and check not in BROADCAST_CHECKS:
                if check in CHECKS:
                    result = check_run(self._delivered, check)
                else:
                    result = check_run(self.history, check, **spec.check_options)
                if result.verdict == "not":
                    return result.violation, [event for fact in result.about if (event := self._event_of(fact))]
            case "check" if isinstance(check, Delivered) and self._delivered:
                return now.wrong, [delivery.event for delivery in minimal_failing_subset(self._delivered, check)]
            case "always":
                last = {event.node: event for event in self.events}
                return now.wrong, [last[name] for name in game.guilty() if name in last]
            case "waits":
                return now.wrong, [self._latest_event[operation.id] for operation in self._open.values()]
        return now.wrong, self.latest[-1:]

    def _event_of(self, fact: Any) -> Event | None:
        """Return the event for an operation or delivery, or None if it happened before the interactive game began."""
        return self._latest_event.get(fact.id) if isinstance(fact, Operation) else fact.event

    def diagram(self, title: str, width_px: int, too_late: int | None = None) -> SpaceTime:
        """Return a space-time diagram of the most recent steps, with the events of any violation marked.

        ``too_late`` is the number of the turning point's step.
        """
        history = StateHistory()
        history.step_starts = range(1, self._game.step_numbers()[-1] + 1)
        facts = self.judged()[1] if self._game.now.wrong else []
        diagram = space_time(
            self.events, title=title, events_max=ROWS_MAX, width_px=width_px, too_late=too_late, violation=facts,
            states=lambda: history,
        )  # fmt: skip
        labels = {
            (self.events[position].node, self.events[position].seq): words for position, words in self.words.items()
        }
        rows = tuple(replace(row, words=labels.get((row.event.node, row.event.seq), row.words)) for row in diagram.rows)
        note = plural(self._game.step_numbers()[-1], "step")
        diagram.whole_run().words = {id(self.events[position]): words for position, words in self.words.items()}
        return replace(diagram, rows=rows, note=note, clock="step", names_every=NAMES_EVERY)
