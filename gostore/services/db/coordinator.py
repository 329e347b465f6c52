"""Two-phase commit for cross-shard transactions, at the leaders of the coordinating and the participating shards.

The *driver* is the task that runs one transaction. It logs ``begin`` in its own shard, which validates and locks there.
It then has the other shards log ``prepare`` concurrently, logs the decision, and sends it to them. The caller gets its
reply as soon as the decision is committed and executed, or at its deadline.

The protocol uses presumed abort (Mohan, Lindsay and Obermarck, "Transaction management in the R* distributed database
management system", TODS 1986). A commit decision is resent until every shard has executed it, and is forgotten only
then. An abort decision is sent once and forgotten immediately. A participant that missed it asks the coordinator, and a
transaction that its coordinator does not know was aborted. Without this rule, a shard that has lost its quorum, and so
causes aborts, would make aborted transactions pile up at every coordinator that involves it.

If a leader fails during the protocol:

* the coordinator's leader, before the decision: its successor finds a pending transaction without a driver and logs an
  abort. A driver that was only slow finds this decision in the log and follows it;
* the coordinator's leader, after the decision: its successor continues to send the decision;
* a participant's leader: the locks are part of the replicated state, so its successor has them. A shard whose
  transaction stays prepared for :data:`IN_DOUBT_S` asks the coordinator. The reply comes from an entry in the
  coordinator's log, never from the memory of a node that may have been deposed.
"""

from __future__ import annotations

import asyncio
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from itertools import islice
from typing import TYPE_CHECKING, Any, Final

from gostore.core.errors import GoStoreError, Timeout, TooLarge, Unavailable
from gostore.env import Env
from gostore.services.db.replication import gather_tasks
from gostore.services.db.state_machine import Outcome

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from gostore.services.db.shard import Shard, Shards

PREPARE_TIMEOUT_S: Final = 3.0
PREPARE_ELECTIONS: Final = 2.0
"""The timeout of the prepare phase, as a number of election timeouts, which are longer on a busy machine.

A transaction is aborted if it is not prepared on all shards within this time or :data:`PREPARE_TIMEOUT_S`, whichever is
longer. A client with a shorter deadline can retry successfully, because the first attempt continues.
"""

DECIDE_TIMEOUT_S: Final = 5.0
"""The timeout in seconds of one attempt to log a decision or to send it to a participant."""

IN_DOUBT_S: Final = 1.0
"""The interval in seconds at which a prepared participant asks for the decision. The driver needs time to decide."""

DOUBTS_ASKED_MAX: Final = 128
"""The maximum concurrent queries about in-doubt transactions to one coordinator. Others wait for the next round."""

PAUSE_S: Final = (0.05, 1.0)
"""The initial and maximum pause in seconds between attempts to send or forget a decision (exponential backoff)."""

COORDINATED_MAX: Final = 1024
"""The maximum unfinished transactions that one shard coordinates. Further ones fail as unavailable."""

TELLERS_MAX: Final = 32
"""The maximum tasks that send decisions to one participant shard. An unresponsive shard gets only one."""

LATE_MAX: Final = 1024
"""The maximum requests that a shard remembers as aborted by a timeout rather than by a conflict."""

FORGOTTEN_MAX: Final = 64
"""The maximum finished transactions that are forgotten in one batch. Others wait for the next round."""


@dataclass(slots=True)
class CommitNotification:
    """The progress of sending a commit decision to the participants, which is the second phase of two-phase commit.

    ``left`` holds the shards that have not acknowledged it, and ``versions`` the versions that the others wrote.
    ``ended`` is set when callers need not wait for more versions.
    """

    left: set[int]
    versions: dict[int, int] = field(default_factory=dict)
    ended: asyncio.Event = field(default_factory=asyncio.Event)


