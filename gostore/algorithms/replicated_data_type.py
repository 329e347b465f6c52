"""The base of operation-based conflict-free replicated data types (CRDTs).

An update has two phases. Its origin *prepares* an effect from its own state, and every replica *applies* that effect,
once and in causal order. The replicas converge if concurrent effects commute.

A replica writes each update to its log on disk, and pushes its own to its neighbours at once. Anti-entropy repairs
whatever is lost: while a replica does not know that a neighbour has all its updates, it offers its version vector, and
the neighbour asks for what it lacks. That also carries updates across a sparse graph, and to a node that has joined.

Source: Shapiro, Preguiça, Baquero and Zawirski, "Conflict-free replicated data types", SSS 2011, section 2.4.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Hashable, Mapping
from dataclasses import dataclass
from typing import Any, Final

import gostore as gs
from gostore.algorithms.parameters import check_seconds
from gostore.algorithms.value_checks import flaw_of

CHARACTERS_MAX: Final = 50_000
"""The printed length of an effect, of a growing value, and of a batch of updates. It keeps messages below 1 MiB."""

Version = dict[str, int]
"""A version vector: how many updates of each origin a replica has applied. A missing entry is 0."""


@dataclass(frozen=True)
class Update:
    """An effect, with the version that its origin had when it prepared it."""

    origin: str
    seen: Version
    effect: Any

    @property
    def number(self) -> int:
        """The position among the updates of the origin, from 1."""
        return self.seen.get(self.origin, 0) + 1

    @property
    def timestamp(self) -> tuple[int, str]:
        """A unique Lamport timestamp, which exceeds those of all updates that this one has seen."""
        return sum(self.seen.values()) + 1, self.origin


@dataclass(frozen=True)
class Updates:
    """Updates that the receiver may lack."""

    updates: list[Update]


@dataclass(frozen=True)
class Offer:
    """The sender's version, which may include updates that the receiver lacks."""

    version: Version


@dataclass(frozen=True)
class Ask:
    """Answers an offer with the sender's version, and so asks for all updates beyond it."""

    version: Version


def includes(version: Mapping[str, int], other: Mapping[str, int]) -> bool:
    """Return whether ``version`` has all updates of ``other``."""
    return all(version.get(origin, 0) >= count for origin, count in other.items())


