"""What a snapshot says about the apps, the user's processes beside the store."""

from typing import Literal, TypedDict


class HeldLease(TypedDict):
    """A lease of an app that has not ended."""

    id: str
    """The lease's ID."""
    ttl_s: float
    """Its time to live."""
    keys: list[str]
    """The first few of its keys, as ``container/key``."""
    key_count: int
    """The number of its keys. With hundreds of keys, it may include some that have been overwritten or deleted."""
    is_orphan: bool
    """Whether the process that has taken it has ended. It then lasts until it expires."""


class QueuePlace(TypedDict):
    """An app's place in the queue of a lock or an election."""

    kind: Literal["lock", "election"]
    """What the app contends for."""
    name: str
    """The name of the lock or election."""
    token: int
    """The fencing token of this place."""
    is_holder: bool
    """Whether the app is first in the queue."""
    lease: str
    """The ID of the lease that keeps the place."""
    is_orphan: bool
    """Whether the process that has taken the place has ended. A restarted app waits behind it."""


class AppReport(TypedDict):
    """An app in a snapshot. What it holds is read from the store, so it is known for a dead app too."""

    name: str
    """The name of the app's process."""
    role: str
    """Its role in ``apps=``."""
    state: str
    """The state of its process, such as ``running`` or ``killed``, or else ``cut off`` or ``not answering``."""
    pid: int | None
    """Its process ID, if it has a process on this machine."""
    attributes: dict[str, str]
    """Its attributes as short texts, by name."""
    last_failure: str
    """Its latest exception or, after a crash, why its process has ended, as text. It is empty if there was none."""
    leases: list[HeldLease]
    """Its leases."""
    locks: list[QueuePlace]
    """Its places in the queues of locks and elections."""
    has_all_holdings: bool
    """Whether ``leases`` and ``locks`` are complete, which needs an answer about every shard."""
