"""The remote functions of the database service. Any node accepts any call and forwards it to the shard's leader."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Iterable, Sequence
from typing import Any, Final, Protocol, cast

from gostore.cluster.view import View, shard_key
from gostore.cluster.watchers import Watchers
from gostore.comm import Call, Endpoint, Reply, remote, service, wire
from gostore.comm.wire import ProtocolError
from gostore.config import NodeConfig
from gostore.consensus.multi_raft import Compaction, Groups
from gostore.core.errors import BadRequest, ConfigError, GoStoreError, NotSupported, PolicyError, Unavailable
from gostore.core.keyvalue import CommitResult, RequestId, Value, VersionedValue, Write, path_from_wire, read_from_wire
from gostore.core.lease_records import ATTACHED
from gostore.core.optimistic_transaction import Transaction, transact
from gostore.core.policy_slots import PolicySource
from gostore.core.transaction_blocks import run_block
from gostore.core.values import unpack
from gostore.env import Env
from gostore.services.db.catalogue import NAME, SYSTEM
from gostore.services.db.consistent_cut import Pins, take_cut
from gostore.services.db.database import LINEARIZABLE, Database, Wanted, describe_shard_mismatch
from gostore.services.db.lease_requests import LeaseSupport
from gostore.services.db.lessons.primary_backup import PrimaryBackup
from gostore.services.db.lessons.quorum import QUORUM_FROM, Quorum
from gostore.services.db.memory_limit import MemoryMonitor, adds_no_data, is_new_additive_write, refusal
from gostore.services.db.raft import GROUPS_FROM, RaftReplication, witnessed
from gostore.services.db.replication import Replication, gather_tasks
from gostore.services.db.router import RETRIED, Router, reply_deadline
from gostore.services.db.shard import Shard, ShardContext
from gostore.services.db.shared_polls import SharedPolls
from gostore.services.db.watches import WAIT_S_MAX, Polls
from gostore.storage.wal import Wal
from gostore.usercode.runtime.loader import load_policy

BLOCK_PAUSE_S: Final = (0.002, 0.2)
"""The initial and maximum backoff in seconds before a transaction block is retried after a conflict."""

DESCRIBE_TIMEOUT_S: Final = 1.0

MOVES_MAX: Final = 2
"""The maximum shards that one node rebalances at once. More fill a new node sooner but disturb requests more."""

POLICIES: Final[dict[str, type]] = {"raft": RaftReplication, "primary_backup": PrimaryBackup, "quorum": Quorum}
"""The built-in replication policies by name: the default, ``raft``, and two for teaching."""

FILES: Final = ("fs", "fs.intents")
"""The containers of the file service. Clients may only read them, as writing or dropping them would lose all files."""

LOGS_FROM: Final = {"raft": GROUPS_FROM, "primary_backup": GROUPS_FROM, "quorum": QUORUM_FROM}
"""For each replication policy, the group id of its first shard in the node's write-ahead log."""

FORMER_GROUPS: Final = range(1, 1025)
"""The log group ids that earlier releases used for ``primary_backup`` shards; see
:mod:`gostore.recovery.migrate_primary_backup`.
"""


class Cluster(Protocol):
    """The interface of the membership service that the database depends on."""

    @property
    def view(self) -> View: ...

    @property
    def watchers(self) -> Watchers: ...


