"""A subclass's member with a name that its entry has gained since the first release."""

import functools
import json
import warnings
from types import SimpleNamespace

import pytest

import gostore as gs
from gostore.algorithms import FifoBroadcast, Raymond
from gostore.algorithms.chord import Chord
from gostore.core.policy_slots import PolicySource
from gostore.protocol.later_names import DOCUMENTED, SETTINGS, TABLE


def broadcast_with(protocol):
    """Return whether a broadcast is delivered, and the number of calls that a node has counted."""
    with gs.simulate(protocol, 2, seed=1) as cluster:
        cluster.ask_sync("n1", "broadcast", "a")
        cluster.sleep_sync(1)
        return bool(cluster.delivered("n2")), cluster.instances()["n2"].calls


class Counting(FifoBroadcast):
    calls = 0


class Extends(Counting):
    def release(self, origin, source):
        self.calls += 1
        super().release(origin, source)


class OtherParameters(Counting):
    def release(self):
        self.calls += 1


class InheritsOwn(OtherParameters):
    def on_start(self):
        self.release()

    def release(self):
        super().release()
        OtherParameters.release(self)


class Unsettled(Counting):
    def release(self, origin, source):
        self.calls += 1


class CallsIt(Unsettled):
    def on_start(self):
        self.release(1, 2)


class WrapsIt(Counting):
    def on_start(self, /):
        self.release = functools.partial(self.counted, self.release)

    def counted(self, release, *args):
        self.calls += 1
        release(*args)


class ReadsItLater(Counting):
    def on_start(self):
        self.version = lambda: self.release
        self.release = 3
        self.calls = self.release + self.version()


class Partial(Counting):
    def add(self, amount, origin, source):
        self.calls += amount

    release = functools.partialmethod(add, 2)


def override(method):
    method.__override__ = True
    return method


class Marked(Counting):
    @override
    def release(self, origin, source):
        self.calls += 1


def start_with_release(node):
    node.release(1, 2)


def traced(method):
    def call(*args):
        return method(*args)

    return call


class CallsItFromOutside(Unsettled):
    on_start = traced(start_with_release)


@pytest.mark.slow_except("ReadsItLater-result2-")
@pytest.mark.parametrize(
    ("protocol", "result", "warning"),
    [
        (Extends, (True, 1), ""),
        (WrapsIt, (True, 1), ""),
        (ReadsItLater, (True, 6), ""),
        (Partial, (False, 2), "Partial.release replaces"),
        (Marked, (False, 1), ""),
        (OtherParameters, (True, 0), ""),
        (InheritsOwn, (True, 2), ""),
        (Unsettled, (False, 1), "Unsettled.release replaces"),
        (CallsIt, (True, 1), "CallsIt.release is kept apart"),
        (CallsItFromOutside, (True, 1), "CallsItFromOutside.release is kept apart"),
    ],
)
def test_the_use_of_a_name_settles_its_meaning_or_there_is_one_warning(protocol, result, warning):
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        assert broadcast_with(protocol) == broadcast_with(protocol) == result
    assert [warning in str(one.message) for one in caught] == [True] * bool(warning)


class Advising(Raymond):
    def advice(self):
        return "wait"

    def on_request(self, request):
        return self.advice() if request.kind == "advice" else super().on_request(request)


@pytest.mark.slow
def test_a_search_keeps_the_members_apart():
    own, entry = (gs.explore(cls.example()) for cls in (Advising, Raymond))
    assert (own.outcome, own.states) == ("holds", entry.states)


@pytest.mark.processes
def test_real_nodes_keep_the_members_apart():
    with gs.launch(Advising, 2) as cluster:
        cluster.ask_sync("n2", "enter")
        assert cluster.ask_sync("n2", "advice") == "wait"


USES_EVERY_NAME = """
from gostore.algorithms import {entry}

class Own({entry}):
    def __init__(self, me):
        super().__init__(me)
        {members} = {values}

    def on_message(self, sender, message):
        assert [{members}] == {values}
        return super().on_message(sender, message)
"""


@pytest.mark.slow_except("ChainReplication", "Nakamoto", "Dynamo")
@pytest.mark.parametrize("entry", ["Raft", "MultiPaxos", "ChainReplication", "PBFT", "Streamlet", "Nakamoto", "Dynamo"])
def test_a_subclass_may_use_all_later_names_at_once(entry):
    row = json.loads(TABLE.read_text("utf-8"))[f"{gs.algorithms.MODULES[entry]}.{entry}"]
    names = sorted({*row["methods"], *row["attributes"]} - DOCUMENTED - SETTINGS)
    source = USES_EVERY_NAME.format(entry=entry, members=", ".join(f"self.{name}" for name in names), values=names)
    with gs.simulate(PolicySource("Own", source), 4, seed=1, channels="fifo") as cluster:
        cluster.ask_sync("n2", "write", 1, timeout_s=30)
        assert cluster.ask_sync("n2", "read", timeout_s=30) == 1


class Widening(gs.algorithms.Raft):
    def on_start(self):
        self.window_size += 1


def test_an_assigned_window_size_fixes_the_window():
    with gs.simulate(Widening, 1) as cluster:
        window = cluster.instances()["n1"]._admission.leader
    assert (window.size, window.is_fixed) == (9, True)


class Busier(gs.algorithms.Raft):
    def on_start(self):
        self.busy_beats += 1


def test_changing_a_member_that_is_gone_warns():
    with pytest.warns(RuntimeWarning, match="Busier.busy_beats has no effect"), gs.simulate(Busier, 1):
        pass


class Unbatched(gs.algorithms.Raft):
    def __init__(self, me):
        super().__init__(me, window=1)
        self.batch_size = 1
        self.capacity = self.batch_size


def test_a_setting_that_the_subclass_also_reads_is_the_entrys():
    with pytest.warns(RuntimeWarning, match="Unbatched.batch_size replaces"):
        cluster = gs.simulate(Unbatched, 3, seed=1)
    with cluster:
        cluster.load_sync("n1", ("write", 1), clients=10, count=10)
        assert [entry.command.kind for entry in cluster.instances()["n1"].log if entry.command] == ["write"] * 10


class UsesQuorum:
    def may_commit(self, index):
        return self.is_quorum(self.me.peers)


class OwnQuorum(UsesQuorum, gs.algorithms.Raft):
    def is_quorum(self, servers):
        return True


class AnyQuorum(gs.algorithms.Raft):
    def is_quorum(self, servers):
        return True


class UsesOverride(UsesQuorum, AnyQuorum):
    pass


def test_a_documented_rule_warns_if_it_may_be_a_helper():
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        for protocol in (OwnQuorum, AnyQuorum, UsesOverride):
            gs.simulate(protocol, 1).stop_sync()
    assert ["OwnQuorum.is_quorum replaces" in str(one.message) for one in caught] == [True]


class OwnPrivateName(Chord):
    _counts_rounds = "mine"

    def on_request(self, request):
        return self._counts_rounds


def test_a_private_name_of_the_entry_is_free_for_a_subclass():
    with gs.simulate(OwnPrivateName, 1) as cluster:
        assert cluster.ask_sync("n1", "show") == "mine"


def test_a_substitute_for_me_needs_no_later_members():
    sent = []
    me = SimpleNamespace(name="n2", peers=("n1",), send=lambda to, message: sent.append(to))
    lock = gs.algorithms.RicartAgrawala(me)
    lock.enter()
    assert (sent, lock.me is me) == (["n1"], True)
    assert Chord(me, is_joined=True).predecessor == "n1"
