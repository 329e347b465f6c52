"""Serves a client's batch of single writes or reads for the shards that this node leads, without a task for each shard.

A batch is answered as a whole, so nothing in it may wait for a lock, a gate or another node. Such an operation is
*declined*, and the client sends it again in an ordinary request.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from itertools import chain
from typing import Any, Final, cast

from gostore.common.errors import Conflict, GoStoreError, NotFound, Unavailable
from gostore.store.api.keyvalue import OPERATIONS, path_from_wire
from gostore.store.api.values import check_path, pack, unpack
from gostore.store.comm import wire
from gostore.store.db.catalogue import FILES
from gostore.store.db.commands import Commit
from gostore.store.db.database import Database
from gostore.store.db.mvcc import ABSENT
from gostore.store.db.outcomes import Each, Failed, Outcome, unwrap_outcome
from gostore.store.db.raft import RaftReplication
from gostore.store.db.router import RETRIED
from gostore.store.db.shard import Shard
from gostore.store.db.shard_commits import TOGETHER_MAX
from gostore.store.db.transaction_validation import Place

VALUES_SIZE_BYTES_MAX: Final = 64 * 1024
"""The largest size of the values in a batch or its reply. Larger values gain nothing from a batch."""


_Entry = dict[Place, tuple[int, Commit]]
"""The commits of one log entry, each with its position in the batch, by the object that it writes."""

_Reads = dict[str, list[int]]
"""The positions of one shard's reads in a batch, by the internal name of their container."""


async def commit_as_leader(
    database: Database, shards: Sequence[Shard], items: list[Any], repeated: bool, deadline_s: float
) -> list[Any]:
    """Commit serialized single writes, and return ``[[shard, version]]`` or the error of each.

    A declined write gets ``Unavailable``. So does an invalid one, so that an ordinary request reports its error.
    """
    answers: list[Any] = [Unavailable("the shard has another leader, or is locked; try again")] * len(items)
    if asyncio.get_running_loop().time() >= deadline_s:  # As in the router: a retry may have been served elsewhere.
        return answers
    proposals = []
    for number, entries in _gather_entries(database, shards, items, repeated).items():
        group = cast(RaftReplication, shards[number].replication)._group
        if shards[number].committer.takes_commits_now:
            with suppress(GoStoreError):  # The remaining entries were not proposed.
                for entry in entries:
                    positions, commits = zip(*entry.values(), strict=True)
                    command = shards[number].pack_commits(commits)
                    proposals.append((number, positions, group.submit(command, deadline_s)))
    for number, positions, applied in proposals:
        try:
            each: Each = await applied
        except GoStoreError as error:
            each = Each([Failed.of(error)] * len(positions))
        previous = answer = None
        for position, outcome in zip(positions, each.outcomes, strict=True):
            if outcome is not previous:  # Usually, all outcomes of an entry are one object.
                previous = outcome
                answer = _answer(number, outcome)
            answers[position] = answer
    return answers


def _gather_entries(
    database: Database, shards: Sequence[Shard], items: list[Any], repeated: bool
) -> dict[int, list[_Entry]]:
    """Sort the valid, unlocked writes into log entries by shard, by the rule of ``split_conflicting_commits``."""
    by_shard: dict[int, list[_Entry]] = defaultdict(lambda: [{}])
    may_delay: dict[int, bool] = {}
    size_bytes_max = min(database._config.value_size_bytes_max, VALUES_SIZE_BYTES_MAX)
    for position, item in enumerate(items):
        try:
            reads, ((operation, container, key, path, value),), (client, sequence, settled) = wire.unpack(item)
            if path != []:
                check_path(path_from_wire(path))
            operand = pack(value, size_bytes_max)
        except GoStoreError, wire.ProtocolError, TypeError, ValueError:
            continue
        place = database.find_place((container, key))
        if place is None or reads != [] or operation not in OPERATIONS or container in FILES or container[0] == ".":
            continue
        if not (client and type(client) is str and type(sequence) is type(settled) is int and sequence >= settled >= 0):
            continue
        number, physical, _ = place
        request = [client, sequence, repeated, settled]
        if repeated or shards[number].machine.evicted.highest:
            try:
                request = shards[number].vetted(request)
            except Unavailable:
                continue
        commit = Commit(request, reads, [[operation, physical, key, path, operand]])
        if number not in may_delay:
            may_delay[number] = shards[number].committer.may_delay_commits
        if may_delay[number] and shards[number].committer.delays(commit):
            continue
        entries = by_shard[number]
        if (physical, key) in entries[-1] or len(entries[-1]) >= TOGETHER_MAX:
            entries.append({})
        entries[-1][physical, key] = (position, commit)
    return by_shard


def _answer(shard: int, outcome: Outcome) -> Any:
    try:
        return [[shard, unwrap_outcome(outcome)]]
    except (NotFound, *RETRIED) as error:  # An ordinary request finds the new container or the new leader.
        return Unavailable(error.message, definite=error.definite)
    except GoStoreError as error:
        return error


async def read_as_leader(database: Database, shards: Sequence[Shard], items: list[Any], deadline_s: float) -> list[Any]:
    """Read each [container, key] linearizably, as :meth:`.ShardReader.read` returns it.

    A third field is the log index of the snapshot to read.

    A declined read gets None, or the name of another leader. A read that would fail is declined too, so
    that an ordinary request reports the error.
    """
    by_shard: dict[int, _Reads] = defaultdict(lambda: defaultdict(list))
    for position, place in enumerate(map(database.find_place, items)):
        if place is not None:
            number, container, _ = place
            by_shard[number][container].append(position)
    answers: list[Any] = [None] * len(items)
    barriers = {}
    for number, reads in by_shard.items():
        replication = cast(RaftReplication, shards[number].replication)
        if replication.role == "primary":
            try:
                barriers[number] = replication._group.begin_read(deadline_s)
            except GoStoreError:
                continue
        else:
            for position in chain(*reads.values()):
                answers[position] = replication.primary
    room_bytes = VALUES_SIZE_BYTES_MAX
    for number, barrier in barriers.items():
        try:
            await barrier
        except GoStoreError:
            continue
        room_bytes = _read_applied(shards[number], items, by_shard[number], answers, room_bytes)
    return answers


def _read_applied(shard: Shard, items: list[Any], reads: _Reads, answers: list[Any], room_bytes: int) -> int:
    """Fill in the ``answers`` of the unlocked objects that fit into ``room_bytes``, and return the remaining room."""
    machine = shard.machine
    locked = machine.locks.exclusive
    number = shard.number
    applied = machine.applied
    for container, positions in reads.items():
        if machine.is_dropped(container):
            continue
        current = machine.store.objects_of(container).get
        for position in positions:
            _, key, *snapshot = items[position]
            if locked and (container, key) in locked:
                continue
            match snapshot:
                case []:
                    index = applied
                    version, packed = current(key, ABSENT)
                case [int(index)] if index <= applied:
                    try:
                        version, packed = machine.store.read(container, key, index) or ABSENT
                    except Conflict:
                        continue
                case _:
                    continue
            if packed is None:
                answers[position] = (None, 0, False, number, index)
            elif len(packed) <= room_bytes:
                room_bytes -= len(packed)
                answers[position] = (unpack(packed), version, True, number, index)
    return room_bytes