@service("db")
class DbService:
    """The database service of one node, which hosts its shard replicas and serves requests from clients and nodes.

    Register it with the endpoint. ``database`` is the key-value interface for other services on the same node.

    The constructor replays the log, which needs no cluster. It raises ``Corrupt`` if the log cannot be replayed, and
    ``PolicyError`` for an invalid class in the extension point ``replication``. It raises ``ConfigError`` if another
    policy wrote the log, or if ``saved``, this node's last membership view, has a different number of shards.
    """

    def __init__(
        self,
        env: Env,
        endpoint: Endpoint,
        cls: Cluster,
        wal: Wal,
        groups: Groups,
        config: NodeConfig,
        saved: View | None = None,
    ) -> None:
        if saved is not None and (wrong := describe_shard_mismatch(saved, config.db.shards)):
            raise ConfigError(wrong)
        self._env = env
        self._endpoint = endpoint
        self._cls = cls
        self._groups = groups
        self._unwatch: Any = None
        self._complained = 0
        """The last epoch for which a failing placement was reported, or 0."""
        self._started = False
        self._fits = True
        """Whether this node is configured with the same number of shards as its cluster."""
        self._memory = MemoryMonitor(
            env,
            self._tell_memory,
            lambda: [shard.machine.store for shard in self._shards],
            lambda: [group.raft.log for group in groups.opened.values() if group.raft is not None],
        )
        self._pins = Pins()
        self._cuts = 0
        policy = policy_of(config, env)
        self._all_serve = issubclass(policy, Quorum)
        """Whether the replication policy is leaderless, so that every replica serves reads and writes."""
        self._is_raft = policy is RaftReplication
        self._lease_support = LeaseSupport(endpoint, lambda: cls.view)
        self._router = Router(endpoint, self._candidates, self._serve, self._read_confirmation)
        self.database = Database(env, self._router, config.db, f"{env.name}.{endpoint.incarnation}")
        context = ShardContext(
            env=env,
            wal=wal,
            groups=groups,
            moves=asyncio.Semaphore(MOVES_MAX),
            shards=self._router,
            send=self._send,
            view=lambda: cls.view,
            owners=self._owners,
            policy=cast(type[Replication], policy),
            read_quorum=config.db.read_quorum,
            write_quorum=config.db.write_quorum,
            incarnation=endpoint.incarnation,
            compaction=Compaction(entries=config.db.snapshot_entries),
            value_size_bytes_max=config.db.value_size_bytes_max,
            pins=self._pins,
        )
        self._check_disk(wal, config)
        self._shards = [Shard(context, number) for number in range(config.db.shards)]
        self._polls = Polls(env, self._shards, self._ask_shard)
        self._shared_polls = SharedPolls(env.name, self._polls)

    async def _ask_shard(self, node: str, number: int, function: str, args: list[Any], timeout_s: float) -> Any:
        """Call a function on the given node's replica of a shard, whether or not that node leads the shard."""
        return (await self._endpoint.call(node, "db", "shard", number, function, args, timeout_s=timeout_s)).value

    def _check_disk(self, wal: Wal, config: NodeConfig) -> None:
        """Raise ``ConfigError`` if another replication policy wrote the log, since the database would look empty."""
        configured = config.db.replication
        legacy = any(holds(wal, group) for group in wal.groups() if group in FORMER_GROUPS)
        if legacy and configured == "primary_backup":
            raise ConfigError(
                f"the data of {self._env.name} were written by primary_backup of an earlier release: stop all nodes, "
                "run `python -m gostore.recovery.migrate_primary_backup NAME=DATA_DIR ...` "
                "with the data directories of all nodes, and start again"
            )
        written_by = "primary_backup" if legacy else None
        for name, first in LOGS_FROM.items():
            if first != LOGS_FROM[configured] and any(
                wal.last_index(first + shard) for shard in range(config.db.shards)
            ):
                written_by = written_by or name
        if written_by is not None:
            raise ConfigError(
                f"db.replication = {configured!r}: the data of {self._env.name} were written by {written_by!r}; "
                "set that, or start with an empty data_dir"
            )

    async def start(self) -> None:
        """Start serving the shards that the membership view assigns to this node."""
        for shard in self._shards:
            await shard.start()
        self._started = True
        self._env.tasks.start(self._memory.run(), name="db-memory")
        self._env.tasks.start(self.database.catalogue.complete_drops(self._drops_begun), name="db-drops")
        self._unwatch = self._cls.watchers.watch(lambda old, new, changes: self._on_view(new))
        self._on_view(self._cls.view)

    async def stop(self) -> None:
        """Stop serving shards. The background tasks belong to the node, which cancels them."""
        self._started = False
        self._pins.stop()
        self._polls.end()
        if self._unwatch is not None:
            self._unwatch()

    def end_watches(self) -> None:
        """Answer all pending long polls for key changes (watches) with the changes so far, because this node is about
        to stop.
        """
        self._polls.end()

    # Membership changes

    def _on_view(self, view: View) -> None:
        if wrong := describe_shard_mismatch(view, len(self._shards)):
            # Stop serving and forwarding requests, because keys would be looked up in the wrong shards.
            self._fits = self._started = False
            self._env.fatal(wrong)
            return
        for shard in self._shards:
            shard.replication.on_view(view)
        self._router.on_view()

    def _owners(self, view: View, shard: int) -> tuple[str, ...]:
        try:
            return view.ring().owners(shard_key(shard))
        except PolicyError as error:
            if self._complained != view.epoch:  # This is called repeatedly, so report only once per epoch.
                self._complained = view.epoch
                self._env.log.error("shard %d has no owners, because the placement failed: %s", shard, error.message)
                name = view.policy.name if view.policy is not None else ""
                self._env.events.publish("policy_failed", slot="placement", name=name, error=error.message)
            return ()

    @property
    def replicas(self) -> Sequence[Shard]:
        """This node's replicas of all shards, indexed by shard number."""
        return self._shards

    def _primary(self, shard: int) -> str | None:
        """Return the node that serves a shard as far as this node knows, falling back to its first owner on the hash
        ring.
        """
        known = self._shards[shard].replication.primary or self._router.leader(shard)
        return known or next(iter(self._owners(self._cls.view, shard)), None)

    def _candidates(self, shard: int) -> tuple[str, ...]:
        """Return the nodes to try for a shard: the leader known to the local replica, then the owners on the ring."""
        if not self._fits:
            return ()
        known = self._shards[shard].replication.primary
        owners = self._owners(self._cls.view, shard)
        return owners if known is None else tuple(dict.fromkeys((known, *owners)))

    def _read_confirmation(self, shard: int) -> bytes:
        group = self._groups.opened.get(GROUPS_FROM + shard)
        return b"" if group is None else group.read_confirmation()

    def _drops_begun(self) -> dict[str, int]:
        """Return name -> record version of the containers (key-value collections) being dropped whose catalogue records
        this node serves.
        """
        served = [shard.machine.store for shard in self._shards if shard.replication.role == "primary"]
        rows = (row for store in served for row in store.rows(SYSTEM))
        return {row.key: row.version for row in rows if unpack(row.packed)["dropping"]}

    def _shard(self, number: int) -> Shard:
        if not 0 <= number < len(self._shards):
            raise BadRequest(f"shard must be between 0 and {len(self._shards) - 1}, got {number}")
        if not self._started:
            raise Unavailable(f"db at {self._env.name} has not started or is stopping")
        return self._shards[number]

    def _serve(self, number: int, function: str, args: list[Any], deadline_s: float) -> Awaitable[Any]:
        shard = self._shard(number)
        if self._memory.is_short and function in ("commit", "commits", "coordinate"):
            return self._serve_short(shard, function, args, deadline_s)
        return shard.serve(function, args, deadline_s)

    async def _serve_short(self, shard: Shard, function: str, args: list[Any], deadline_s: float) -> Any:
        """Serve a write while some node is short of memory. Raises ``TooLarge`` if it would add data to such a node."""
        view = self._cls.view
        if shard.replication.role != "primary" and not self._all_serve:
            # Only a current replica can tell whether a write shrinks an object. A follower redirects the request here.
            await shard.replication.read_barrier(deadline_s)

        def grows(writes: Iterable[Any]) -> bool:
            return not all(adds_no_data(shard.machine.store, write, FILES) for write in writes)

        match function, args:
            case "commits", [[*items]]:
                short = self._memory.short(self._owners(view, shard.number))
                refused = [
                    bool(short)
                    and isinstance(item, list)
                    and is_new_additive_write(item[0], item[-1])
                    and grows(item[-1])
                    for item in items
                ]
                rest = [item for item, out in zip(items, refused, strict=True) if not out]
                served = iter(await shard.serve(function, [rest], deadline_s) if rest else [])
                return [["failed", refusal(short).to_wire()] if out else next(served) for out in refused]
            case "coordinate", [request, [*parts]] if all(isinstance(part, list) and len(part) == 3 for part in parts):
                owners = [name for number, _, _ in parts for name in self._owners(view, number)]
                writes = [write for part in parts for write in part[2]]
            case "commit", [request, _, [*writes]]:
                owners = [*self._owners(view, shard.number)]
            case _:
                return await shard.serve(function, args, deadline_s)
        short = self._memory.short(dict.fromkeys(owners))
        if short and is_new_additive_write(request, writes) and grows(writes):
            raise refusal(short)
        return await shard.serve(function, args, deadline_s)

    def _tell_memory(self, short: bool) -> None:
        for name in self._cls.view.online:
            if name != self._env.name:
                self._endpoint.cast(name, "db", "memory", short)

    async def _send(self, number: int, to: str, message: list[Any], data: bytes, timeout_s: float) -> Reply:
        reply = await self._endpoint.call(to, "db", "replicate", number, message, data=data, timeout_s=timeout_s)
        # Convert to bytes, because user-defined policies concatenate and compare the data.
        return reply if isinstance(reply.data, bytes) else Reply(reply.value, bytes(reply.data))

    # Remote functions for other nodes

    @remote
    async def shard(self, call: Call, number: int, function: str, args: list[Any]) -> Any:
        """Serve a request for a shard that this node is expected to lead. Raises ``NotOwner`` if it does not."""
        if call.data:
            witnessed.set(call)
        now_s = asyncio.get_running_loop().time()
        return await self._serve(number, function, args, reply_deadline(call.deadline_s, now_s))

    @remote
    async def replicate(self, call: Call, number: int, message: list[Any]) -> Reply:
        """Pass a message from another replica to the replication policy of the shard ``number``."""
        return await self._shard(number).replication.handle(call.source, message, call.data)

    @remote
    async def memory(self, call: Call, short: bool) -> None:
        """Receive another node's announcement of whether it is too short of memory for more objects."""
        self._memory.heard(call.source, short=short)

    @remote
    async def describe(self, call: Call) -> list[Any]:
        """Return the status of this node's replica of each shard."""
        return self.own_shards()

    # Remote functions for clients

    @remote
    async def create_container(self, call: Call, name: str, options: dict[str, Any] | None = None) -> None:
        """Create a container (key-value collection).

        The ``options`` are ``separator`` (null or a string) and ``replication``.
        """
        remaining = dict(options or {})
        separator = remaining.pop("separator", None)
        replication = remaining.pop("replication", None)
        if remaining or not isinstance(separator, str | None) or not isinstance(replication, str | None):
            raise BadRequest(
                f"options = {options!r:.200}: the supported options are separator (null or a string) and replication"
            )
        _check_not_files(name)
        await self.database.create_container(name, separator=separator, replication=replication)

    @remote
    async def drop_container(self, call: Call, name: str) -> None:
        _check_not_files(name)
        await self.database.drop_container(name)

    @remote
    async def containers(self, call: Call) -> dict[str, Any]:
        return await self.database.containers()

    @remote
    async def route(self, call: Call, container: str) -> list[Any]:
        """Return the routing data of a container (key-value collection): [separator, [the leader of each shard, or
        null]].

        The separator ends the key prefix that determines a key's shard. With this, a client can send requests directly
        to the leader and save a hop.
        """
        separator = await self.database.separator(container)
        return [separator, [None if self._all_serve else self._primary(shard.number) for shard in self._shards]]

    @remote
    async def get(
        self,
        call: Call,
        container: str,
        key: str,
        path: list[Any] | None = None,
        snapshot: list[Any] | None = None,
        consistency: str = LINEARIZABLE,
    ) -> list[Any]:
        """Read an object or a path inside it, and return [value, version, found, shard, index].

        ``snapshot`` gives the log index at which to read each shard, as [[shard, index], ...]. ``consistency`` is
        "linearizable" or "stale".
        """
        accessors = path_from_wire(path or [])
        versioned = await self.database.get(
            container, key, accessors, snapshot=_snapshot(snapshot), consistency=consistency
        )
        return versioned.to_wire()

    @remote
    async def scan(
        self,
        call: Call,
        container: str,
        prefix: str = "",
        start: str = "",
        end: str | None = None,
        limit: int = 1024,
        snapshot: list[Any] | None = None,
    ) -> list[Any]:
        """Scan a key range, and return one page: [[[key, value, version], ...], next_start, ranges, snapshot].

        ``ranges`` records the key ranges read, for transaction validation. ``snapshot`` gives the log index at which
        each shard was read, as [[shard, index], ...].
        """
        page = await self.database.scan(
            container, prefix, start=start, end=end, limit=limit, snapshot=_snapshot(snapshot)
        )
        return page.to_wire()

    @remote
    async def watch(self, call: Call, container: str, key: str | None = None, prefix: str | None = None) -> list[Any]:
        """Return the key range and the shards' log indices from which to watch a key or a prefix for changes; see
        :meth:`Database.watched`.
        """
        return await self.database.watched(container, key, prefix)

    @remote
    async def changes(
        self, call: Call, container: str, start: str, end: str | None, since: list[Any], wait_s: float
    ) -> list[Any]:
        """Long-poll for new changes in the shards that this node serves; see :mod:`gostore.services.db.watches`.

        ``container``, ``start`` and ``end`` are those that :meth:`watch` returned. ``since`` is [[shard, index, skip],
        ...]: the client has seen all changes up to the log index, and ``skip`` more.
        """
        return await self._polls.changes(container, start, end, since, *self._poll_times(call, wait_s))

    @remote
    async def shared_changes(
        self, call: Call, client: str, number: int, requests: list[Any], wait_s: float
    ) -> list[Any]:
        """Long-poll for all watches of a client; see :mod:`gostore.services.db.shared_polls`."""
        return await self._shared_polls.changes(client, number, requests, *self._poll_times(call, wait_s))

    @remote
    async def interrupt_poll(self, call: Call, client: str, number: int) -> None:
        """Make a client's :meth:`shared_changes` with this number return now."""
        self._shared_polls.interrupt(client, number)

    def _poll_times(self, call: Call, wait_s: float) -> tuple[float, float]:
        """Return the time until which a poll may wait, and the deadline of its reply."""
        if not 0 <= wait_s <= WAIT_S_MAX:
            raise BadRequest(f"wait_s must be between 0 and {WAIT_S_MAX}, got {wait_s}")
        if not self._started:
            raise Unavailable(f"db at {self._env.name} has not started or is stopping")
        now_s = asyncio.get_running_loop().time()
        deadline_s = reply_deadline(call.deadline_s, now_s)
        return min(now_s + wait_s, deadline_s), deadline_s

    @remote
    async def commit(
        self,
        call: Call,
        reads: list[Any],
        writes: list[Any],
        request_id: list[Any] | None = None,
        repeated: bool = False,
    ) -> list[Any]:
        """Commit a transaction, and return [[shard, version], ...] for the shards that it wrote.

        ``repeated`` means that this request id was sent before and may have taken effect.
        """
        committed = await self.database.commit(
            [read_from_wire(read) for read in reads],
            _writes(writes),
            request_id=None if request_id is None else RequestId.from_wire(request_id),
            repeated=repeated,
        )
        return committed.to_wire()

    @remote
    async def commits(self, call: Call, items: list[Any], repeated: bool = False) -> list[Any]:
        """Commit several independent transactions, and return [result, null] or [null, error] for each.

        Each item is a serialized [reads, writes, request id].
        """
        rejections: list[Any] = []
        wanted: list[Wanted] = []
        for item in items:
            try:
                wanted.append(_unpack_transaction(item))
                rejections.append(None)
            except GoStoreError as error:
                rejections.append([None, error.to_wire()])
        committed = iter(await self.database.commit_all(wanted, repeated=repeated))
        return [_outcome(next(committed), repeated) if rejection is None else rejection for rejection in rejections]

    @remote
    async def run(self, call: Call, block: list[Any]) -> list[Any]:
        """Execute a transaction block, a list of operations that run as one transaction, and return its results.

        See :mod:`gostore.core.transaction_blocks`.
        """
        return await self.run_block(block)

    @remote
    async def shards(self, call: Call) -> list[Any]:
        """Return the status of every shard in the cluster, as reported by its leader; see :meth:`all_shards`."""
        return await self.all_shards()

    # Remote functions for leases (gostore.client.coordination.leases)

    @remote
    async def supports_leases(self, call: Call) -> None:
        """Do nothing. A release without leases answers that it has no such function."""

    @remote
    async def lease_grant(self, call: Call, lease: str, ttl_s: float, request_id: list[Any], repeated: bool) -> None:
        if not self._is_raft:
            raise NotSupported("leases need db.replication = 'raft': with other policies they could expire early")
        await self._lease_support.require()
        await self.database.leases.grant(lease, ttl_s, RequestId.from_wire(request_id), repeated)

    @remote
    async def lease_inspect(self, call: Call, lease: str) -> Any:
        return await self.database.leases.ask("inspect", lease)

    @remote
    async def lease_renew(self, call: Call, lease: str) -> Any:
        return await self.database.leases.ask("renew", lease)

    @remote
    async def lease_revoke(self, call: Call, lease: str, repeated: bool) -> None:
        await self.database.leases.ask("revoke", lease, repeated)

    @remote
    async def lease_keys(self, call: Call, lease: str) -> list[Any]:
        return await self.database.leases.keys(lease)

    # Remote functions for backups (gostore.client.backup)

    @remote
    async def backup_begin(self, call: Call) -> list[Any]:
        """Take a consistent cut (a snapshot of all shards at one instant) for a backup.

        Return [its name, [[node that keeps it, index] for each shard]].
        """
        self._cuts += 1
        name = f"{self._env.name}.{self._endpoint.incarnation}.{self._cuts}"
        deadline_s = self._router.deadline(None)
        return list(await take_cut(self._env, self.database.ask_all, name, deadline_s))

    @remote
    async def backup_containers(self, call: Call, cut: str, shard: int) -> list[Any]:
        """Return [[physical name, number of objects], ...] for the containers (key-value collections) of one shard in
        the backup snapshot ``cut``, which this node keeps.
        """
        return self._pins.containers(cut, shard)

    @remote
    async def backup_rows(self, call: Call, cut: str, shard: int, container: str, place: int) -> list[Any]:
        """Return a page of the objects of a container (key-value collection) in the backup snapshot ``cut``, from the
        offset ``place``: [[[key, packed value], ...], next offset].

        ``container`` is the internal name. The next offset is null after the last page.
        """
        return self._pins.page(cut, shard, container, place)

    @remote
    async def backup_attachments(self, call: Call, cut: str, shard: int, place: int) -> list[Any]:
        """Return a page of the attachments of keys to leases, like :meth:`backup_rows`.

        It is a separate function because a release without leases would also return those of overwritten keys.
        """
        return self._pins.page(cut, shard, ATTACHED, place)

    @remote
    async def backup_end(self, call: Call, cut: str) -> None:
        """Release the shard states that this node keeps for the backup snapshot named ``cut``."""
        self._pins.drop(cut)

    @remote
    async def stage_container(self, call: Call, staged: str, name: str, separator: str | None) -> None:
        """Create a container (key-value collection) under the temporary name ``staged``, to be filled and then renamed
        to ``name``.

        ``staged`` must never have been used. :meth:`put_in_place` does the renaming.
        """
        await self.database.catalogue.stage(staged, name, separator)

    @remote
    async def put_in_place(self, call: Call, names: dict[str, str], replace: bool) -> None:
        """Atomically give staged containers (key-value collections filled under temporary names) their final names.

        ``names`` maps staged names to final names.
        """
        await self.database.catalogue.publish_staged(names, replace=replace)

    async def run_block(self, steps: list[Any]) -> list[Value]:
        """Run a transaction block (a list of operations) as one transaction, and return its results.

        After a limited number of retries, raise ``Conflict``.
        """

        async def body(transaction: Transaction) -> list[Value]:
            results = await run_block(transaction, steps)
            _check_writable(transaction.writes)
            return results

        async def pause(attempt: int) -> None:
            longest_s = min(BLOCK_PAUSE_S[0] * 2**attempt, BLOCK_PAUSE_S[1])
            await asyncio.sleep(self._env.rng.uniform(0, longest_s))

        return await transact(self.database, body, pause=pause)

    # Interface for the live view and other services

    def own_shards(self) -> list[dict[str, Any]]:
        """Return the status of this node's replica of each shard: role, primary, generation, replicas and more."""
        statuses = [shard.status() for shard in self._shards]
        return [{**status.to_wire(), "node": self._env.name} for status in statuses]

    async def all_shards(self) -> list[dict[str, Any]]:
        """Return one status per shard: from its leader, another replica, or else the membership view (with role
        unknown).
        """
        numbers = range(len(self._shards))
        nodes = sorted(
            {name for n in numbers for name in self._candidates(n)} | {self._primary(n) or "" for n in numbers}
        )
        nodes = [name for name in nodes if name in self._cls.view.online]
        answers = await gather_tasks(self._env, "db-describe", map(self._ask, nodes))
        statuses = []
        for number in numbers:
            reports = [answer[number] for answer in answers if answer and answer[number]["role"] != "idle"]
            planned = list(self._owners(self._cls.view, number))
            unknown = {
                "shard": number, "role": "unknown", "primary": self._primary(number), "generation": 0, "replicas": [],
                "planned": planned, "last_index": 0, "committed": 0, "settled": False, "node": self._primary(number),
            }  # fmt: skip
            statuses.append(
                max(reports, key=lambda report: (report["role"] == "primary", report["generation"]), default=unknown)
            )
        return statuses

    async def _ask(self, name: str) -> list[Any]:
        if name == self._env.name:
            return self.own_shards()
        try:
            reply = await self._endpoint.call(name, "db", "describe", timeout_s=DESCRIBE_TIMEOUT_S)
        except GoStoreError:
            return []
        return cast(list[Any], reply.value)

    def local(self, container: str, key: str) -> VersionedValue | None:
        """Read an object from the local replica.

        Return None if there is none, or if this node has not cached the record of the container (key-value collection).
        """
        holder = self.database.catalogue.known(container)
        if holder is None:
            return None
        shard = self._shards[self.database.shard_of(holder, key)]
        if shard.replication.role == "idle":
            return None
        return VersionedValue.from_wire(shard.read(holder.physical, key, (), None))

    def status(self) -> dict[str, Any]:
        """Return this node's database status, without sending any message.

        ``leads`` and ``holds`` list shard numbers. ``unsettled`` describes problems that should be transient.
        """
        statuses = [shard.replication.status() for shard in self._shards if shard.replication.role != "idle"]
        leads = [status.shard for status in statuses if status.role == "primary"]
        holds = [status.shard for status in statuses]
        unsettled = []
        if self._complained and self._complained == self._cls.view.epoch:
            unsettled.append("cannot assign shards to nodes: the placement raises an exception")
        for status in statuses:
            if status.role == "recovering":
                unsettled.append(f"takes over shard {status.shard}: {status.details['obstacle']}")
            elif status.role == "primary" and not status.settled:
                behind = status.details.get("behind", [])
                missing = ", ".join(name for name in status.planned if name not in status.members or name in behind)
                unsettled.append(f"copies shard {status.shard} to {missing}" if missing else f"moves {status.shard}")
            elif status.role == "backup" and "obstacle" in status.details:
                unsettled.append(f"waits for shard {status.shard}: {status.details['obstacle']}")
            elif status.role == "backup" and self._env.name not in status.planned:
                unsettled.append(f"still holds shard {status.shard}")
        short = bool(self._memory.short([self._env.name]))
        return {"leads": leads, "holds": holds, "unsettled": unsettled, "short_of_memory": short}

    def counters(self) -> dict[str, int]:
        """Return the ``commits``, ``conflicts`` and ``retries`` since the start, and the ``leaderless`` shards.

        Commits and conflicts are counted where this node was the leader. ``leaderless`` counts the shards held here
        that have no known leader.
        """
        return {
            "commits": sum(shard.commits for shard in self._shards),
            "conflicts": sum(shard.conflicts for shard in self._shards),
            "retries": self._router.retries,
            "leaderless": sum(
                shard.replication.role != "idle" and shard.replication.primary is None for shard in self._shards
            ),
        }

    def statistics(self) -> dict[str, int]:
        """Return the counters, plus gauges such as the numbers of shards, objects and prepared transactions here."""
        statuses = [shard.status() for shard in self._shards]
        return {
            **self.counters(),
            "shards_primary": sum(status.role == "primary" for status in statuses),
            "shards_held": sum(status.role != "idle" for status in statuses),
            **{
                name: sum(status.details[name] for status in statuses)
                for name in ("objects", "size_bytes", "prepared", "coordinated")
            },
        }


