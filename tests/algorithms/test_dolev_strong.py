"""Dolev-Strong needs exactly f + 1 rounds, and its problem judges the sender's value."""

import networkx as nx
import pytest

import gostore as gs
from gostore.algorithms import DolevStrong
from gostore.algorithms.dolev_strong import Chain, Conspirator
from gostore.algorithms.mistakes import dolev_strong
from tests.algorithms.test_byzantine_messages import corruptions
from tests.support.group_members import Bystander


def decisions(protocol, nodes, byzantine):
    with gs.simulate(protocol, nodes, byzantine=byzantine) as cluster:
        cluster.wait_settled_sync()
        assert cluster.failures == []
        return [value for node in cluster.nodes if node not in byzantine for value in cluster.delivered(node)]


@pytest.mark.parametrize("f", [1, 2, pytest.param(5, marks=pytest.mark.slow)])
def test_f_conspirators_split_the_correct_nodes_after_f_rounds_but_not_after_one_more(f):
    relay = {f"n{i}": gs.role(Conspirator, faulty_max=f, plan={i: f"n{i + 1}"}) for i in range(1, f + 1)}
    assert decisions(gs.role(dolev_strong.OneRoundShort, faulty_max=f), f + 2, relay) == [None, "n1"]
    assert decisions(gs.role(DolevStrong, faulty_max=f), f + 2, relay) == [None, None]


class SendsEqualValues(DolevStrong):
    def on_start(self):
        for peer, value in zip(self.me.peers, self.proposal, strict=True):
            self.me.send(peer, self.countersigned(Chain(value, ())))


@pytest.mark.parametrize("values", [[1, 1.0], [{"a": 1, "b": 2}, {"b": 2, "a": 1}]])
def test_values_that_are_equal_but_distinguishable_count_as_two(values):
    assert decisions(DolevStrong, 3, {"n1": gs.role(SendsEqualValues, proposal=values)}) == [None, None]


class SendsJunk(DolevStrong):
    async def on_start(self):
        for message in corruptions(self.countersigned(Chain("a", (("n1", "forged"),)))):
            self.me.send("n3", message)
            await self.me.round()


class ListensLong(DolevStrong):
    def rounds(self):
        return 125


def test_malformed_and_forged_chains_are_ignored():
    assert decisions(ListensLong, 3, {"n2": SendsJunk}) == ["n1", "n1"]


def test_the_sender_is_given_by_its_label_and_may_be_silent():
    graph = nx.relabel_nodes(nx.complete_graph(3), {2: (0, 1)})
    graph.nodes[0, 1]["proposal"] = ["attack"]
    run = gs.run(gs.role(DolevStrong, sender=(0, 1)), graph)
    assert (run.verdict.outcome, run.result) == ("holds", ["attack"])
    assert decisions(DolevStrong, 3, {"n1": "silent"}) == [None, None]


def test_two_groups_broadcast_their_own_values_beside_another_node():
    roles = {name: gs.role(DolevStrong, 3, group=name, proposal=name) for name in "ab"} | {"other": Bystander}
    with gs.simulate(roles) as cluster:
        cluster.wait_settled_sync()
        assert [cluster.delivered(node) for node in ("a3", "b3")] == [["a"], ["b"]]


class AlwaysDistrusts(DolevStrong):
    def decide(self):
        self.me.deliver(None)


def test_the_problem_requires_the_value_of_a_correct_sender():
    assert "the correct sender n1 has sent" in str(gs.run(AlwaysDistrusts, 3).verdict)


@pytest.mark.parametrize("parameters", [{"sender": "n9"}, {"faulty_max": 3}, {"proposal": float("nan")}])
def test_an_invalid_parameter_is_refused(parameters):
    [name] = parameters
    with pytest.raises(gs.GoStoreError, match=name), gs.simulate(gs.role(DolevStrong, **parameters), 3):
        pass
