"""The algorithms with one rule removed, for which students construct a counterexample.

A puzzle's ``rules`` name every message of its small scenario, so that it can be solved on paper. The algorithms are
imported only when a puzzle is used, because the students' wheel may omit them.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from importlib import import_module
from itertools import permutations
from typing import Any, Final, NamedTuple

import gostore as gs
from gostore.check.specification import Specification
from gostore.lab.exam.message_text import value_text

NODES: Final = ("n1", "n2", "n3")
NAMES: Final = tuple(f"n{number}" for number in range(1, 10))
"""The names of which a question uses three, so that the steps of one student do not fit the question of another."""


class Algorithm(NamedTuple):
    """An entry of the library in a small scenario. In its texts, ``{0}`` to ``{2}`` are the nodes in the three roles.

    ``specify`` receives the class and these nodes. ``describe`` gives the state of a node's object.
    ``casts`` has the possible assignments of :data:`NODES` to the roles.
    """

    entry: str
    title: str
    topic: str
    setting: str
    rules: tuple[str, ...]
    goal: str
    specify: Callable[[type, str, str, str], Specification]
    describe: Callable[[Any], str]
    casts: tuple[tuple[str, ...], ...] = tuple(permutations(NODES))
    facts: Callable[[Any, Sequence[str]], Sequence[str]] = lambda node, past: ()
    """What an outcome may say of a node, given its object and its timeouts, restarts and deliveries so far."""


class Puzzle(NamedTuple):
    """An algorithm with the mistake ``name`` of ``gostore.algorithms.mistakes``, which ``change`` describes.

    Without a ``change``, ``name`` is the correct entry. A question that asks for any violation starts after a few
    random steps, from where the shortest answer has ``answer_steps`` more.
    """

    name: str
    algorithm: Algorithm
    change: str
    answer_steps: int = 0
    crashes: int = 0
    module: str = ""
    """The module of the class ``name``, if the library's class is too large for a sheet."""

    def specification(self, roles: tuple[str, ...]) -> Specification:
        """Return the scenario and its property. Raises ``EntryOmitted`` if the installation lacks the algorithm."""
        package = "gostore.algorithms.mistakes" if self.change else "gostore.algorithms"
        module = import_module(self.module or f"{package}.{gs.algorithms.MODULES[self.algorithm.entry]}")
        spec = self.algorithm.specify(getattr(module, self.name), *roles)
        return spec.replace(crashes=self.crashes, deadlock=False)


def renamed(text: str, names: Sequence[str]) -> str:
    """Replace :data:`NODES` in a text by ``names`` in their sorted order.

    The algorithms only compare names, so one search with :data:`NODES` serves all names that are in the same order.
    """
    return re.sub(r"\bn[123]\b", lambda match: sorted(names)[NODES.index(match[0])], text)


def cast_of(roles: Sequence[str]) -> tuple[str, ...]:
    """Return the assignment of :data:`NODES` to the roles that :func:`renamed` turns into ``roles``."""
    return tuple(NODES[sorted(roles).index(node)] for node in roles)


def specifier(
    ask: dict[int, list[tuple[Any, ...]]], timers: Sequence[int] = (), **fields: Any
) -> Callable[..., Specification]:
    """Return the function that specifies these requests and timeouts. Each integer is the position of a node."""

    def specify(cls: type, *nodes: str) -> Specification:
        clients: dict[str, list[Any]] = {}
        for position, requests in ask.items():
            for number, request in enumerate(requests, 1):
                client = nodes[position] if number == 1 else f"{nodes[position]}/{number}"
                clients[client] = [tuple(nodes[word] if isinstance(word, int) else word for word in request)]
        budget = {nodes[position]: 1 for position in timers}
        return Specification(cls, nodes, ask=clients or None, timers=budget or 0, **fields)

    return specify