def holds(wal: Wal, group: int) -> bool:
    """Return whether the write-ahead log currently has any record of the replication group numbered ``group``.

    Truncated ones do not count.
    """
    return wal.first_index(group) <= wal.last_index(group)


def policy_of(config: NodeConfig, env: Env) -> type:
    """Return the configured replication policy class, user-defined or built-in. Raises ``PolicyError``."""
    source = config.policies.get("replication")
    if source is not None:
        return load_policy("replication", PolicySource.from_wire(source), env.python())
    return POLICIES[config.db.replication]


def _snapshot(wire: list[Any] | None) -> dict[int, int] | None:
    """Parse a snapshot given as [[shard, index], ...] into a dictionary. Raises ``BadRequest`` if it is malformed."""
    if wire is None:
        return None
    try:
        return {int(shard): int(index) for shard, index in wire}
    except (TypeError, ValueError):
        raise BadRequest(f"snapshot = {wire!r:.100}: expected [[shard, index], ...]") from None


def _writes(wire: list[Any]) -> list[Write]:
    """Deserialize a client's writes.

    Raises ``BadRequest`` if one is malformed or targets a read-only container (key-value collection).
    """
    writes = [Write.from_wire(write) for write in wire]
    _check_writable(writes)
    return writes


def _check_not_files(container: str) -> None:
    """Raise ``BadRequest`` if the container (key-value collection) belongs to the file service, because clients must
    not change it.
    """
    if container in FILES:
        raise BadRequest(
            f"container = {container!r}: cannot be changed through db, because it holds the directory of all files; "
            "change files with fs"
        )


