"""How leases are stored: as ordinary objects in two system containers, so logs and snapshots need no new format.

============  ==========================  ================================  ====================
container     key                         value                             shard
============  ==========================  ================================  ====================
``.leases``   ``ID``                      ``{"ttl_s": ..., "ended": ...}``  that of ``ID``
``.leases``   ``ID/SHARD``                null: the lease has keys there    that of ``ID``
``.attached`` ``ID/CONTAINER/KEY``        null: an *attachment*             that of the key
============  ==========================  ================================  ====================

An attachment is written in the same commit as its key, so both get the same version. The key belongs to the lease for
as long as these versions are equal. Replacing the object therefore detaches the key, at no cost to writes without a
lease. A write to a part of the object writes its attachment again (``store/db/attached_keys.py``).

No record names a lease's holder. For views, the id of an app's lease begins with a *tag* of the app's process.
"""

from __future__ import annotations

import re
import zlib
from typing import Final, Literal, NamedTuple, TypedDict
from urllib.parse import unquote

from gostore.common.errors import BadRequest, LeaseExpired
from gostore.common.user_arguments import is_number

LEASES: Final = ".leases"
ATTACHED: Final = ".attached"

LOCKS: Final = "gostore.locks"
"""The container of the queues of locks and elections. A lease's keys in it are deleted last."""

TTL_S_MIN: Final = 0.1
TTL_S_MAX: Final = 366 * 86_400.0

_ID: Final = re.compile(r"[0-9a-f]{16}")
_TAG_DIGITS: Final = 8
NUMBER_BITS: Final = 32
"""The size of the number that follows the tag in the id of an app's lease."""

_QUEUE_KEY: Final = re.compile(r"(lock|election):([^/]*)/([0-9]{20})")


class Attachment(NamedTuple):
    """The record that a key was written with a lease. ``container`` is the physical name."""

    lease: str
    container: str
    key: str

    @property
    def name(self) -> str:
        """The key of this record in :data:`ATTACHED`."""
        return "/".join(self)

    @property
    def place(self) -> tuple[str, str]:
        """The (container, key) of the attached object."""
        return self.container, self.key

    @classmethod
    def parse(cls, name: str) -> Attachment:
        return cls(*name.split("/", 2))


class LeaseState(TypedDict):
    """A live lease, as the ``leader`` of its shard reports it.

    ``version`` is that of its record, and ``shards`` are those in which it may have keys.
    """

    ttl_s: float
    remaining_s: float
    version: int
    shards: list[int]
    leader: str


class ShardLeases(NamedTuple):
    """What one replica stores about the leases of apps, after the log entry ``applied``. Its fields are by lease id."""

    applied: int
    ttls_s: dict[str, float]
    keys: dict[str, tuple[int, list[str]]]
    """The number of a lease's keys outside :data:`LOCKS`, and the first few as ``container/key``."""
    places: list[tuple[str, str, bool]]
    """The lease and the key of each contender in :data:`LOCKS`, and whether it is the first of its queue."""


def app_tag(name: str, incarnation: int) -> str:
    return f"{zlib.crc32(f'{name}/{incarnation}'.encode()):08x}"


def app_lease_id(name: str, incarnation: int, number: int) -> str:
    return f"{app_tag(name, incarnation)}{number % (1 << NUMBER_BITS):08x}"


def tag_of(lease: str) -> str:
    return lease[:_TAG_DIGITS]


def parse_queue_key(key: str) -> tuple[Literal["lock", "election"], str, int] | None:
    """Return the kind, the name and the token of a contender's key in :data:`LOCKS`, or None for any other key."""
    if (match := _QUEUE_KEY.fullmatch(key)) is None:
        return None
    return "lock" if match[1] == "lock" else "election", unquote(match[2]), int(match[3])


def is_lease_id(text: object) -> bool:
    return isinstance(text, str) and _ID.fullmatch(text) is not None


def check_lease_id(lease: object) -> None:
    if not is_lease_id(lease):
        raise BadRequest(f"lease = {lease!r:.60}: expected the result of `await db.lease(ttl_s)`, or its `id`")


def check_ttl(ttl_s: object) -> None:
    if not is_number(ttl_s) or not TTL_S_MIN <= ttl_s <= TTL_S_MAX:
        raise BadRequest(f"ttl_s = {ttl_s!r:.60}: expected a number of seconds from {TTL_S_MIN} to {TTL_S_MAX:.0f}")


def lease_expired(lease: str) -> LeaseExpired:
    return LeaseExpired(f"the lease {lease} has expired or was revoked: get a new one with db.lease", lease=lease)
