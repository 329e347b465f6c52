"""A layer that runs one replicated log for each shard, and lets any node use any shard."""

from __future__ import annotations

import zlib
from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

import gostore as gs
from gostore.algorithms.certificates import Signer
from gostore.algorithms.client_sessions import SessionCommand, SessionReplica, in_session
from gostore.algorithms.multi_paxos import MultiPaxos
from gostore.algorithms.parameters import check_count, check_layer, check_seconds
from gostore.algorithms.state_machines import Command, Register, Result

Leaders = Sequence[Hashable] | Mapping[int, Hashable]

SHARDS_MAX: Final = 64
USUAL_REPLICAS: Final = 3

RESULT_CHARACTERS_MAX: Final = 200_000
"""The size of the largest result, as the length of its ``repr``. This keeps a reply below the limit of 1 MiB."""

POLLS: Final = 4
"""How often a node that can trust no single replica evaluates the query of ``wait_until``."""

BACKOFF_STEPS_MAX: Final = 4
"""An attempt waits one ``timeout_s`` longer than the previous one, up to this many times ``timeout_s``."""


@dataclass(frozen=True)
class Execute:
    """Asks a replica to get a command into the log of a shard. The reply is the result, and the shard's leader."""

    shard: int
    command: Command


@dataclass(frozen=True)
class Watch:
    """Asks a replica to reply as soon as a query of its state machine is true, if that happens within ``within_s``."""

    shard: int
    kind: str
    args: tuple[Any, ...]
    within_s: float


def partition_of(text: str, count: int) -> int:
    """Return which of ``count`` partitions has the key whose ``repr`` is ``text``."""
    return zlib.crc32(text.encode()) % count