@gs.assumes(
    channels="lossy", topology="connected", faults="crash-recovery", tolerates="all but one", sticky_clients=True
)
class OperationBasedCRDT(ABC):
    """A replica that serves updates and ``read`` without waiting for any other. A subclass defines the data type.

    An update returns its number at this replica, and a retried one takes effect once. The replica delivers
    ``(version, value)`` at its start and after each change.

    Args:
        period_s: The time between two rounds of anti-entropy.
    """

    def __init__(self, me: gs.Me, period_s: float = 0.5) -> None:
        self.me = me
        self.period_s = check_seconds("period_s", period_s)
        self.version: Version = {}
        self.log: dict[str, list[Update]] = {}
        """The applied updates of each origin."""
        self.held_back: dict[str, dict[int, Update]] = {}
        """The updates that have arrived before one that they have seen, by origin and number."""
        self.served: dict[Hashable, int] = {}
        """The number of the update that each client's request has become."""
        self.peer_versions: dict[str, Version] = {}
        self.is_offering = False

    # The data type

    @property
    @abstractmethod
    def value(self) -> Any:
        """The result of ``read``."""

    @abstractmethod
    def prepare(self, kind: str, *args: Any) -> Any:
        """Return the effect of an update, without changing the state. Raise ``ValueError`` to refuse the update.

        Args:
            kind: The name of the request, such as ``"add"``.
            *args: Its arguments.
        """

    @abstractmethod
    def apply(self, update: Update) -> None:
        """Change the state by ``update.effect``. The result must not depend on the order of concurrent updates.

        Args:
            update: It has the ``effect`` that :meth:`prepare` has returned, its ``origin``, and a unique ``timestamp``.
        """

    def check_room(self, addition: object) -> None:
        """Raise ``ValueError`` if the value would become too large to be read and delivered."""
        if gs.printed_length(self.value) + gs.printed_length(addition) > CHARACTERS_MAX:
            raise ValueError(f"the value may have at most {CHARACTERS_MAX:,} characters when printed; remove a part")

    # Updates

    def on_start(self) -> None:
        for position in self.me.storage:
            update, request_id = self.me.storage[position]
            self.append(update, request_id)
        self.announce()

    def on_request(self, request: gs.Request) -> None:
        if request.kind == "read" and not request.args:
            request.reply(self.value)
            return
        if request.id not in self.served:
            try:
                update = self.new_update(request.kind, *request.args)
            except ValueError as error:
                request.fail(str(error))
                return
            self.publish(update, request.id)
        request.reply(self.served[request.id])

    def update(self, kind: str, *args: Any) -> None:
        """Make an update as a layer, as in ``update("add", 1)``. Raises ``ValueError`` if the data type refuses it.

        Args:
            kind: The name of the update, as in a request.
            *args: Its arguments.
        """
        self.publish(self.new_update(kind, *args), None)

    def new_update(self, kind: str, *args: Any) -> Update:
        effect = self.prepare(kind, *args)
        if flaw := flaw_of(effect, CHARACTERS_MAX):
            raise ValueError(f"an update {flaw}")
        return Update(self.me.name, dict(self.version), effect)

    def publish(self, update: Update, request_id: Hashable) -> None:
        self.store(update, request_id)
        self.append(update, request_id)
        for peer in self.me.peers:
            self.me.send(peer, Updates([update]))
        self.announce()

    def store(self, update: Update, request_id: Hashable) -> None:
        # Later messages wait for the disk, so a restarted origin never gives a published number to another update.
        self.me.storage[sum(self.version.values())] = (update, request_id)

    def append(self, update: Update, request_id: Hashable) -> None:
        self.apply(update)
        self.log.setdefault(update.origin, []).append(update)
        self.version[update.origin] = update.number
        if request_id is not None:
            self.served[request_id] = update.number

    def announce(self) -> None:
        self.schedule_offers()
        self.me.deliver((dict(sorted(self.version.items())), self.value))

    def on_updates(self, updates: list[Update]) -> None:
        for update in updates:
            if update.number > self.version.get(update.origin, 0):
                self.held_back.setdefault(update.origin, {})[update.number] = update
        has_changed = False
        while ready := self.take_ready():
            self.store(ready, None)
            self.append(ready, None)
            has_changed = True
        if has_changed:
            self.announce()
        elif self.held_back:
            self.me.explain("holds an update back: it has seen another one, which is missing here")

    def take_ready(self) -> Update | None:
        """Remove and return a held update whose causes are all applied, if there is one."""
        for origin, held in self.held_back.items():
            update = held.get(self.version.get(origin, 0) + 1)
            if update is not None and self.is_ready(update):
                del held[update.number]
                if not held:
                    del self.held_back[origin]
                return update
        return None

    def is_ready(self, update: Update) -> bool:
        return includes(self.version, update.seen)

    # Anti-entropy

    def on_message(self, sender: str, message: Updates | Offer | Ask) -> None:
        if isinstance(message, Updates):
            self.on_updates(message.updates)
            return
        self.peer_versions[sender] = message.version
        self.schedule_offers()
        if sender not in self.me.peers:  # the link has failed meanwhile
            return
        if isinstance(message, Offer):
            self.me.send(sender, Ask(self.version))
        else:
            self.send_missing(sender, message.version)

    def on_link(self, peer: str, is_up: bool) -> None:
        self.schedule_offers()

    def lagging_peers(self) -> list[str]:
        """Return the neighbours that may lack an update. One that has not been heard from may not know of this node."""
        versions = self.peer_versions
        return [peer for peer in self.me.peers if peer not in versions or not includes(versions[peer], self.version)]

    def schedule_offers(self) -> None:
        if not self.is_offering and self.lagging_peers():
            self.is_offering = True
            self.me.timer("offer", self.period_s)

    def on_timer(self, name: str) -> None:
        self.is_offering = False
        self.me.explain("offers its version vector to the replicas that may lack updates")
        for peer in self.lagging_peers():
            self.me.send(peer, Offer(self.version))
        self.schedule_offers()

    def send_missing(self, peer: str, version: Version) -> None:
        missing = [update for origin, log in self.log.items() for update in log[version.get(origin, 0) :]]
        if not missing:
            return
        self.me.explain("sends {} the updates that its version lacks", peer)
        batch: list[Update] = []
        characters = 0.0
        for update in sorted(missing, key=lambda update: update.timestamp):
            if characters > CHARACTERS_MAX:
                self.me.send(peer, Updates(batch))
                batch = []
                characters = 0
            batch.append(update)
            characters += gs.printed_length(update)
        self.me.send(peer, Updates(batch))
