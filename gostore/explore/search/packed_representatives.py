"""Finds the representative of a global state that is encoded as a key and a mask.

Both the colours of a state and its renaming are sums over its parts, so they are looked up in tables: one entry for
each node state, and one for each byte of the mask. :mod:`gostore.explore.symmetry.representatives` explains colours.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from operator import getitem

from gostore.explore.model.global_state import bits
from gostore.explore.search.packed_transitions import NODE_BITS, NODE_MASK
from gostore.explore.symmetry.renaming import Symmetry
from gostore.explore.symmetry.representatives import CACHED_MAX, NodeSorter, Table, renamed_part
from gostore.explore.symmetry.swap import Renaming

Packed = tuple[int, int]
"""The key and the mask of a global state."""


class _SumOverBits:
    """Sums ``term(position)`` over the set bits of masks, with a table for each byte."""

    def __init__(self, term: Callable[[int], int]) -> None:
        self._terms = Table(term)
        self._tables: list[Table[int]] = []

    def of(self, mask: int) -> int:
        """Return the sum of the terms of the bits that are set in ``mask``."""
        size_bytes = (mask.bit_length() + 7) >> 3  # divided by 8, rounded up
        while len(self._tables) < size_bytes:
            self._tables.append(self._table(8 * len(self._tables)))
        # Look up each byte in the table for its position.
        return sum(map(getitem, self._tables, mask.to_bytes(size_bytes, "little")))

    def _table(self, offset: int) -> Table[int]:
        """Return the table that maps each value of the byte at the bit position ``offset`` to its sum."""
        return Table(lambda byte: sum(self._terms[offset + position] for position in bits(byte)))


@dataclass(frozen=True, slots=True)
class _Renamer:
    """Applies one renaming. Its tables hold the images of node states and client states as fields of a key."""

    shifts: range
    states: Table[int]
    client_states: Table[int]
    masks: _SumOverBits

    def __call__(self, packed: Packed) -> Packed:
        """Return the key and the mask of the renamed state."""
        key, mask = packed
        shifts = self.shifts
        states = self.states
        node_fields = [states[key >> shift & NODE_MASK] for shift in shifts]
        client_field = self.client_states[key >> shifts.stop]  # the client state lies above the last node
        return sum(node_fields, client_field), self.masks.of(mask)


_KeyFacts = tuple[int, tuple[Renaming, int, _SumOverBits] | None]
"""The colours of a key and, if they alone order the nodes: the renaming, the new key, and the map of masks."""


class PackedRepresentatives:
    """Finds representatives for a search whose masks have ``head`` budget bits, among them the fields ``node_timers``.

    ``on_new_message`` is called after a renaming may have numbered a further copy of a message.
    """

    def __init__(
        self, symmetry: Symmetry, head: int, node_timers: Sequence[int], on_new_message: Callable[[], None]
    ) -> None:
        self._nodes = symmetry.rules.nodes
        self._head = head
        self._on_new_message = on_new_message
        self._top = symmetry.rules.count * NODE_BITS
        self._shifts = range(0, self._top, NODE_BITS)
        self._timer_bits = [list(bits(field)) for field in node_timers]
        """For each node, the positions in a mask of its own budget of timers."""
        self._timer_owners = {bit: node for node, field in enumerate(self._timer_bits) for bit in field}
        """Maps each of these positions to its node."""
        self._sorter: NodeSorter[Packed, _Renamer] = NodeSorter(symmetry, self._renamer)
        colours = self._sorter.colours
        self._state_colours: Table[int] = Table(lambda number: colours["state", number])
        self._mask_colours = _SumOverBits(self._bit_colours)
        self._keys: dict[int, _KeyFacts] = {}

    def of(self, key: int, mask: int) -> tuple[int, int, Renaming]:
        """Return the key and the mask of the representative, and the renaming that leads to it."""
        colours, sorting = self._keys.get(key) or self._analyse(key)
        if sorting is not None:  # The key alone decides the renaming.
            renaming, key, masks = sorting
            return key, masks.of(mask) if renaming else mask, renaming  # an empty renaming changes nothing
        (key, mask), renaming = self._sorter.representative((key, mask), colours + self._mask_colours.of(mask))
        return key, mask, renaming

    def _analyse(self, key: int) -> _KeyFacts:
        """Compute and cache the :data:`_KeyFacts` of ``key``."""
        states = self._state_colours
        colours = sum([states[key >> shift & NODE_MASK] for shift in self._shifts])
        colours += self._sorter.colours["clients", key >> self._top]
        sorting = None
        found = self._sorter.sorting_without_ties(colours)
        if found is not None:
            renaming, rename = found
            renamed_key, _ = rename((key, 0))  # the mask does not matter for the key
            sorting = renaming, renamed_key, rename.masks
        if len(self._keys) >= CACHED_MAX:
            self._keys.clear()
        facts = self._keys[key] = colours, sorting
        return facts

    def _bit_colours(self, bit: int) -> int:
        """Return what the position ``bit`` of a mask adds to the colours of the nodes."""
        if bit >= self._head:
            return self._sorter.colours["message", bit - self._head]
        if bit in self._timer_owners:
            return self._sorter.colours["node", self._timer_owners[bit]]
        return 0  # a budget that all nodes share

    def _renamer(self, renaming: Renaming) -> _Renamer:
        """Return the tables that apply ``renaming``. Each entry is computed on its first use."""

        def state_field(number: int) -> int:
            """Return the renamed node state, shifted to the field of its new node in a key."""
            image = renamed_part(("state", number), renaming)
            return image << (self._nodes.states[image].node * NODE_BITS)

        def mask_bit(bit: int) -> int:
            """Return the mask whose only set bit is the image of the position ``bit``."""
            if bit >= self._head:
                bit = renamed_part(("message", bit - self._head), renaming) + self._head
                self._on_new_message()
            elif (node := self._timer_owners.get(bit)) is not None:
                # The bit keeps its place within the field, which becomes that of the renamed node.
                image = renamed_part(("node", node), renaming)
                bit += self._timer_bits[image][0] - self._timer_bits[node][0]
            return 1 << bit

        client_states: Table[int] = Table(lambda number: renamed_part(("clients", number), renaming) << self._top)
        return _Renamer(self._shifts, Table(state_field), client_states, _SumOverBits(mask_bit))
