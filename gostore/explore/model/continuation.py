"""The executions that follow once faults stop, for every check that asks whether something good can still happen.

In a *continuation*, each message arrives exactly once, nodes that are down restart unless crashes are final, and any
number of timers may expire. Its states have no budget, so a cycle of states is an infinite execution. Each caller has
its own goal, and its own policy for when timers expire and whether clients go on:

* :mod:`~gostore.explore.model.rescue`: a waiting request gets a reply;
* :mod:`~gostore.explore.model.agreement`: nodes with conflicting deliveries catch up;
* :mod:`~gostore.explore.liveness`: the predicate of ``eventually`` becomes true.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Final, NamedTuple

from gostore.explore.model.call_numbers import renumbered
from gostore.explore.model.monitors import Rejection
from gostore.explore.model.network import Network
from gostore.explore.model.step import Step, StepKind, ViolationFound
from gostore.explore.model.transitions import Event, Outcome
from gostore.explore.model.work_meter import STEP_WORK

if TYPE_CHECKING:
    from gostore.explore.model.global_state import GlobalState, Rules

RESCUE_STEPS: Final = 10_000
"""The length of a run that looks for a reply. It covers a minute's timeout beside three nodes' heartbeats of 0.1 s."""

REDRAWING_STEPS: Final = 2_000
"""The length of a run with new random numbers. Callbacks that draw any are not memoized, so it is shorter."""

CONFLICT_STEPS: Final = 1_000
"""The length of each of the runs in which a conflict of deliveries must last. They draw new random numbers too."""

RETRY_STEPS: Final = 300
"""The length of a run that looks for a retransmission. It only saves work, so it may miss one."""

STATES_MAX: Final = 3_000
"""The number of states that :func:`reachable` visits. A search may ask it about many states."""


class FairState(NamedTuple):
    """A global state without a budget. ``in_flight`` lists message numbers in a canonical order.

    ``timers`` numbers the order of all nodes' timers, for a subclass of :class:`Continuations` that keeps one.
    """

    nodes: tuple[int, ...]
    clients: int
    in_flight: tuple[int, ...]
    timers: int = 0


class Continuations:
    """The steps of ``rules`` that remain once faults stop. The nodes ``stopped`` get no messages and take no steps."""

    def __init__(self, rules: Rules, stopped: Collection[int] = ()) -> None:
        self.rules = rules
        self._transitions = rules.nodes
        self._is_fifo = rules.network is Network.FIFO
        self._stopped = stopped
        self._noticed: dict[tuple[Outcome, int], Outcome] = {}
        """The cached results of :meth:`_with_crash_notices`, by outcome and resulting node state."""

    def state(self, nodes: Sequence[int], clients: int, in_flight: Iterable[int]) -> FairState:
        """Return the state in which faults stop with these nodes, clients and messages."""
        return FairState(tuple(nodes), clients, self._ordered(in_flight))

    def state_of(self, state: GlobalState) -> FairState:
        """Return the state in which faults stop in the global ``state``, with all its messages."""
        return self.state(state.nodes, state.clients, self.rules.in_flight(state))

    def deliveries(self, state: FairState) -> list[Step]:
        """Return the delivery of each message that the channels allow next, or the next step of a round."""
        if self.rules.rounds is not None:
            return self.rules.rounds.steps(state.nodes, state.in_flight)
        messages = self._transitions.messages
        # Keep the first message of each FIFO channel, or else one of each group of equal messages.
        heads = dict[object, int]()
        for number in state.in_flight:
            group = messages[number][:2] if self._is_fifo else number  # A channel is (sender, receiver).
            heads.setdefault(group, number)
        return [Step(StepKind.MESSAGE, messages[number].to, number) for number in heads.values()]

    def urgent_steps(self, state: FairState) -> list[Step]:
        """Return the enabled deliveries, requests and restarts."""
        states = self._transitions.states
        clients = self.rules.clients
        steps = self.deliveries(state)
        if not self._is_within_round(state):  # Requests arrive only between rounds.
            for client in clients.can_ask(state.clients):
                addressee = clients.next_request(state.clients, client).node
                steps.append(Step(StepKind.REQUEST, addressee, client))

        down = [node for node, number in enumerate(state.nodes) if not states[number].is_up]
        if not down:
            return steps
        # A message or a request for a node that is down waits until that node has restarted.
        at_running = [step for step in steps if step.node not in down]
        if not self.rules.has_final_crashes:
            return at_running + [Step(StepKind.RESTART, node) for node in down]
        # These nodes never return, so the messages to them are lost.
        arriving = [step for step in steps if step.node in down and step.kind != StepKind.REQUEST]
        return at_running + [step._replace(kind=StepKind.LOSE) for step in arriving]

    def _is_within_round(self, state: FairState) -> bool:
        return self.rules.rounds is not None and self.rules.rounds.is_within(state.nodes)

    def expiries(self, state: FairState) -> list[Step]:
        """Return the expiry of each timer that may be the next of its node, those with less time left first."""
        if self._is_within_round(state):  # Timers expire only between rounds.
            return []
        steps = []
        for node, number in enumerate(state.nodes):
            node_state = self._transitions.states[number]
            due = [node_state.timers[index] for index in node_state.due()]
            due.sort(key=lambda timer: timer[1])  # A timer is (name, seconds left).
            steps += [Step(StepKind.TIMER, node, name) for name, _ in due if node not in self._stopped]
        return steps

    def branches(self, state: FairState, steps: Iterable[Step]) -> list[Step]:
        """Return each of ``steps`` once for each result of its random draws.

        The first branch of a callback is selected by empty draws, so it is the unchanged step.
        """
        return [
            step._replace(draws=draws) if draws else step
            for step in steps
            for draws, _ in self.outcome(state, step).branches()
        ]

    def outcome(self, state: FairState, step: Step) -> Outcome:
        """Return the outcome of ``step`` at its node."""
        kind, node, what = step[:3]
        if kind == "lose":  # No callback runs, so the node keeps its state and sends nothing.
            return Outcome(state.nodes[node], ())
        if kind == "request":
            # The step names the client, whereas the event needs the number of that client's next request.
            what = self.rules.clients.request(state.clients, what)
        event = Event("start" if kind == "restart" else kind, what, step.draws, step.clock)
        outcome = self._transitions.after(state.nodes[node], event)
        return self._with_crash_notices(state, node, outcome) if self._transitions.has_watches else outcome

    def _with_crash_notices(self, state: FairState, node: int, outcome: Outcome) -> Outcome:
        """Return ``outcome`` with the timers of ``me.watch`` that start at once, since their nodes are down already."""
        transitions = self._transitions
        nodes = (*state.nodes[:node], outcome.state, *state.nodes[node + 1 :])
        noticed = transitions.with_crash_notices(nodes)[node]
        if noticed == outcome.state:
            return outcome
        if (outcome, noticed) not in self._noticed:
            # A watch leaves `watches` when its timer starts. Sorting gives the set a repeatable order.
            started = transitions.states[outcome.state].watches - transitions.states[noticed].watches
            started_timers = [(watch.name, watch.seconds) for watch in sorted(started, key=repr)]
            timers_set = (*outcome.timers_set, *started_timers)
            self._noticed[outcome, noticed] = replace(outcome, state=noticed, timers_set=timers_set)
        return self._noticed[outcome, noticed]

    def after(self, state: FairState, step: Step, outcome: Outcome | None = None) -> FairState:
        """Return the state that follows ``step``, whose ``outcome`` may be known. Raises :class:`ViolationFound`."""
        nodes, clients, in_flight, timers = state
        kind, node, what = step[:3]
        rules = self.rules
        self._transitions.work.spend(STEP_WORK + len(in_flight))
        outcome = outcome or self.outcome(state, step)
        if outcome.failed is not None:
            raise ViolationFound(rules.explain(node, outcome.failed), "failed")
        # Advance the clients and the property monitor.
        if kind == "request":
            clients = rules.clients.asked(clients, what)
        if outcome.visible.replies or outcome.visible.delivered:
            successor = rules.clients.after_effects(clients, node, outcome.visible)
            if isinstance(successor, Rejection):
                raise ViolationFound(successor, "check")
            clients = successor
        # Update the network.
        if kind in ("message", "lose"):
            index = in_flight.index(what)
            in_flight = in_flight[:index] + in_flight[index + 1 :]
        if outcome.sent:
            in_flight = self._ordered(in_flight + rules.travelling(outcome.sent))
        # Update the nodes. Restarting a timer may change the order of the timers although the state is the same.
        if outcome.state != nodes[node] or outcome.timers_set:
            timers = self._next_order(timers, step, outcome)
            nodes = (*nodes[:node], outcome.state, *nodes[node + 1 :])
        if rules.rounds is not None:  # The node states also say which steps remain in the round.
            nodes = rules.rounds.after(state.nodes, state.in_flight, step, outcome.state)
        if rules.steering.renumbers_calls:
            nodes, renamed = renumbered(self._transitions, nodes, in_flight)
            in_flight = self._ordered(renamed)
        return FairState(nodes, clients, in_flight, timers)

    def random_run(
        self, state: FairState, choose: Callable[[FairState], Step | None], steps_max: int
    ) -> Iterator[tuple[Step, Outcome, FairState]]:
        """Yield each step that ``choose`` selects, with its outcome and the next state, until it returns None.

        The run also ends after ``steps_max`` steps. Raises :class:`ViolationFound`.
        """
        for _ in range(steps_max):
            if (step := choose(state)) is None:
                return
            outcome = self.outcome(state, step)
            state = self.after(state, step, outcome)
            yield step, outcome, state

    def _next_order(self, order: int, step: Step, outcome: Outcome) -> int:
        """Return :attr:`FairState.timers` after a callback. Only a subclass orders the timers of different nodes."""
        return order

    def _ordered(self, in_flight: Iterable[int]) -> tuple[int, ...]:
        """Sort messages so that equal networks compare equal. Each FIFO channel keeps its order.

        The messages to stopped nodes are dropped.
        """
        messages = self._transitions.messages
        if self._stopped:
            in_flight = [number for number in in_flight if messages[number].to not in self._stopped]
        if self._is_fifo:  # The sort is stable, and its key is the channel: (sender, receiver).
            return tuple(sorted(in_flight, key=lambda number: messages[number][:2]))
        return tuple(sorted(in_flight))


def reachable(
    first: FairState, successors: Callable[[FairState], Iterable[FairState]]
) -> dict[FairState, list[FairState]] | None:
    """Return the successors of every state that ``first`` leads to, or None if there are more than ``STATES_MAX``."""
    graph: dict[FairState, list[FairState]] = {first: []}
    queue = [first]
    for state in queue:  # A breadth-first search: the list grows while the loop reads it.
        if len(graph) > STATES_MAX:
            return None
        graph[state] = list(successors(state))
        for following in graph[state]:
            if following not in graph:
                graph[following] = []  # This marks the state as seen. Its successors are added later.
                queue.append(following)
    return graph
