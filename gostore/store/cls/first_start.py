"""The first start with an empty data directory: finds out whether a cluster already knows the node's name.

The directory alone cannot distinguish three cases. The node may be new. It may be a member that has lost its disk; its
cluster then exists, and it must neither bootstrap another one nor act as if it had only restarted. Or another node with
this name may be running, and this one was started by mistake.

So before the node uses its own name, it makes inquiries through a temporary endpoint with a random name.

*With contacts* (``join``), it queries them. A reply gives the incarnation in which the name was last used. The node
starts above it, because peers accept messages only from the latest incarnation of a name. If no reply arrives in time,
the node derives an incarnation from the clock, which is higher than any that a cluster reaches by counting.

*Without contacts*, it listens at its address, because the members of an existing cluster keep pinging offline members.
It queries any node that addresses it by name, and joins the cluster of that node if its member list contains the name.

Silence does not prove that there is no cluster, as all its members may be down. So only a node that was told to *found*
a cluster gives up, after ``cls.arrival_s``. Any other node without contacts listens until it is found or stopped.
A node with contacts founds only once each of them has answered, because a silent one may know another founder.
A launcher that creates a new cluster sets ``cls.arrival_s`` to 0.

*Several nodes may have been told to found.* Each of them listens while it asks, and they elect one founder, through
which the others join (:mod:`gostore.store.cls.founder_election`).
"""

from __future__ import annotations

import asyncio
import shlex
from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from typing import Any, Final, NamedTuple

from gostore.common.address import Address
from gostore.common.errors import AlreadyExists, GoStoreError, UnknownService
from gostore.common.system.env import Env
from gostore.store.cls.founder_election import FounderElection
from gostore.store.comm import Endpoint
from gostore.store.config import NodeConfig, split_host_port

ANSWER_S: Final = 0.5
"""The timeout in seconds of a query to one contact, after which the next contact is tried."""

PAUSE_S: Final = 0.05
"""The pause in seconds between two rounds of queries, or between two checks for incoming calls."""

INCARNATIONS_APART: Final = 10_000
"""How far above the last known incarnation a new data directory starts, in case clocks have been set back."""

INCARNATIONS_A_S: Final = 1000
"""The factor that converts wall-clock seconds into a lower bound for the incarnation of a new data directory.

Peers may have seen far higher incarnations than the member list records, from a cluster that was bootstrapped by
mistake.
"""

ALIVE: Final = ("joining", "connecting", "online", "disconnecting", "leaving")
INQUIRY: Final = "inquiry-"


class FirstStartResult(NamedTuple):
    """The result of the inquiry that a node with an empty data directory makes before it joins.

    The node must start with an incarnation greater than ``above``. ``contacts`` holds the HOST:PORT of members to join
    through.
    """

    above: int
    contacts: tuple[str, ...]


class StoppedWhileWaiting(Exception):
    """The node was asked to stop before it had a cluster."""


async def discover_cluster(
    env: Env, config: NodeConfig, *, is_marked: Callable[[], bool], is_launched: bool, stop: asyncio.Event
) -> FirstStartResult:
    """Find out whether a cluster already knows this node's name, and return the incarnation number to exceed and the
    addresses to join through.

    Without addresses, the node founds a cluster. It may do so if ``is_marked()``, which tells whether ``gostore init``
    has chosen it, or if it ``is_launched`` without contacts. Raises :class:`AlreadyExists` if another node with this
    name is running, and :class:`StoppedWhileWaiting` if ``stop`` is set while the node listens.
    """
    contacts = _others(env, config)
    if not config.cls.arrival_s and (contacts or is_launched) and not is_marked():
        return FirstStartResult(0, config.join)
    async with _open(env, config, f"{INQUIRY}{env.rng.getrandbits(64):016x}") as asker:
        if contacts and not is_marked():
            return await _ask_contacts(env, config, contacts, asker, None, stop)
        async with _open(env, config, env.name) as listener:
            election = FounderElection(env, listener.address, lambda: is_launched or is_marked(), config.cls.arrival_s)
            listener.register(election)
            if contacts:  # All nodes may share one list of contacts, so the founder may have some too.
                found = await _ask_contacts(env, config, contacts, asker, election, stop)
            else:
                found = await _listen(env, config, asker, listener, election, stop)
    return found._replace(above=max(found.above, 1))  # The listener has used this node's name with incarnation 1.


