"""The service ``db``: every node takes every call and passes it to the shard's leader."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Iterable, Sequence
from typing import Any, Final, Protocol, cast

from gostore.cluster.view import View, shard_key
from gostore.cluster.watchers import Watchers
from gostore.comm import Call, Endpoint, Reply, remote, service, wire
from gostore.comm.wire import ProtocolError
from gostore.config import NodeConfig
from gostore.consensus.groups import Compaction, Groups
from gostore.core.blocks import run_block
from gostore.core.errors import BadRequest, ConfigError, GoStoreError, PolicyError, Unavailable
from gostore.core.keyvalue import Committed, RequestId, Value, Versioned, Write, path_from_wire, read_from_wire
from gostore.core.slots import PolicySource
from gostore.core.transaction import Transaction, transact
from gostore.core.values import unpack
from gostore.env import Env
from gostore.services.db.backup import Pins, take_cut
from gostore.services.db.catalogue import NAME, SYSTEM
from gostore.services.db.database import LINEARIZABLE, Database, Wanted, wrong_shards
from gostore.services.db.lessons.primary_backup import PrimaryBackup
from gostore.services.db.lessons.quorum import QUORUM_FROM, Quorum
from gostore.services.db.memory import Memory, adds, refusal
from gostore.services.db.raft import GROUPS_FROM, RaftReplication, witnessed
from gostore.services.db.replication import Replication, together
from gostore.services.db.router import RETRIED, Router, answer_by
from gostore.services.db.shard import Shard, ShardContext
from gostore.services.db.watches import WAIT_S_MAX, Polls
from gostore.storage.wal import Wal
from gostore.usercode.loader import load_policy

BLOCK_PAUSE_S: Final = (0.002, 0.2)
"""Pause before a transaction block runs again after a conflict: from, doubling, to."""

DESCRIBE_TIMEOUT_S: Final = 1.0

MOVES_MAX: Final = 2
"""Shards whose members one node changes at the same time. More: a new node is ready sooner; fewer: less disturbance."""

POLICIES: Final[dict[str, type]] = {"raft": RaftReplication, "primary_backup": PrimaryBackup, "quorum": Quorum}
"""The default, and two policies for lessons."""

FILES: Final = ("fs", "fs.intents")
"""Containers of the service fs. Clients may read them. Writing into them or dropping them would lose all files."""

LOGS_FROM: Final = {"raft": GROUPS_FROM, "primary_backup": GROUPS_FROM, "quorum": QUORUM_FROM}
"""Policy -> the number of its first shard in the node's log."""

FORMER_GROUPS: Final = range(1, 1025)
"""The shards of ``primary_backup`` in the log of an earlier release: see :mod:`gostore.recovery.former`."""


class Cluster(Protocol):
    """What db needs of the membership service."""

    @property
    def view(self) -> View: ...

    @property
    def watchers(self) -> Watchers: ...


