"""The global state ("world") of a protocol and its transition rules.

A global state is one immutable value: the node states, the messages in flight, the clients, and the remaining fault
budget. Each transition is a :class:`Step`. The search and the interactive game use three methods of :class:`Rules`:

* :meth:`Rules.steps` lists the steps that are enabled in a state.
* :meth:`Rules.after` returns the successor state.
* :meth:`Rules.outcome` returns a step's messages, replies and printed text. :meth:`Rules.attributes` shows the nodes.

There are three network models:

* ``growing``: a sent message stays in the network, and may arrive at any time, any number of times, or never;
* ``once``: each message arrives at most once; a duplicate uses up one of the budget's ``doubles``;
* ``fifo``: each direction between two nodes is a queue, and only its first message can arrive. A message that reaches a
  node that is down is lost.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from gostore.explore.model.clients import Clients
from gostore.explore.model.monitors import Rejection
from gostore.explore.model.transitions import Event, Message, NodeTransitions, Outcome
from gostore.protocol.node import Failed, Send
from gostore.protocol.values import unpack
from gostore.usercode.runtime.error_reports import failure_facts, line_below

if TYPE_CHECKING:
    from gostore.sim.protocol_cluster import SimProtocolCluster

PEEK: Final = -1
"""The number of the hypothetical request with which ``peek`` finds out what a node would reply. No client sends it."""


class Step(NamedTuple):
    """One transition of the global state, which happens at the node with index ``node``.

    ``kind`` is ``message``, ``double`` (a message arrives and a copy stays in flight), ``lose``, ``timer``,
    ``request``, ``crash``, or ``restart`` (which first crashes the node if it is running). ``what`` is the message
    number, timer name or client index. If ``cut`` is not 0, the node crashes before the step's save with that number
    (counted from 1) is on disk, and restarts.
    """

    kind: str
    node: int
    what: Any = None
    cut: int = 0


class Budget(NamedTuple):
    """The number of timer expiries, crashes and duplicated messages that an execution may still use."""

    timers: int = 0
    crashes: int = 0
    doubles: int = 0


class GlobalState(NamedTuple):
    """A global state of the model: all nodes, the clients, the messages in flight, and the remaining budget.

    ``nodes`` and ``clients`` are state numbers. ``under_way`` is a bit set of message numbers or, in a ``fifo``
    network, one queue for each pair of sender and receiver.
    """

    nodes: tuple[int, ...]
    clients: int
    under_way: Any
    left: Budget


class ViolationFound(Exception):
    """Raised when a step causes a violation. ``kind`` is ``check``, or ``failed`` for an exception in the class."""

    def __init__(self, what: str, kind: str) -> None:
        super().__init__(what)
        self.kind = kind


class Rules:
    """The transition system of a protocol: its initial global state, the enabled steps, and their successor states."""

    def __init__(
        self,
        nodes: NodeTransitions,
        clients: Clients,
        network: str,
        budget: Budget,
        peek: str | None = None,
        start: SimProtocolCluster | None = None,
    ) -> None:
        self.nodes = nodes
        self.clients = clients
        self.network = network
        self.budget = budget
        self._peek = peek
        self._start = start
        self.count = len(nodes.names)

    def again(self, network: str, budget: Budget) -> Rules:
        """Return a copy of these transition rules with another network model and fault budget.

        The copy shares the memoized node transitions, so callbacks that have already run need not run again.
        """
        return Rules(self.nodes, self.clients, network, budget, self._peek, self._start)

    def first(self) -> GlobalState:
        """Return the initial global state, in which all nodes have just started.

        If the search starts from a running simulation, return the state of that simulation instead. Raises
        :class:`ViolationFound`.
        """
        queues: Any = tuple(() for _ in range(self.count**2)) if self.network == "fifo" else 0
        world = GlobalState((-1,) * self.count, self.clients.first, queues, self.budget)
        if self._start is not None:
            return self._moment(world, self._start)
        for node in range(self.count):
            world = self._apply(world, node, self.nodes.start(node))
        return world

    def _moment(self, world: GlobalState, cluster: SimProtocolCluster) -> GlobalState:
        """Return the global state that corresponds to the current state of a simulated cluster."""
        names, drivers = self.nodes.names, cluster.drivers()
        states = [
            self.nodes.adopt(node, drivers[name]) if name in drivers else self.nodes.down(node, cluster.sim.node(name))
            for node, name in enumerate(names)
        ]
        # Messages that are held back for a save count as in flight: they leave as soon as it is on disk.
        waiting = [
            (name, *one) for name, driver in drivers.items() for one in driver.core.held_back() if isinstance(one, Send)
        ]
        sent = [
            self.nodes.number(Message(names.index(sender), names.index(to), label, data))
            for sender, to, label, data in [*cluster.under_way(), *waiting]
        ]
        return world._replace(nodes=tuple(states), under_way=self._with(world.under_way, tuple(sent)))

    def sent_before(self, first: GlobalState | None) -> list[list[int]]:
        """Return, for each node, the numbers of the messages that it has sent before the first step.

        If the search starts from a running simulation, these are the messages in flight in the initial state ``first``.
        """
        if self._start is None or first is None:
            return [list(self.nodes.start(node).sent) for node in range(self.count)]
        sent: list[list[int]] = [[] for _ in range(self.count)]
        under_way = chain(*first.under_way) if self.network == "fifo" else bits(first.under_way)
        for number in under_way:
            sent[self.nodes.messages[number].sender].append(number)
        return sent

    def steps(self, world: GlobalState) -> Iterator[Step]:
        """Yield every step that is enabled in ``world``."""
        left = world.left
        for node, number in enumerate(world.nodes):
            state = self.nodes.states[number]
            if state.app < 0:
                yield Step("restart", node)
                continue
            for message in self._arriving(world, node):
                yield from self._with_cuts(world, Step("message", node, message))
                if left.doubles:
                    yield from self._with_cuts(world, Step("double", node, message))
            if left.timers:
                for index in state.due():
                    yield from self._with_cuts(world, Step("timer", node, state.timers[index][0]))
            if left.crashes:
                yield Step("crash" if self.network == "fifo" else "restart", node)
        for client in self.clients.can_ask(world.clients):
            node = self.clients.asks[client][0].node
            if self.nodes.states[world.nodes[node]].app >= 0:
                yield from self._with_cuts(world, Step("request", node, client))

    def _with_cuts(self, world: GlobalState, step: Step) -> Iterator[Step]:
        yield step
        if world.left.crashes:
            for cut in range(1, len(self.outcome(world, step).cuts) + 1):
                yield step._replace(cut=cut)

    def _arriving(self, world: GlobalState, node: int) -> Iterator[int]:
        if self.network == "fifo":
            for queue in world.under_way[node :: self.count]:
                if queue:
                    yield queue[0]
            return
        for number in bits(world.under_way):
            message = self.nodes.messages[number]
            if message.to == node and not message.copy:
                yield number

    def outcome(self, world: GlobalState, step: Step) -> Outcome:
        """Return the outcome of ``step`` at its node: the next state, messages, replies and printed text."""
        state = world.nodes[step.node]
        if step.kind in ("crash", "lose"):
            return Outcome(self.nodes.crash(state) if step.kind == "crash" else state, ())
        return self.nodes.after(state, self.event(world, step))

    def event(self, world: GlobalState, step: Step) -> Event:
        """Return the event that ``step`` passes to its node."""
        match step.kind:
            case "message" | "double":
                return Event("message", self.nodes.original(step.what))
            case "request":
                return Event("request", self.clients.request(world.clients, step.what))
            case "restart":
                return Event("start")
        return Event(step.kind, step.what)

    def after(self, world: GlobalState, step: Step) -> GlobalState:
        """Return the global state that follows ``step``. Raises :class:`ViolationFound` if the step causes a
        violation.
        """
        outcome = self.outcome(world, step)
        left, under_way, clients = world.left, world.under_way, world.clients
        running = self.nodes.states[world.nodes[step.node]].app >= 0
        match step.kind:
            case "message" | "lose":
                under_way = self._without(under_way, step.what)
            case "double":
                left = left._replace(doubles=left.doubles - 1)
            case "timer":
                left = left._replace(timers=left.timers - 1)
            case "request":
                clients = self.clients.asked(clients, step.what)
            case "crash" | "restart" if running:
                left = left._replace(crashes=left.crashes - 1)
                clients = self.clients.ended(clients, step.node)
        world = GlobalState(world.nodes, clients, under_way, left)
        if not step.cut:
            return self._apply(world, step.node, outcome)
        world = self._apply(world, step.node, outcome.cuts[step.cut - 1])
        return self.after(world._replace(left=left._replace(crashes=left.crashes - 1),
                                         clients=self.clients.ended(world.clients, step.node)),
                          Step("restart", step.node))  # fmt: skip

    def _without(self, under_way: Any, message: int) -> Any:
        if self.network == "growing":
            return under_way
        if self.network == "once":
            # Remove the last of several equal copies, so that states with the same messages compare equal.
            while under_way >> (another := self.nodes.another(message)) & 1:
                message = another
            return under_way & ~(1 << message)
        sender, to = self.nodes.messages[message][:2]
        channel = sender * self.count + to
        return (*under_way[:channel], under_way[channel][1:], *under_way[channel + 1 :])

    def _apply(self, world: GlobalState, node: int, outcome: Outcome) -> GlobalState:
        if outcome.failed is not None:
            raise ViolationFound(self._explain(node, outcome.failed), "failed")
        clients = world.clients
        if outcome.told.replies or outcome.told.delivered:
            successor = self.clients.told(clients, node, outcome.told)
            if isinstance(successor, Rejection):
                raise ViolationFound(successor, "check")
            clients = successor
        under_way = self._with(world.under_way, outcome.sent)
        nodes = (*world.nodes[:node], outcome.state, *world.nodes[node + 1 :])
        return GlobalState(nodes, clients, under_way, world.left)

    def _with(self, under_way: Any, sent: tuple[int, ...]) -> Any:
        if self.network == "fifo":
            queues = list(under_way)
            for message in sent:
                sender, to = self.nodes.messages[message][:2]
                queues[sender * self.count + to] += (message,)
            return tuple(queues)
        for message in sent:
            while under_way >> message & 1 and self.network == "once":
                message = self.nodes.another(message)
            under_way |= 1 << message
        return under_way

    def _explain(self, node: int, failed: Failed) -> str:
        source = self.nodes.source_of(node)
        if failed.facts:  # reported by another process, with line numbers within the shipped source
            facts, location = failed.facts, source.place(failed.facts["line"])
        else:
            facts = failure_facts(source, failed.callback, failed.error)
            location = f"line {facts['line']}" if facts["line"] else ""
        below = line_below(location, facts["text"])
        return f"{self.nodes.names[node]} failed in {failed.callback}: {facts['error']}{below}"

    def is_at_rest(self, world: GlobalState) -> bool:
        """Return whether ``world`` is quiescent, ignoring messages in flight, and was reached without a crash.

        Quiescent means that all nodes are up, no timer is set, and no client can send a request.
        """
        states = [self.nodes.states[number] for number in world.nodes]
        waits = any(state.timers or state.app < 0 for state in states)
        return not waits and world.left.crashes == self.budget.crashes and not self.clients.can_ask(world.clients)

    def is_stuck(self, world: GlobalState) -> bool:
        """Return whether ``world`` is a deadlock: a client waits for a reply that no remaining step can produce."""
        if not self.is_at_rest(world) or not self.clients.at_end(world.clients):
            return False
        return all(self.after(world, step) == world or self._changes_nothing(world, step) for step in self.steps(world)
                   if step.kind == "message")  # fmt: skip

    def _changes_nothing(self, world: GlobalState, step: Step) -> bool:
        outcome = self.outcome(world, step)
        return outcome.state == world.nodes[step.node] and not outcome.sent and not any(outcome.told)

    def apps(self, nodes: Iterable[int]) -> dict[str, Any]:
        """Return the argument for the user's invariant: the protocol object of each running node, by node name.

        If the search has the option ``peek``, each value is instead the node's reply to the request of that name.
        ``nodes`` holds the state numbers of all nodes. The objects are for reading only.
        """
        states, by_name = self.nodes.states, {}
        for name, number in zip(self.nodes.names, nodes, strict=True):
            state = states[number]
            if state.app >= 0:
                by_name[name] = (
                    self._answer(number) if self._peek is not None else state.view or self.nodes.view(number)
                )
        return by_name

    def _answer(self, state: int) -> Any:
        """Return the reply that a node in ``state`` would give to the request with which the invariant probes it.

        The option ``peek`` names that request. The result is None unless the node replies immediately and successfully.
        """
        replies = self.nodes.after(state, Event("request", PEEK)).told.replies
        return unpack(replies[0][2]) if replies and replies[0][1] else None

    def attributes(self, world: GlobalState) -> dict[str, dict[str, str]]:
        """Return the attributes of each running node as shortened strings, by node name."""
        return {
            name: dict(self.nodes.attributes(number))
            for name, number in zip(self.nodes.names, world.nodes, strict=True)
            if self.nodes.states[number].app >= 0
        }


def bits(number: int) -> Iterator[int]:
    """Yield the positions of the set bits of ``number``, lowest first."""
    while number:
        bit = number & -number
        number ^= bit
        yield bit.bit_length() - 1
