"""One random execution of the model, on a mutable global state.

:class:`~gostore.explore.model.global_state.Rules` lists all enabled steps and builds a new state for each, whereas a
random execution needs only one step. This module takes it directly from the memoized transitions, which is many times
faster. It decides no verdict: the steps of an execution that looks wrong are executed again by the rules.
"""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Final

from gostore.explore.model.durations import Duration
from gostore.explore.model.global_state import GlobalState, Rules, Step, cuts_in
from gostore.explore.model.monitors import Rejection
from gostore.explore.model.network import Network
from gostore.explore.model.step import StepKind
from gostore.explore.model.transitions import Event, Outcome, State
from gostore.explore.sampling.scheduler import Phase, draw_cut

KEPT_CUT_SHARE: Final = 0.15
"""The probability that a phase keeps the cut links of the previous one."""

UNSENT_SHARE: Final = 0.5
"""The probability that a message on a reliable channel is lost when its sender crashes."""

QUEUE_LOSS_SHARE: Final = 0.3
"""Scales a phase's probability of loss for a lossy FIFO channel, where it applies to all messages, not to held ones."""

LOOKAHEAD: Final = 3
"""The number of message hops within which the expiry of a timer must have an effect, in an orderly phase."""

RECENT_STEPS: Final = 3
"""A node counts as active if it has taken one of this many latest steps, or of those that led to a reply."""

_START: Final = Event("start")