@service("db")
class DbService:
    """Register it at the endpoint. ``database`` is the key-value interface for services of the same node.

    Opening replays what the log holds; that needs no cluster. Raises ``Corrupt`` when it cannot be replayed,
    ``ConfigError`` when another policy wrote it or ``saved``, the last view of the cluster that this node had, has
    another number of shards, and ``PolicyError`` for a policy in the slot ``replication`` that does not fit.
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
        if saved is not None and (wrong := wrong_shards(saved, config.db.shards)):
            raise ConfigError(wrong)
        self._env = env
        self._endpoint = endpoint
        self._cls = cls
        self._groups = groups
        self._unwatch: Any = None
        self._complained = 0
        """The epoch of a ring that cannot be used, because its placement raises errors."""
        self._started = False
        self._fits = True
        """Whether this node divides the keys in the same way as its cluster."""
        self._memory = Memory(env, self._tell_memory)
        self._pins = Pins()
        self._cuts = 0
        policy = policy_of(config, env)
        self._all_serve = issubclass(policy, Quorum)
        """Whether each replica takes reads and writes, so that there are no leaders."""
        self._router = Router(endpoint, self._candidates, self._serve, self._testimony)
        self.database = Database(env, self._router, config.db, f"{env.name}.{endpoint.incarnation}")
        world = ShardContext(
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
        self._shards = [Shard(world, number) for number in range(config.db.shards)]
        self._polls = Polls(env, self._shards, self._ask_shard)

    async def _ask_shard(self, node: str, number: int, function: str, args: list[Any], timeout_s: float) -> Any:
        """The replica of a shard at this node, whoever leads the shard."""
        return (await self._endpoint.call(node, "db", "shard", number, function, args, timeout_s=timeout_s)).value

    def _check_disk(self, wal: Wal, config: NodeConfig) -> None:
        """Raises ``ConfigError`` if another policy wrote the log: with this one, the database would look empty."""
        mine = config.db.replication
        former = any(holds(wal, group) for group in wal.groups() if group in FORMER_GROUPS)
        if former and mine == "primary_backup":
            raise ConfigError(
                f"the data of {self._env.name} were written by primary_backup of an earlier release: stop all nodes, "
                "run `python -m gostore.recovery.former NAME=DATA_DIR ...` with the directories of all, and start again"
            )
        wrote = "primary_backup" if former else None
        for name, first in LOGS_FROM.items():
            if first != LOGS_FROM[mine] and any(wal.last_index(first + shard) for shard in range(config.db.shards)):
                wrote = wrote or name
        if wrote is not None:
            raise ConfigError(
                f"db.replication = {mine!r}: the data of {self._env.name} were written by {wrote!r}; set that, or "
                "start with an empty data_dir"
            )

    async def start(self) -> None:
        """Take part: from now on, this node serves the shards that the view assigns to it."""
        for shard in self._shards:
            await shard.start()
        self._started = True
        self._env.tasks.start(self._memory.run(), name="db-memory")
        self._env.tasks.start(self.database.catalogue.complete_drops(self._drops_begun), name="db-drops")
        self._unwatch = self._cls.watchers.watch(lambda old, new, changes: self._on_view(new))
        self._on_view(self._cls.view)

    async def stop(self) -> None:
        """Stop taking part. The tasks belong to the node and end with it."""
        self._started = False
        self._pins.stop()
        self._polls.end()
        if self._unwatch is not None:
            self._unwatch()

    def end_watches(self) -> None:
        """Answer all watches with the changes so far, because this node is about to stop."""
        self._polls.end()

    # the cluster

    def _on_view(self, view: View) -> None:
        if wrong := wrong_shards(view, len(self._shards)):
            # From here on, serve nothing and ask no other node: keys would be looked for in the wrong shards.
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
            if self._complained != view.epoch:  # it is asked repeatedly; one message for each ring is sufficient
                self._complained = view.epoch
                self._env.log.error("nobody owns shard %d: %s", shard, error.message)
                name = view.policy.name if view.policy is not None else ""
                self._env.events.publish("policy_failed", slot="placement", name=name, error=error.message)
            return ()

    @property
    def replicas(self) -> Sequence[Shard]:
        """This node's replica of each shard, by number."""
        return self._shards

    def _primary(self, shard: int) -> str | None:
        """The node that serves a shard, as far as this node knows."""
        known = self._shards[shard].replication.primary or self._router.leader(shard)
        return known or next(iter(self._owners(self._cls.view, shard)), None)

    def _candidates(self, shard: int) -> tuple[str, ...]:
        """Nodes to ask for a shard: its leader as known to the replica here, and the owners on the ring."""
        if not self._fits:
            return ()
        known = self._shards[shard].replication.primary
        owners = self._owners(self._cls.view, shard)
        return owners if known is None else tuple(dict.fromkeys((known, *owners)))

    def _testimony(self, shard: int) -> bytes:
        group = self._groups.opened.get(GROUPS_FROM + shard)
        return b"" if group is None else group.testimony()

    def _drops_begun(self) -> dict[str, int]:
        """See :meth:`Catalogue.complete_drops`."""
        served = [shard.machine.store for shard in self._shards if shard.replication.role == "primary"]
        rows = (row for store in served for row in store.rows(SYSTEM))
        return {row.key: row.version for row in rows if unpack(row.packed)["dropping"]}

    def _shard(self, number: int) -> Shard:
        if not 0 <= number < len(self._shards):
            raise BadRequest(f"shard = {number}: allowed are values from 0 to {len(self._shards) - 1}")
        if not self._started:
            raise Unavailable(f"db at {self._env.name} has not started or is stopping")
        return self._shards[number]

    def _serve(self, number: int, function: str, args: list[Any], deadline_s: float) -> Awaitable[Any]:
        shard = self._shard(number)
        if self._memory.is_short and function in ("commit", "commits", "coordinate"):
            return self._serve_short(shard, function, args, deadline_s)
        return shard.serve(function, args, deadline_s)

    async def _serve_short(self, shard: Shard, function: str, args: list[Any], deadline_s: float) -> Any:
        """Serve writes while some node has too little memory. Raises ``TooLarge`` for what this node would have to
        keep.
        """
        view = self._cls.view
        match function, args:
            case "commits", [[*items]]:
                short = self._memory.short(self._owners(view, shard.number))
                refused = [bool(short) and isinstance(item, list) and adds(item[0], item[-1]) for item in items]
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
        if (short := self._memory.short(dict.fromkeys(owners))) and adds(request, writes):
            raise refusal(short)
        return await shard.serve(function, args, deadline_s)

    def _tell_memory(self, short: bool) -> None:
        for name in self._cls.view.online:
            if name != self._env.name:
                self._endpoint.cast(name, "db", "memory", short)

    async def _send(self, number: int, to: str, message: list[Any], data: bytes, timeout_s: float) -> Reply:
        reply = await self._endpoint.call(to, "db", "replicate", number, message, data=data, timeout_s=timeout_s)
        # Policies of users join and compare what they get.
        return reply if isinstance(reply.data, bytes) else Reply(reply.value, bytes(reply.data))

    # between nodes

    @remote
    async def shard(self, call: Call, number: int, function: str, args: list[Any]) -> Any:
        """A request for a shard that this node should lead. Raises ``NotOwner`` if it does not."""
        if call.data:
            witnessed.set(call)
        now_s = asyncio.get_running_loop().time()
        return await self._serve(number, function, args, answer_by(call.deadline_s, now_s))

    @remote
    async def replicate(self, call: Call, number: int, message: list[Any]) -> Reply:
        """A message of a shard's replication policy."""
        return await self._shard(number).replication.handle(call.source, message, call.data)

    @remote
    async def memory(self, call: Call, short: bool) -> None:
        """A node tells whether it has too little memory for more objects."""
        self._memory.heard(call.source, short=short)

    @remote
    async def describe(self, call: Call) -> list[Any]:
        """The state of the shards at this node."""
        return self.own_shards()

    # for clients

    @remote
    async def create_container(self, call: Call, name: str, options: dict[str, Any] | None = None) -> None:
        """Options: ``separator`` (null or a string), ``replication``."""
        given = dict(options or {})
        separator, replication = given.pop("separator", None), given.pop("replication", None)
        if given or not isinstance(separator, str | None) or not isinstance(replication, str | None):
            raise BadRequest(f"options = {options!r:.200}: allowed are separator (null or a string) and replication")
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
        """[separator of the keys, [leader of each shard, or null]].

        A client that asks the leader itself saves a message.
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
        """[value, version, found, shard, index]; ``snapshot``: [[shard, index], ...]; ``consistency``: or stale."""
        accessors = path_from_wire(path or [])
        found = await self.database.get(
            container, key, accessors, snapshot=_snapshot(snapshot), consistency=consistency
        )
        return found.to_wire()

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
        """[[[key, value, version], ...], next_start, ranges, [[shard, index], ...]]."""
        page = await self.database.scan(
            container, prefix, start=start, end=end, limit=limit, snapshot=_snapshot(snapshot)
        )
        return page.to_wire()

    @remote
    async def watch(self, call: Call, container: str, key: str | None = None, prefix: str | None = None) -> list[Any]:
        """The beginning of a watch; see :meth:`Database.watched`."""
        return await self.database.watched(container, key, prefix)

    @remote
    async def changes(
        self, call: Call, container: str, start: str, end: str | None, since: list[Any], wait_s: float
    ) -> list[Any]:
        """New changes in the shards that this node serves; see :mod:`gostore.services.db.watches`.

        ``container``, ``start``, ``end``: as :meth:`watch` returns them; ``since``: [[shard, index, skip], ...].
        """
        if not 0 <= wait_s <= WAIT_S_MAX:
            raise BadRequest(f"wait_s = {wait_s}: allowed are values from 0 to {WAIT_S_MAX}")
        if not self._started:
            raise Unavailable(f"db at {self._env.name} has not started or is stopping")
        now_s = asyncio.get_running_loop().time()
        deadline_s = answer_by(call.deadline_s, now_s)
        return await self._polls.changes(container, start, end, since, min(now_s + wait_s, deadline_s), deadline_s)

    @remote
    async def commit(
        self,
        call: Call,
        reads: list[Any],
        writes: list[Any],
        request_id: list[Any] | None = None,
        repeated: bool = False,
    ) -> list[Any]:
        """[[shard, version], ...]. ``repeated``: this request id was sent before and may have had its effect."""
        committed = await self.database.commit(
            [read_from_wire(read) for read in reads],
            _writes(writes),
            request_id=None if request_id is None else RequestId.from_wire(request_id),
            repeated=repeated,
        )
        return committed.to_wire()

    @remote
    async def commits(self, call: Call, items: list[Any], repeated: bool = False) -> list[Any]:
        """Commit several independent transactions. Returns [answer, null] or [null, error] for each.

        An item is the packed [reads, writes, request id].
        """
        told: list[Any] = []
        wanted: list[Wanted] = []
        for item in items:
            try:
                wanted.append(_wanted(item))
                told.append(None)
            except GoStoreError as error:
                told.append([None, error.to_wire()])
        committed = iter(await self.database.commit_all(wanted, repeated=repeated))
        return [_outcome(next(committed), repeated) if known is None else known for known in told]

    @remote
    async def run(self, call: Call, block: list[Any]) -> list[Any]:
        """Execute a transaction block (``gostore.core.blocks``); returns what it returns."""
        return await self.run_block(block)

    @remote
    async def shards(self, call: Call) -> list[Any]:
        """Every shard of the cluster, as its leader describes it; see :meth:`all_shards`."""
        return await self.all_shards()

    # for backups (gostore.client.backup)

    @remote
    async def backup_begin(self, call: Call) -> list[Any]:
        """Take a cut: [its name, [[node that keeps it, index], ...] for each shard in order]."""
        self._cuts += 1
        name = f"{self._env.name}.{self._endpoint.incarnation}.{self._cuts}"
        deadline_s = self._router.deadline(None)
        return list(await take_cut(self._env, self.database.ask_all, name, deadline_s))

    @remote
    async def backup_containers(self, call: Call, cut: str, shard: int) -> list[Any]:
        """[[name inside the shards, objects], ...] of a shard that this node keeps."""
        return self._pins.containers(cut, shard)

    @remote
    async def backup_rows(self, call: Call, cut: str, shard: int, container: str, place: int) -> list[Any]:
        """[[[key, packed value], ...], next place or null]; ``container``: its name inside the shards."""
        return self._pins.page(cut, shard, container, place)

    @remote
    async def backup_end(self, call: Call, cut: str) -> None:
        """Release a cut."""
        self._pins.drop(cut)

    @remote
    async def stage_container(self, call: Call, staged: str, name: str, separator: str | None) -> None:
        """Create a container that is filled first and gets its ``name`` by :meth:`put_in_place`.

        ``staged``: a name that was never used.
        """
        await self.database.catalogue.stage(staged, name, separator)

    @remote
    async def put_in_place(self, call: Call, names: dict[str, str], replace: bool) -> None:
        """Give staged containers their names, all at once: {staged name: name}."""
        await self.database.catalogue.publish_staged(names, replace=replace)

    async def run_block(self, steps: list[Any]) -> list[Value]:
        """Run it again after a conflict, a limited number of times; then raise ``Conflict``."""

        async def body(transaction: Transaction) -> list[Value]:
            results = await run_block(transaction, steps)
            _check_writable(transaction.writes)
            return results

        async def pause(attempt: int) -> None:
            longest_s = min(BLOCK_PAUSE_S[0] * 2**attempt, BLOCK_PAUSE_S[1])
            await asyncio.sleep(self._env.rng.uniform(0, longest_s))

        return await transact(self.database, body, pause=pause)

    # for views and other services

    def own_shards(self) -> list[dict[str, Any]]:
        """This node's replicas and what they are: shard, role, primary, generation, replicas, last_index, ..."""
        statuses = [shard.status() for shard in self._shards]
        return [{**status.to_wire(), "node": self._env.name} for status in statuses]

    async def all_shards(self) -> list[dict[str, Any]]:
        """One description per shard: from its leader, another replica, or the view (role unknown)."""
        numbers = range(len(self._shards))
        asked = sorted(
            {name for n in numbers for name in self._candidates(n)} | {self._primary(n) or "" for n in numbers}
        )
        asked = [name for name in asked if name in self._cls.view.online]
        answers = await together(self._env, "db-describe", map(self._ask, asked))
        found = []
        for number in numbers:
            told = [answer[number] for answer in answers if answer and answer[number]["role"] != "idle"]
            planned = list(self._owners(self._cls.view, number))
            nothing = {
                "shard": number, "role": "unknown", "primary": self._primary(number), "generation": 0, "replicas": [],
                "planned": planned, "last_index": 0, "committed": 0, "settled": False, "node": self._primary(number),
            }  # fmt: skip
            found.append(max(told, key=lambda one: (one["role"] == "primary", one["generation"]), default=nothing))
        return found

    async def _ask(self, name: str) -> list[Any]:
        if name == self._env.name:
            return self.own_shards()
        try:
            reply = await self._endpoint.call(name, "db", "describe", timeout_s=DESCRIBE_TIMEOUT_S)
        except GoStoreError:
            return []
        return cast(list[Any], reply.value)

    def local(self, container: str, key: str) -> Versioned | None:
        """The value that this node's own replica has; None if it has no replica, or has never used the container."""
        holder = self.database.catalogue.known(container)
        if holder is None:
            return None
        shard = self._shards[self.database.shard_of(holder, key)]
        if shard.replication.role == "idle":
            return None
        return Versioned.from_wire(shard.read(holder.physical, key, (), None))

    def status(self) -> dict[str, Any]:
        """``leads``, ``holds``: numbers of shards. ``unsettled``: problems that should pass. Sends no message."""
        statuses = [shard.replication.status() for shard in self._shards if shard.replication.role != "idle"]
        leads = [status.shard for status in statuses if status.role == "primary"]
        holds = [status.shard for status in statuses]
        unsettled = []
        if self._complained and self._complained == self._cls.view.epoch:
            unsettled.append("cannot know who should hold the shards: the placement raises")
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
        """``commits``, ``conflicts``: decided here as a leader since the start. ``leaderless``: shards held here."""
        return {
            "commits": sum(shard.commits for shard in self._shards),
            "conflicts": sum(shard.conflicts for shard in self._shards),
            "retries": self._router.retries,
            "leaderless": sum(
                shard.replication.role != "idle" and shard.replication.primary is None for shard in self._shards
            ),
        }

    def statistics(self) -> dict[str, int]:
        """The counters, and present figures."""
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
    """Whether the log has any record of this group. It may have had some."""
    return wal.first_index(group) <= wal.last_index(group)


