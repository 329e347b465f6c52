"""Detects a node whose write-ahead log has lost synced records, through the peers that have seen it longer.

A rolled-back volume, a backup that was copied over the files, and a log that has lost its end all look like an ordinary
crash to the node itself. But it has forgotten votes and acknowledgements, so a majority that includes it can lose data.

Every batch of Raft messages therefore carries a :class:`LogClaim`: how far the sender's log reached when it started,
and how far it is synced now. The receiver remembers the latter. If the sender later starts with less, the receiver
ignores all its messages, and tells it so. The node then stops, and does not start from that directory again. Only
synced positions are claimed, so a power cut cannot cause this.

A peer knows only what it has been told, and saves that every :data:`SAVE_S`, or less often on a slow disk. A loss goes
unnoticed while all peers that know of it are down.

All nodes may be restored together. If their backups lack this file, copying them over the directories leaves a newer
one, which would accuse every peer. The node ignores that file, which it knows by an incarnation that it is repeating.
"""

from __future__ import annotations

import asyncio
import struct
from typing import Final, NamedTuple

import msgpack

from gostore.common.errors import Corrupt, NotSupported, Unavailable
from gostore.common.system.env import Env
from gostore.store.ring.member_state import node_of
from gostore.store.storage.byte_sums import crc32
from gostore.store.storage.disk_failure_advice import FULL, START_EMPTY, advise_after_disk_error
from gostore.store.storage.small_files import replace_file
from gostore.store.storage.wal import Wal

FILE: Final = "peer-logs"
FORMAT_VERSION: Final = 1
"""The file has a CRC-32 of four bytes, and then ``[version, {replica: claim}, the peer that has reported a loss]``,
optionally followed by the incarnation of its writer."""

SAVE_S: Final = 1.0
"""The delay before new positions are saved. With a shorter one, a node that crashes forgets less, but syncs more."""

DISK_SHARE_MAX: Final = 0.02
"""On a slow disk, the delay grows until saving takes this share of the time. The log's syncs wait behind a save, and
votes that are late every time would prevent any election."""

SAVE_S_MAX: Final = 60.0
"""The longest delay, also after a single save that a pause of the node has prolonged."""

CLAIM: Final = struct.Struct("<qQQ")
"""The encoding of a :class:`LogClaim`. Nodes of the last release send none, and ignore those that they receive."""


class LogClaim(NamedTuple):
    """The positions of a node's log (:attr:`.Wal.position`) at its start and now.

    ``started_ms`` tells its runs apart, because a rolled-back node repeats an incarnation.
    """

    started_ms: int
    first: int
    synced: int


class LogWitness:
    """Makes this node's claims, and checks those of its peers.

    Raises ``Corrupt`` if a peer has reported before that this directory is outdated.
    """

    def __init__(self, env: Env, wal: Wal, incarnation: int) -> None:
        self._env = env
        self._incarnation = incarnation
        self._wal = wal
        self._run = (env.wall_ms(), wal.position)
        self._seen: dict[str, tuple[str, LogClaim]] = {}  # by node: its replica, and that replica's furthest claim
        self._accuser = ""
        self._is_saved = True
        self._saving = asyncio.Lock()
        self._delay_s = SAVE_S
        self._load()
        if self._accuser:
            raise Corrupt(self._describe_loss())

    def claim(self) -> bytes:
        return CLAIM.pack(*self._run, self._wal.position)

    def is_own(self, claim: LogClaim) -> bool:
        """Return whether this node has made a claim since its latest start."""
        return claim[:2] == self._run

    def replicas(self) -> list[str]:
        """Return the replicas that this node has heard from, and that therefore know something about its own log."""
        return [replica for replica, _ in self._seen.values()]

    def has_restarted(self, replica: str, claim: LogClaim) -> bool:
        """Return whether a claim comes from another run of a replica than the latest accepted one."""
        known_replica, known = self._seen.get(node_of(replica), ("", claim))
        return known_replica == replica and known[:2] != claim[:2]

    def accept(self, replica: str, claim: LogClaim) -> bool:
        """Remember a claim, or return False if the replica has started with less than it had synced before."""
        known_replica, known = self._seen.get(node_of(replica), ("", claim))
        if known_replica == replica:
            if known[:2] != claim[:2]:
                if claim.first < known.synced:
                    return False
            elif claim.synced <= known.synced:
                return True
        self._seen[node_of(replica)] = (replica, claim)
        self._save_soon()
        return True

    def _save_soon(self) -> None:
        if self._is_saved:
            self._is_saved = False
            self._env.tasks.start(self._save_later(), name="save the peers' log positions")

    async def give_up(self, accuser: str) -> None:
        """Stop this node for good, because ``accuser`` has seen more of its log than is left."""
        self._accuser = accuser
        self._is_saved = False
        await self.save()
        self._env.fatal(self._describe_loss())

    def _describe_loss(self) -> str:
        return (
            f"the log of {self._env.name} has lost writes that it had acknowledged to {self._accuser}. Its directory "
            f"was rolled back, or its disk has lost data: {START_EMPTY}"
        )

    async def _save_later(self) -> None:
        await asyncio.sleep(SAVE_S)
        async with self._saving:  # The previous save may still be running, and sets the delay.
            remaining_s = self._delay_s - SAVE_S
        if remaining_s:
            await asyncio.sleep(remaining_s)
        await self.save()

    async def save(self) -> None:
        async with self._saving:
            if self._is_saved:
                return
            self._is_saved = True
            content = msgpack.packb([FORMAT_VERSION, dict(self._seen.values()), self._accuser, self._incarnation])
            loop = asyncio.get_running_loop()
            began_s = loop.time()
            try:
                await replace_file(self._env.disk, FILE, crc32(content).to_bytes(4) + content)
                self._delay_s = min(max(SAVE_S, (loop.time() - began_s) / DISK_SHARE_MAX), SAVE_S_MAX)
            except OSError as error:
                if error.errno not in FULL:  # On a full disk, the next change tries again.
                    self._env.events.publish("disk_failed", what=FILE, error=str(error))
                    self._env.fatal(f"{FILE} could not be written: {error}; {advise_after_disk_error(error)}")

    def _load(self) -> None:
        try:
            content = self._env.disk.read_bytes(FILE)
        except FileNotFoundError:
            return
        except OSError as error:
            raise Unavailable(f"{FILE} cannot be read: {error.strerror}") from error
        if len(content) <= 4 or crc32(content[4:]).to_bytes(4) != content[:4]:  # It could accuse a sound peer.
            self._env.log.warning("%s is damaged, so this node has forgotten how long its peers' logs were", FILE)
            return
        version, *fields = msgpack.unpackb(content[4:])
        if version != FORMAT_VERSION:
            raise NotSupported(f"{FILE} has format {version}, a newer one: run the release that wrote it")
        claims, accuser, *written_by = fields
        if written_by and written_by[0] >= self._incarnation:
            self._env.log.warning("%s is newer than the files that were restored beside it, so it is ignored", FILE)
            self._save_soon()  # After another start, it would no longer look newer.
            return
        self._accuser = accuser
        self._seen = {node_of(replica): (replica, LogClaim(*claim)) for replica, claim in claims.items()}
