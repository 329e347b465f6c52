"""The next step of a Raft server that receives RequestVote or AppendEntries."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import cache
from random import Random
from typing import Any, Final

from gostore.algorithms.raft import AppendEntries, Entry, Raft, RequestVote
from gostore.lab.exam.figures import LogRow, log_figure
from gostore.lab.exam.lone_node import LoneNode, Receipt
from gostore.lab.exam.questions import Question, choice_part, draw_until, numbers_part, yes_no_part

_NOTATION: Final = (
    "Five servers run Raft. Each box is a log entry, and shows its term. The message in the grey bar now arrives at n1."
)


@cache
def _node() -> LoneNode:
    return LoneNode(Raft, 5)


def _draw_logs(rng: Random) -> tuple[list[int], list[int]]:
    """Return the terms of two logs with the Log Matching property: after a common prefix, they share no new term."""
    prefix = [1, rng.choice((1, 2))]
    terms = rng.sample(range(3, 7), 4)
    one, other = (sorted(rng.choices([prefix[-1], *own], k=rng.randint(1, 3))) for own in (terms[:2], terms[2:]))
    return prefix + one, prefix + other


def _entries(terms: Sequence[int]) -> tuple[Entry, ...]:
    return tuple(Entry(term, None) for term in terms)


def _terms_of(node: Any) -> list[int]:
    return [entry.term for entry in node.log]


def draw_vote_step(rng: Random) -> Question:
    """Ask whether a server grants its vote, and for its term and vote afterwards."""
    case = rng.choice(("grant", "grant", "grant", "old term", "voted", "log", "log"))

    def draw() -> Question | None:
        own, theirs = _draw_logs(rng)
        term = max(own[-1], theirs[-1]) + rng.randint(2, 3)
        request = RequestVote(term + rng.choice((-1, 0, 1)), len(theirs), theirs[-1])
        is_behind = (theirs[-1], len(theirs)) < (own[-1], len(own))
        has_voted = rng.random() < 0.6
        reasons = {"old term": request.term < term, "voted": request.term == term and has_voted, "log": is_behind}
        if ([reason for reason, applies in reasons.items() if applies] or ["grant"]) != [case]:
            return None
        # An earlier candidate brings n1 into its term, and gets the vote only if it has a log.
        earlier = RequestVote(term, len(own), own[-1]) if has_voted else RequestVote(term, 0, 0)
        inputs = [Receipt("n4", AppendEntries(own[-1], 0, 0, _entries(own), 0)), Receipt("n3", earlier)]
        *_, before, last = _node().run([*inputs, Receipt("n2", request)])
        return _vote_question(before.node, theirs, request, last.node, bool(last.sent), case)

    return draw_until(draw)


def _vote_question(
    before: Any, theirs: Sequence[int], request: RequestVote, after: Any, is_granted: bool, case: str
) -> Question:
    own = _terms_of(before)
    ends = f"n2's log ends with term {theirs[-1]} at index {len(theirs)}, and n1's with term {own[-1]} at {len(own)}"
    why = {
        "grant": f"n1 has not voted in term {request.term}, and the candidate's log is at least as up to date: {ends}.",
        "old term": f"The candidate's term {request.term} is lower than n1's term {before.term}.",
        "voted": f"n1 has already voted for n3 in term {before.term}.",
        "log": f"The candidate's log is behind: {ends}. The last terms are compared first, and then the lengths.",
    }
    is_new_term = request.term > before.term
    why_term = "A higher term is adopted even if the vote is refused." if is_new_term else "The term is not higher."
    why_vote = "A new term clears votedFor" if is_new_term else "The term stays, so votedFor is not cleared"
    parts = (
        yes_no_part("Does n1 grant its vote?", is_granted, why[case]),
        numbers_part("What is n1's currentTerm afterwards?", [after.term], why_term),
        choice_part(
            "What is n1's votedFor afterwards?",
            ("nobody", "n2", "n3"),
            after.voted_for or "nobody",
            f"{why_vote}, and n1 {'then votes' if is_granted else 'does not vote'} for n2.",
        ),
    )
    rows = [
        LogRow("n1, follower", own, f"currentTerm {before.term}, votedFor {before.voted_for or 'nobody'}"),
        LogRow("n2, candidate", theirs, f"currentTerm {request.term}"),
    ]
    message = f"n2 → n1: RequestVote(term {request.term}, lastLogIndex {len(theirs)}, lastLogTerm {theirs[-1]})"
    return Question("Raft: a vote", (_NOTATION,), log_figure(rows, message), parts)


def draw_append_step(rng: Random) -> Question:
    """Ask whether a follower accepts entries, and for its log and its commit index afterwards."""
    case = rng.choice(("mismatch", "mismatch", "mismatch", "conflict", "conflict", "delayed"))

    def draw() -> Question | None:
        own, theirs = _draw_logs(rng)
        term = max(own[-1], theirs[-1]) + 1
        theirs += [term, term]
        if case == "delayed":
            own = theirs[:-1]
        previous = rng.randrange(2, len(theirs) - 1)
        end = previous + 2
        cases = {
            "mismatch": own[:previous] != theirs[:previous],
            "conflict": own[:previous] == theirs[:previous] and own[:end] != theirs[: min(end, len(own))],
            "delayed": end < len(own),
        }
        if not cases[case]:
            return None
        # A leader commits only up to an entry of its own term, or keeps the commit index that it had as a follower.
        leader_commit = rng.choice((2, len(theirs) - 1, len(theirs) - 1))
        request = AppendEntries(term, previous, theirs[previous - 1], _entries(theirs[previous:end]), leader_commit)
        setup = AppendEntries(term, 0, 0, _entries(own), rng.randint(0, 2))
        before, last = _node().run([Receipt("n2", setup), Receipt("n2", request)])
        return _append_question(before.node, theirs, request, last.node, last.sent[0].success, case)

    return draw_until(draw)


def _append_question(
    before: Any, theirs: Sequence[int], request: AppendEntries, after: Any, is_success: bool, case: str
) -> Question:
    previous = request.prev_log_index
    end = previous + len(request.entries)
    why_log = {
        "mismatch": "A follower that rejects the entries leaves its log unchanged.",
        "conflict": "n1 deletes its first entry whose term differs from the new one, and all after it, and appends.",
        "delayed": "n1 has these entries already. Only a conflict deletes entries, so the later ones stay.",
    }
    why_commit = "A rejected message does not change commitIndex."
    if is_success:
        why_commit = f"It is the minimum of leaderCommit, {request.leader_commit}, and the last new index, {end}."
    has = f"n1 has {'an' if is_success else 'no'} entry of term {request.prev_log_term} at index {previous}."
    log = numbers_part("Give the terms of all entries in n1's log afterwards.", _terms_of(after), why_log[case])
    parts = (
        yes_no_part("Does n1 reply with success?", is_success, has),
        replace(log, has_fixed_length=False),
        numbers_part("What is n1's commitIndex afterwards?", [after.commit_index], why_commit),
    )
    rows = [
        LogRow("n1, follower", _terms_of(before), f"currentTerm {before.term}, commitIndex {before.commit_index}"),
        LogRow("n2, leader", theirs, f"currentTerm {request.term}"),
    ]
    message = (
        f"n2 → n1: AppendEntries(term {request.term}, prevLogIndex {previous}, prevLogTerm {request.prev_log_term},\n"
        f"entries {list(theirs[previous:end])}, leaderCommit {request.leader_commit})"
    )
    text = f"{_NOTATION} It may have been delayed, and its entries are given by their terms."
    return Question("Raft: appending entries", (text,), log_figure(rows, message), parts)