def _others(env: Env, config: NodeConfig) -> list[Address]:
    """Return the configured addresses to join through, except this node, which may be listed in a configuration that
    all nodes share.
    """
    own = (config.host, config.advertise, env.own_address(config.host))
    contacts = [Address(*split_host_port("join", entry), 0) for entry in config.join]
    return [contact for contact in contacts if contact.tcp_port != config.tcp_port or contact.host not in own]


class _ContactQueries:
    """Asks contacts for their cluster. With an ``election``, it also asks the other candidates."""

    def __init__(self, env: Env, config: NodeConfig, asker: Endpoint, election: FounderElection | None) -> None:
        self._env = env
        self._config = config
        self._asker = asker
        self._election = election
        self.answered: set[Address] = set()

    async def ask_each(self, contacts: Sequence[Address]) -> FirstStartResult | None:
        """Ask each node once, and return how to join the first one that has a cluster."""
        election = self._election
        rivals = election.rivals() if election is not None and election.may_found() else []
        for contact in dict.fromkeys([*contacts, *rivals]):
            try:
                status = await _status(self._asker, contact)
            except UnknownService:  # The contact is itself still starting with an empty directory.
                status = None
            except GoStoreError as error:
                self._env.log.debug("%s does not answer yet: %s", contact, error)
                continue
            if status is not None and status["epoch"]:
                above = await _incarnation_floor(self._env, self._config, self._asker, status)
                unlisted = () if contact in contacts else (_host_port(contact),)
                return FirstStartResult(above, (*unlisted, *self._config.join))
            if election is not None:
                if contact not in self.answered:  # Other candidates may be reaching it just now.
                    election.postpone()
                await election.exchange_with(self._asker, contact, ANSWER_S)
            self.answered.add(contact)
        return None


async def _ask_contacts(
    env: Env, config: NodeConfig, contacts: list[Address], asker: Endpoint, election: FounderElection | None,
    stop: asyncio.Event,
) -> FirstStartResult:  # fmt: skip
    loop = asyncio.get_running_loop()
    deadline_s = loop.time() + config.cls.arrival_s
    queries = _ContactQueries(env, config, asker, election)
    has_warned = False
    while (found := await queries.ask_each(contacts)) is None:
        if has_warned and stop.is_set():
            raise StoppedWhileWaiting
        if loop.time() >= deadline_s if election is None else election.is_due():
            silent = [_host_port(contact) for contact in contacts if contact not in queries.answered]
            if election is None or not (silent and election.is_winning()):
                join = config.join if election is None else _contacts_after(election, config)
                return FirstStartResult(0 if queries.answered else _by_clock(env), join)
            if not has_warned:
                has_warned = True
                env.log.warning(
                    "%s founds no cluster before %s has answered, which may belong to another one. Start the nodes "
                    "there, or start %s without join", env.name, ", ".join(silent), env.name,
                )  # fmt: skip
        await asyncio.sleep(PAUSE_S)
    return found


async def _listen(
    env: Env, config: NodeConfig, asker: Endpoint, listener: Endpoint, election: FounderElection, stop: asyncio.Event
) -> FirstStartResult:
    loop = asyncio.get_running_loop()
    looked_s = loop.time()
    if not election.may_found():
        env.log.warning(
            "%s has an empty data directory, and waits for a cluster. To join one, start it with --join HOST:PORT; a "
            "cluster that it belonged to also finds it at its old address. To found a new one, run: gostore init "
            "--data-dir %s", env.name, shlex.quote(config.data_dir),
        )  # fmt: skip
    queries = _ContactQueries(env, config, asker, election)
    while not election.is_due():
        await asyncio.sleep(PAUSE_S)
        if stop.is_set():
            raise StoppedWhileWaiting
        if (found := await queries.ask_each(())) is not None:
            return found
        callers = listener.heard(looked_s)
        looked_s = loop.time()
        for name, address in callers.items():
            if name.startswith(INQUIRY) or name == env.name:
                continue
            try:
                status = await _status(asker, address)
            except GoStoreError:
                continue  # It is a client, or a node that is as new as this one.
            if env.name in status["members"]:
                above = await _incarnation_floor(env, config, asker, status)
                contacts = _addresses(member for other, member in status["members"].items() if other != env.name)
                return FirstStartResult(above, contacts)
    return FirstStartResult(0, _contacts_after(election, config))


