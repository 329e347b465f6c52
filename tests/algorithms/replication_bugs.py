"""Variants of the replication protocols that each get one rule wrong."""

from gostore.algorithms import ABD, Dynamo, MultiPaxos, Nakamoto, Paxos, Raft, Streamlet, ViewstampedReplication


class ExecutesDuplicates:
    def is_duplicate(self, command):
        return False


class NeverSavesLog:
    def append(self, entry):
        self.log.append(entry)


class PaxosIgnoresPromises(Paxos):
    """A proposer ignores the values in the promises."""

    def choose_value(self):
        return self.value


class PaxosNeverSaves(Paxos):
    """An acceptor does not save its promise and its vote."""

    def save(self):
        pass


class RaftVotesForAnyLog(Raft):
    """A server votes for a candidate whose log is behind."""

    def is_up_to_date(self, request):
        return True


class RaftForgetsTerm(Raft):
    def save_term_and_vote(self):
        pass


class RaftForgetsLog(NeverSavesLog, Raft):
    pass


class RaftChecksOnlyLength(Raft):
    def has_entry(self, index, term):
        return index <= len(self.log)


class RaftExecutesDuplicates(ExecutesDuplicates, Raft):
    pass


class MultiPaxosIgnoresPromises(MultiPaxos):
    """A new leader ignores the commands in the promises."""

    def recovered_command(self, slot):
        return None


class MultiPaxosForgetsVotes(MultiPaxos):
    def accept(self, proposal):
        if proposal.slot >= len(self.log):
            self.accepted[proposal.slot] = proposal


class MultiPaxosWithDisjointQuorums(MultiPaxos):
    def is_phase2_quorum(self, acceptors):
        return len(acceptors) >= self.q2 - 1


class MultiPaxosLearnsStaleVotes(MultiPaxos):
    def is_chosen(self, vote, ballot):
        return True


class PrimaryKeepsOwnLog(ViewstampedReplication):
    """A new primary does not take the best log."""

    def rank(self, log):
        return ()


class PrimaryTakesLongestLog(ViewstampedReplication):
    def rank(self, log):
        return (log.op_number,)


class ReplicaForgetsView(ViewstampedReplication):
    def save_views(self):
        pass


class ReplicaForgetsLog(NeverSavesLog, ViewstampedReplication):
    pass


class ABDWithoutWriteBack(ABD):
    """A read does not write its value back."""

    async def write_back(self, key, version):
        pass


class ABDStoresAnyVersion(ABD):
    def replaces(self, version, stored):
        return True


class DynamoReadsOneReplica(Dynamo):
    """The quorums do not overlap: r + w = n."""

    def __init__(self, me):
        super().__init__(me, r=1)


class DynamoIgnoresContext(Dynamo):
    def next_clock(self, context):
        return super().next_clock([])


class StreamletWithSmallQuorums(Streamlet):
    def quorum_size(self):
        return len(self.me.nodes()) // 2


class StreamletFinalizesAtOnce(Streamlet):
    """A block is final as soon as it is notarized."""

    def notarize(self, block):
        for added in self.add(block):
            self.finalize(added)
        self.vote()


class StreamletVotesForAnyChain(Streamlet):
    def may_vote(self, block):
        return True


class NakamotoTrustsOneBlock(Nakamoto):
    """A command is executed as soon as it is in a block."""

    def confirm(self):
        self.confirmations = 1
        super().confirm()


class NakamotoPrefersOwnChain(Nakamoto):
    def is_better(self, block):
        return block.parent == self.tip.id


class NakamotoFollowsLatestBlock(Nakamoto):
    def is_better(self, block):
        return True
