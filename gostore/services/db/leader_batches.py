"""Serves a client's batch of commits or reads for the shards that this node leads, without a task for each shard.

A batch is answered as a whole, so nothing in it may wait for a lock, a backup or another node. Such an operation is
*declined*, and the client sends it again in an ordinary request.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any, Final, cast

from gostore.core.errors import GoStoreError, NotFound, Unavailable
from gostore.core.keyvalue import CommitResult
from gostore.services.db.database import Database, Wanted
from gostore.services.db.raft import RaftReplication
from gostore.services.db.router import RETRIED
from gostore.services.db.shard import Shard, split_conflicting_commits, unwrap_outcome
from gostore.services.db.state_machine import pack_command

READS_SIZE_BYTES_MAX: Final = 64 * 1024
"""The largest size of the values in the reply to one batch of reads. Larger values gain nothing from a batch."""


async def commit_as_leader(
    database: Database, shards: Sequence[Shard], wanted: Sequence[Wanted], repeated: bool, deadline_s: float
) -> list[CommitResult | GoStoreError]:
    """Commit transactions like :meth:`.Database.commit_all`. A declined one gets ``Unavailable``."""
    answers: dict[int, CommitResult | GoStoreError] = {}
    batches, _ = await database._batch_by_shard(wanted, answers)
    if asyncio.get_running_loop().time() >= deadline_s:  # As in the router: a retry may have been served elsewhere.
        batches = {}
    proposals = []
    for number, items in batches.items():
        shard = shards[number]
        if not shard.takes_commits_now:
            continue
        commits = {}
        for position, request, reads, writes in items:
            commit = [database._request_for_log(request, repeated), reads, writes]
            if writes and not shard._should_wait(*commit):
                commits[position] = commit
        positions = iter(commits)
        for entry in split_conflicting_commits(list(commits.values())):
            try:
                applied = cast(RaftReplication, shard.replication).submit(pack_command(["commits", entry]), deadline_s)
            except GoStoreError:  # It was not proposed.
                break
            proposals.append((number, [next(positions) for _ in entry], applied))
    for number, entry_positions, applied in proposals:
        try:
            _, outcomes = await applied
        except GoStoreError as error:
            outcomes = [["failed", error.to_wire()]] * len(entry_positions)
        for position, outcome in zip(entry_positions, outcomes, strict=True):
            try:
                answers[position] = CommitResult({number: unwrap_outcome(outcome)})
            except (NotFound, *RETRIED) as error:  # An ordinary request finds the new container or the new leader.
                answers[position] = Unavailable(error.message, definite=error.definite)
            except GoStoreError as error:
                answers[position] = error
    return [
        answers.get(position) or Unavailable("the shard has another leader, or is locked; try again")
        for position in range(len(wanted))
    ]


async def read_as_leader(database: Database, shards: Sequence[Shard], items: list[Any], deadline_s: float) -> list[Any]:
    """Read each [container, key] linearizably, as :meth:`.Shard.read` returns it.

    A declined read gets None, or the name of another leader. A read that would fail is declined too, so
    that an ordinary request reports the error.
    """
    by_shard: dict[int, list[tuple[int, str, str]]] = {}
    for position, item in enumerate(items):
        if (place := database.find_place(item)) is not None:
            number, container, key = place
            by_shard.setdefault(number, []).append((position, container, key))
    answers: list[Any] = [None] * len(items)
    barriers = {}
    for number, reads in by_shard.items():
        replication = cast(RaftReplication, shards[number].replication)
        if replication.role == "primary":
            try:
                barriers[number] = replication.begin_read(deadline_s)
            except GoStoreError:
                continue
        else:
            for position, _, _ in reads:
                answers[position] = replication.primary
    room_bytes = READS_SIZE_BYTES_MAX
    for number, barrier in barriers.items():
        shard = shards[number]
        try:
            await barrier
            for position, container, key in by_shard[number]:
                stored = shard.machine.store.current(container, key)
                size_bytes = 0 if stored is None else len(stored.packed)
                if size_bytes <= room_bytes and not shard.machine.locks.against_read(container, key):
                    room_bytes -= size_bytes
                    answers[position] = shard.read(container, key, (), None)
        except GoStoreError:
            continue
    return answers
