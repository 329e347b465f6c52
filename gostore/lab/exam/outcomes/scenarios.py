"""The scenarios of the questions on outcomes, and the facts that they state about a node.

An exam's file stores these facts as they are worded here. Practice uses none of these mistakes.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from gostore.check.specification import Specification
from gostore.lab.exam import puzzles
from gostore.lab.exam.message_text import value_text
from gostore.lab.exam.outcomes import miniatures
from gostore.lab.exam.outcomes.miniatures import add_wins_set, epaxos, pbft, primary_backup, registers
from gostore.lab.exam.puzzles import LOSSY, Algorithm, Puzzle, specifier
from gostore.lab.exam.questions import listed


def _specify_election(cls: type, *nodes: str) -> Specification:
    from gostore.lab.exam.outcomes.raft_election import CLASSES

    return specifier({}, timers=(0, 1))(CLASSES[cls], *nodes)


def _paxos_facts(node: Any, _: Sequence[str]) -> list[str]:
    return [
        f"has the promise {value_text(node.promised)}" if node.promised.number else "has promised nothing",
        f"has last accepted {value_text(node.accepted)}" if node.accepted else "has accepted nothing",
        f"has decided {node.decision.value}" if node.decision else "has not decided",
    ]


def _raft_facts(node: Any, past: Sequence[str]) -> list[str]:
    return [
        f"is a {node.role.value} in term {node.term}",
        f"has voted for {node.voted_for or 'nobody'} in its current term",
        "has restarted" if "restart" in past else "",
    ]


def _commit_facts(node: Any, past: Sequence[str]) -> list[str]:
    vote = "has voted yes" if node.vote else "has not voted"
    return [
        "" if node.is_coordinator else vote,
        f"has decided to {node.decision}" if node.decision else "has not decided",
        "has had its timeout" if "timeout" in past else "has had no timeout",
    ]


def _deliveries(past: Sequence[str]) -> str:
    values = [event for event in past if event != "timeout"]
    return f"has delivered exactly {', then '.join(values)}" if values else "has delivered nothing"


def _causal_facts(node: Any, past: Sequence[str]) -> list[str]:
    held = sorted(message.value for _, message in node.held_back)
    return [_deliveries(past), f"holds back exactly {listed(held)}" if held else ""]


def _link_facts(node: Any, past: Sequence[str]) -> list[str]:
    if node.me.name == node.me.nodes()[-1]:
        return [_deliveries(past)]
    progress = "awaits its Ack" if node.unacknowledged else "has its Ack"
    return [
        progress if node.next_number else "has sent nothing",
        "has had its timeout" if "timeout" in past else "has had no timeout",
    ]


def _snapshot_facts(node: Any, _: Sequence[str]) -> list[str]:
    part = node.latest or node.recording.get(1)
    if part is None or node.me.name == node.me.nodes()[0]:
        return []
    recorded = f"has recorded {'a' if any(part.channels.values()) else 'no'} Payload"
    return [
        f"has recorded the balance {part.state}",
        f"{recorded}, and its part is {'complete' if node.latest else 'incomplete'}",
    ]


def _lock_facts(node: Any, _: Sequence[str]) -> list[str]:
    if node.claim is None:
        return []
    progress = ("is in the critical section", "has exactly one Permission", "has no Permission yet")
    return [f"has claimed with the number {node.claim}", progress[node.missing], f"defers {listed(node.deferred)}"]


PAXOS: Final = puzzles.PAXOS._replace(
    setting=f"{puzzles.PAXOS.setting} The ballot 1.n2 has the number 1 and belongs to n2.",
    rules=(
        *puzzles.PAXOS.rules[:4],
        "With two acceptances, the proposer decides, and sends Decide to all, whose receiver decides too. A node that "
        "has decided answers Prepare and Accept only with Decide.",
    ),
    facts=_paxos_facts,
)
RAFT: Final = puzzles.RAFT._replace(
    setting="Three Raft servers start as followers in term 2, without votes. Their log entries have the terms 1, 1, 1 "
    f"at n1; 1, 2 at n2; and 1, 1 at n3. {LOSSY}",
    rules=(
        *puzzles.RAFT.rules[:2],
        "A server answers a RequestVote of its term with Vote if it has voted for nobody else, and the candidate's log "
        "is at least as up to date as its own. Otherwise it is silent.",
        puzzles.RAFT.rules[3],
        "A candidate with two votes of its term, including its own, is the leader. Here, it then sends nothing.",
    ),
    specify=_specify_election,
    facts=_raft_facts,
)
COMMIT: Final = puzzles.COMMIT._replace(
    rules=(
        *puzzles.COMMIT.rules[:3],
        "At its timeout, a participant sends Inquiry. The coordinator answers with its Decision if it has one.",
    ),
    specify=specifier({0: [("commit",)]}, timers=(0, 1, 2)),
    facts=_commit_facts,
)
CAUSAL: Final = puzzles.CAUSAL._replace(facts=_causal_facts)
SNAPSHOT: Final = puzzles.SNAPSHOT._replace(
    setting="Three nodes have FIFO channels, and n2 and n3 may each send the other one value, in a Payload. A node's "
    "balance is the number of Payloads that it has sent minus those that it has received.",
    specify=specifier({0: [("snapshot",)], 1: [("send", 2, "x")], 2: [("send", 1, "y")]}),
    facts=_snapshot_facts,
)
LINKS: Final = Algorithm(
    "PerfectLinks",
    "reliable links",
    "broadcast",
    f"n1 and n2 may each send one value to n3. {LOSSY}",
    (
        "A sender sends its value in Data, and starts its timer. At its timeout, it sends an equal message; "
        "you need not tell the two apart.",
        "The receiver answers each Data with Ack, which stops the sender's timer.",
        "The receiver delivers the value of a Data, unless it has delivered that value before.",
    ),
    "a value is delivered twice",
    specifier({0: [("send", 2, "x")], 1: [("send", 2, "y")]}, timers=(0, 1)),
    lambda node: f"{len(node.unacknowledged)} unacknowledged",
    facts=_link_facts,
)
LOCK: Final = Algorithm(
    "RicartAgrawala",
    "a lock with Lamport clocks",
    "logical-time",
    "Three nodes run Ricart and Agrawala's lock, and nobody leaves the critical section. Messages may be reordered.",
    (
        "To enter, a node sends Claim to both others, with a number 1 more than the highest that it has received, "
        "or else 1.",
        "A node answers a Claim with Permission, unless it has an earlier claim of its own. Then it defers the sender.",
        "The claim with the lower number is the earlier one. Equal numbers are ordered n1 < n2 < n3.",
        "With both Permissions, a node is in the critical section.",
    ),
    "two nodes are in the critical section",
    specifier({0: [("enter",)], 1: [("enter",)]}),
    lambda node: ", ".join(_lock_facts(node, ())) or "no claim",
    facts=_lock_facts,
)
CLOCKS: Final = Algorithm(
    "VectorClock",
    "vector clocks",
    "logical-time",
    "Three nodes have vector clocks with the entries n1, n2, n3, which start at [0, 0, 0]. Messages may be reordered.",
    (
        "To send a value, a node adds 1 to its own entry, and then sends Stamped with its vector.",
        "A receiver takes the maximum of its vector and the message's in each entry.",
        "The receiver then adds 1 to its own entry.",
    ),
    "a clock runs backwards",
    specifier({0: [("send", 1, "w"), ("send", 2, "x")], 1: [("send", 2, "y")], 2: [("send", 0, "z")]}),
    lambda node: f"vector {value_text(node.vector)}",
    facts=lambda node, _: [f"has the vector {value_text(node.vector)}"],
)

_MINIATURES: Final = (
    *registers.PUZZLES,
    *primary_backup.PUZZLES,
    *add_wins_set.PUZZLES,
    *pbft.PUZZLES,
    *epaxos.PUZZLES,
    Puzzle(
        "DisjointQuorums",
        PAXOS,
        "In rule 5, one acceptance is enough, so a proposer decides in the step in which it sends Accept.",
        module=f"{miniatures.__name__}.flexible_paxos",
    ),
)

CORRECT: Final = {
    algorithm.entry: Puzzle(algorithm.entry, algorithm, "", crashes=int(algorithm is RAFT))
    for algorithm in (SNAPSHOT, CLOCKS, LOCK, CAUSAL, LINKS, PAXOS, RAFT, COMMIT)
} | {puzzle.name: puzzle for puzzle in _MINIATURES if not puzzle.change}
MISTAKEN: Final = {
    name: CORRECT[algorithm.entry]._replace(name=name, change=change)
    for name, algorithm, change in (
        ("RecordsPastMarker", SNAPSHOT, "In rule 2, a node records on both channels until its part is complete."),
        ("TakesReceivedEntries", CLOCKS, "In rule 2, a receiver replaces its whole vector with the message's."),
        ("NoTieBreak", LOCK, "In rule 3, neither of two claims with equal numbers is earlier."),
        ("KeepsDuplicates", LINKS, "In rule 3, the receiver delivers the value of every Data."),
        ("IgnoresPromises", PAXOS, "In rule 3, the proposer always sends its own value."),
        (
            "VotesTwice",
            RAFT,
            "In rule 3, a follower first erases its vote if that is for another server than the sender.",
        ),
        ("AbortsWhenUncertain", COMMIT, "In rule 4, a participant sends nothing at its timeout, and decides to abort."),
    )
} | {puzzle.name: puzzle for puzzle in _MINIATURES if puzzle.change}
ALL_PUZZLES: Final = puzzles.PUZZLES | CORRECT | MISTAKEN
