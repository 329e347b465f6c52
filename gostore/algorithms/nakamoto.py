"""Nakamoto consensus: miners extend the longest chain, and a block counts once it is deep enough."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping
from typing import Any

import gostore as gs
from gostore.algorithms.batches import BATCH_CHARACTERS_MAX, BATCH_ENTRIES_MAX
from gostore.algorithms.blockchain import GENESIS, Block, Blockchain, GetBlock, common_prefix
from gostore.algorithms.parameters import check_seconds
from gostore.algorithms.signed_replica import GetHistory, History
from gostore.algorithms.state_machines import Register


@gs.solves("state machine replication", cost="messages ~ (n - 1) * (requests + time_s / block_interval_s)")
@gs.assumes(
    channels="reliable",
    topology="complete",
    faults="crash-recovery",
    tolerates="minority",
    max_delay_s=0.05,
    timely_delay_s=("block_interval_s", 0.25),
)
@gs.shows("gostore.algorithms.demos.nakamoto")
class Nakamoto(Blockchain):
    """Bitcoin's longest-chain protocol orders commands without votes: a lottery picks who appends the next block.

    Problem: State machine replication. Any node accepts ``read``, ``write`` and ``cas``, or the requests of
    ``state_machine``. A command is executed when it has ``confirmations`` blocks, counting its own.

    Assumptions: A block reaches all nodes in much less than ``block_interval_s``, the mean time between blocks. Nodes
    crash and recover with their disks. A restarted node mines only once it has the chains of a majority. An exponential
    timer stands for the proof of work, so an attacker may withhold its blocks but not make more of them.

    Guarantee: Requests are linearizable, and a retried request takes effect once, unless a fork outgrows
    ``confirmations``. The probability of that falls exponentially with ``confirmations``, if an attacker has less
    than half of the power. A long partition makes it certain; the losing side then rolls back, which ``rollbacks``
    counts.

    Cost: n - 1 messages per request, and n - 1 per block. A request takes ``confirmations`` block intervals.

    Left out: Hashes and the validation of blocks, since a node that forged blocks could also ignore the timer (the
    commands that wait for a block are signed and checked); difficulty adjustment; rewards and fees; relaying over a
    sparse network; Merkle trees and pruning, so a restart or a rollback executes the whole chain again.

    Source: Nakamoto, "Bitcoin: A Peer-to-Peer Electronic Cash System", 2008, sections 4, 5 and 11.

    Args:
        confirmations: The depth at which a block is executed.
        block_interval_s: The mean time between two blocks of all nodes together.
        power: The weight of each node in the lottery, by name. A missing node has 1.
        state_machine: The class to replicate, by default a register; see :mod:`gostore.algorithms.state_machines`.
        window: A fixed limit on the commands or batches that a node has under way. By default, the limit adapts.
        batch_size: The most commands in a batch, from 1 (no batching) to 64.
    """

    handles_batches = True

    def __init__(
        self,
        me: gs.Me,
        confirmations: int = 6,
        block_interval_s: float = 0.5,
        power: Mapping[str, float] | None = None,
        state_machine: Callable[[], object] = Register,
        **parameters: Any,
    ) -> None:
        super().__init__(me, state_machine=state_machine, **parameters)
        weights = dict.fromkeys(me.nodes(), 1.0) | dict(power or {})
        if len(weights) > len(me.nodes()) or min(weights.values()) < 0 or not any(weights.values()):
            raise ValueError(
                f"power = {power!r}: expected names of nodes with weights of at least 0, not all of them 0"
            )
        if confirmations < 1 or confirmations % 1:
            raise ValueError(f"confirmations = {confirmations!r}: expected a whole number of at least 1")
        self.confirmations = int(confirmations)
        share = weights[me.name] / sum(weights.values())
        self.block_interval_s = check_seconds("block_interval_s", block_interval_s)
        self.blocks_per_s = share / self.block_interval_s
        self.state_machine = state_machine
        self.rollbacks = 0
        unconfirmed_bytes = self.confirmations * BATCH_CHARACTERS_MAX
        self._admission.origin.limit_only_bytes(unconfirmed_bytes / len(weights), spread_s=self.block_interval_s)

    @classmethod
    def example(cls) -> gs.Specification:
        """Return two miners that find three blocks: too few for two chains with two confirmations each."""
        miner = gs.role(cls, confirmations=2)
        ask = {"n1": [("write", 1)]}
        return gs.problems.specify(
            miner, 2, ask=ask, always=common_prefix, timers=3, crashes=0, check=None, progress="sometimes"
        )

    @classmethod
    def example_request(cls) -> gs.Specification:
        """Return one miner, which must be able to confirm a write and a read."""
        ask: dict[str, list[Any]] = {"n1": [("write", 1), "read"]}
        return gs.problems.specify(gs.role(cls, confirmations=2), 1, ask=ask, timers=4, progress="sometimes")

    @classmethod
    def example_progress(cls) -> gs.Specification:
        """Return two miners that must confirm a write and a read in the time of about 40 blocks. For sampling."""
        ask: dict[str, list[Any]] = {"n1": [("write", 1)], "n2": ["read"]}
        return gs.problems.specify(cls, 2, ask=ask, deadline_s=40)

    def _pause_s(self) -> float:
        return self._pause_for(self.block_interval_s)

    def on_start(self) -> None:
        for block in self.me.storage.values():
            self.add(block)
        self.confirm()
        if self.is_caught_up():
            self.start_mining()
        else:
            self.catch_up()

    def quorum_size(self) -> int:
        """Return how many chains a restarted node compares: those of a majority, of which one has not been down."""
        return len(self.me.nodes()) // 2 + 1

    def group_name(self) -> str:
        return ""  # miners may join and leave

    def on_caught_up(self) -> None:
        super().on_caught_up()
        self.start_mining()

    def on_message(self, sender: str, message: object) -> None:
        match message:
            case Block():
                self.on_block(sender, message)
            case GetBlock(block_id) if block_id in self.blocks:
                self.me.explain("sends {} the block that it lacks", sender)
                self.me.send(sender, self.blocks[block_id])
            case _:
                super().on_message(sender, message)

    def is_history_entry(self, entry: object) -> bool:
        return isinstance(entry, Block)

    def on_history(self, sender: str, history: History) -> None:
        if history.start and history.entries and history.entries[0].parent not in self.blocks:  # the fork is earlier
            self.me.send(sender, GetHistory(max(history.start - BATCH_ENTRIES_MAX, 0)))
        else:
            super().on_history(sender, history)

    def adopt(self, sender: str, history: History) -> None:
        for block in history.entries:
            self.accept(block)

    def start_mining(self) -> None:
        """Wait for this node's next block. The lottery is memoryless, so a new tip need not restart the timer."""
        if self.blocks_per_s:
            self.me.timer("mine", self.me.random.expovariate(self.blocks_per_s))

    def on_timer(self, name: Hashable) -> None:
        if name != "mine":
            super().on_timer(name)
            return
        block = self.next_block((self.me.name, self.me.life, len(self.blocks)))
        self.me.explain("wins the lottery, and mines a block")
        self.accept(block)
        self.publish(block)
        self.start_mining()

    def publish(self, block: Block) -> None:
        """Announce a block that this node has found. A selfish miner would wait."""
        self.broadcast(block)

    def on_block(self, sender: str, block: Block) -> None:
        if block.parent not in self.blocks and block.id in self.orphans:
            self.me.explain("lacks several blocks, and asks {} for its chain", sender)
            self.me.send(sender, GetHistory(self.history_length()))
        elif block.parent not in self.blocks:
            self.me.explain("lacks the block's parent, and asks {} for it", sender)
            self.me.send(sender, GetBlock(block.parent))
        self.accept(block)

    def accept(self, block: Block) -> None:
        """Store a block, and execute whatever it confirms."""
        for added in self.add(block):
            self.me.storage[added.id] = added
        self.confirm()

    def confirm(self) -> None:
        """Execute the blocks of the longest chain that have enough confirmations."""
        chain = self.chain_to(self.tip, self.heights[self.final.id])
        if chain and chain[0].parent != self.final.id:
            self.roll_back()
            chain = self.chain_to(self.tip, 0)
        if len(chain) >= self.confirmations:
            self.me.explain("executes up to height {}", self.height - self.confirmations + 1)
            self.finalize(chain[-self.confirmations])

    def roll_back(self) -> None:
        """Start again from the genesis block, because the executed chain has lost. Its commands are pending again."""
        self.rollbacks += 1
        self.me.explain("undoes the commands of a branch that has lost")
        undone = {self.key_of(command): command for block in self.executed for command in block.commands}
        self.pool = undone | self.pool
        self.machine = self.state_machine()
        self.results.clear()
        self.backlog.clear()
        self.final = GENESIS
        self.executed = []
