"""No message of a Byzantine node crashes or stalls the correct ones."""

import math
from dataclasses import dataclass, fields, is_dataclass, replace

import numpy as np
import pytest

import gostore as gs
from gostore.algorithms import PBFT, Streamlet, pbft, streamlet
from gostore.algorithms.blockchain import Block
from gostore.algorithms.bracha_broadcast import Echoed, Initial, Ready
from gostore.algorithms.phase_king import Preference
from gostore.algorithms.state_machines import Command, Result


@dataclass
class Unknown:
    """The correct nodes lack this class, and get a stand-in."""

    content: object


def junk():
    deep = []
    for _ in range(480):
        deep = [deep]
    array = np.arange(2)
    return [None, "text", -1, 0.5, math.nan, 10**5000, [], ([],), {1: 2}, array, Unknown(array), deep, "x" * 600_000]


def corruptions(value):
    """Yield each copy of ``value`` in which one part, at any depth, is replaced by junk."""
    yield from junk()
    if is_dataclass(value):
        for field in fields(value):
            for part in corruptions(getattr(value, field.name)):
                yield replace(value, **{field.name: part})
    elif isinstance(value, tuple):
        for index, item in enumerate(value):
            for part in corruptions(item):
                yield (*value[:index], part, *value[index + 1 :])


def forged_write():
    return Command("forged", "n1", "write", (7,))


class Vandal:
    """The first leader. It sends corrupted copies of ``messages()``, and is silent afterwards."""

    def __init__(self, me):
        self.me = me

    async def on_start(self):
        for message in self.messages():
            for corrupted in corruptions(message):
                self.send(corrupted)
                await self.me.sleep(0)

    def send(self, message):
        for peer in self.me.peers:
            self.me.send(peer, message)


class StreamletVandal(Vandal):
    def messages(self):
        block = Block(1, 0, (forged_write(),))
        return [forged_write(), streamlet.Propose(block), streamlet.Vote(block), streamlet.Echo(block)]


class PBFTVandal(Vandal):
    def messages(self):
        assignment = pbft.PrePrepare(0, 1, forged_write())
        votes = [pbft.Prepare(pbft.PrePrepare(1, 1, None)), pbft.Commit(assignment)]
        others = [pbft.Checkpoint(64, (None,)), pbft.NewView(4, ("n1",)), Result(("n2", 1), 1, "")]
        return [forged_write(), assignment, *votes, *others]


class ViewChangeVandal(Vandal):
    def __init__(self, me):
        self.me = me
        self.reliable = me.use(pbft.ViewChangeBroadcast, is_view_change=lambda _: False)

    def messages(self):
        assignment = pbft.PrePrepare(0, 1, None)
        change = pbft.ViewChange(1, 0, (assignment,), (assignment,))
        return [Initial(1, change), Echoed("n2", 1, None), Ready("n2", 1, None)]

    def send(self, message):
        for peer in self.me.peers:
            self.reliable.below.links.send(peer, message)


class Credulous:
    def is_well_formed(self, message):
        return True

    def is_view_change(self, change):
        return True


class CredulousPBFT(Credulous, PBFT):
    pass


class CredulousStreamlet(Credulous, Streamlet):
    pass


def serve_beside(protocol, byzantine):
    with gs.simulate(protocol, 4, byzantine={"n1": byzantine}, seed=1) as cluster:
        cluster.ask_sync("n2", "write", "x", 1, timeout_s=60)
        assert cluster.ask_sync("n3", "read", "x", timeout_s=60) == 1
        assert cluster.failures == []
        return cluster.instances()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("protocol", "credulous", "vandal"),
    [
        (PBFT, CredulousPBFT, PBFTVandal),
        (PBFT, CredulousPBFT, ViewChangeVandal),
        (Streamlet, CredulousStreamlet, StreamletVandal),
    ],
)
def test_malformed_messages_are_ignored_and_would_otherwise_crash_a_node(protocol, credulous, vandal):
    serve_beside(protocol, vandal)
    with pytest.raises(gs.GoStoreError, match=r"(Type|Value|Attribute)Error"):
        serve_beside(credulous, vandal)


class SendsTwoViewChanges(ViewChangeVandal):
    def on_start(self):
        assignment = pbft.PrePrepare(0, 5, None)
        self.send(Initial(1, pbft.ViewChange(1, 0, (), ())))
        self.me.timer(assignment, 0.1)

    def on_timer(self, assignment):
        for number in (0, 1, 2):
            self.send(Initial(number, pbft.ViewChange(1, 0, (assignment,), ())))


def test_a_replica_has_one_view_change_message_per_view():
    nodes = serve_beside(PBFT, SendsTwoViewChanges)
    for name in ("n2", "n3", "n4"):
        assert nodes[name].view == 1
        assert nodes[name].view_changes[1]["n1"].prepared == ()


def test_the_deepest_request_fits_into_a_view_change():
    value = 0
    for _ in range(48):
        value = [value]
    with gs.simulate(PBFT, 4) as cluster:
        with pytest.raises(gs.GoStoreError, match="50 levels"):
            cluster.ask_sync("n1", "write", [value])
        cluster.ask_sync("n1", "write", value)
        cluster.faults.kill_sync("n1")
        assert cluster.ask_sync("n2", "read") == value


class SubmitsWithoutId(Vandal):
    def on_start(self):
        self.send(replace(forged_write(), id=None))


def test_a_command_whose_id_is_none_does_not_stop_the_timer_that_watches_the_primary():
    with gs.simulate(PBFT, 4, byzantine={"n1": SubmitsWithoutId}) as cluster:
        cluster.eventually_sync(lambda nodes: nodes["n2"].leader == "n2", within_s=10)


class PrefersArrays(Vandal):
    def on_start(self):
        self.send(Preference(np.arange(2)))


def test_phase_king_counts_an_array_as_nonsense():
    with gs.simulate(gs.role(gs.algorithms.PhaseKing, proposal=1), 5, byzantine={"n5": PrefersArrays}) as cluster:
        cluster.wait_settled_sync()
        assert [delivery.value for delivery in cluster.deliveries] == [1] * 4
