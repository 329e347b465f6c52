"""The rules of HotStuff that only a sequence of faulty leaders exercises, and its cost under load."""

from dataclasses import replace

import pytest

import gostore as gs
from gostore.algorithms import HotStuff
from gostore.algorithms.hotstuff import GENESIS_QC, BlockProposal, QuorumCertificate, ViewBlock
from tests.algorithms.entry import sent

pytestmark = pytest.mark.filterwarnings("ignore:.* has dropped messages of .* as ill-formed")


class GetsScript(HotStuff):
    """Receives the proposals ``(view, view of the parent)``, and trusts their certificates."""

    def on_request(self, request):
        certificates = {0: GENESIS_QC}
        for view, parent in request.args:
            block = ViewBlock(None, certificates[parent].block, (), view, certificates[parent])
            block = replace(block, id=self.hash_of(block))
            certificates[view] = QuorumCertificate(view, block.id)
            self.view = view
            self.handle(self.leader, BlockProposal(block))
        return {"voted": self.view > view, "locked": self.locked.view, "committed": self.final.view}


@pytest.mark.parametrize(
    ("proposals", "voted", "locked", "committed"),
    [
        ([(1, 0), (2, 1), (3, 2)], True, 1, 0),
        ([(1, 0), (2, 1), (3, 2), (4, 3)], True, 2, 1),
        ([(1, 0), (2, 1), (5, 2), (6, 5), (7, 6)], True, 5, 0),  # a gap in the views commits nothing
        ([(1, 0), (2, 1), (5, 2), (6, 5), (7, 6), (8, 7)], True, 6, 5),
        ([(1, 0), (2, 1), (3, 2), (5, 0)], False, 1, 0),  # it conflicts with the lock
        ([(1, 0), (2, 1), (3, 2), (5, 1)], True, 1, 0),  # it extends the lock
        ([(1, 0), (2, 1), (3, 2), (5, 0), (6, 5)], True, 1, 0),  # a later certificate overrides the lock
    ],
)
def test_the_rules_for_voting_locking_and_committing(proposals, voted, locked, committed):
    with gs.simulate(GetsScript, 4) as cluster:
        state = cluster.ask_sync("n4", "receive", *proposals)
    assert state == {"voted": voted, "locked": locked, "committed": committed}


class WithholdsTheLastProposal(HotStuff):
    def broadcast(self, message):
        for peer in self.me.peers:
            if not (isinstance(message, BlockProposal) and message.block.view == 4 and peer == "n4"):
                self.me.send(peer, message)


def test_a_replica_that_misses_the_last_proposal_fetches_it_from_the_idle_others():
    with gs.simulate(HotStuff, 4, byzantine={"n1": WithholdsTheLastProposal}) as cluster:
        assert cluster.ask_sync("n4", "cas", None, 1) is True
        cluster.wait_settled_sync()


def test_two_crashed_leaders_in_a_row_are_replaced():
    with gs.simulate(HotStuff, 7, seed=1) as cluster:
        cluster.faults.kill_sync("n1")
        cluster.faults.kill_sync("n2")
        assert cluster.ask_sync("n7", "cas", None, 1) is True


@pytest.mark.slow
def test_the_messages_per_request_grow_linearly_under_load_and_random_delays():
    def messages_per_request_and_peer(size):
        with gs.simulate(HotStuff, size, seed=1) as cluster:
            cluster.load_sync(None, lambda number: ("write", number), clients=4, count=24)
            return sent(cluster) / 24 / (size - 1)

    assert messages_per_request_and_peer(16) < 1.25 * messages_per_request_and_peer(4) < 9