def _check_writable(writes: Iterable[Write]) -> None:
    """Raise ``BadRequest`` if a write targets a system or file-service container (key-value collection), which clients
    may only read.
    """
    for write in writes:
        _check_not_files(write.container)
        if write.container.startswith("."):
            raise BadRequest(
                f"container = {write.container!r:.100}: names that begin with a dot belong to the system and can only "
                f"be read; a name must match {NAME.pattern}"
            )


def _unpack_transaction(packed: Any) -> Wanted:
    """Deserialize one transaction of a batch into (reads, writes, request id). Raises ``BadRequest``."""
    try:
        reads, writes, request = wire.unpack(packed)
        return (
            list(dict.fromkeys(read_from_wire(read) for read in reads)),
            _writes(writes),
            RequestId.from_wire(request),
        )
    except (ProtocolError, TypeError, ValueError):
        raise BadRequest(
            "a transaction in the batch cannot be read: expected packed [reads, writes, request id]"
        ) from None


def _outcome(committed: CommitResult | GoStoreError, repeated: bool) -> list[Any]:
    if isinstance(committed, GoStoreError):
        if repeated and isinstance(committed, RETRIED):
            committed.definite = False  # This attempt reached no node, but an earlier one may have taken effect.
        return [None, committed.to_wire()]
    return [committed.to_wire(), None]
