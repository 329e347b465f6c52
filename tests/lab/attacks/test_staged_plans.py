"""The staged plans alone find bugs that need a stale message, load, an outage, equal values or a long run."""

from dataclasses import replace
from random import Random

import networkx as nx
import pytest

from gostore.lab import load_lab
from gostore.lab.attacks import search
from gostore.lab.attacks.case_runner import CaseRunner
from gostore.lab.attacks.episode import Episode
from gostore.lab.attacks.stale_messages import outline_of
from gostore.lab.class_under_test import ProtocolSubject
from gostore.lab.known_bugs import Mistake
from gostore.lab.submissions import extract_class_source
from gostore.protocol.values import pack
from tests.lab.attacks.rule_bugs import LABS, attack_alone
from tests.lab.attacks.test_search import COUNTERS, OneWinner

ON_REQUEST = "    def on_request(self, request):\n"


def bug(name, lab, *changes, hint=None, is_slow=True):
    return pytest.param(lab, changes, hint, id=name, marks=[pytest.mark.slow] * is_slow)


BUGS = [
    bug(
        "a vote of an old term counts",
        "12",
        ('sender, "vote", term)', 'sender, "vote", self.current_term)'),
        is_slow=False,
    ),
    bug(
        "an acknowledgement of an old term counts",
        "13",
        (
            "if message.term < self.current_term:",
            "if message.term < self.current_term and type(message) != AppendAccepted:",
        ),
        ("[sender], match_index)", "[sender], min(match_index, len(self.log)))"),
    ),
    bug(
        "a snapshot drops a matching suffix",
        "15",
        ("index <= self.last_index() and self.term_at(index) == term", "False"),
    ),
    bug(
        "a version is reused after a crash",
        "09",
        ("[counter + 1, id]", "[counter + 1, self.me.name + id.split('.')[2]]"),
    ),
    bug(
        "texts behind a gap are not repaired",
        "04",
        ("if key[1] > versions", "if self.versions.get(key[0], 0) >= key[1] > versions"),
    ),
    bug(
        "sequence numbers wrap",
        "02",
        (
            "        if seq >= self.expected[sender]:",
            "        seq = self.expected[sender] + (seq - self.expected[sender] + 128) % 256 - 128\n"
            "        if seq >= self.expected[sender]:",
        ),
        hint=search.WRAPPED,
    ),
    bug(
        "new texts postpone a retransmission",
        "02",
        ("RETRANSMIT_S = 0.2", "RETRANSMIT_S = 0.5"),
        ("if not self.unacked[to]:", "if True:"),
        hint=search.LOADED,
        is_slow=False,
    ),
    bug(
        "new texts postpone anti-entropy",
        "04",
        ("seq] = ROUNDS\n", "seq] = ROUNDS\n                self.me.timer('anti-entropy', ANTI_ENTROPY_S)\n"),
        hint=search.LOADED,
    ),
    bug(
        "new operations postpone a retry",
        "09",
        (ON_REQUEST, ON_REQUEST + "        for id in self.phases:\n            self.me.timer(id, RETRY_S)\n"),
        hint=search.LOADED,
    ),
    bug(
        "new transfers postpone the termination protocol",
        "11",
        ("        if id not in self.prepared:\n", "        self.on_start()\n        if id not in self.prepared:\n"),
        hint=search.LOADED,
    ),
    bug(
        "requests postpone an election",
        "13",
        (
            "        if not self.is_leader():\n",
            "        if not self.is_leader():\n            self.reset_election_timer()\n",
        ),
    ),
    bug("each proposal starts a ballot", "17", ("if len(self.requests) == 1:", "if True:"), hint=search.LOADED),
    bug("an election needs all nodes but one", "12", ("len(me.nodes()) // 2 + 1", "len(me.peers)")),
    bug("old transfers are forgotten", "11", ("id not in self.applied", "id not in self.applied[-30:]")),
    bug("a transfer has no timeout", "11", ("self.me.timer(id, VOTE_TIMEOUT_S)", "pass")),
    bug(
        "equal payments are recorded once",
        "06",
        (
            "if sender in channels:",
            "if sender in channels and amount not in self.recorded[id][f'{sender}>{self.me.name}']:",
        ),
    ),
    bug("a transfer is identified by its changes", "11", ('{self.me.life}.{self.count}"', '{self.me.life}.{changes}"')),
]


@pytest.mark.slow_for("a vote of an old term counts")
@pytest.mark.parametrize(("lab", "changes", "hint"), BUGS)
def test_a_bug_is_found_with_the_seed_of_a_grade(lab, changes, hint, monkeypatch):
    for episodes in ("random_episodes", "systematic_episodes"):
        monkeypatch.setattr(CaseRunner, episodes, lambda *arguments: ())
    reference = load_lab(LABS, lab).reference.read_text(encoding="utf-8")
    wrong = attack_alone(lab, Mistake("", "", "", *changes).applied_to(reference))
    assert wrong is not None
    assert not wrong.exception
    assert hint in (None, wrong.hint)


def test_the_outline_of_a_message_keeps_flags_and_words_but_no_numbers():
    def outline(*fields):
        return outline_of(pack(fields))

    assert outline("vote", 1, "n1.7", True) == outline("vote", 300, "n2.12", True) != outline("vote", 1, "n1.7", False)
    assert outline("answer", "query") != outline("answer", "store")
    assert outline_of(b"\xc1") is None


@pytest.mark.slow_except("1")
@pytest.mark.parametrize("limit", [1, 2])
def test_partitions_reach_max_partitioned_and_never_exceed_it(limit, monkeypatch):
    class Limited(OneWinner):
        faults = replace(OneWinner.faults, max_partitioned=limit)

    sizes, add = [], Episode.add_topology

    def measure(episode, phase, rng):
        topology = add(episode, phase, rng)
        graph = nx.complete_graph(episode.nodes)
        graph.remove_edges_from(link for link in topology.blocked if link[::-1] in topology.blocked)
        sizes.append(len(graph) - max(map(len, nx.connected_components(graph))))
        return topology

    monkeypatch.setattr(Episode, "add_topology", measure)
    runner = CaseRunner(ProtocolSubject(extract_class_source(COUNTERS, "Voter"), trusted=True), Limited, [7], {})
    list(runner.random_episodes(Random(1), 1_500))
    assert max(sizes) == limit