class Coordinator:
    """The two-phase commit logic of one shard replica: coordinates transactions and resolves those in doubt."""

    def __init__(
        self, env: Env, shard: Shard, shards: Shards, election_timeout_s: Callable[[], float] = lambda: 0.0
    ) -> None:
        self._election_timeout_s = election_timeout_s
        self._env = env
        self._shard = shard
        self._shards = shards
        self._beginning = 0  # The number of transactions whose ``begin`` may not be applied yet.
        self._driven: dict[str, None] = {}
        self._telling: dict[str, CommitNotification] = {}
        self._untold: defaultdict[int, dict[str, bool]] = defaultdict(dict)
        """The decisions that remain to be sent, as shard -> transaction -> whether it was committed."""
        self._tellers: Counter[int] = Counter()
        self._silent: set[int] = set()  # shards that did not answer the latest decision
        self._ended: dict[str, None] = {}  # transactions to forget
        self._forgetting = False
        self._decided: dict[str, asyncio.Event] = {}
        self._asking = False
        self._late: dict[tuple[Any, Any], None] = {}
        self._resolving: dict[str, int] = {}  # transaction in doubt -> shard of its coordinator

    # Driving a transaction

    async def coordinate(self, request: Any, parts: list[Any], deadline_s: float) -> list[Any]:
        """Commit a cross-shard transaction. ``parts`` is a list of [shard, reads, writes], starting with this shard.

        Returns the outcome and [[shard, version], ...], which omits shards that did not execute the decision in time.
        """
        self._check_capacity(request)
        self._beginning += 1
        # Run it as a task of the node, so that it continues after the caller's deadline.
        task = self._env.tasks.start(
            self._drive(request, parts, deadline_s), name=f"db-transaction-{self._shard.number}"
        )
        try:
            async with asyncio.timeout_at(deadline_s):
                result: list[Any] | GoStoreError = await asyncio.shield(task)
        except TimeoutError:
            raise Timeout("the transaction was not decided in time: repeat it with its request id") from None
        if isinstance(result, GoStoreError):
            raise result
        return result

    def _check_capacity(self, request: Any) -> None:
        """Apply backpressure: raise ``Unavailable`` if this shard coordinates too many unfinished transactions.

        The check is made here and not when ``begin`` is applied, because a replica of another release, or one that
        replays an old log, would apply the same entry differently. The bound still holds, because only the task that
        runs a transaction decides to commit.
        """
        if self._beginning + len(self._shard.machine.coordinated) < COORDINATED_MAX or not self._serves():
            return
        if request is not None and self._shard.machine.outcome_of(request[0], request[1]) is not None:
            return  # A duplicate request begins nothing, and needs its outcome.
        raise Unavailable(
            f"shard {self._shard.number} coordinates {COORDINATED_MAX} transactions that have not ended on all shards: "
            "try again later; if this does not help, restart the nodes of shards without a majority"
        )

    async def _drive(self, request: Any, parts: list[Any], deadline_s: float) -> list[Any] | GoStoreError:
        try:
            return await self._run(request, parts, deadline_s)
        except GoStoreError as error:
            return error

    async def _run(self, request: Any, parts: list[Any], deadline_s: float) -> list[Any]:
        (_, reads, writes), *others = parts
        shards = [part[0] for part in others]
        generation = self._shard.replication.status().generation
        command = ["begin", request, reads, writes, shards, generation]
        try:
            # Wait past the caller's deadline: a transaction that begins without its driver would be aborted.
            outcome = await self._shard.propose(command, max(deadline_s, self._prepare_deadline_s()))
        finally:
            self._beginning -= 1
        if outcome[0] == "pending":
            return [self._reason(request, await self._await_outcome(request, outcome[1], deadline_s)), []]
        outcome = self._reason(request, outcome)
        if outcome[0] != "begun":
            return [outcome, [[self._shard.number, outcome[1]]] if outcome[0] == "ok" else []]
        transaction = outcome[1]
        self._driven[transaction] = None
        try:
            refused = await self._prepare_all(transaction, others)
            if refused is not None and refused[0] == "error" and request is not None:
                self._remember_late(request)
            decide = ["decide", transaction, refused is None]
            decided = await self._shard.propose(decide, self._now() + DECIDE_TIMEOUT_S)
        finally:
            del self._driven[transaction]
            notification = self._finish(transaction)
        if not decided[1]:
            return [refused or ["conflict", "", "", "was aborted when its coordinator changed", False], []]
        versions = [[self._shard.number, decided[2]]]
        if notification is not None:
            try:
                async with asyncio.timeout_at(deadline_s):
                    await notification.ended.wait()
            except TimeoutError:
                pass
            versions += map(list, notification.versions.items())
        return [["ok", decided[2]], versions]

    def _reason(self, request: Any, outcome: Outcome) -> Outcome:
        """Return a transaction's outcome, with a timeout as the reason if it aborted because a shard prepared too late.

        The log records such an abort only as a conflict.
        """
        if outcome[0] != "conflict" or request is None or (request[0], request[1]) not in self._late:
            return outcome
        return ["conflict", "", "", "was not prepared by all shards in time, and had no effect", False]

    def _remember_late(self, request: Any) -> None:
        if len(self._late) >= LATE_MAX:
            del self._late[next(iter(self._late))]
        self._late[request[0], request[1]] = None

    def _prepare_deadline_s(self) -> float:
        return self._now() + max(PREPARE_TIMEOUT_S, PREPARE_ELECTIONS * self._election_timeout_s())

    async def _prepare_all(self, transaction: str, others: list[Any]) -> Outcome | None:
        """Send ``prepare`` to all participants concurrently. Return the first "no" vote, or None if all voted yes."""
        until_s = self._prepare_deadline_s()
        votes = await gather_tasks(
            self._env,
            f"db-prepare-{self._shard.number}",
            (self._prepare(transaction, part, until_s) for part in others),
        )
        return next((vote for vote in votes if vote[0] != "ok"), None)

    async def _prepare(self, transaction: str, part: list[Any], deadline_s: float) -> Outcome:
        shard, reads, writes = part
        try:
            args = [transaction, self._shard.number, reads, writes]
            vote: Outcome = await self._shards.call(shard, "prepare", args, deadline_s)
        except GoStoreError as error:
            # The decision will be to abort, whether or not that shard has prepared. Keep TooLarge: a retry cannot help.
            code = error.code if isinstance(error, TooLarge) else Unavailable.code
            return ["error", code, f"shard {shard} did not prepare: {error.message}"]
        return vote

    async def _await_outcome(self, request: Any, transaction: str, deadline_s: float) -> Outcome:
        """Wait for the outcome of a duplicate request, whose transaction is already in the log and is being run by
        another task.
        """
        client, sequence, *_ = request
        while (outcome := self._shard.machine.outcome_of(client, sequence)) is not None and outcome[0] == "pending":
            decided = self._decided.setdefault(transaction, asyncio.Event())
            try:
                async with asyncio.timeout_at(deadline_s):
                    await decided.wait()
            except TimeoutError:
                raise Timeout("the transaction is not decided yet: repeat it with its request id") from None
        return outcome or ["forgotten"]

    # Deciding

    def notice(self, what: str, transaction: Any, outcome: Outcome) -> None:
        """React to a two-phase commit entry of the kind ``what`` that this shard has just applied.

        A decision wakes its waiters, and is sent to the participants if no task runs the transaction. A newly prepared
        transaction is watched in case it stays in doubt.
        """
        if what == "decide":
            event = self._decided.pop(transaction, None)
            if event is not None:
                event.set()
            if transaction not in self._driven and self._serves():
                self._finish(transaction)  # Its driver has stopped waiting, and no other request may come.
        elif outcome[0] in ("ok", "begun"):
            self._watch_doubts()

    def serving(self) -> None:
        """Finish the cross-shard transactions left by an earlier leader or term, after this node became the shard's
        leader.
        """
        coordinated = self._shard.machine.coordinated
        for transaction in [name for name in self._telling if name not in coordinated]:
            self._telling.pop(transaction).ended.set()
        for transaction, notification in self._telling.items():
            self._tell_soon(transaction, notification.left, commit=True)
        self._start_forgetting()
        for transaction, entry in coordinated.items():
            if entry.committed is not None:
                self._recovered(transaction, entry.committed)
                self._finish(transaction)
            elif transaction not in self._driven:
                self._env.tasks.start(self._abandon(transaction), name=f"db-abort-{self._shard.number}")
        self._watch_doubts()

    async def _abandon(self, transaction: str) -> None:
        """Abort a cross-shard transaction that no task is running any more."""
        try:
            await self._decide_undriven(transaction, self._now() + DECIDE_TIMEOUT_S)
        except GoStoreError as error:
            self._env.log.info("transaction %s is still pending: %s", transaction, error.message)
            return  # The next leader retries. Until then, a participant in doubt may ask.
        if self._serves():
            self._finish(transaction)

    async def _decide_undriven(self, transaction: str, deadline_s: float) -> Outcome:
        """Abort a cross-shard transaction that no task is running, unless it is already decided, and return the
        decision that is in force.
        """
        entry = self._shard.machine.coordinated.get(transaction)
        pending = entry is not None and entry.committed is None
        outcome = await self._shard.propose(["decide", transaction, False], deadline_s)
        if pending:
            self._recovered(transaction, outcome[1])
        return outcome

    def _recovered(self, transaction: str, committed: bool) -> None:
        self._env.events.publish(
            "transaction_recovered",
            shard=self._shard.number,
            transaction=transaction,
            outcome="commit" if committed else "abort",
        )

    # Sending and forgetting decisions

    def _serves(self) -> bool:
        return self._shard.replication.role == "primary"

    def _finish(self, transaction: str) -> CommitNotification | None:
        """Start sending a two-phase commit decision to the participating shards.

        The transaction's record is deleted at once after an abort, and after a commit when all shards have executed it.
        Returns the progress of sending a commit, or None if there is nothing to wait for.
        """
        entry = self._shard.machine.coordinated.get(transaction)
        if entry is None or entry.committed is None or transaction in self._ended:
            return None
        notification = self._telling.get(transaction)
        if notification is not None:
            return notification
        if entry.committed and entry.shards:
            notification = self._telling[transaction] = CommitNotification(set(entry.shards))
        else:
            self._forget(transaction)
        self._tell_soon(transaction, entry.shards, commit=entry.committed)
        return notification

    def _tell_soon(self, transaction: str, shards: Iterable[int], *, commit: bool) -> None:
        for shard in shards:
            self._untold[shard][transaction] = commit
            self._start_tellers(shard, 1)

    def _start_tellers(self, shard: int, wanted: int) -> None:
        most = 1 if shard in self._silent else TELLERS_MAX
        for _ in range(min(wanted, most - self._tellers[shard])):
            self._tellers[shard] += 1
            self._env.tasks.start(self._tell_shard(shard), name=f"db-decide-{self._shard.number}")

    async def _tell_shard(self, shard: int) -> None:
        """Send the queued two-phase commit decisions to one shard, one at a time, while this node leads the
        coordinating shard.
        """
        untold = self._untold[shard]
        pause_s = PAUSE_S[0]
        try:
            while untold and self._serves():
                transaction = next(iter(untold))
                version = await self._tell(shard, transaction, untold.pop(transaction))
                if version is not None:
                    self._told(transaction, shard, version)
                    pause_s = PAUSE_S[0]
                    if shard in self._silent:
                        self._silent.discard(shard)
                        self._start_tellers(shard, len(untold))
                    continue
                self._silent.add(shard)
                notification = self._telling.get(transaction)
                if notification is not None and shard in notification.left:
                    untold[transaction] = True
                # The shard would not receive the queued aborts either. It will ask for them later.
                for name in [name for name, commit in untold.items() if not commit]:
                    del untold[name]
                if not untold or self._tellers[shard] > 1:
                    return  # One task is enough to detect when the shard responds again.
                await self._pause(pause_s)
                pause_s = min(2 * pause_s, PAUSE_S[1])
            for name in untold:  # Some remain if this node lost the leadership. The next leader resends them.
                if name in self._telling:
                    self._telling[name].ended.set()
        finally:
            # Decrement here, not in a done-callback: a task that has left its loop must no longer be counted.
            self._tellers[shard] -= 1

    async def _tell(self, shard: int, transaction: str, commit: bool) -> int | None:
        """Send a two-phase commit decision to a participating shard.

        Return the version it wrote, 0 if it was already executed, or None on failure.
        """
        try:
            outcome = await self._shards.call(shard, "decide", [transaction, commit], self._now() + DECIDE_TIMEOUT_S)
            return int(outcome[2])
        except GoStoreError as error:
            self._env.log.debug(
                "shard %d did not acknowledge the decision on %s: %s", shard, transaction, error.message
            )
        return None

    def _told(self, transaction: str, shard: int, version: int) -> None:
        notification = self._telling.get(transaction)
        if notification is None or shard not in notification.left:
            return
        notification.left.discard(shard)
        if version:
            notification.versions[shard] = version
        if not notification.left:
            del self._telling[transaction]
            notification.ended.set()
            self._forget(transaction)  # in the background

    def _forget(self, transaction: str) -> None:
        self._ended[transaction] = None
        self._start_forgetting()

    def _start_forgetting(self) -> None:
        if self._ended and not self._forgetting:
            self._forgetting = True
            self._env.tasks.start(self._forget_all(), name=f"db-forget-{self._shard.number}")

    async def _forget_all(self) -> None:
        """Log ``forget`` commands, which delete the records of finished cross-shard transactions, in batches while this
        node leads the shard.

        Only one such task runs, even if the log accepts no entries.
        """
        pause_s = PAUSE_S[0]
        try:
            while self._ended and self._serves():
                batch = list(islice(self._ended, FORGOTTEN_MAX))
                forgotten = await gather_tasks(
                    self._env, f"db-forget-{self._shard.number}", (self._forget_one(name) for name in batch)
                )
                for name, done in zip(batch, forgotten, strict=True):
                    if done:
                        del self._ended[name]
                if all(forgotten):
                    pause_s = PAUSE_S[0]
                else:
                    await self._pause(pause_s)
                    pause_s = min(2 * pause_s, PAUSE_S[1])
        finally:
            self._forgetting = False  # Reset here, not in a done-callback, so that new work starts a new task.

    async def _forget_one(self, transaction: str) -> bool:
        if transaction not in self._shard.machine.coordinated:
            return True  # An attempt that timed out, or another leader, has already logged it.
        try:
            await self._shard.propose(["forget", transaction], self._now() + DECIDE_TIMEOUT_S)
        except GoStoreError as error:
            self._env.log.debug("could not discard the record of transaction %s: %s", transaction, error.message)
            return False
        return True

    async def _pause(self, pause_s: float) -> None:
        await asyncio.sleep(pause_s * self._env.rng.uniform(0.5, 1.0))

    async def decision(self, transaction: str, deadline_s: float) -> list[Any]:
        """Answer a shard that asks for a two-phase commit decision: ["pending"] while a task runs the transaction, else
        ["decided", commit, index].

        The decision comes from the log. An undecided transaction that no task is running is aborted first.
        """
        if transaction in self._driven:
            return ["pending"]
        outcome = await self._decide_undriven(transaction, deadline_s)
        self._finish(transaction)
        return outcome

    # Resolving in-doubt transactions

    def _watch_doubts(self) -> None:
        if not self._asking and self._shard.machine.prepared:
            self._asking = True
            self._env.tasks.start(self._resolve_doubts(), name=f"db-doubts-{self._shard.number}")

    def _doubts(self) -> dict[str, int]:
        """Return the in-doubt transactions that no task on this node is running, with their coordinating shards."""
        prepared = self._shard.machine.prepared
        return {name: entry.coordinator for name, entry in prepared.items() if name not in self._driven}

    async def _resolve_doubts(self) -> None:
        """Ask the coordinators for the decisions on prepared transactions that stay undecided for a whole polling
        interval.

        This runs while this node leads the participating shard.
        """
        before: dict[str, int] = {}
        try:
            while self._shard.machine.prepared and self._shard.replication.role in ("primary", "recovering"):
                doubts = self._doubts()
                for transaction, coordinator in doubts.items():
                    # A round does not wait for replies, so that a coordinator that is down does not delay the others.
                    in_flight = sum(other == coordinator for other in self._resolving.values())
                    if transaction in before and transaction not in self._resolving and in_flight < DOUBTS_ASKED_MAX:
                        self._resolving[transaction] = coordinator
                        self._env.tasks.start(
                            self._end_doubt(transaction, coordinator), name=f"db-doubt-{self._shard.number}"
                        )
                before = doubts
                await asyncio.sleep(IN_DOUBT_S * self._env.rng.uniform(0.75, 1.0))
        finally:
            self._asking = False

    async def _end_doubt(self, transaction: str, coordinator: int) -> None:
        try:
            if coordinator == self._shard.number:
                await self._abandon(transaction)
            else:
                await self._resolve(transaction, coordinator)
        finally:
            del self._resolving[transaction]

    async def _resolve(self, transaction: str, coordinator: int) -> None:
        try:
            until_s = self._now() + DECIDE_TIMEOUT_S
            answer = await self._shards.call(coordinator, "decision", [transaction], until_s)
            if answer[0] == "decided":
                await self._shard.propose(["decide", transaction, answer[1]], self._now() + DECIDE_TIMEOUT_S)
        except GoStoreError as error:
            self._env.log.debug("transaction %s stays in doubt: %s", transaction, error.message)

    def _now(self) -> float:
        return asyncio.get_running_loop().time()