class Execution:
    """A global state and the ``steps`` that have led to it, in a network model that tracks each copy of a message.

    ``is_wrong`` says that the last step has raised an exception or violated the check. ``is_calm`` says that no message
    was lost or duplicated and no node has crashed. ``cost`` counts what the execution has used up: timer expiries,
    crashes, and requests without an effect on their node. The search sets ``is_at_target``.
    """

    def __init__(self, rules: Rules, current: GlobalState, steps: list[Step], *, is_wrong: bool = False) -> None:
        self.nodes = list(current.nodes)
        self.clients = current.clients
        self.steps = steps
        self.is_wrong = is_wrong
        self.is_calm = not cuts_in(steps)
        self.is_at_target = False
        self.cost = cuts_in(steps)
        self._rules = rules
        self._transitions = rules.nodes
        self._is_fifo = rules.network is Network.FIFO
        self._is_lossy = rules.network.is_lossy
        self._has_lossy_queues = rules.steering.has_lossy_queues
        self._in_flight = rules.in_flight(current)
        """The messages that can arrive in this phase. Those of one FIFO channel are in order."""
        self._held: list[int] = []
        self._cut = self._requests = 0
        self._replied_after = 0
        """The number of steps up to the latest reply of this phase, or 0."""
        self._now_s = 0.0
        self._deadlines = {
            (node, name): seconds
            for node, state in enumerate(self.nodes)
            for name, seconds in rules.nodes.states[state].timers
        }
        self._timers = current.left.timers
        self._crashes = current.left.crashes
        self._node_timers = list(rules.steering.timers or [self._timers] * rules.count)

    def fork(self) -> Execution:
        """Return a copy that can be continued independently."""
        fork = object.__new__(type(self))
        fork.__dict__.update(self.__dict__)
        # The containers that a step changes in place must not be shared.
        fork.nodes = self.nodes[:]
        fork.steps = self.steps[:]
        fork._node_timers = self._node_timers[:]
        fork._in_flight = self._in_flight[:]
        fork._held = self._held[:]
        fork._deadlines = self._deadlines.copy()
        return fork

    @property
    def has_replied(self) -> bool:
        """Whether a client got a reply in the latest phase."""
        return bool(self._replied_after)

    @property
    def in_flight(self) -> list[int]:
        """The numbers of the messages in flight. Each FIFO channel keeps its order."""
        return self._held + self._in_flight

    def run(self, phase: Phase, rng: Random, observe: Callable[[Execution, int], bool]) -> bool:
        """Take the steps of one phase, and return whether the execution can continue.

        ``observe`` is called after each step that changes a node or the clients, with the execution and that node. It
        ends the execution by returning true.
        """
        if rng.random() > KEPT_CUT_SHARE:
            recent = self.steps[: self._replied_after or None][-RECENT_STEPS:]
            count = self._rules.count
            self._cut = draw_cut(rng, count, rng.choice(recent).node if recent else rng.randrange(count))
        self._release(phase, rng)
        self._requests = phase.requests
        self._replied_after = 0
        nodes = self.nodes
        random = rng.random
        overtaking = phase.timer + phase.request + phase.crash
        left = phase.length
        while left:
            left -= 1
            step = None
            if random() < overtaking:
                step = self._overtaking_step(phase, rng, random() * overtaking)
            step = step or self._delivery(phase, rng) or self._idle_step(phase, rng)
            if step is None:
                return bool(self._held) or self._can_step()
            node = step.node
            clients = self.clients
            state = nodes[node]
            self._take(step, phase, rng)
            if self.is_wrong or ((state != nodes[node] or clients != self.clients) and observe(self, node)):
                return False
            if (
                not self._is_lossy
                and not self._has_lossy_queues
                and (step.kind == StepKind.CRASH or self.steps[-1].cut)
            ):
                self._lose_unsent(node, rng)
            if self._replied_after and phase.is_orderly:
                left = min(left, phase.linger)
        return True

    # choosing a step

    def _release(self, phase: Phase, rng: Random) -> None:
        """Let the messages that the previous phase has held back arrive, or lose them."""
        held = self._held
        self._held = []
        if self._is_lossy and phase.loss and held:
            kept = [message for message in held if rng.random() >= phase.loss]
            self.is_calm &= len(kept) == len(held)
            held = kept
        self._in_flight = held + self._in_flight

    def _overtaking_step(self, phase: Phase, rng: Random, draw: float) -> Step | None:
        if draw < phase.timer:
            return self._expiry(phase, rng)
        return self._request(phase, rng) if draw < phase.timer + phase.request else self._fault(rng)

    def _idle_step(self, phase: Phase, rng: Random) -> Step | None:
        """Choose a step for a state in which no message can arrive."""
        if rng.random() < phase.request + 0.1:
            return self._request(phase, rng) or self._expiry(phase, rng) or self._restart()
        return self._expiry(phase, rng) or self._request(phase, rng) or self._restart()

    def _can_step(self) -> bool:
        return bool(self._timers or self._crashes or self._rules.clients.can_ask(self.clients))

    def _delivery(self, phase: Phase, rng: Random) -> Step | None:
        in_flight = self._in_flight
        messages = self._transitions.messages
        count = self._rules.count
        while in_flight:
            index = int(rng.random() * len(in_flight))
            message = messages[in_flight[index]]
            sender = message.sender
            to = message.to
            if self._is_fifo:
                index = next(place for place, one in enumerate(in_flight) if messages[one][:2] == (sender, to))
            number = in_flight.pop(index)
            if (
                self._cut >> sender * count + to & 1
                or (phase.delay and rng.random() < phase.delay)
                or (self._is_fifo and any(messages[one][:2] == (sender, to) for one in self._held))
            ):
                self._held.append(number)
            elif not self._transitions.states[self.nodes[to]].is_up:
                if not self._is_lossy:
                    return Step(StepKind.LOSE, to, number)
                self._held.append(number)
            elif self._has_lossy_queues and rng.random() < phase.loss * QUEUE_LOSS_SHARE:
                return Step(StepKind.LOSE, to, number)
            elif phase.duplicate and self._is_lossy and rng.random() < phase.duplicate:
                self._held.append(number)
                return Step(StepKind.DOUBLE, to, number)
            else:
                return Step(StepKind.MESSAGE, to, number)
        return None

    def _expiry(self, phase: Phase, rng: Random) -> Step | None:
        states = self._transitions.states
        left = self._node_timers
        if not self._timers or not all(left):
            for state in map(states.__getitem__, self.nodes):
                for name in (state.timers[index][0] for index in state.due()):
                    if state.is_instant(name):
                        return Step(StepKind.TIMER, state.node, name)
        if not self._timers:
            return None
        timed = [
            state
            for state in map(states.__getitem__, self.nodes)
            if state.timers and left[state.node] and phase.ticking >> state.node & 1
        ]
        if not timed:
            return None
        if phase.is_orderly:
            return self._next_deadline(timed)
        state = timed[int(rng.random() * len(timed))]
        return Step(StepKind.TIMER, state.node, state.timers[rng.choice([*state.due()]) if state.timers[1:] else 0][0])

    def _next_deadline(self, timed: list[State]) -> Step | None:
        """Return the expiry with the earliest deadline among the timers of these node states that have an effect.

        Most heartbeats change nothing. Skipping them, as if they were late, leaves the budget to the others.
        """
        deadlines = self._deadlines
        due = [(state.node, state.timers[index][0]) for state in timed for index in state.due()]
        due.sort(key=deadlines.__getitem__)
        for place, (node, name) in enumerate(due):
            if self._has_effect(node, Event("timer", name), LOOKAHEAD):
                for skipped in due[:place]:
                    deadlines[skipped] = deadlines[node, name]
                return Step(StepKind.TIMER, node, name)
        return None

    def _has_effect(self, node: int, event: Event, hops: int) -> bool:
        """Return whether an event changes anything, by itself or through a chain of up to ``hops`` messages."""
        transitions = self._transitions
        state = self.nodes[node]
        if not transitions.states[state].is_up:
            return False
        outcome = transitions.after(state, event)
        if outcome.others or outcome.is_sampled:
            return True
        if outcome.state != state or outcome.failed is not None or any(outcome.visible) or (outcome.sent and not hops):
            return True
        for number in self._rules.travelling(outcome.sent):
            to = transitions.messages[number].to
            is_cut = self._cut >> node * len(self.nodes) + to & 1
            if not is_cut and self._has_effect(to, Event("message", number), hops - 1):
                return True
        return False

    def _request(self, phase: Phase, rng: Random) -> Step | None:
        clients = self._rules.clients
        if not self._requests or not (ready := clients.can_ask(self.clients)):
            return None
        client = ready[int(rng.random() * len(ready))]
        node = clients.asks[client][clients.states[self.clients].at[client] // 2].node
        state = self.nodes[node]
        if not self._transitions.states[state].is_up:
            return None
        if phase.patient:
            outcome = self._transitions.after(state, Event("request", clients.request(self.clients, client)))
            if outcome.state == state and not outcome.sent and not outcome.draws:
                return None
        return Step(StepKind.REQUEST, node, client)

    def _fault(self, rng: Random) -> Step | None:
        """Choose a node, and restart it if it is down or crash it if the budget allows."""
        node = rng.randrange(len(self.nodes))
        restarts = not self._rules.has_final_crashes
        if not self._transitions.states[self.nodes[node]].is_up:
            return Step(StepKind.RESTART, node) if restarts else None
        if not self._crashes:
            return None
        return Step(StepKind.RESTART if self._is_lossy and restarts else StepKind.CRASH, node)

    def _restart(self) -> Step | None:
        if self._rules.has_final_crashes:
            return None
        states = self._transitions.states
        return next(
            (Step(StepKind.RESTART, node) for node, state in enumerate(self.nodes) if not states[state].is_up), None
        )

    # taking a step

    def _take(self, step: Step, phase: Phase, rng: Random) -> None:
        """Execute ``step``, whose message has left the network. A crash may interrupt it at one of its saves."""
        kind, node, what = step[:3]
        transitions = self._transitions
        clients = self._rules.clients
        state = self.nodes[node]
        if kind == "message":
            event: Event | None = Event("message", what)
        elif kind == "timer":
            self._now_s = max(self._now_s, self._deadlines[node, what])
            if not transitions.states[state].is_instant(what):
                self.cost += 1
                self._timers -= 1
                self._node_timers[node] -= 1
            event = Event("timer", what)
        elif kind == "request":
            event = Event("request", clients.request(self.clients, what))
            self.clients = clients.asked(self.clients, what)
            self._requests -= 1
        else:
            event = self._faulty_event(step, state)
        if event is None:
            outcome = Outcome(transitions.crash(state) if kind == "crash" else state, ())
        else:
            outcome = transitions.after(state, event)
            # If the callback draws random numbers, take a random branch. Empty draws select the first one again.
            if outcome.draws and (draws := outcome.random_draws(rng)):
                step = step._replace(draws=draws)
                outcome = transitions.after(state, event._replace(draws=draws))
        self.cost += kind == "request" and outcome.state == state and not outcome.sent
        is_cut = outcome.cuts and self._crashes and rng.random() < phase.crash
        if is_cut and (cuts := [*self._rules.cuts(outcome, self._crashes)]):
            self._take_cut(step._replace(cut=rng.choice(cuts)), outcome, rng)
        else:
            self.steps.append(step)
            self._apply(node, outcome, rng)

    def _faulty_event(self, step: Step, state: int) -> Event | None:
        """Count a duplicate, loss, crash or restart, and return the event for its node if a callback runs."""
        self.is_calm = False
        if step.kind == StepKind.DOUBLE:
            return Event("message", step.what)
        if step.kind != StepKind.LOSE and self._transitions.states[state].is_up:
            self._count_crash(step.node)
        return _START if step.kind == StepKind.RESTART else None

    def _take_cut(self, step: Step, outcome: Outcome, rng: Random) -> None:
        self.steps.append(step)
        until = outcome.cuts[abs(step.cut) - 1]
        self._apply(step.node, until, rng)
        self._count_crash(step.node)
        if step.cut > 0 and not self.is_wrong:
            self._apply(step.node, self._transitions.after(until.state, _START), rng)

    def _lose_unsent(self, sender: int, rng: Random) -> None:
        """Lose some messages that a crashed node has sent on reliable channels: the latest, if these are FIFO."""
        messages = self._transitions.messages
        kept_to = set[int]()
        for queue in (self._in_flight, self._held):
            for index in reversed(range(len(queue))):
                message = messages[queue[index]]
                if message.sender != sender or message.to in kept_to:
                    continue
                # A step cannot tell equal messages at the two ends of a channel apart if the receiver is down too.
                if rng.random() < UNSENT_SHARE and self._transitions.states[self.nodes[message.to]].is_up:
                    self.steps.append(Step(StepKind.LOSE, message.to, queue.pop(index)))
                elif self._is_fifo:
                    kept_to.add(message.to)

    def _count_crash(self, node: int) -> None:
        self.cost += 1
        self._crashes -= 1
        self.is_calm = False
        self.clients = self._rules.clients.ended(self.clients, node)

    def _notice_crashes(self) -> None:
        states = self._transitions.states
        for node, number in enumerate(self._transitions.with_crash_notices(self.nodes)):
            for watch in states[self.nodes[node]].watches - states[number].watches:
                self._deadlines[node, watch.name] = self._now_s
            self.nodes[node] = number

    def _apply(self, node: int, outcome: Outcome, rng: Random) -> None:
        self.nodes[node] = outcome.state
        if self._transitions.has_watches:
            self._notice_crashes()
        for name, seconds in outcome.timers_set:
            drawn = rng.uniform(seconds.shortest, seconds.longest) if isinstance(seconds, Duration) else seconds
            self._deadlines[node, name] = self._now_s + drawn
        if outcome.sent:
            self._in_flight += self._rules.travelling(outcome.sent)
        if outcome.failed is not None:
            self.is_wrong = True
        elif outcome.visible.replies or outcome.visible.delivered:
            if outcome.visible.replies:
                self._replied_after = len(self.steps)
            successor = self._rules.clients.after_effects(self.clients, node, outcome.visible)
            if isinstance(successor, Rejection):
                self.is_wrong = True
            else:
                self.clients = successor
