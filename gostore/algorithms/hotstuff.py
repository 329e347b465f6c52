"""Chained HotStuff: Byzantine state machine replication with a linear number of messages."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass, replace
from typing import Any, Final

import gostore as gs
from gostore.algorithms.admission import BYTES_MIN
from gostore.algorithms.batches import batch_of
from gostore.algorithms.blockchain import Block, Blockchain, GetBlock, common_prefix
from gostore.algorithms.certificates import (
    Signatures,
    are_signatures,
    first_signatures,
    has_only_fields,
    is_number,
    is_text,
)
from gostore.algorithms.parameters import nodes_from
from gostore.algorithms.signed_replica import History, KeyedCommand
from gostore.algorithms.state_machines import Command

VIEWS_PER_LEADER: Final = 4
"""A block is committed by the proposals of four consecutive views. With a new leader in each view, one crashed node
of four would prevent that for ever, so each leader provides them on its own."""

DOUBLINGS_MAX: Final = 6
"""How often the timeout doubles while leaders fail one after another."""


@dataclass(frozen=True)
class QuorumCertificate:
    """A *quorum certificate* (QC): the signatures of a quorum's votes for the block of a view."""

    view: int
    block: str
    signatures: Signatures = ()


GENESIS_QC: Final = QuorumCertificate(0, "genesis")


@dataclass(frozen=True)
class ViewBlock(Block):
    """The block of a view. Its ``id`` is its digest, and ``justify`` certifies its parent."""

    view: int = 0
    justify: QuorumCertificate = GENESIS_QC


@dataclass(frozen=True)
class BlockProposal:
    """The leader's block. It is the first phase for that block, and a later phase for each of its ancestors."""

    block: ViewBlock


@dataclass(frozen=True)
class BlockVote:
    """A replica's only vote in a view. It goes only to the leader of the next view."""

    view: int
    block: str
    signature: str


@dataclass(frozen=True)
class NextView:
    """The paper's new-view message: the sender has left all views before ``view``, and reports its highest QC."""

    view: int
    high_qc: QuorumCertificate


