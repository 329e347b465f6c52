"""The result of ``Testbed.try_write``, a one-call experiment on whether a node can reach a quorum."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from gostore.core.errors import GoStoreError

CONTENT: Final = b"written alone"
"""The content of the file that ``try_write`` writes."""


@dataclass(frozen=True, slots=True)
class WriteOutcome:
    """The outcome of a test write through one node. It is truthy if the file was written.

    ``written`` is None if the outcome is unknown. ``sentence`` is a summary for the user.
    """

    written: bool | None
    sentence: str

    def __bool__(self) -> bool:
        return self.written is True

    def __repr__(self) -> str:
        return self.sentence


def describe_failed_write(node: str, error: GoStoreError, seen: Mapping[str, Any]) -> WriteOutcome:
    """Return the :class:`WriteOutcome` of a test write through ``node`` that failed with ``error``.

    ``written`` is False if the error is definite, and None if the write may have taken effect. The summary counts the
    nodes to which ``node`` has no blocked link, itself included, whether or not they vote or are running. ``seen`` is a
    snapshot of the cluster's status.
    """
    voters = len(seen["nodes"])
    blocked = sum(link["blocked"] for link in seen["links"] if link["from"] == node)
    reached = voters - blocked
    refusal = f"{node} refuses the write: it reaches {reached} of {voters} voters, itself included."
    if error.definite:
        return WriteOutcome(False, f"{refusal} Nothing was written.")
    return WriteOutcome(None, f"{refusal} It is unknown whether the file was written.")
