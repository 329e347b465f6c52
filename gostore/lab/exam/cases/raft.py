"""Cases for Raft's rules on votes, on appending entries and on committing them (figure 2 of the paper)."""

from __future__ import annotations

from random import Random
from typing import Final

from gostore.lab.exam.cases.case_lists import Case, CaseList
from gostore.lab.exam.figures import LogRow, log_figure
from gostore.lab.exam.questions import Question

_TEXT: Final = (
    "Five servers run Raft, without pre-vote. Each box is a log entry, and shows its term. The cases are alternatives: "
    "each begins in the state that is shown."
)


def _draw_log(rng: Random) -> list[int]:
    """Return a log of three terms, of which the last has three entries. Other terms lie between them."""
    return [1] * rng.randint(2, 3) + [rng.randint(2, 3)] * rng.randint(1, 2) + [rng.randint(5, 6)] * 3


def draw_votes(rng: Random) -> Question:
    """Ask which of seven candidates get a vote."""
    log = _draw_log(rng)
    current = log[-1] + rng.randint(3, 4)

    def case(term_ahead: int, last_term_ahead: int, longer: int, why: str, sender: str = "") -> Case:
        sender = sender or rng.choice(("n2", "n4", "n5"))
        is_free = term_ahead > 0 or (term_ahead == 0 and sender == "n3")
        is_granted = is_free and (last_term_ahead, longer) >= (0, 0)
        last = f"lastLogIndex {len(log) + longer * rng.randint(1, 2)}, lastLogTerm {log[-1] + last_term_ahead}"
        text = f"{sender} → n1: RequestVote(term {current + term_ahead}, {last})"
        return Case(text, (is_granted, is_free and not is_granted), why)

    cleared = "The new term clears votedFor even so."
    further = [
        case(0, 0, 1, "Granted: n3 repeats the request for which it has the vote.", "n3"),
        case(2, 0, 1, "Granted: the term is new, and the log is longer with the same last term."),
        case(2, -1, 0, f"Refused: the log ends in an earlier term. {cleared}", "n3"),
    ]
    always = [
        case(rng.randint(1, 2), 1, -1, "Granted: the term is new, and a later last term outweighs a shorter log."),
        case(rng.randint(1, 2), 0, 0, "Granted: the term is new, and an equal log is up to date."),
        case(rng.randint(1, 2), -1, 1, f"Refused: the log is longer, but ends in an earlier term. {cleared}"),
        case(rng.randint(1, 2), 0, -1, f"Refused: the log is shorter with the same last term. {cleared}"),
        case(0, rng.randint(0, 1), 1, "Refused: n1 has voted for n3 in this term."),
        case(-1, rng.randint(0, 1), 1, "Refused: the candidate's term is over.", "n3"),
    ]
    cases = CaseList([*always, rng.choice(further)], rng)
    state = log_figure([LogRow("n1, follower", log, f"currentTerm {current}, votedFor n3")], "One request arrives")
    parts = cases.parts("In which cases does n1 grant its vote?", "In which cases is n1's votedFor empty afterwards?")
    return Question("Raft: votes", (_TEXT,), cases.figure(state), parts)


def draw_appends(rng: Random) -> Question:
    """Ask for a follower's log and commit index after each of five messages."""
    log = _draw_log(rng)
    end = len(log)
    current = log[-1]
    later = current + rng.randint(2, 3)
    committed = rng.randint(1, 2)

    def text(term: int, index: int, index_term: int, entries: list[int], commit: int) -> str:
        return f"term {term}, prevLogIndex {index}, prevLogTerm {index_term}, entries {entries}, leaderCommit {commit}"

    unchanged = end, committed
    kept = end - rng.randint(2, 3)
    known = end - rng.randint(2, 3)
    commit = rng.randint(committed + 1, kept)
    situations = [
        Case(text(later, end + 1, current, [later], end), unchanged, "Rejected: n1 has no entry at prevLogIndex."),
        Case(
            text(later, end, later - 1, [later] * rng.randint(1, 2), end),
            unchanged,
            "Rejected: the entry at prevLogIndex has another term.",
        ),
        Case(text(current - 1, end - 3, log[-4], [current - 1], end - 3), unchanged, "Rejected: that term is over."),
        Case(
            text(later, kept, log[kept - 1], [later], commit),
            (kept + 1, commit),
            "The new entry conflicts, so n1 deletes its entry there and all later ones. It adopts leaderCommit.",
        ),
        Case(
            text(current, known, log[known - 1], [current], end),
            (end, known + 1),
            "n1 has this entry, so it deletes nothing. It commits only up to the last entry of the message.",
        ),
    ]
    cases = CaseList(situations, rng)
    row = LogRow("n1, follower", log, f"currentTerm {current}, commitIndex {committed}")
    state = log_figure([row], "One AppendEntries arrives, whose entries are given by their terms")
    parts = cases.parts("How many entries does n1's log have afterwards?", "What is n1's commitIndex afterwards?")
    return Question("Raft: a follower's log", (_TEXT,), cases.figure(state), parts)


def draw_commits(rng: Random) -> Question:
    """Ask how far a leader commits, for four sets of acknowledgements."""
    log = _draw_log(rng)
    first_own = log.index(log[-1]) + 1
    committed = rng.randint(0, 1)

    def case(stored: int, lowest: int, third: int) -> Case:
        matches = rng.sample([rng.randint(max(stored + 1, first_own), len(log)), stored, third, lowest], 4)
        text = ", ".join(f"n{number} has {index}" for number, index in enumerate(matches, 2))
        why = f"With n1 itself, three of five servers have entry {stored}, and fewer have the next."
        if stored < first_own:
            return Case(text, (committed,), f"{why} It is of an earlier term, so its replicas are not counted.")
        return Case(text, (stored,), f"{why} It is of the current term, so it is committed with all before it.")

    old = first_own - 1
    situations = [
        case(old, 0, rng.randint(1, old)),
        case(old - 1, 1, old - 1),
        case(first_own + rng.randint(0, 1), 1, rng.randint(1, old)),
        case(first_own + 1, rng.randint(0, old), first_own),
    ]
    cases = CaseList(situations, rng)
    row = LogRow("n1, leader", log, f"currentTerm {log[-1]}, commitIndex {committed}")
    state = log_figure([row], "Replies arrive, after which n1 has this matchIndex for each follower")
    return Question("Raft: committing", (_TEXT,), cases.figure(state), cases.parts("What is n1's commitIndex then?"))
