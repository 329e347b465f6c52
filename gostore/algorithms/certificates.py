"""The parts that the entries with signatures share: exact digests, and certificates of signed votes.

A Byzantine node can send any value. A message is therefore checked for its exact types before a rule reads it:
``True == 1``, but the two have different digests, so a vote for ``True`` would spoil a certificate for ``1``.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import gostore as gs
from gostore.algorithms.value_checks import _parts_of, is_tuple_of

NUMBERS: Final = 2**63
"""The bound on views, epochs and sequence numbers."""

SIGNATURE_CHARACTERS_MAX: Final = 200
"""The length of the longest digest, name or signature."""

Signatures = tuple[tuple[str, str], ...]
"""The names of several nodes, each with its signature for one statement."""


def is_number(value: object) -> bool:
    """Return whether a part of a message can be a view, an epoch or a sequence number."""
    return type(value) is int and 0 <= value < NUMBERS


def is_text(value: object) -> bool:
    """Return whether a part of a message can be a digest, a name or a signature."""
    return type(value) is str and len(value) <= SIGNATURE_CHARACTERS_MAX


def has_only_fields(value: Any) -> bool:
    """Return whether a dataclass has no further attributes, which could overflow the message that relays it."""
    return len(vars(value)) == len(value.__dataclass_fields__)


def are_signatures(value: object, count_max: int) -> bool:
    """Return whether a part of a message has the form of at most ``count_max`` :data:`Signatures`."""
    return is_tuple_of(value, _is_named_signature, count_max)


def _is_named_signature(pair: Any) -> bool:
    return is_tuple_of(pair, is_text, 2) and len(pair) == 2


def exact_digest(me: gs.Me, value: object) -> str:
    """Return a digest that also covers the order of each dictionary, on which a state machine may depend."""
    return me.digest((value, gs.call_with_own_limit(_key_orders, value)))


def _key_orders(value: object) -> list[list[object]]:
    """Return the keys of each dictionary within a value."""
    key_orders = []
    unvisited = [value]
    while unvisited:
        part = unvisited.pop()
        if isinstance(part, dict):
            key_orders.append(list(part))
        if not isinstance(part, set | frozenset):  # a set has no dictionary, and its order differs between processes
            unvisited.extend(_parts_of(part) or ())
    return key_orders


class Signer:
    """Signs and verifies statements within one layer of one group of nodes, so that no other accepts them."""

    me: gs.Me

    def sign(self, *statement: object) -> str:
        """Return this node's signature for a statement, whose first part names its kind."""
        return self.me.sign(self.in_group(statement))

    def has_signed(self, node: str, signature: object, *statement: object) -> bool:
        """Return whether a member of the group has signed a statement."""
        is_member = node in self.me.nodes()
        return is_member and is_text(signature) and self.me.verify(node, self.in_group(statement), signature)

    def in_group(self, statement: tuple[object, ...]) -> str:
        """Return the text that is signed for a statement of numbers and strings."""
        layer = self.me.digest(self.me.layer_path) if self.me.layer_path else ""
        return repr((self.group_name() + layer, *statement))

    def group_name(self) -> str:
        """Return the text that distinguishes this group from others."""
        return " ".join(self.me.nodes())

    def signers_of(self, signatures: Signatures, *statement: object) -> set[str]:
        """Return the members whose signatures for a statement are valid."""
        return {node for node, signature in signatures if self.has_signed(node, signature, *statement)}


def first_signatures(signatures: Mapping[str, str], count: int) -> Signatures:
    """Return a certificate of ``count`` signatures. They are sorted, so their order of arrival leaves no trace."""
    return tuple(sorted(signatures.items())[:count])