def policy_of(config: NodeConfig, env: Env) -> type:
    """The class in the slot ``replication``. Raises ``PolicyError``."""
    source = config.policies.get("replication")
    if source is not None:
        return load_policy("replication", PolicySource.from_wire(source), env.python())
    return POLICIES[config.db.replication]


def _snapshot(wire: list[Any] | None) -> dict[int, int] | None:
    """Raises ``BadRequest`` unless it is [[shard, index], ...]."""
    if wire is None:
        return None
    try:
        return {int(shard): int(index) for shard, index in wire}
    except (TypeError, ValueError):
        raise BadRequest(f"snapshot = {wire!r:.100}: expected [[shard, index], ...]") from None


def _writes(wire: list[Any]) -> list[Write]:
    """Raises ``BadRequest``."""
    writes = [Write.from_wire(write) for write in wire]
    _check_writable(writes)
    return writes


def _check_not_files(container: str) -> None:
    """Raises ``BadRequest``."""
    if container in FILES:
        raise BadRequest(f"container = {container!r}: it holds the directory of all files; change files with fs")


def _check_writable(writes: Iterable[Write]) -> None:
    """Raises ``BadRequest`` for a container of the system: clients may read it, but only db itself may write there."""
    for write in writes:
        _check_not_files(write.container)
        if write.container.startswith("."):
            raise BadRequest(
                f"container = {write.container!r:.100}: names that begin with a dot belong to the system and can only "
                f"be read; a name must match {NAME.pattern}"
            )


def _wanted(packed: Any) -> Wanted:
    """Raises ``BadRequest``."""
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


def _outcome(committed: Committed | GoStoreError, repeated: bool) -> list[Any]:
    if isinstance(committed, GoStoreError):
        if repeated and isinstance(committed, RETRIED):
            committed.definite = False  # no node was reached this time; an earlier attempt may have had its effect
        return [None, committed.to_wire()]
    return [committed.to_wire(), None]
