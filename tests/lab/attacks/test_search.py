"""The adversary finds planted bugs, stays within the fault model, and is deterministic."""

from collections import Counter
from contextlib import suppress

import pytest

from gostore.core.errors import GoStoreError
from gostore.lab import Wrong
from gostore.lab.adversary import FaultModel, Target, attack
from gostore.lab.attacks import search
from gostore.lab.checks import Draws
from gostore.lab.class_under_test import ProtocolSubject
from gostore.lab.submissions import extract_class_source
from tests.lab.attacks.rule_bugs import BUGS, MISSED, attack_alone, planted

VOTERS = """
class Voter:
    def __init__(self, me):
        self.me, self.voted, self.votes = me, me.saved, {}

    def on_request(self, request):
        self.votes[request] = set()
        for node in self.me.nodes():
            self.me.send(node, "ask")

    def on_message(self, sender, message):
        if message == "ask" and self.voted in (None, sender):
            self.voted = sender
            self.me.save(sender)
            self.me.send(sender, "yes")
        for request, votes in list(self.votes.items()) if message == "yes" else ():
            votes.add(sender)
            if len(votes) == 2:
                del self.votes[request]
                request.reply(self.me.name)
"""
SAVE, SEND = "            self.me.save(sender)\n", '            self.me.send(sender, "yes")\n'


class OneWinner(Target):
    faults, phases = FaultModel(loss=[0.1], duplicate=[0.1], max_down=1), 3

    async def request(self, node):
        with suppress(GoStoreError):
            return bool(await self.cluster.ask(node, "stand", timeout_s=60.0))
        return False

    async def finish(self):
        await self.cluster.sleep(1.0)
        assert all(self.cluster.process_state(node).alive for node in self.cluster.nodes)

    def judge(self):
        if len({operation.result for operation in self.cluster.history if operation.known}) > 1:
            raise Wrong("two winners")


def attacked(source, target=OneWinner, seed=1, budget=2_000):
    subject = ProtocolSubject(extract_class_source(source, "Voter"), trusted=True)
    subject.hashed = True
    try:
        attack(subject, Draws(seed), target, nodes=[3], budget=budget)
    except Wrong as wrong:
        return subject, wrong
    return subject, None


def test_a_correct_class_passes_and_a_seed_determines_all_episodes():
    runs = [attacked(VOTERS, seed=seed, budget=500) for seed in (1, 1, 2)]
    assert [wrong for _, wrong in runs] == [None] * 3
    first, again, other = ([cluster.sim.trace.sha256 for cluster in subject.clusters] for subject, _ in runs)
    assert len(first) > 1
    assert first == again != other


@pytest.mark.parametrize(
    ("old", "new", "hints"),
    [
        (SAVE, "", (search.FORGOTTEN, search.RESTARTED)),
        (SAVE + SEND, SEND + SAVE, (search.UNSAVED, search.FORGOTTEN)),
    ],
)
def test_a_failure_is_shrunk_and_gets_a_hint(old, new, hints):
    subject, wrong = attacked(VOTERS.replace(old, new), budget=10_000)
    assert wrong.text == "two winners"
    assert wrong.hint.startswith(hints)
    with pytest.raises(Wrong, match="two winners"):  # a diagram shows the last run
        OneWinner(subject.clusters[-1], None).judge()


def test_an_exception_of_the_class_ends_the_attack():
    subject, wrong = attacked(VOTERS.replace("me.saved, {}", "me.saved, {} if me.life == 1 else None"))
    assert wrong is None
    assert [bool(cluster.failures) for cluster in subject.clusters] == [False] * (len(subject.clusters) - 1) + [True]
    assert "Error" in subject.trouble().text


def test_without_faults_in_the_model_every_message_arrives_once():
    class Reliable(OneWinner):
        faults = FaultModel()

    subject, wrong = attacked(VOTERS, Reliable, budget=500)
    assert wrong is None
    for cluster in subject.clusters:
        counts = Counter(event.kind for event in cluster.events)
        assert counts["send"] == counts["recv"] > 0
        assert counts["node_started"] == 3


def test_the_forgotten_vote_is_found():
    assert attack_alone("13", planted("13", "the vote is not saved")).hint == search.FORGOTTEN


@pytest.mark.slow
@pytest.mark.parametrize(("lab", "bug"), [(lab, bug) for lab in BUGS for bug in BUGS[lab] if bug not in MISSED[lab]])
def test_a_bug_that_is_derived_from_the_paper_is_found(lab, bug):
    """A change to the simulator's random draws gives other episodes, so a rare bug may take further seeds."""
    assert any(attack_alone(lab, planted(lab, bug), seed) for seed in range(1, 7))