def _contacts_after(election: FounderElection, config: NodeConfig) -> tuple[str, ...]:
    """End the election, and return the addresses to join through: none if this node has won."""
    winner = election.close()
    return () if winner is None else (_host_port(winner), *config.join)


async def _status(asker: Endpoint, at: Address) -> Mapping[str, Any]:
    status: Mapping[str, Any] = (await asker.call(at, "admin", "status", timeout_s=ANSWER_S)).value
    return status


async def _incarnation_floor(env: Env, config: NodeConfig, asker: Endpoint, status: Mapping[str, Any]) -> int:
    """Return the highest incarnation that this node's name may have used according to another node's ``status`` report,
    or 0 if it is new.
    """
    known = status["members"].get(env.name)
    if known is None:
        return 0
    address = Address.from_wire(known["address"])
    here = (address.host, address.tcp_port) == (config.host, config.tcp_port)
    if known["state"] in ALIVE and not here and await _is_there(env, asker, address):
        raise AlreadyExists(
            f"a node {env.name!r} runs already, at {address}, with another data directory: choose another name, or "
            "stop that one first"
        )
    if known["state"] != "left":
        env.log.warning(
            "%s has an empty data directory, but is known as a member: it does not found a new cluster, but joins the "
            "former one again as a new replica, and is refilled", env.name,
        )  # fmt: skip
    return max(int(known["incarnation"]) + INCARNATIONS_APART, _by_clock(env))


def _by_clock(env: Env) -> int:
    return env.wall_ms() // 1000 * INCARNATIONS_A_S


async def _is_there(env: Env, asker: Endpoint, address: Address) -> bool:
    try:
        answer = await asker.call(address, "admin", "ping", timeout_s=ANSWER_S)
        return bool(answer.value["name"] == env.name)
    except GoStoreError:
        return False


def _addresses(members: Iterable[Mapping[str, Any]]) -> tuple[str, ...]:
    return tuple(_host_port(Address.from_wire(member["address"])) for member in members if member["state"] != "left")


def _host_port(address: Address) -> str:
    host = f"[{address.host}]" if ":" in address.host else address.host
    return f"{host}:{address.tcp_port}"


class _EmptyResolver:
    """A resolver of node names that knows no addresses, for the temporary RPC endpoints of a node's first start."""

    def address(self, name: str) -> Address | None:
        return None


@asynccontextmanager
async def _open(env: Env, config: NodeConfig, name: str) -> AsyncIterator[Endpoint]:
    """Open a temporary RPC endpoint for inquiries before the first join.

    It binds the node's ports only if ``name`` is the node's name.
    """
    own = Env(
        name, env.clock, env.rng, env.disk, env.log, own_address=env.own_address, entropy=env.entropy, aes=env.aes
    )
    own.codec = env.codec
    ports = (0, 0)
    if name == env.name:
        ports = (config.tcp_port, config.udp_port)
        # Duplicate the sockets, because this endpoint closes them and the node needs the originals afterwards.
        own.sockets = {kind: env.sockets[kind].dup() for kind in ("tcp", "udp") if kind in env.sockets}
    endpoint = Endpoint(
        own,
        cluster=config.cluster,
        secret=config.secret,
        host=config.host,
        ports=ports,
        advertise=config.advertise if name == env.name else "",
        incarnation=1,
        resolver=_EmptyResolver(),
        config=config.comm,
    )
    await endpoint.start()
    try:
        yield endpoint
    finally:
        await endpoint.stop()
        await own.tasks.stop()
        for counter, count in endpoint.statistics().items():
            if counter.startswith(("sent_", "received_")):
                env.inquiry_traffic[counter] = env.inquiry_traffic.get(counter, 0) + count
