"""A program whose meaning differs between the first two releases gets one warning, and no other program does."""

import contextlib
import pickle
import warnings

import networkx as nx
import pytest

import gostore as gs
from gostore.algorithms import PBFT, ChainReplication, Raft, Streamlet, TwoPhaseCommit, pbft, streamlet
from gostore.algorithms.blockchain import Block


@contextlib.contextmanager
def warned(text, times=1):
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always", RuntimeWarning)
        yield
    assert [text if text in str(one.message) else str(one.message) for one in caught] == [text] * times


class Aware(Raft):
    handles_batches = True


class Measuring(Raft):
    def on_request(self, request):
        if request.kind == "length":
            request.reply(len(self.log))
        else:
            super().on_request(request)


@contextlib.contextmanager
def after_burst(log, **parameters):
    with gs.simulate(gs.role(log, window=1, **parameters), 4, seed=1) as cluster:
        cluster.load_sync("n2", ("write", 1), clients=6, count=6)
        cluster.sleep_sync(0.5)
        yield cluster


@pytest.mark.parametrize(
    ("log", "parameters", "times"),
    [(Raft, {}, 1), (PBFT, {}, 1), (ChainReplication, {}, 1), (Aware, {}, 0), (Raft, {"batch_size": 64}, 0)],
)
def test_reading_a_log_with_batches_warns_unless_they_are_expected(log, parameters, times):
    with after_burst(log, **parameters) as cluster, warned("This log holds batches", times):
        assert all(len(node.log) < 6 for node in cluster.instances().values())


def test_a_subclass_that_reads_its_batches_warns():
    with after_burst(Measuring) as cluster, warned("This log holds batches"):
        assert cluster.ask_sync("n2", "length") < 6


class OldMessages:
    def __init__(self, me, kind):
        self.me = me
        self.kind = kind

    def on_start(self):
        assignment = pbft.PrePrepare(0, 1, None)
        block = Block(1, 0, ())
        messages = [
            pbft.Prepare(assignment),
            pbft.Commit(assignment),
            pbft.Checkpoint(64, ()),
            pbft.ViewChange(1, 0, (), ()),
            pbft.NewView(1, ("n1", "n2", "n3")),
            streamlet.Vote(block),
            streamlet.Echo(block),
        ]
        self.me.send("n2", next(one for one in messages if type(one).__name__ == self.kind))


@pytest.mark.slow_for("Prepare", "Commit", "NewView")
@pytest.mark.parametrize("kind", ["Prepare", "Commit", "Checkpoint", "ViewChange", "NewView", "Vote", "Echo"])
def test_a_message_with_its_first_fields_is_dropped_with_a_warning(kind):
    log = Streamlet if kind in ("Vote", "Echo") else PBFT
    byzantine = {"n1": gs.role(OldMessages, kind=kind)}
    with warned(f"ill-formed (first a {kind})"), gs.simulate(log, 4, seed=1, byzantine=byzantine) as cluster:
        cluster.sleep_sync(0.1)


class Patient(TwoPhaseCommit):
    def when_uncertain(self):
        pass


@pytest.mark.parametrize(("protocol", "times"), [(Patient, 1), (TwoPhaseCommit, 0)])
def test_a_timeout_that_skips_an_override_of_when_uncertain_warns(protocol, times):
    with warned("when_uncertain is not called", times), gs.simulate(protocol, 3, seed=1) as cluster:
        cluster.faults.kill_sync("n1")
        assert cluster.ask_sync("n2", "commit") == "abort"


def test_the_headlines_of_shared_frames_cause_no_warning():
    with gs.simulate(gs.algorithms.Echo, 4, seed=1, latency=0.01) as cluster:
        cluster.wait_settled_sync()
        view = cluster.view()
        with warned("", times=0):
            shared, single = (view.film(every_step=choice).headlines for choice in (False, True))
            assert view.film().headlines == shared
    assert len(shared) < len(single)


def test_a_search_for_words_that_a_diagram_leaves_out_warns():
    with gs.simulate(gs.algorithms.Echo, nx.path_graph(["10.0.0.1", "10.0.0.2"]), seed=1) as cluster:
        cluster.wait_settled_sync()
        diagram = cluster.space_time()
        text = diagram.text()
    with warned("", times=0):
        assert "10.0.0.1" in text
        assert "10.0.0.3" not in text
    with warned("leaves out 'n10_0_0_1'", times=3):
        assert ("n10_0_0_1" in text, text.count("n10_0_0_1"), text.find("n10_0_0_1")) == (False, 0, -1)
    stored = pickle.loads(pickle.dumps(text))
    assert (type(stored), stored) == (str, text)