def _specify_paxos(cls: type, *nodes: str) -> Specification:
    one, other, _ = nodes
    ask = {one: [("propose", "x")], other: [("propose", "y")]}
    return Specification(cls, sorted(nodes), ask=ask, timers=0, partition=[[one], [other]], check="consensus")


def _describe_paxos(node: Any) -> str:
    promised = value_text(node.promised if node.promised.number else None)
    decided = value_text(node.decision and node.decision.value)
    return f"promised {promised}, accepted {value_text(node.accepted)}, decided {decided}"


def _specify_raft(cls: type, *nodes: str) -> Specification:
    one, other, _ = nodes
    timers = {one: 1, other: 1}
    return Specification(cls, sorted(nodes), timers=timers, partition=[[one], [other]], always=_one_leader_per_term)


def _one_leader_per_term(nodes: dict[str, Any]) -> str | None:
    terms = [node.term for node in nodes.values() if node.is_leader]
    return "two servers lead the same term" if len(set(terms)) < len(terms) else None


def _describe_raft(node: Any) -> str:
    return f"{node.role.value} in term {node.term}, voted for {node.voted_for or 'nobody'}"


def _specify_commit(cls: type, *nodes: str) -> Specification:
    return Specification(cls, nodes, ask={nodes[0]: ["commit"]}, timers=1, check="consensus")


def _describe_commit(node: Any) -> str:
    return f"vote {value_text(node.vote)}, decision {value_text(node.decision)}"


def _specify_causal(cls: type, *nodes: str) -> Specification:
    from gostore.algorithms.perfect_links import DirectLinks

    protocol = gs.role(cls, below=gs.role(gs.algorithms.BestEffortBroadcast, links=DirectLinks))
    ask = {node: [("broadcast", value)] for node, value in zip(nodes, "xyz", strict=True)}
    return Specification(protocol, sorted(nodes), channels="reliable", ask=ask, timers=0, check="causal")


def _describe_causal(node: Any) -> str:
    return f"vector {value_text(node.delivered)}"


def _specify_snapshot(cls: type, starter: str, sender: str, receiver: str) -> Specification:
    from gostore.algorithms.chandy_lamport import no_message_is_missing

    ask: dict[str, list[Any]] = {starter: ["snapshot"], sender: [("send", receiver, "x")]}
    return Specification(cls, sorted([starter, sender, receiver]), ask=ask, timers=0, always=no_message_is_missing)


def _describe_snapshot(node: Any) -> str:
    part = node.latest or node.recording.get(1)
    if part is None:
        return f"balance {node.balance}, nothing recorded"
    in_channels = sum(map(len, part.channels.values()))
    progress = "complete" if node.latest else "recording"
    return f"balance {node.balance}; {progress}: balance {part.state}, {in_channels} in channels"


LOSSY: Final = "Messages may be reordered, and need not arrive."