@gs.solves("state machine replication", all_catch_up=False, cost="messages ~ 9 * (n - 1) * requests")
@gs.assumes(
    channels="reliable",
    topology="complete",
    nodes_min=4,
    faults="byzantine",
    tolerates="third",
    membership="fixed",
    conditions=["messages that arrive within the longest timeout"],
    only_for_progress=["tolerates", "messages that arrive within the longest timeout"],
)
@gs.shows("gostore.algorithms.demos.hotstuff")
class HotStuff(Blockchain):
    """HotStuff sends votes only to a leader, which relays them as a certificate, and pipelines its three phases.

    Each block certifies its parent. A replica *locks* a block when it sees a chain of two certificates above it, and
    executes the block at a chain of three in consecutive views.

    Problem: Byzantine state machine replication. Any node accepts ``read``, ``write`` and ``cas``, or the requests of
    ``state_machine``.

    Assumptions: Reliable, authenticated channels, signatures, and f < n/3 Byzantine nodes. A restarted node fetches
    the chain before it takes part again. It has forgotten its votes, so it counts as one of the f.

    Guarantee: Correct nodes execute the same commands in the same order. A request to a correct node takes effect
    once, and no node can void or replace it. Requests complete once messages arrive within the timeout, which doubles
    with each leader that fails. A correct leader then proceeds at the speed of the network.

    Cost: 2(n - 1) messages per block, and n - 1 per request or batch. A single request takes four blocks, so 9(n - 1)
    messages and eight message delays. Replacing a faulty leader takes O(n^2) messages.

    Left out: Threshold signatures, so a certificate has O(n) bytes. A linear pacemaker: the paper leaves open how
    replicas agree on the view, and here they broadcast NextView, as in Bravo, Chockler and Gotsman, "Making Byzantine
    Consensus Live", DISC 2020. Dummy blocks: the commit rule compares views instead. Skipping crashed leaders, stable
    storage, snapshots, and a bound on the blocks that a faulty node sends. Clients trust the node that they ask.

    Source: Yin, Malkhi, Reiter, Gueta and Abraham, "HotStuff: BFT Consensus with Linearity and Responsiveness",
    PODC 2019, sections 5 and 6.

    Args:
        leader: The node that leads first. The nodes then take turns, four views each.
        state_machine: The class to replicate, by default a register; see :mod:`gostore.algorithms.state_machines`.
        timeout_s: Half the time that a view may take.
        window: A fixed limit on the commands or batches that a node has under way. By default, the limit adapts.
        batch_size: The most commands in a batch, from 1 (no batching) to 64.
    """

    handles_batches = True

    genesis = ViewBlock(GENESIS_QC.block, GENESIS_QC.block)
    """The root is its own parent, so that every block has three ancestors."""

    def __init__(self, me: gs.Me, leader: Hashable = None, **parameters: Any) -> None:
        super().__init__(me, **parameters)
        self.leaders = nodes_from(me, leader)
        self.view = 1  # the first view in which this replica may still vote
        self.high_qc = GENESIS_QC
        self.locked: ViewBlock = self.genesis
        self.proof: ViewBlock = self.genesis  # the block whose certificate has committed the final one
        self.proposals: dict[str, ViewBlock] = {}  # the latest one of each leader
        # The leader
        self.proposed_view = 0
        self.votes: dict[str, BlockVote] = {}  # the latest one of each replica
        self.wanted: str | None = None  # the block of ``high_qc``, once the leader has asked for it
        # The pacemaker
        self.wishes = dict.fromkeys(me.nodes(), 0)  # the latest view in the NextView messages of each replica
        self.timed_view: int | None = None
        self.failures = 0  # the leaders that have timed out since the last commit
        self._admission.origin.limit_only_bytes(BYTES_MIN, spread_s=self.timeout_s / 2)

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a first leader that shows n2 one chain of four blocks, and n3 and n4 another."""
        return gs.problems.specify(
            cls,
            4,
            byzantine={"n1": Equivocator},
            channels="fifo",
            ask=None,
            check=None,
            always=common_prefix,
            timers=0,
            progress=None,
        )

    @classmethod
    def example_request(cls) -> gs.Specification:
        """Return a write at a backup, while another backup is cut off."""
        ask = {"n2": [("write", 1)]}
        return gs.problems.specify(cls, 4, channels="fifo", partition=[["n4"]], ask=ask, timers=0, progress="sometimes")

    @classmethod
    def example_progress(cls) -> gs.Specification:
        """Return a write that must be answered, although one backup is silent."""
        ask = {"n1": [("write", 1)]}
        return gs.problems.specify(cls, 4, channels="fifo", byzantine={"n4": "silent"}, ask=ask, timers=0)

    def leader_of(self, view: int) -> str:
        """Return the node that may propose in a view."""
        return self.leaders[(view - 1) // VIEWS_PER_LEADER % len(self.leaders)]

    @property
    def leader(self) -> str:
        """The leader of the current view."""
        return self.leader_of(self.view)

    def parent_of(self, block: Block) -> Any:
        """Return the block that ``block`` extends and certifies."""
        return self.blocks[block.parent]

    def is_better(self, block: Block) -> bool:
        """The tip is the block of the highest certificate, whatever the length of its chain."""
        return False

    def hash_of(self, block: Any) -> str:
        """Return the digest of a block, which covers its whole chain."""
        return self.me.digest([block.view, block.parent, *[command.digest for command in block.commands]])

    def handle(self, sender: str, message: object) -> None:
        match message:
            case BlockProposal(block) if sender == self.leader_of(block.view):
                self.on_proposal(sender, block)
            case BlockVote(view) if view > self.high_qc.view and self.leader_of(view + 1) == self.me.name:
                self.on_vote(sender, message)
            case NextView():
                self.on_new_view(sender, message)
            case GetBlock(block_id) if block_id in self.blocks:
                self.me.send(sender, self.blocks[block_id])
            case ViewBlock():
                self.on_block(sender, message)
            case _:
                super().handle(sender, message)
        self.make_progress()

    def on_timer(self, name: Hashable) -> None:
        if name == "view":
            self.on_view_timeout()
        elif name != "propose":
            super().on_timer(name)
        self.make_progress()

    def make_progress(self) -> None:
        """Apply the rules that wait for a condition, rather than for one message."""
        self.tip = self.blocks.get(self.high_qc.block, self.tip)
        if not self.is_caught_up():
            return
        if self.may_propose():
            self.propose()
        self.vote()
        self.watch_view()

    # The form of messages

    def is_well_formed(self, message: object) -> bool:
        match message:
            case BlockProposal(block):
                return self.is_history_entry(block)
            case ViewBlock():
                return self.is_history_entry(message)
            case BlockVote(view, block_id, signature):
                return is_number(view) and is_text(block_id) and is_text(signature)
            case NextView(view, high_qc):
                return is_number(view) and self.is_certificate(high_qc)
            case GetBlock(block_id):
                return is_text(block_id)
        return super().is_well_formed(message)

    def is_history_entry(self, entry: object) -> bool:
        """Return whether a part of a message is a block that certifies its parent, and has its digest as its id."""
        match entry:
            case ViewBlock(str(), str(), _, view, justify) if is_number(view) and self.is_certificate(justify):
                is_child = entry.parent == justify.block and view > justify.view
                return is_child and self.has_valid_commands(entry) and entry.id == self.hash_of(entry)
        return False

    def is_certificate(self, certificate: object) -> bool:
        """Return whether a part of a message proves that a quorum has voted for a block."""
        match certificate:
            case QuorumCertificate(view, block_id, signatures) if is_number(view) and is_text(block_id):
                if has_only_fields(certificate) and are_signatures(signatures, len(self.leaders)):
                    return certificate == GENESIS_QC or self.is_signed_by_quorum(signatures, "vote", view, block_id)
        return False

    def _report_ill_formed(self, sender: str, message: object) -> None:
        match message:
            case BlockProposal(ViewBlock(justify=certificate)) | NextView(_, certificate):
                if self._has_too_few_votes(certificate):  # this attack has tested a rule: that of the quorum
                    return
        super()._report_ill_formed(sender, message)

    def _has_too_few_votes(self, certificate: object) -> bool:
        """Return whether a part of a message is a certificate with valid signatures, but not those of a quorum."""
        match certificate:
            case QuorumCertificate(view, block_id, signatures) if is_number(view) and is_text(block_id):
                if are_signatures(signatures, len(self.leaders)):
                    return 0 < len(self.signers_of(signatures, "vote", view, block_id)) < self.quorum_size()
        return False

    # The leader

    def may_propose(self) -> bool:
        """Return whether this node leads a view in which it has not proposed, and knows that the last one is over."""
        is_due = self.high_qc.view == self.view - 1 or self.view_of(self.quorum_size()) >= self.view
        return self.leader == self.me.name and self.proposed_view < self.view and is_due and self.has_work()

    def has_work(self) -> bool:
        """Return whether a command waits. An idle cluster sends nothing, and has no timers."""
        return self.oldest_waiting() is not None

    def propose(self) -> None:
        """Extend the block of the highest certificate, even by an empty block, which helps to commit its ancestors."""
        if self.tip.id != self.high_qc.block:
            if self.wanted != self.high_qc.block:
                self.wanted = self.high_qc.block
                self.broadcast(GetBlock(self.wanted))
            return
        self.proposed_view = self.view
        block = self.create_leaf()
        self.me.explain("proposes block {}", self.view)
        self.broadcast(BlockProposal(block))
        self.on_proposal(self.me.name, block)

    def create_leaf(self) -> ViewBlock:
        """Return the block of the current view."""
        block = ViewBlock(None, self.tip.id, self.next_block(None).commands, self.view, self.high_qc)
        return replace(block, id=self.hash_of(block))

    def on_vote(self, sender: str, vote: BlockVote) -> None:
        """As the next leader, combine a quorum's votes into a certificate."""
        is_latest = sender not in self.votes or vote.view > self.votes[sender].view
        if not is_latest or not self.has_signed(sender, vote.signature, "vote", vote.view, vote.block):
            return
        self.votes[sender] = vote
        voted = (vote.view, vote.block)
        signed = {name: each.signature for name, each in self.votes.items() if (each.view, each.block) == voted}
        if len(signed) >= self.quorum_size():
            self.me.explain("certifies block {} with a quorum", vote.view)
            self.update_high_qc(QuorumCertificate(vote.view, vote.block, first_signatures(signed, self.quorum_size())))

    # A replica

    def on_proposal(self, leader: str, block: ViewBlock) -> None:
        if leader not in self.proposals or block.view > self.proposals[leader].view:
            self.proposals[leader] = block
        self.on_block(leader, block)

    def on_block(self, sender: str, block: ViewBlock) -> None:
        """Add a block to the tree, and use the certificates of all blocks that this connects."""
        if block.parent not in self.blocks:
            self.me.explain("lacks the block's parent, and asks {} for it", sender)
            self.me.send(sender, GetBlock(block.parent))
        self.update_high_qc(block.justify)
        added: list[Any] = self.add(block)
        for each in added:
            self.update(each)

    def is_safe(self, block: ViewBlock) -> bool:
        """The paper's safeNode: the block extends the locked one, or has a later certificate than that."""
        if block.justify.view > self.locked.view:
            return True
        branch = self.chain_to(block, self.heights[self.locked.id])
        return bool(branch) and branch[0].parent == self.locked.id

    def vote(self) -> None:
        """Vote for the proposal of the current view if it is safe, and move on to the next view."""
        block = self.proposals.get(self.leader)
        has_left = self.wishes[self.me.name] > self.view
        if block is None or block.view != self.view or block.id not in self.blocks or has_left:
            return
        if not self.is_safe(block):
            return
        self.view += 1
        vote = BlockVote(block.view, block.id, self.sign("vote", block.view, block.id))
        self.me.explain("votes for block {}", block.view)
        if self.leader != self.me.name:
            self.me.send(self.leader, vote)
            return
        self.on_vote(self.me.name, vote)
        if self.may_propose():  # its own vote has completed the quorum
            self.me.timer("propose", 0)

    def update_high_qc(self, certificate: QuorumCertificate) -> None:
        """Keep the highest certificate. It also shows that its view is over."""
        if certificate.view > self.high_qc.view:
            self.high_qc = certificate
            self.view = max(self.view, certificate.view + 1)

    def update(self, block: ViewBlock) -> None:
        """Take the three ancestors of a block through one more phase each: prepare, lock, and commit."""
        prepared = self.parent_of(block)
        lockable = self.parent_of(prepared)
        oldest = self.parent_of(lockable)
        if lockable.view > self.locked.view:
            self.me.explain("locks block {}", lockable.view)
            self.locked = lockable
        if self.is_three_chain(oldest, lockable, prepared) and self.heights[oldest.id] > len(self.executed):
            self.me.explain("commits block {}, the first of three in a row", oldest.view)
            self.proof = block
            self.failures = 0
            self.finalize(oldest)

    def is_three_chain(self, first: ViewBlock, second: ViewBlock, third: ViewBlock) -> bool:
        """The commit rule: no view lies between the three blocks, in which a conflicting one could be certified."""
        return [second.view, third.view] == [first.view + 1, first.view + 2]

    # The pacemaker. It brings all correct replicas into the view of a correct leader, for long enough.

    def watch_view(self) -> None:
        """Run the timer for the current view while a command waits."""
        view = self.view if self.has_work() else None
        if view == self.timed_view:
            return
        self.timed_view = view
        if view is None:
            self.me.cancel("view")
        else:
            self.me.timer("view", 2 * self.timeout_s * 2 ** min(self.failures, DOUBLINGS_MAX))

    def on_view_timeout(self) -> None:
        """Ask for the next leader. The others may see no need: they lack the command, or have executed it."""
        self.timed_view = None
        next_leaders_view = self.view + VIEWS_PER_LEADER - (self.view - 1) % VIEWS_PER_LEADER
        if next_leaders_view > self.wishes[self.me.name]:
            self.failures += 1
            self.note_longest_timeouts(self.failures - DOUBLINGS_MAX)
            self.me.explain("has waited too long in view {}", self.view)
            self.wish(next_leaders_view)
        if command := self.oldest_waiting():
            self.broadcast(command)
            self.catch_up()

    def wish(self, view: int) -> None:
        """Ask for a view, and stop voting until then: a later vote could cause a lock that the leader does not know."""
        self.me.explain("asks for view {}, which {} leads", view, self.leader_of(view))
        message = NextView(view, self.high_qc)
        self.broadcast(message)
        self.on_new_view(self.me.name, message)

    def view_of(self, count: int) -> int:
        """Return the latest view that ``count`` replicas have asked for, or have passed."""
        return sorted(self.wishes.values(), reverse=True)[count - 1]

    def on_new_view(self, sender: str, message: NextView) -> None:
        """Join f + 1 replicas, of which one is correct, and enter the view of a quorum. All others will follow."""
        self.update_high_qc(message.high_qc)
        self.wishes[sender] = max(message.view, self.wishes[sender])
        if self.view_of(self.f + 1) > self.wishes[self.me.name]:
            self.wish(self.view_of(self.f + 1))
        if self.view_of(self.quorum_size()) > self.view:
            self.view = self.view_of(self.quorum_size())
            self.me.explain("enters view {} with a quorum", self.view)

    # Under load, a node collects its commands until a block is due. They would only wait in the leader's pool.

    def _pause_s(self) -> float:
        return self._pause_for(self.timeout_s / 2)

    def _timely_part(self, commands: tuple[Command, ...]) -> tuple[Command, ...]:
        """Spread large commands over the three blocks that follow anyway, so that no single view takes long."""
        return commands[: max(len(batch_of(commands, BYTES_MIN)), len(self.pool) // 3)]

    def on_message(self, sender: str, message: object) -> None:
        if self._admission.is_pausing and isinstance(message, BlockProposal | BlockVote):
            self._send_waiting()
        super().on_message(sender, message)

    # Catching up

    def newest_block(self) -> Block:
        return self.proof

    def adopt(self, sender: str, history: History) -> None:
        for block in history.entries:
            self.on_block(sender, block)

    def on_peer_restart(self, peer: str) -> None:
        """Also send the view and the highest certificate."""
        super().on_peer_restart(peer)
        self.me.send(peer, NextView(self.wishes[self.me.name], self.high_qc))


class Equivocator(HotStuff):
    """A Byzantine leader that builds one chain with n2 and another with n3 and n4, and votes in both.

    It extends a chain as soon as all nodes of that side have voted, whether or not they are a quorum.
    """

    SIDES = (("n2",), ("n3", "n4"))
    handles_batches = False

    def __init__(self, me: gs.Me, **parameters: Any) -> None:
        super().__init__(me, **parameters)
        self.signed: dict[str, dict[str, str]] = {}  # the signatures for each block

    def on_start(self) -> None:
        for value, side in enumerate(self.SIDES, 1):
            write = self.seal(KeyedCommand(value, self.me.name, "write", (value,), is_shared=True))
            self.extend(side, GENESIS_QC, write)

    def extend(self, side: tuple[str, ...], justify: QuorumCertificate, *commands: Any) -> None:
        """Propose the next block of a chain to one side."""
        block = ViewBlock(None, justify.block, commands, justify.view + 1, justify)
        block = replace(block, id=self.hash_of(block))
        self.signed[block.id] = {self.me.name: self.sign("vote", block.view, block.id)}
        for node in side:
            self.me.send(node, BlockProposal(block))

    def on_message(self, sender: str, message: object) -> None:
        if not isinstance(message, BlockVote) or message.block not in self.signed:
            return
        signed = self.signed[message.block]
        signed[sender] = message.signature
        for side in self.SIDES:
            if signed.keys() == {self.me.name, *side}:
                self.extend(side, QuorumCertificate(message.view, message.block, tuple(sorted(signed.items()))))
