"""No message of a Byzantine node crashes or stalls the correct ones."""

import math
from contextlib import suppress
from dataclasses import dataclass, fields, is_dataclass, replace

import numpy as np
import pytest

import gostore as gs
from gostore.algorithms import PBFT, HotStuff, Streamlet, hotstuff, streamlet
from gostore.algorithms import pbft_messages as pbft
from gostore.algorithms.batches import Results
from gostore.algorithms.phase_king import Preference
from gostore.algorithms.signed_replica import GetHistory, History, KeyedCommand
from gostore.algorithms.state_machines import BATCH, Result

pytestmark = pytest.mark.filterwarnings("ignore:.* has dropped messages of .* as ill-formed")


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


OWN_WRITE = KeyedCommand("own", "n1", "write", (7,), is_shared=True)
SIGNATURES = (("n1", "signature"),)


class Vandal:
    """The first leader. It sends corrupted copies of ``messages()``, and is silent afterwards."""

    async def on_start(self):
        for message in self.messages():
            for corrupted in corruptions(message):
                self.send(corrupted)
                await self.me.sleep(0)

    def send(self, message):
        self.me.send("n2", message)

    def on_message(self, sender, message):
        pass


class CommandVandal(Vandal, PBFT):
    """Signs the corrupted commands, so that only their form can betray them."""

    def messages(self):
        return [OWN_WRITE, KeyedCommand("batch", "n1", BATCH, (OWN_WRITE, OWN_WRITE))]

    def send(self, message):
        if isinstance(message, KeyedCommand):
            super().send(self.seal(message))


class StreamletVandal(Vandal, Streamlet):
    def messages(self):
        block = streamlet.HashedBlock(1, 0, (self.seal(OWN_WRITE),), "genesis")
        echo = streamlet.Echo(replace(block, commands=()), SIGNATURES)
        return [streamlet.Propose(block), streamlet.Vote(1, "digest", "signature"), History(0, (echo,), True), echo]


class HotStuffVandal(Vandal, HotStuff):
    def messages(self):
        block = self.create_leaf()
        new_view = hotstuff.NextView(5, hotstuff.QuorumCertificate(1, block.id, SIGNATURES))
        return [
            hotstuff.BlockProposal(block),
            hotstuff.BlockVote(4, block.id, "signature"),
            new_view,
            hotstuff.GetBlock("id"),
        ]


class PBFTVandal(Vandal, PBFT):
    def messages(self):
        votes = [pbft.Prepare(1, 1, pbft.NO_OP, "signature"), pbft.Commit(0, 1, pbft.NO_OP)]
        history = [GetHistory(0), History(0, (None,), False), pbft.Fetch("digest"), pbft.Overdue(None)]
        results = Results("batch", (Result(("n2", 1), 1, ""),))
        return [pbft.PrePrepare(0, 1, None), *votes, pbft.Checkpoint(64, "digest", "signature"), *history, results]


class ViewChangeVandal(Vandal, PBFT):
    """Signs the corrupted messages of a view change."""

    def messages(self):
        prepared = (pbft.Prepared(0, 1, pbft.NO_OP, SIGNATURES),)
        return [pbft.ViewChange(1, pbft.StableCheckpoint(), prepared, "n1", ""), pbft.NewView(4, SIGNATURES, "")]

    def send(self, message):
        with suppress(ValueError, RecursionError):  # some junk cannot be printed, and so cannot be signed
            match message:
                case pbft.ViewChange(view, stable, prepared):
                    message = replace(message, signature=self.sign("change", view, stable, prepared))
                case pbft.NewView(view, changes):
                    message = replace(message, signature=self.sign("view", view, changes))
        super().send(message)


class Credulous:
    def is_well_formed(self, message):
        return True


class CredulousPBFT(Credulous, PBFT):
    pass


class CredulousStreamlet(Credulous, Streamlet):
    pass


class CredulousHotStuff(Credulous, HotStuff):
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
        (PBFT, CredulousPBFT, CommandVandal),
        (PBFT, CredulousPBFT, PBFTVandal),
        (PBFT, CredulousPBFT, ViewChangeVandal),
        (Streamlet, CredulousStreamlet, StreamletVandal),
        (HotStuff, CredulousHotStuff, HotStuffVandal),
    ],
)
def test_malformed_messages_are_ignored_and_would_otherwise_crash_a_node(protocol, credulous, vandal):
    serve_beside(protocol, vandal)
    with pytest.raises(gs.GoStoreError, match=r"(Type|Value|Attribute)Error"):
        serve_beside(credulous, vandal)


class SendsTwoViewChanges(Vandal, PBFT):
    """Tells the next primary that it has prepared its own write, with a forged certificate, and the others nothing."""

    def on_start(self):
        write = self.seal(OWN_WRITE)
        signature = self.sign("prepare", 0, 5, write.digest)
        self.prepared[5] = pbft.PrePrepare(0, 5, write)
        self.certificates[5] = pbft.Prepared(0, 5, write.digest, (("n3", signature), ("n4", signature)))
        self.me.send("n2", self.view_change(1))
        self.prepared.clear()
        for backup in ("n3", "n4"):
            self.me.send(backup, self.view_change(1))


def test_backups_follow_the_view_change_messages_of_the_primary_and_ignore_a_forged_certificate():
    nodes = serve_beside(PBFT, SendsTwoViewChanges)
    for name in ("n2", "n3", "n4"):
        assert nodes[name].view == 1
        assert nodes[name].log[:5] == [None] * 5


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


class SubmitsWithoutId(Vandal, PBFT):
    def on_start(self):
        self.broadcast(self.seal(replace(OWN_WRITE, id=None)))


def test_a_command_whose_id_is_none_does_not_stop_the_timer_that_watches_the_primary():
    with gs.simulate(PBFT, 4, byzantine={"n1": SubmitsWithoutId}) as cluster:
        cluster.eventually_sync(lambda nodes: nodes["n2"].leader == "n2", within_s=10)


class PrefersArrays:
    def on_start(self):
        for peer in self.me.peers:
            self.me.send(peer, Preference(np.arange(2)))


def test_phase_king_counts_an_array_as_nonsense():
    with gs.simulate(gs.role(gs.algorithms.PhaseKing, proposal=1), 5, byzantine={"n5": PrefersArrays}) as cluster:
        cluster.wait_settled_sync()
        assert [delivery.value for delivery in cluster.deliveries] == [1] * 4
