"""The part that the blockchains share: a tree of blocks, of which one chain is executed."""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Any, Final

import gostore as gs
from gostore.algorithms.batches import BATCH_ENTRIES_MAX, batch_of
from gostore.algorithms.certificates import has_only_fields
from gostore.algorithms.signed_replica import SignedReplica
from gostore.algorithms.state_machines import Command
from gostore.algorithms.value_checks import is_tuple_of


@dataclass(frozen=True)
class Block:
    """A batch of commands. ``id`` stands for the block's hash, and ``parent`` is the ``id`` of the previous block."""

    id: Any
    parent: Any
    commands: tuple[Command, ...] = ()


GENESIS: Final = Block(0, None)


@dataclass(frozen=True)
class GetBlock:
    """A request for the block ``id``."""

    id: Hashable


class Blockchain(SignedReplica):
    """A replica whose log is a chain of blocks. ``tip`` ends the longest chain, and ``final`` the executed one."""

    handles_batches = True

    genesis = GENESIS
    """The root of the tree."""

    def __init__(self, me: gs.Me, **parameters: Any) -> None:
        super().__init__(me, **parameters)
        self.blocks: dict[Hashable, Block] = {self.genesis.id: self.genesis}
        self.heights: dict[Hashable, int] = {self.genesis.id: 0}
        self.orphans: dict[Any, list[Block]] = {}  # by their missing parent
        self.tip = self.genesis
        self.final = self.genesis
        self.executed: list[Block] = []  # the chain up to the final block

    @property
    def height(self) -> int:
        """The length of the longest chain."""
        return self.heights[self.tip.id]

    def is_better(self, block: Block) -> bool:
        """The fork choice: the longest chain wins, and among equally long ones the first that this node has seen."""
        return self.heights[block.id] > self.height

    def add(self, block: Block) -> list[Block]:
        """Add a block to the tree, or keep it until its parent arrives. Return the blocks that the tree has gained."""
        if block.parent not in self.blocks:
            self.orphans.setdefault(block.parent, []).append(block)
            return []
        added = []
        waiting = [block]
        while waiting:
            block = waiting.pop()
            if block.id in self.blocks:
                continue
            self.blocks[block.id] = block
            self.heights[block.id] = self.heights[block.parent] + 1
            if self.is_better(block):
                if block.parent == self.tip.id:
                    self.me.explain("grows its chain to length {}", self.heights[block.id])
                else:
                    self.me.explain("switches to a longer branch, of length {}", self.heights[block.id])
                self.tip = block
            added.append(block)
            waiting.extend(self.orphans.pop(block.id, ()))
        return added

    def chain_to(self, block: Block, height: int) -> list[Block]:
        """Return the blocks above ``height`` in the chain that ends with ``block``, oldest first."""
        chain = []
        while self.heights[block.id] > height:
            chain.append(block)
            block = self.blocks[block.parent]
        return chain[::-1]

    def _pause_for(self, block_s: float) -> float:
        """Return a pause with which the batches of all nodes take half of the places in a block of ``block_s``."""
        is_busy = len(self._admission.origin.flights) >= self.WINDOW
        return 2 * len(self.me.nodes()) * block_s / BATCH_ENTRIES_MAX if is_busy else 0.0

    def next_block(self, block_id: Hashable) -> Block:
        """Return a block that extends the tip with the oldest commands that its chain lacks."""
        unfinished = self.chain_to(self.tip, self.heights[self.final.id])
        included = {self.key_of(command) for block in unfinished for command in block.commands}
        oldest = list(islice(self.pool.items(), len(included) + BATCH_ENTRIES_MAX))
        commands = batch_of([command for key, command in oldest if key not in included])
        return Block(block_id, self.tip.id, self._timely_part(commands))

    def _timely_part(self, commands: tuple[Command, ...]) -> tuple[Command, ...]:
        """Return as many of the first commands as a block can have without being late on a slow link."""
        return commands

    def has_valid_commands(self, block: Block) -> bool:
        """Return whether the commands of a received block are signed, and no more than a correct node would include."""
        commands = block.commands
        if not has_only_fields(block) or not is_tuple_of(commands, self.is_command, BATCH_ENTRIES_MAX):
            return False
        return len(batch_of(commands)) == len(commands)

    def finalize(self, block: Block) -> None:
        """Execute the chain up to ``block``, unless it is executed already."""
        chain = self.chain_to(block, self.heights[self.final.id])
        if chain:
            self.final = block
            self.executed += chain
            self.commit([command for each in chain for command in each.commands])

    def newest_block(self) -> Block:
        """Return the end of the chain that a lagging node needs in order to execute all that this one has executed."""
        return self.tip

    def history_length(self) -> int:
        return len(self.executed)

    def history_after(self, start: int, count: int) -> Sequence[Any]:
        blocks = self.executed[start : start + count]
        if len(blocks) < count:
            blocks += self.chain_to(self.newest_block(), max(start, len(self.executed)))
        return blocks[:count]


def common_prefix(nodes: Mapping[str, Any]) -> str | None:
    """The invariant of a blockchain: the executed chains of all correct nodes are prefixes of one chain."""
    chains = {name: node.chain_to(node.final, 0) for name, node in nodes.items() if hasattr(node, "final")}
    longest = max(chains, key=lambda name: len(chains[name]))
    for name, chain in chains.items():
        if [block.id for block in chain] != [block.id for block in chains[longest][: len(chain)]]:
            return f"{name} and {longest} have executed conflicting blocks"
    return None