class Shards:
    """Replicates ``count`` copies of a state machine, each in a log of its own on a group of the nodes.

    The first ``replicas`` nodes are the group of shard 0, the next ones that of shard 1, and so on. If the nodes run
    out, the groups continue with the first node. Nodes in no group only act for their clients.

    If the log declares ``faults="byzantine"``, a node believes only its own replica, or f + 1 others that agree.

    Args:
        state_machine: The class of a shard's state; see :mod:`gostore.algorithms.state_machines`.
        count: The number of shards.
        replicas: The size of a group. The default is 3, or all nodes if there are fewer.
        log: The class of the replicated logs.
        timeout_s: How long a node waits for a replica before it asks the next one, by default 0.5. If it is given, the
            logs get it too.
        leaders: The first leader of each shard, as a list or by the shard's number. The parameter ``leader`` of a
            ``log`` that is a role applies to the other shards in whose groups that node is.
    """

    def __init__(
        self,
        me: gs.Me,
        state_machine: Callable[[], object] = Register,
        count: int = 2,
        replicas: int | None = None,
        log: Any = MultiPaxos,
        timeout_s: float | None = None,
        leaders: Leaders | None = None,
    ) -> None:
        self.me = me
        self.timeout_s = 0.5 if timeout_s is None else check_seconds("timeout_s", timeout_s)
        nodes = me.nodes()
        size = min(USUAL_REPLICAS, len(nodes)) if replicas is None else check_count("replicas", replicas, len(nodes))
        self.groups = [
            [nodes[(shard * size + place) % len(nodes)] for place in range(size)]
            for shard in range(check_count("shards", count, SHARDS_MAX))
        ]
        self.contacts = [me.name if me.name in group else group[0] for group in self.groups]
        """The replica of each shard that this node asks first: its leader, once that is known."""
        self.asked = 0
        check_layer("log", log, "state machine replication")
        parameters: dict[str, Any] = {} if timeout_s is None else {"timeout_s": timeout_s}
        log_class = log if isinstance(log, type) else getattr(log, "protocol", object)
        # A log with the library's signatures protects its commands, even if it declares nothing.
        self._byzantine_max = me.byzantine_max(log, size) or ((size - 1) // 3 if issubclass(log_class, Signer) else 0)
        self._is_byzantine = self._byzantine_max > 0 or issubclass(log_class, Signer)
        self._has_sessions = issubclass(log_class, SessionReplica)
        self._idle_sessions: list[int] = []
        placed = self._place_leaders(log, leaders)
        self.logs: dict[int, Any] = {}
        for shard, group in enumerate(self.groups):
            if me.name in group:
                own: dict[str, Any] = parameters | ({"leader": placed[shard]} if shard in placed else {})
                self.logs[shard] = me.use(log, name=f"shard{shard}", nodes=group, state_machine=state_machine, **own)

    def _place_leaders(self, log: Any, leaders: Leaders | None) -> dict[int, str | None]:
        """Return the parameter ``leader`` of the logs that need their own. Raises ``ValueError``."""
        common = None if isinstance(log, type) else getattr(log, "parameters", {}).get("leader")
        lacking = [shard for shard, group in enumerate(self.groups) if self.me.name_of(common) not in group]
        # If no group has that node, the logs refuse it.
        placed: dict[int, str | None] = dict.fromkeys(lacking if len(lacking) < len(self.groups) else ())
        by_shard = dict(enumerate(leaders)) if isinstance(leaders, list | tuple) else leaders
        if by_shard is None:
            return placed
        if not isinstance(by_shard, dict) or any(shard not in range(len(self.groups)) for shard in by_shard):
            raise ValueError(f"leaders = {leaders!r}: expected a list of nodes for the {len(self.groups)} shards")
        for shard, leader in by_shard.items():
            name = self.me.name_of(leader)
            if name is None or name not in self.groups[shard]:
                raise ValueError(f"leaders[{shard}] = {leader!r}: that shard is on {', '.join(self.groups[shard])}")
            placed[shard] = self.contacts[shard] = name
        return placed

    def shard_of(self, key: Hashable) -> int:
        """Return the shard that stores a key."""
        return partition_of(repr(key), len(self.groups))

    # The client's side

    async def ask(self, shard: int, kind: str, *args: object) -> Any:
        """Execute a command in a shard exactly once, and return its result. This waits until the shard is available.

        Raises:
            ValueError: The log or the state machine has refused the command, or the result is too large.
        """
        self.asked += 1
        command = Command((self.me.name, self.me.life, self.asked), self.me.name, kind, args)
        if self._is_byzantine:
            # Nobody can foresee the signature, and submit a read before its time.
            result = await self._ask_witnesses(shard, replace(command, id=(self.me.name, self.me.sign(command.id))))
        elif self._has_sessions:
            # A session has one command under way at a time, so no other one can make that expire.
            session = self._idle_sessions.pop() if self._idle_sessions else self.asked
            place = (self.me.name, self.me.life, session), self.asked
            result = await self._ask_contact(shard, in_session(command, place))
            self._idle_sessions.append(session)
        else:
            result = await self._ask_contact(shard, command)
        if result.error:
            raise ValueError(result.error)
        return result.value

    async def _ask_contact(self, shard: int, command: Command) -> Any:
        """Ask one replica after another, until one has the result."""
        message = Execute(shard, command)
        group = self.groups[shard]
        attempt = 0
        while True:
            contact = self.contacts[shard]
            attempt += 1
            try:
                result, leader = await self.call(contact, message, self.timeout_s * min(attempt, BACKOFF_STEPS_MAX))
            except TimeoutError:
                if self.contacts[shard] == contact:  # another command may have found a better one meanwhile
                    self.contacts[shard] = group[(group.index(contact) + 1) % len(group)]
                continue
            self.contacts[shard] = leader or contact
            return result

    async def _ask_witnesses(self, shard: int, command: Command) -> Any:
        """Ask replicas until so many have the same result that one of them is correct."""
        witnesses = [self.me.name] if shard in self.logs else self.groups[shard]
        results: list[Result] = []
        agreed = self.me.future()

        async def consult(replica: str) -> None:
            while not agreed.done():
                try:
                    reply = await self.call(replica, Execute(shard, command), BACKOFF_STEPS_MAX * self.timeout_s)
                except TimeoutError:
                    await self.me.sleep(self.timeout_s)  # a Byzantine replica may give up at once
                    continue
                match reply:
                    case (Result() as result, _) if not agreed.done():
                        results.append(result)
                        # Equality would not do, because it takes a forged True for 1.
                        alike = list(map(self.me.digest, results)).count(self.me.digest(result))
                        if shard in self.logs or alike > self._byzantine_max:
                            agreed.set_result(result)
                return

        for replica in witnesses:
            self.me.spawn(consult(replica))
        return await agreed

    async def wait_until(self, shard: int, kind: str, *args: object, timeout_s: float) -> bool:
        """Wait until a query of a shard's state machine is true. Return False if that is not confirmed in time.

        One replica evaluates the query, and may lag behind. So it should be one that stays true once it is.
        """
        if self._is_byzantine and shard not in self.logs:
            return await self._poll(shard, kind, args, timeout_s)
        replica = self.me.name if self._is_byzantine else self.contacts[shard]
        try:
            return bool(await self.call(replica, Watch(shard, kind, args, timeout_s), timeout_s))
        except TimeoutError:
            return False

    async def _poll(self, shard: int, kind: str, args: tuple[object, ...], timeout_s: float) -> bool:
        """Evaluate a query through the log, a few times within ``timeout_s``."""
        answers = []
        for _ in range(POLLS):
            answers.append(self.me.spawn(self.ask(shard, kind, *args)))
            await self.me.sleep(timeout_s / POLLS)
            if any(answer.done() and answer.result() for answer in answers):
                return True
        return False

    async def call(self, replica: str, message: Execute | Watch, timeout_s: float) -> Any:
        """Return the reply of a replica. Raises ``TimeoutError`` if this node or the replica has waited too long."""
        if replica == self.me.name:
            reply = await self.on_call(replica, message)
        else:
            reply = await self.me.call(replica, message, timeout_s)
        if reply is None:
            raise TimeoutError
        return reply

    # A replica's side

    async def on_call(self, sender: str, message: Execute | Watch) -> Any:
        """Reply None after a timeout, so that the retries do not pile up while a shard is unavailable."""
        if self._is_byzantine and sender != self.me.name and not self._is_own_command(sender, message):
            return None
        log = self.logs[message.shard]
        try:
            if isinstance(message, Watch):
                return await self.watch(log, message)
            result = await self.execute(log, message.command)
        except TimeoutError:
            return None
        leader = getattr(log, "leader", None)
        return result, leader if isinstance(leader, str) else None

    def _is_own_command(self, sender: str, message: object) -> bool:
        """Return whether a call of an untrusted node is a command for a local log, with an ID of that node."""
        match message:
            case Execute(int(shard), Command(tuple((str(owner), str())))):
                return shard in self.logs and owner == sender
        return False

    async def watch(self, log: Any, watch: Watch) -> bool:
        """Wait until a query of a local state machine is true."""
        await self.me.until(lambda: getattr(log.machine, watch.kind)(*watch.args), watch.within_s)
        return True

    async def execute(self, log: Any, command: Command) -> Result:
        """Get a command into a local log, and return its outcome. The log recognizes a retry by the command's id."""
        own = Command(command.id, self.me.name, command.kind, command.args)
        try:
            future = log.submit(in_session(own, command.place) if isinstance(command, SessionCommand) else own)
            value = await self.me.until(future, BACKOFF_STEPS_MAX * self.timeout_s)
        except ValueError as error:
            return Result(command.id, error=str(error))
        if gs.printed_length(value) > RESULT_CHARACTERS_MAX:
            return Result(command.id, error=f"a result may have at most {RESULT_CHARACTERS_MAX:,} characters")
        return Result(command.id, value)
