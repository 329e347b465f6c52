"""A mixed database and file workload for a testbed, which records its operations so that they can be checked.

==============  ============================================  ====================================================
part            client operations                             property checked
==============  ============================================  ====================================================
``registers``   write, read and delete database objects,      linearizability of each key
                singly and with ``set_many`` and ``get_many``
``files``       write, read and delete files, also in         linearizability of each file
                directories that are created and removed;
                choose and change their numbers of copies;
                recursive copies of a fixed directory;
                concurrent writes, reads and moves
``cells``       transactions that read some objects, or a     strict serializability: no dependency cycle
                range, and write some of those objects;
                half of the objects are in one shard
accounts        transfers, and sums of all balances           the sum is constant, and no balance is negative
scans           scans of the accounts, and listings of the    each shows a state that existed: the same sum,
                token's places, beside a transaction          and exactly one token
token           transactions that delete and recreate a       each committed search finds exactly one token
                token, and that get or scan its two places
counters        blind additions                               each acknowledged addition is applied exactly once
pulse           one write in every shard, after healing       the time that this takes (progress)
==============  ============================================  ====================================================

Every value written to a register or file is unique, so a read identifies exactly which write it saw; a delete writes
None. Operations have a deadline. One that ends with an indefinite error, or never ends, stays open in the history.

A cell holds ``[version, attempt]``. A client that writes a cell has read it first, and increments its version. The
values therefore reveal the order of the writes, and two writes of the same version are a lost update.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from gostore.check import Access, History, Outcome, Transaction
from gostore.clusters import Testbed
from gostore.common.env_interfaces import Rng
from gostore.common.errors import Conflict, GoStoreError, NotEmpty, NotFound
from gostore.store.api.keyvalue import prefix_end
from gostore.store.api.ring_tokens import token_of
from gostore.store.client.objects import DbHandle, TransactionHandle
from gostore.store.client.operations import TASK_OBSERVERS, Operation, Proceed

REGISTERS: Final = 6
ACCOUNTS: Final = 5
BALANCE: Final = 100
CELLS: Final = ("p/0", "p/1", "p/2", "q/0", "q/1", "q/2")
CELL_RANGES: Final = ("p/", "q/")
"""The key prefixes for range reads. Each lies within one shard, so a range costs no more to read than one object."""
TOKEN_PLACES: Final = ("p/token", "q/token")
"""Exactly one of these keys exists. An absent key has no version, so the cells cannot test reads of deleted keys."""
COUNTERS: Final = 3
FILES: Final = ("f0", "f1", "f2", "f3", "d0/f", "d1/f")
"""The names of the files that clients use. A subdirectory is created and removed together with its file."""
ORIGINALS: Final = {"small": b"1:".ljust(10, b"."), "large": b"2:".ljust(20_000, b".")}
"""The files of the directory that clients copy. Each content stands for its position, counted from 1."""

WRITES_TOGETHER_MAX: Final = 4
SCANS_MAX: Final = 4

CLIENTS: Final = 4
PAUSE_S: Final = (0.01, 0.3)
"""The range, in seconds, of a client's pause between operations. Shorter pauses add load, and work for the checks."""

THINK_S: Final = (0.005, 0.15)
"""The range, in seconds, of the pause before half of the cell transactions commit, so that others can interfere."""

LAST_ATTEMPTS_MAX: Final = 8
LAST_PAUSE_S: Final = 0.5
"""The pause between attempts of the final read transactions, which are tried up to :data:`LAST_ATTEMPTS_MAX` times."""

FILE_SIZES: Final = (10, 3_000, 20_000, 90_000)
COPIES: Final = (1, 2, 3, 4, 5)
"""The numbers of copies that a file may be given. Half of the writes give none, so that the file keeps its number."""


@dataclass(slots=True)
class Counter:
    """The expected and the actual value of one counter.

    ``added`` is the sum of the acknowledged additions, and ``doubtful`` that of the additions with an unknown outcome.
    ``final`` is the value that was read at the end.
    """

    added: int = 0
    doubtful: int = 0
    final: int | None = None


