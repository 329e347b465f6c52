"""Labs 12 and 13 catch a violation of each rule in figure 2 of the Raft paper, in a solution unlike their references.

The two rules on heartbeats only keep a working leader in office, which lab 12 requires and lab 13 does not.

Four rules have no test, because breaking one alone violates no guarantee:

* A vote for a candidate of an older term is harmless, since the reply carries the newer term and deposes it.
* A leader that ignores the newer term in a reply is deposed by that node's next request.
* A candidate that does not yield to the leader of its term cannot win that term, whose majority has already voted.
* A voter that does not reset its election timer has it reset by the winner's first heartbeat.
"""

from pathlib import Path

import pytest

from gostore.lab import grade, load_lab
from gostore.lab.mutants import NOT_RUN, Mutant, caught_by

pytestmark = pytest.mark.slow

SOURCE = Path(__file__).with_name("batched_raft.py").read_text(encoding="utf-8")
LABS = Path(__file__).parents[2] / "labs"

LATE_VOTE = ('self.role == "candidate" and message.term == self.term', 'self.role == "candidate"')

BROKEN_RULES = {
    # State
    "currentTerm is persistent": ('self.me.storage["term"] = term', "pass"),
    "votedFor is persistent": ('self.me.storage["vote"] = voted_for', "pass"),
    "the log is persistent": ("self.me.storage[len(self.log)] = entry", "pass"),
    "a deletion is persistent": ("self.me.storage.pop(len(self.log), None)", "pass"),
    "matchIndex starts at 0": ("dict.fromkeys(self.me.peers, 0)", "dict.fromkeys(self.me.peers, len(self.log) - 1)"),
    "matchIndex is reinitialized": (
        "dict.fromkeys(self.me.peers, 0)",
        "self.match_index or dict.fromkeys(self.me.peers, 0)",
    ),
    # AppendEntries
    "an old leader is refused": ("if message.term < self.term:", "if False:"),
    "prevLogTerm must match": ("if self.log[prev][0] != message.prev_term:", "if False:"),
    "a conflicting entry is deleted": ("self.truncate(index)\n", "pass\n"),
    "only a conflict deletes": (" and self.log[index][0] != entry[0]:", ":"),
    "later entries go with a conflicting one": (
        "self.truncate(index)\n",
        "self.log[index] = self.me.storage[index] = entry\n",
    ),
    "a follower commits up to the last new entry": ("leader_commit, last_new))", "leader_commit, len(self.log) - 1))"),
    "a follower commits up to leaderCommit": ("min(message.leader_commit, last_new)", "last_new"),
    # RequestVote
    "one vote in each term": ("self.voted_for in (None, candidate)", "True"),
    "the last terms are compared": (
        "(message.last_term, message.last_index) >= (self.log[-1][0], len(self.log) - 1)",
        "message.last_index >= len(self.log) - 1",
    ),
    "the lengths are compared": (
        "(message.last_term, message.last_index) >= (self.log[-1][0], len(self.log) - 1)",
        "message.last_term >= self.log[-1][0]",
    ),
    # All servers
    "a higher term makes a follower": ('self.role, self.waiting = "follower", []', "self.waiting = []"),
    "a new term clears the vote": ("self.set_term(message.term, None)", "self.set_term(message.term, self.voted_for)"),
    # Followers and candidates
    "a candidate increments its term": (
        "self.set_term(self.term + 1, self.me.name)",
        "self.set_term(self.term or 1, self.me.name)",
    ),
    "a candidate votes for itself": (
        "self.set_term(self.term + 1, self.me.name)",
        "self.set_term(self.term + 1, None)",
    ),
    "a candidate tries again": ("self.reset_timer()  # for a further election", "pass"),
    "a leader needs a majority of votes": ("self.is_majority(len(self.votes))", "len(self.votes) >= 2"),
    "a vote belongs to its term": LATE_VOTE,
    # Leaders
    "a client waits for the commit": ("if index <= self.commit_index:", "if True:"),
    "a refusal lowers nextIndex": ("self.next_index[follower] = message.index\n", "return\n"),
    "an acknowledgement belongs to its term": (
        'self.role == "leader" and message.term == self.term',
        'self.role == "leader"',
    ),
    "a commit needs a majority": ("self.is_majority(copies)", "copies >= 2"),
    "only the current term is counted": (" and self.log[index][0] == self.term", ""),
}

# Each of these also names the check of lab 12 that catches it.
BROKEN_ELECTION_RULES = {
    "a leader repeats its heartbeats": (
        'name == "heartbeat" and self.role == "leader"',
        "False",
        "working_leader_is_not_replaced",
    ),
    "a heartbeat resets the election timer": (
        "self.reset_timer()  # the leader is alive",
        "pass",
        "idle_messages_per_second",
    ),
    "a vote belongs to its term": (*LATE_VOTE, "one_vote_per_term"),
}


def test_the_solution_has_full_marks():
    result = grade(load_lab(LABS, "13"), SOURCE, trusted=True)
    assert [check.message for check in result.checks if check.missing] == []


@pytest.mark.parametrize("rule", BROKEN_RULES)
def test_a_broken_rule_loses_points(rule):
    lab = load_lab(LABS, "13")
    old, new = BROKEN_RULES[rule]
    assert SOURCE.count(old) == 1
    assert caught_by(lab, Mutant(rule, SOURCE.replace(old, new)), lab.checks) not in ("", NOT_RUN)


@pytest.mark.parametrize("rule", BROKEN_ELECTION_RULES)
def test_a_broken_election_rule_fails_a_check_of_lab_12_that_the_solution_passes(rule):
    lab = load_lab(LABS, "12")
    old, new, name = BROKEN_ELECTION_RULES[rule]
    assert SOURCE.count(old) == 1
    [check] = [check for check in lab.checks if check.is_named(name)]
    assert caught_by(lab, Mutant("unchanged", SOURCE), [check]) == ""
    assert caught_by(lab, Mutant(rule, SOURCE.replace(old, new)), [check]) == check.name
