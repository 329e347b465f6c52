"""Variants of the replication protocols that each get one rule wrong."""

from gostore.algorithms import (
    PBFT,
    ChainWithMaster,
    MultiPaxos,
    Nakamoto,
    Raft,
    Streamlet,
    ViewstampedReplication,
)


class ExecutesDuplicates:
    def is_duplicate(self, command):
        return False


class NeverSavesLog:
    def append(self, entry):
        self.log.append(entry)


class RaftForgetsLog(NeverSavesLog, Raft):
    pass


class RaftExecutesDuplicates(ExecutesDuplicates, Raft):
    pass


class MultiPaxosLearnsStaleVotes(MultiPaxos):
    def is_chosen(self, vote, ballot):
        return True


class ReplicaForgetsView(ViewstampedReplication):
    def save_views(self):
        pass


class RemovedNodeKeepsItsLog(ChainWithMaster):
    def enter_epoch(self, epoch, chain):
        log = list(self.log)
        super().enter_epoch(epoch, chain)
        if self.me.name not in chain:
            self.log = log


class PBFTExecutesDuplicates(ExecutesDuplicates, PBFT):
    pass


class StreamletNeverRelays(Streamlet):
    def may_echo(self, votes, echoes):
        return votes >= self.quorum_size()


class NakamotoPrefersOwnChain(Nakamoto):
    def is_better(self, block):
        return block.parent == self.tip.id


class NakamotoNeverFetches(Nakamoto):
    def on_block(self, sender, block):
        self.accept(block)

    def adopt(self, sender, history):
        pass