PAXOS: Final = Algorithm(
    "Paxos",
    "Paxos",
    "paxos",
    f"Three nodes run Paxos. No message passes between {{0}} and {{1}}. {LOSSY}",
    (
        "A proposer's ballot has the number of its own promise plus 1; equal numbers are ordered n1 < n2 < n3. It "
        "sends Prepare to all. Its own acceptor handles each of its messages within the same step.",
        "An acceptor answers a Prepare with a higher ballot than its promise by Promise, with its accepted proposal.",
        "With two promises, the proposer sends Accept with the reported value of the highest ballot, or else its own.",
        "An acceptor accepts, and answers Accepted, unless it has promised a higher ballot. It saves its promise and "
        "its accepted proposal on disk.",
        "With two acceptances, the proposer decides and sends Decide. A node that has decided answers Prepare and "
        "Accept only with Decide, and does not propose, until it restarts.",
    ),
    "two different values have been decided, at any nodes",
    _specify_paxos,
    _describe_paxos,
)
RAFT: Final = Algorithm(
    "Raft",
    "Raft's election",
    "raft",
    f"Three Raft servers start in term 0 with empty logs. No message passes between {{0}} and {{1}}. {LOSSY}",
    (
        "At its timeout, a server enters the next term, votes for itself, and sends RequestVote(term, last index, last "
        "term) to the others.",
        "A server that sees a higher term adopts it, and becomes a follower that has not voted.",
        "A server answers a RequestVote of its term with Vote if it has voted for nobody else. Otherwise it is silent.",
        "A server saves its term and its vote on disk. It restarts as a follower.",
        "A candidate with two votes of its term is the leader, and sends AppendEntries, which AppendReply answers.",
    ),
    "two servers are leaders of the same term",
    _specify_raft,
    _describe_raft,
)
COMMIT: Final = Algorithm(
    "TwoPhaseCommit",
    "two-phase commit",
    "atomic-commit",
    f"Three nodes run two-phase commit with the coordinator {{0}}, and all are willing to commit. {LOSSY}",
    (
        "On the request, the coordinator votes yes, sends Prepare to both participants, and starts its timer.",
        "An undecided participant answers Prepare with Vote(yes), and starts its timer.",
        "The coordinator decides to commit when it has both votes, and to abort at its timeout. It sends Decision to "
        "both participants, which adopt it unless they have decided. A decision stops a node's timer.",
        "At its timeout, a participant sends Inquiry. The coordinator answers with its Decision if it has one, and "
        "begins again with rule 1 if it has restarted without one.",
        "A node saves its vote and its decision on disk, but not the votes of others. If it restarts with a vote and "
        "without a decision, it starts its timer.",
    ),
    "both commit and abort have been decided, at any nodes",
    _specify_commit,
    _describe_commit,
    (NODES,),  # The coordinator is the node with the lowest name.
)
CAUSAL: Final = Algorithm(
    "CausalBroadcast",
    "causal broadcast",
    "broadcast",
    "Three nodes run causal broadcast. Messages may be reordered.",
    (
        "A node's vector counts the values of n1, n2 and n3 that it has delivered.",
        "To broadcast a value, a node sends Stamped(vector, value) to the others, and then delivers the value itself.",
        "A node delivers a value once no entry of the stamp exceeds its own vector, and holds it back until then.",
    ),
    "causal order is violated",
    _specify_causal,
    _describe_causal,
)
SNAPSHOT: Final = Algorithm(
    "ChandyLamport",
    "the Chandy-Lamport snapshot",
    "logical-time",
    "Three nodes have FIFO channels, and {1} may send one Payload to {2}. A node's balance is the number of Payloads "
    "that it has sent minus those that it has received.",
    (
        "A node records its balance when it starts the snapshot or receives its first Marker. It then sends Marker to "
        "both other nodes.",
        "On each channel, it records the Payloads that arrive after that, and before the channel's Marker.",
        "Its part is complete when it has both Markers.",
    ),
    "all three parts are complete, and the recorded balances do not add up to the number of recorded Payloads",
    _specify_snapshot,
    _describe_snapshot,
)

PUZZLES: Final = {
    puzzle.name: puzzle
    for puzzle in (
        Puzzle("IgnoresChannels", SNAPSHOT, "Rule 2 is missing, so no Payload is recorded.", 7),
        Puzzle("OnlyFifo", CAUSAL, "In rule 3, a node compares only the entry of the value's origin.", 3),
        Puzzle("BreaksPromise", PAXOS, "In rule 4, an acceptor accepts even if it has promised a higher ballot.", 8),
        Puzzle("NeverSaves", PAXOS, "In rule 4, an acceptor saves nothing, so a restart erases both.", 9, crashes=1),
        Puzzle("ForgetsVote", RAFT, "In rule 4, a server saves nothing, so it restarts in term 0.", 5, crashes=1),
        Puzzle("ForgetsDecision", COMMIT, "In rule 5, a node does not save its decision.", 5, crashes=1),
    )
}
