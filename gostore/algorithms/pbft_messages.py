"""The messages of PBFT. Those that a replica relays as a proof are signed; the channels authenticate the others."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from gostore.algorithms.certificates import Signatures
from gostore.algorithms.signed_replica import SignedCommand

NO_OP: Final = "no-op"
"""The digest that stands for the no-op."""


def digest_of(command: SignedCommand | None) -> str:
    """Return the digest by which votes name a command or the no-op."""
    return NO_OP if command is None else command.digest


@dataclass(frozen=True)
class PrePrepare:
    """The primary assigns a sequence number, counted from 1, to a command or to a no-op (None)."""

    view: int
    number: int
    command: SignedCommand | None


@dataclass(frozen=True)
class Prepare:
    """A backup has accepted the assignment of ``number`` to the command with this digest."""

    view: int
    number: int
    digest: str
    signature: str


@dataclass(frozen=True)
class Commit:
    """A replica is prepared: it knows that a quorum has accepted the assignment."""

    view: int
    number: int
    digest: str


@dataclass(frozen=True)
class Prepared:
    """A *prepared certificate*: the signatures of the Prepare messages that have made a replica prepared."""

    view: int
    number: int
    digest: str
    signatures: Signatures


@dataclass(frozen=True)
class Checkpoint:
    """A replica has executed the log up to ``number``, and that log has this digest."""

    number: int
    digest: str
    signature: str


@dataclass(frozen=True)
class StableCheckpoint:
    """The signatures of a quorum's Checkpoint messages. The start of the log needs none."""

    number: int = 0
    digest: str = ""
    signatures: Signatures = ()


@dataclass(frozen=True)
class ViewChange:
    """A replica has left all views before ``view``. It proves its stable checkpoint, and what it has prepared since."""

    view: int
    stable: StableCheckpoint
    prepared: tuple[Prepared, ...]
    replica: str
    signature: str = ""


@dataclass(frozen=True)
class NewView:
    """The new primary names, by their signatures, the ViewChange messages that determine how the view begins."""

    view: int
    changes: Signatures
    signature: str


@dataclass(frozen=True)
class Fetch:
    """A request for the command with this digest, or for the ViewChange message with this signature."""

    digest: str


@dataclass(frozen=True)
class Overdue:
    """A backup relays the command for which it waits to the primary, which may not have received it."""

    command: SignedCommand


@dataclass(frozen=True)
class Busy:
    """The sender's messages are late because it works through a burst of its clients' requests."""