@dataclass(slots=True)
class Attempt:
    """The record of one attempted transaction on the *cells*, the versioned objects that test serializability.

    ``reads`` maps each key to the (version, writing attempt) that was read, and ``writes`` to the version that was
    written. ``ranges`` lists the prefixes that were scanned. ``invoked`` and ``returned`` are positions in the
    real-time order of all invocations and returns.
    """

    number: int
    client: str
    invoked: int
    returned: int | None = None
    outcome: Outcome = Outcome.INFO
    ranges: tuple[str, ...] = ()
    reads: dict[str, tuple[int, int]] = field(default_factory=dict)
    writes: dict[str, int] = field(default_factory=dict)


class Workload:
    """Concurrent clients that run a mixed database and file workload, together with the results that they observed.

    ``registers`` and ``files`` are histories to check for linearizability. ``cells`` lists the transactions to check
    for serializability, and ``counters`` records the additions to each counter. ``sums`` counts the transactions
    that have read all bank accounts, and ``scans`` the scans outside transactions. ``wrong_sums`` describes those that
    were inconsistent, and any wrong count of tokens. ``copies`` has the numbers of copies to choose from.
    """

    def __init__(self, testbed: Testbed, rng: Rng, now: Callable[[], float], copies: Sequence[int] = COPIES) -> None:
        self._testbed = testbed
        self._numbers = copies
        self._rng = rng
        self._next = 0
        self._position = 0
        self._copies: list[str] = []
        self.registers = History("register", now=now)
        self.files = History("register", now=now)
        self.cells: list[Attempt] = []
        self.counters = {f"k{number}": Counter() for number in range(COUNTERS)}
        self.sums = 0
        self.scans = 0
        self.wrong_sums: list[str] = []
        self.transfers = 0
        self.refused = 0
        self.directories_deleted = 0
        self.copies_changed = 0
        self.file_batches = 0.0  # A call adds its share of the request that has served it.

    async def prepare(self) -> None:
        """Create the workload's containers (named key-value collections) and the initial account balances.

        Call this before injecting any fault.
        """
        db = self._testbed.db
        for container in ("registers", "accounts", "counters", "pulse"):
            await db.create_container(container)
        await db.create_container("cells", separator="/")
        await db.create_container("tokens", separator="/")
        await db.set("tokens", TOKEN_PLACES[0], True)
        for value, (name, data) in enumerate(ORIGINALS.items(), 1):
            await self.files.record("first", "write", f"tree/{name}", value, self._write_file(f"tree/{name}", data))
        async with db.transaction() as transaction:
            for number in range(ACCOUNTS):
                transaction.set("accounts", f"a{number}", BALANCE)

    async def run(self, seconds: float, clients: int = CLIENTS) -> None:
        """Run the mixed database and file workload with ``clients`` concurrent clients for ``seconds``."""
        stop_s = asyncio.get_running_loop().time() + seconds
        async with asyncio.TaskGroup() as group:
            for number in range(clients):
                group.create_task(self._client(f"c{number}", stop_s))

    async def _client(self, name: str, stop_s: float) -> None:
        loop = asyncio.get_running_loop()
        jobs: tuple[Callable[[str], Awaitable[object]], ...] = (
            *(self._write, self._write_together, self._set_many, self._read, self._read, self._get_many, self._delete),
            *(self._transfer, self._sum, self._transact, self._transact, self._count, self._chase_token),
            *(self._scan_accounts, self._list_tokens),
            *(self._store, self._store, self._load, self._load, self._remove, self._copy_tree, self._change_copies),
            self._share_requests,
        )
        while (left_s := stop_s - loop.time()) > 0:
            try:
                async with asyncio.timeout(max(left_s, 0.1)):
                    await self._rng.choice(jobs)(name)
            except GoStoreError, TimeoutError:
                self.refused += 1
            await asyncio.sleep(self._rng.uniform(*PAUSE_S))

    def _unique(self) -> int:
        self._next += 1
        return self._next

    # registers

    async def _write(self, client: str) -> None:
        key = f"r{self._rng.randrange(REGISTERS)}"
        value = self._unique()
        await self.registers.record(client, "write", key, value, self._set(key, value))

    async def _write_together(self, client: str) -> None:
        """Issue several writes at once, so that their commits are batched. Each counts as a separate client."""
        writes = [self._write(f"{client}.{number}") for number in range(self._rng.randrange(1, WRITES_TOGETHER_MAX))]
        results = await asyncio.gather(*writes, self._count(client), return_exceptions=True)
        for error in results:
            if error is not None:
                raise error

    async def _delete(self, client: str) -> None:
        key = f"r{self._rng.randrange(REGISTERS)}"
        await self.registers.record(client, "write", key, None, self._set(key, None))

    async def _set(self, key: str, value: int | None) -> None:
        if value is None:
            await self._testbed.db.delete("registers", key)
        else:
            await self._testbed.db.set("registers", key, value)

    async def _read(self, client: str) -> None:
        key = f"r{self._rng.randrange(REGISTERS)}"
        await self.registers.record(client, "read", key, None, self._testbed.db.get("registers", key))

    def _some_registers(self) -> list[str]:
        return [f"r{number}" for number in self._rng.sample(range(REGISTERS), self._rng.randrange(2, REGISTERS + 1))]

    async def _set_many(self, client: str) -> None:
        """Write several registers. An error must tell the truth about each of them."""
        values = {key: self._unique() for key in self._some_registers()}
        writes = {key: self.registers.invoke(f"{client}.{key}", "write", key, values[key]) for key in values}
        outcome: dict[str, Any] = {"written": (), "uncertain": values}  # as after a cancellation
        try:
            await self._testbed.db.set_many("registers", values)
            outcome["written"] = values
        except GoStoreError as error:
            outcome = error.details
            raise
        finally:
            for key, write in writes.items():
                if key in outcome["written"]:
                    self.registers.ok(write)
                else:
                    (self.registers.info if key in outcome["uncertain"] else self.registers.fail)(write)

    async def _get_many(self, client: str) -> None:
        keys = self._some_registers()
        reads = [self.registers.invoke(f"{client}.{key}", "read", key, None) for key in keys]
        found = await self._testbed.db.get_many("registers", keys)  # After an error, the reads stay open.
        for key, read in zip(keys, reads, strict=True):
            self.registers.ok(read, found.get(key))

    # accounts and counters

    async def _transfer(self, client: str) -> None:
        source, target = self._rng.sample(range(ACCOUNTS), 2)
        amount = self._rng.randrange(1, 20)
        async with self._testbed.db.transaction() as transaction:
            if await transaction.get("accounts", f"a{source}", default=0) >= amount:
                transaction.add("accounts", f"a{source}", -amount)
                transaction.add("accounts", f"a{target}", amount)
        self.transfers += 1

    async def _sum(self, client: str) -> None:
        async with self._testbed.db.transaction() as transaction:
            balances = [await transaction.get("accounts", f"a{number}", default=0) for number in range(ACCOUNTS)]
        # Only validated reads count: before its commit, a transaction may have seen an inconsistent state.
        self.sums += 1
        self._check_balances(client, balances)

    def _check_balances(self, reader: str, balances: list[int]) -> None:
        if sum(balances) != ACCOUNTS * BALANCE or min(balances) < 0:
            self.wrong_sums.append(f"{reader} saw the balances {balances}, whose sum is {sum(balances)}")

    async def _count(self, client: str) -> None:
        name = self._rng.choice(list(self.counters))
        amount = self._rng.randrange(1, 10)
        counter = self.counters[name]
        counter.doubtful += amount
        try:
            await self._testbed.db.add("counters", name, amount)
        except GoStoreError as error:
            counter.doubtful -= amount if error.definite else 0
            raise
        counter.doubtful -= amount
        counter.added += amount

    # scans

    async def _scan_accounts(self, client: str) -> None:
        async def scan() -> None:
            self._check_balances(f"a scan of {client}", [one for _, one in await self._testbed.db.scan("accounts")])

        await self._scan_beside(scan, self._transfer(client))

    async def _list_tokens(self, client: str) -> None:
        async def scan() -> None:
            if len(places := [key async for key in self._testbed.db.keys("tokens")]) != 1:
                self.wrong_sums.append(f"a scan of {client} found the tokens {places}, but there is one")

        await self._scan_beside(scan, self._move_token(*self._rng.sample(TOKEN_PLACES, 2)))

    async def _scan_beside(self, scan: Callable[[], Awaitable[None]], writing: Awaitable[None]) -> None:
        """Scan while a transaction is in progress, at most :data:`SCANS_MAX` times, so that a scan meets its commit."""
        write = asyncio.ensure_future(writing)

        async def keep_scanning() -> None:
            for _ in range(SCANS_MAX):
                await scan()
                self.scans += 1
                if write.done():
                    return

        for error in await asyncio.gather(write, keep_scanning(), return_exceptions=True):
            if error is not None:
                raise error

    # the token

    async def _chase_token(self, client: str) -> None:
        """Search for the token while it moves to the place already searched, and commit while it moves back."""
        first, second = self._rng.sample(TOKEN_PLACES, 2)
        await self._move_token(first, second)
        search = self._testbed.db.transaction()
        await search.get("accounts", f"none{self._unique()}")  # The first read chooses the coordinator: vary it.
        found = await self._tokens_at(search, first)
        await self._move_token(second, first)
        found += await self._tokens_at(search, second)
        moving = self._move_token(first, second)
        for result in await asyncio.gather(self._commit_search(client, search, found), moving, return_exceptions=True):
            if result is not None and not isinstance(result, Conflict):  # The search is expected to conflict.
                raise result

    async def _find_token(self, client: str) -> None:
        search = self._testbed.db.transaction()
        await self._commit_search(client, search, sum([await self._tokens_at(search, key) for key in TOKEN_PLACES]))

    async def _commit_search(self, client: str, search: TransactionHandle, found: int) -> None:
        await search.commit()
        if found != 1:
            self.wrong_sums.append(f"{client} found {found} tokens in a transaction that committed, but there is one")

    async def _tokens_at(self, search: TransactionHandle, key: str) -> int:
        if self._rng.random() < 0.5:
            return len(await search.scan("tokens", key))
        return int(await search.get("tokens", key, default=False))

    async def _move_token(self, source: str, target: str) -> None:
        async with self._testbed.db.transaction() as transaction:
            transaction.delete("tokens", source)
            transaction.set("tokens", target, True)

    # cells

    async def _transact(self, client: str) -> None:
        keys = self._rng.sample(CELLS, self._rng.randrange(2, 4))
        written = keys[: self._rng.randrange(len(keys) + 1)]
        ranges = (self._rng.choice(CELL_RANGES),) if self._rng.random() < 0.4 else ()
        await self._attempt(client, keys, written, ranges)

    async def _attempt(self, client: str, keys: list[str], written: list[str], ranges: tuple[str, ...]) -> None:
        attempt = Attempt(len(self.cells), client, self._tick(), ranges=ranges)
        self.cells.append(attempt)
        try:
            async with self._testbed.db.transaction() as transaction:
                await self._read_cells(transaction, attempt, keys)
                if self._rng.random() < 0.5:
                    await asyncio.sleep(self._rng.uniform(*THINK_S))
                for key in written:
                    attempt.writes[key] = attempt.reads[key][0] + 1
                    transaction.set("cells", key, [attempt.writes[key], attempt.number])
            attempt.outcome = Outcome.OK
        except GoStoreError as error:
            attempt.outcome = Outcome.FAIL if error.definite else Outcome.INFO
            raise
        finally:
            attempt.returned = self._tick()

    async def _read_cells(self, transaction: TransactionHandle, attempt: Attempt, keys: list[str]) -> None:
        for prefix in attempt.ranges:
            for key, (version, writer) in await transaction.scan("cells", prefix):
                attempt.reads[key] = version, writer
        for key in keys:
            version, writer = await transaction.get("cells", key, default=(0, -1))
            attempt.reads[key] = version, writer

    def _tick(self) -> int:
        self._position += 1
        return self._position

    def transactions(self) -> list[Transaction]:
        """Return the workload's recorded transactions in the form that :func:`~gostore.check.check_serializable` takes.

        Each value identifies its writer, so it is known whether anyone read the effect of an attempt. An attempt with
        an unknown outcome counts only if its effect was read. A failed attempt whose effect was read anyway is included
        with its writes, as aborted.
        """
        observed_writers = {writer: None for attempt in self.cells for _, writer in attempt.reads.values()}
        return [self._as_transaction(attempt, attempt.number in observed_writers) for attempt in self.cells]

    @staticmethod
    def _as_transaction(attempt: Attempt, seen: bool) -> Transaction:
        counts = attempt.outcome is Outcome.OK or seen
        return Transaction(
            f"T{attempt.number} of {attempt.client}",
            tuple(Access(key, version) for key, (version, _) in attempt.reads.items()) if counts else (),
            tuple(Access(key, version) for key, version in attempt.writes.items()) if counts else (),
            ranges=tuple((prefix, prefix_end(prefix)) for prefix in attempt.ranges) if counts else (),
            outcome=attempt.outcome,
            invoked=attempt.invoked,
            returned=attempt.returned if attempt.outcome is Outcome.OK else None,
        )

    # files

    async def _store(self, client: str, name: str = "", replicas: int | None = None) -> int:
        name = name or self._rng.choice(FILES)
        value = self._unique()
        data = f"{value}:".encode().ljust(self._rng.choice(FILE_SIZES), b".")
        replicas = replicas or (self._rng.choice(self._numbers) if self._rng.random() < 0.5 else None)
        await self.files.record(client, "write", name, value, self._write_file(name, data, replicas))
        return value

    async def _share_requests(self, client: str) -> None:
        """Write, read or replace the files of one directory at once, so that the calls form batches."""

        async def count(operation: Operation, proceed: Proceed) -> Any:
            result = await proceed()
            self.file_batches += (operation.batch_size > 1) / operation.batch_size
            return result

        async def run(name: str) -> None:
            TASK_OBSERVERS.set((*TASK_OBSERVERS.get(), count))
            await job(f"{client}.{name}", name)

        # A batch declines a file that has its own number of copies, unless the write gives one.
        overwrite = partial(self._store, replicas=self._rng.choice(self._numbers))
        jobs: list[Callable[[str, str], Awaitable[object]]] = [overwrite, self._load, self._replace]
        job = self._rng.choice(jobs)
        for error in await asyncio.gather(*(run(name) for name in FILES if "/" not in name), return_exceptions=True):
            if error is not None:
                raise error

    async def _replace(self, client: str, name: str) -> None:
        """Write a new file, and move it over the file ``name``."""
        draft = f"drafts/{self._unique()}"
        self._copies.append(draft)
        value = await self._store(client, draft)
        writes = self.files.invoke(client, "write", name, value), self.files.invoke(f"{client}.", "write", draft, None)
        await self._testbed.fs.move(
            f"/load/{draft}", f"/load/{name}", overwrite=True
        )  # After an error, they stay open.
        for write in writes:
            self.files.ok(write)

    async def _write_file(self, name: str, data: bytes, replicas: int | None = None) -> None:
        await self._testbed.fs.write(f"/load/{name}", data, replicas=replicas)

    async def _change_copies(self, client: str) -> None:
        """Change a file's number of copies. Its content stays, so the history has no such operation."""
        with suppress(NotFound):
            await self._testbed.fs.update(f"/load/{self._rng.choice(FILES)}", replicas=self._rng.choice(self._numbers))
            self.copies_changed += 1

    async def delete_lost(self, path: str) -> None:
        """Delete a file that faults have destroyed, as an operator would."""
        name = path.removeprefix("/load/")
        await self.files.record("operator", "write", name, None, self._delete_file(name))

    async def _load(self, client: str, name: str = "") -> None:
        name = name or self._rng.choice(FILES)
        await self.files.record(client, "read", name, None, self._read_file(name))

    async def _read_file(self, name: str) -> int | None:
        try:
            data = await self._testbed.fs.read(f"/load/{name}")
        except NotFound:
            return None
        value, _, rest = data.partition(b":")
        # Anything but a whole written file counts as a value that was never written.
        return int(value) if value.isdigit() and len(data) in FILE_SIZES and not rest.strip(b".") else -1

    async def _copy_tree(self, client: str) -> None:
        """Copy a directory, whose files travel as one batch. The final phase reads the copies."""
        target = f"copy{self._unique()}"
        names = [f"{target}/{name}" for name in ORIGINALS]
        self._copies += names
        writes = [self.files.invoke(f"{client}.{value}", "write", name, value) for value, name in enumerate(names, 1)]
        await self._testbed.fs.copy("/load/tree", f"/load/{target}", recursive=True)  # After an error, they stay open.
        for write in writes:
            self.files.ok(write)

    async def _remove(self, client: str) -> None:
        name = self._rng.choice(FILES)
        await self.files.record(client, "write", name, None, self._delete_file(name))
        directory, slash, _ = name.partition("/")
        if slash:
            try:
                await self._testbed.fs.delete(f"/load/{directory}")
                self.directories_deleted += 1
            except NotEmpty, NotFound:
                pass  # another client has refilled or removed the directory first

    async def _delete_file(self, name: str) -> None:
        try:
            await self._testbed.fs.delete(f"/load/{name}")
        except NotFound:
            pass  # the file was absent at some point during this call, so the delete is linearizable

    # the final phase

    async def progress(self) -> None:
        """Write one key in every shard, and return when all writes are acknowledged. Write errors propagate."""
        status = await self._testbed.call(next(iter(self._testbed.nodes)), "admin", "status")
        await write_to_every_shard(self._testbed.db, status["shard_count"])

    async def read_all(self) -> None:
        """Read every object and file on the idle cluster, as the last operations of each history. Errors propagate."""
        db = self._testbed.db
        for number in range(REGISTERS):
            await self.registers.record("last", "read", f"r{number}", None, db.get("registers", f"r{number}"))
        for name in (*FILES, *self._copies):
            await self.files.record("last", "read", name, None, self._read_file(name))
        for name, counter in self.counters.items():
            counter.final = await db.get("counters", name, default=0)
        await self._insist(lambda: self._attempt("last", list(CELLS), [], CELL_RANGES))
        await self._insist(lambda: self._sum("last"))
        await self._insist(lambda: self._find_token("last"))

    async def _insist(self, transaction: Callable[[], Awaitable[None]]) -> None:
        """Run ``transaction``, retrying a few times after a conflict, and raise the last conflict if all attempts fail.

        It is used when no other client is active, so conflicts must cease.
        """
        for attempt in range(1, LAST_ATTEMPTS_MAX + 1):
            try:
                await transaction()
                return
            except Conflict:
                if attempt == LAST_ATTEMPTS_MAX:
                    raise
            await asyncio.sleep(LAST_PAUSE_S)


async def write_to_every_shard(db: DbHandle, shards: int) -> None:
    """Write one key of a prepared :class:`Workload` in each shard. Write errors propagate, as an exception group."""
    keys: dict[int, str] = {}
    number = 0
    while len(keys) < shards:
        keys.setdefault(token_of(f"{number}".encode()) * shards >> 64, f"{number}")
        number += 1
    async with asyncio.TaskGroup() as group:
        for key in keys.values():
            group.create_task(db.set("pulse", key, 1))


def describe(workload: Workload) -> dict[str, Any]:
    """Return counts of the workload's operations, because a run that did nothing proves nothing."""
    return {
        "operations": len(workload.registers) + len(workload.files),
        "transactions": sum(attempt.outcome is Outcome.OK for attempt in workload.cells),
        "transfers": workload.transfers,
        "sums": workload.sums,
        "scans": workload.scans,
        "copies_changed": workload.copies_changed,
        "file_batches": round(workload.file_batches),
        "refused": workload.refused,
    }
