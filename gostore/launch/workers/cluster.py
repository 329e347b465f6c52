"""The cluster whose nodes run a protocol on the workers of a dask client."""

from __future__ import annotations

import asyncio
import copy
import ipaddress
import weakref
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Mapping
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import replace
from typing import Any, Final, NamedTuple

from gostore.client.io_thread import client_thread
from gostore.client.nodes import ProcessState
from gostore.core.errors import BadRequest, ConfigError, GoStoreError
from gostore.core.hlc import NodeHybridClock
from gostore.core.sync_wrappers import sync_twin
from gostore.env import Env
from gostore.launch.cluster_dir import ClusterDirectory
from gostore.launch.faults import ProcessFaults
from gostore.launch.process_cluster import Process
from gostore.launch.protocol_cluster import POLL_TIMEOUT_S, ProtocolProcesses
from gostore.launch.supervisor_client import NodeControl, OnEvent
from gostore.launch.workers.dask_client import DaskClient, Worker, WorkerSelection, matching
from gostore.launch.workers.link import WorkerLink
from gostore.launch.workers.pool import WorkerPool
from gostore.launch.workers.software import requirements_of
from gostore.recordings.input_log import InputLogFile
from gostore.recordings.recording import Recording
from gostore.system.process.signals import SIGKILL

CLOCK_INTERVAL_S: Final = 1.0
"""The time between two readings of a node's clock, in seconds."""

FIRST_READINGS: Final = 6
"""The readings of a node's clock before its protocol starts. The shortest round trip among them counts most."""

_wanted_worker: ContextVar[object] = ContextVar("wanted_worker", default=None)
"""The argument ``worker`` of the call of ``add_node`` that the current task is running."""


class FetchedInputs(NamedTuple):
    """The nodes' input logs, which reach at least the time ``until_s``. ``errors`` says why a node's are incomplete."""

    until_s: float
    files: list[InputLogFile]
    errors: dict[str, str]


class WorkerFaults(ProcessFaults):
    """Injects faults into nodes on dask workers. It refuses a restart that would silently lose the node's disk."""

    _cluster: WorkerCluster

    def _check(self, word: str, name: str) -> None:
        super()._check(word, name)
        link = self._cluster._pool.link_of(name)
        if word == "restart" and link.failure and name not in self._cluster._diskless:
            raise BadRequest(
                f"restart is not possible: the disk of {name} was on {link.worker}, which {link.failure}; "
                f"cluster.replace_node({name!r}) starts it on another worker with an empty disk"
            )


class WorkerCluster(ProtocolProcesses):
    """A cluster that runs the user's protocol on the workers of a dask cluster. ``gs.launch(on=client)`` creates it."""

    _faults_class = WorkerFaults

    def __init__(self, place: ClusterDirectory, *args: Any, on: object, workers: object, **options: Any) -> None:
        self._pool = WorkerPool(DaskClient(on), options["timeout_s"])
        super().__init__(place, *args, **options)
        self._starts: Counter[str] = Counter()
        """The number of processes that each node has had, which no incarnation number of it exceeds."""
        self._diskless: set[str] = set()
        """The nodes that have not started since the user gave up their disks."""
        self._losses: dict[str, str] = {}
        """For each node whose latest process was lost with its worker, the description of that."""
        self._log_tails: dict[str, list[str]] = {}
        self._input_links: dict[WorkerLink, dict[str, None]] = {}
        """The nodes that have logged inputs on each worker."""
        self._inputs = FetchedInputs(0.0, [], {})
        self._fetching: asyncio.Task[None] | None = None
        self._allowed: object = None
        """The workers that may get the nodes which ``_assigned`` does not cover; None for all."""
        self._assigned: dict[str, object] = {}
        """The workers that the user has chosen, by node or role."""
        self._place_first_nodes(workers)
        self._pool.requirements = requirements_of(
            [self._program, *self.programs().values(), *(self._roles.programs if self._roles else ())]
        )
        self._pool.warn_if_unencrypted(self._pool.homes.values(), stacklevel=3)

    # placement

    def _place_first_nodes(self, workers: object) -> None:
        if isinstance(workers, Mapping):
            for key, given in workers.items():
                name = self.nodes.name_of(key)
                if name not in self.nodes and not (self._roles is not None and name in self._roles.roles):
                    raise ConfigError(
                        f"workers: {key!r} names no node or role; existing nodes: {', '.join(self.nodes)}"
                    )
                self._assigned[name] = given
        else:
            self._allowed = workers
        present = self._runner.run_sync(self._pool.dask.workers())
        for given in self._assigned.values():
            matching(present, given)  # A role's entry may apply only to nodes that join later.
        # The assigned nodes come first, so that the others even out the load.
        for name in sorted(self.nodes, key=lambda name: self._assignment_of(name) is None):
            self._pool.homes[name] = self._choose(present, self._assignment_of(name))

    def _assignment_of(self, name: str) -> object:
        return self._assigned.get(name, self._assigned.get(self._role_of(name) or ""))

    def _choose(self, present: list[Worker], wanted: object) -> Worker:
        wanted = self._allowed if wanted is None else wanted
        return self._pool.choose(present if wanted is None else matching(present, wanted), self._processes)

    async def _find_home(self, name: str, wanted: object) -> Worker:
        """Choose and check the worker for a node that joins or moves. Without ``wanted``, the launch's choice applies.

        Those workers may have left since, so only the remaining ones count.
        """
        present = await self._pool.dask.workers()
        if wanted is not None:
            candidates = matching(present, wanted)
        else:
            assigned = self._assignment_of(name)
            candidates = _remaining(present, self._allowed if assigned is None else assigned, name)
        worker = self._pool.choose(candidates, [other for other in self._processes if other != name])
        await self._pool.admit([worker])
        return worker

    async def _move(self, name: str, worker: Worker) -> None:
        """Make ``worker`` the home of a node that is not running. A node that has run elsewhere gets an empty disk."""
        link = self._pool.links[worker]
        if self._starts[name] and link is not self._pool.link_of(name):
            await link.call("erase_disk", name, self._starts[name])
        self._pool.assign(name, worker)

    @property
    def workers(self) -> dict[str, str]:
        """The address of each node's dask worker, by node."""
        homes = self._pool.homes
        return self.nodes.keyed({name: homes[name].address for name in self.nodes if name in homes})

    async def replace_node(self, name: Hashable, worker: WorkerSelection | None = None) -> None:
        """Start a node again on another worker, with its old name and an empty disk, as after its worker has died.

        The journal records the faults ``lose_disk`` and ``restart``. A protocol that relies on its saved state, as Raft
        does, may violate its guarantees afterwards.

        Args:
            name: The name or the label of the node. It is killed if it is running.
            worker: The name, address or host of a worker, or a list to choose from. By default, the least loaded one of
                those that ``gs.launch`` allowed for the node is chosen.

        Raises:
            BadRequest: The node does not exist.
            ConfigError: The worker does not exist or fails a check. The node then keeps its disk.
            Unavailable: No worker is left.
        """
        self._check_running()
        node = self.nodes[name].name
        home = await self._find_home(node, worker)
        await self.faults.lose_disk(node)
        await self._move(node, home)
        await self.faults.restart(node)

    replace_node_sync = sync_twin(replace_node)

    async def _add_node(self, name: str | None, settings: Mapping[str, Any]) -> str:
        token = _wanted_worker.set(settings.get("worker"))
        try:
            return await super()._add_node(name, {key: value for key, value in settings.items() if key != "worker"})
        finally:
            _wanted_worker.reset(token)

    async def _prepare_node(self, name: str) -> None:
        await self._move(name, await self._find_home(name, _wanted_worker.get()))

    # life cycle

    def _new_control(self, on_event: OnEvent) -> NodeControl:
        self._pool.on_event = on_event
        return self._pool

    def _write_record(self) -> None:
        """Write nothing: the cluster has no directory on this machine, and cannot be restarted."""

    def _client_host(self) -> str:
        hosts = [ipaddress.ip_address(link.target.host) for link in self._pool.links.values()]
        is_ipv6 = hosts[0].version == 6
        if all(host.is_loopback for host in hosts):
            return "::1" if is_ipv6 else "127.0.0.1"
        # With a wildcard, nodes answer to the source of a packet, which also works through a NAT router.
        return "::" if is_ipv6 else "0.0.0.0"  # noqa: S104 - nodes elsewhere answer us

    async def _bind(self, process: Process) -> None:
        process.host = process.settings["host"] = self._pool.link_of(process.name).target.host
        await super()._bind(process)

    async def _start_process(self, name: str, join: tuple[str, ...], *, new: bool = False) -> None:
        self._starts[name] += 1
        self._input_links.setdefault(self._pool.link_of(name), {})[name] = None
        self._diskless.discard(name)
        self._losses.pop(name, None)
        await super()._start_process(name, join, new=new)

    async def _came_up(self) -> None:
        await super()._came_up()
        self._connected().env.tasks.start(_follow_clocks(weakref.ref(self)), name="clocks")

    async def _restart_node(self, name: str) -> None:
        if self._pool.link_of(name).failure and name in self._diskless:
            await self._move(name, await self._find_home(name, None))
        await super()._restart_node(name)

    async def _erase_disk(self, name: str) -> None:
        link = self._pool.link_of(name)
        try:
            await link.call("erase_disk", name, None)
        except GoStoreError:
            if not link.failure:
                raise
        self._diskless.add(name)

    async def _shut_down(self) -> None:
        try:
            if self._stopped and self._left is None:
                await self._fetch_inputs()
        finally:
            await super()._shut_down()

    # failures of workers

    def _on_supervisor(self, event: dict[str, Any]) -> None:
        if event["event"] == "lost":
            self._on_lost(event["link"])
        else:
            self._log_tails[event["node"]] = event["log"]
            super()._on_supervisor(event)

    def _on_lost(self, link: WorkerLink) -> None:
        """Record the loss of a worker as a kill of each of its nodes. It is a fault, not a failure of the protocol."""
        for name, process in list(self._processes.items()):
            if self._pool.node_links.get(name) is not link or process.started is None or process.ended.is_set():
                continue
            if process.life.alive:  # Otherwise the user's own kill is in progress.
                self._losses[name] = f"was lost with {link.worker}, which {link.failure}"
                self._publish_fault("kill", {"node": name, "worker": link.worker.address, "reason": link.failure})
                process.life = ProcessState.KILLED
            self._on_exit(process, -SIGKILL)

    def why_ended(self, name: str) -> str:
        return self._losses.get(self.nodes.name_of(name)) or super().why_ended(name)

    # clocks

    def _record_faults(self, env: Env, time_s: Callable[[], float], node: str = "testbed") -> None:
        # The transport's timestamps are not corrected, and the connection's logical clock follows the fastest machine.
        # With that clock, the journal would sort a fault after its effects.
        own_env = copy.copy(env)
        own_env.hlc = NodeHybridClock(env.clock)
        super()._record_faults(own_env, time_s, node)

    async def _begin(self, names: list[str]) -> None:
        self._unbegun.update(names)
        timeout_s = self._tell_timeout_s
        for _ in range(FIRST_READINGS):
            await asyncio.gather(*(self._read_clock(name, timeout_s) for name in names))
        await super()._begin(names)

    async def _read_clock(self, name: str, timeout_s: float) -> None:
        """Send a node the present correction of its machine's clock, and improve that with a new reading."""
        link = self._pool.link_of(name)
        correction = link.clock.correction
        asked_s = self._time()[0]
        reply = await self._connected().call_node(
            name, "protocol", "exchange_time", list(correction or ()), self._begun_ms / 1000, timeout_s=timeout_s
        )
        machine_s, wall_s = reply.value
        link.clock.add(asked_s, machine_s, self._time()[0])
        link.clock_pair = machine_s, wall_s

    def _time_zero(self, name: str) -> tuple[float, float]:
        link = self._pool.link_of(name)
        assert link.clock.correction is not None
        machine_s, wall_s = link.clock_pair
        elapsed_s = link.clock.correction.apply(machine_s)
        # The protocol's own clock, me.now(), is set only once for each worker, so it keeps its drift over a restart.
        if link.wall_zero_s is None:
            link.wall_zero_s = wall_s - elapsed_s
        return machine_s - elapsed_s, link.wall_zero_s

    async def _read_clocks(self) -> None:
        async def read(name: str) -> None:
            with suppress(GoStoreError):  # The node keeps its correction until the next reading.
                await self._read_clock(name, POLL_TIMEOUT_S)

        await asyncio.gather(*(read(name) for name in self._begun_nodes() if self._answers(name)))

    # the nodes' files and processes

    def pid_of(self, name: str) -> int | None:
        # The id of a process on another machine would name an unrelated process here.
        pid = super().pid_of(name)
        return pid if pid is not None and self._pool.link_of(self.nodes.name_of(name)).is_local else None

    def log_of(self, name: str, lines: int) -> list[str]:
        name = self.nodes.name_of(name)
        thread = client_thread()
        if (
            thread.may_block
            and self._running
            and name in self._pool.node_links
            and not self._pool.link_of(name).failure
        ):
            fetched: list[str] = thread.run_sync(self._pool.link_of(name).call("log", name, lines))
            return fetched
        # The event loop must not wait for a worker, so errors quote the log as it was at the node's start or exit.
        return self._log_tails.get(name, [])[-lines:] if lines else []

    def _refresh_inputs(self) -> None:
        thread = client_thread()
        if not self._running:
            return
        if thread.may_block:
            thread.run_sync(self._fetch_inputs())
        elif self._fetching is None or self._fetching.done():
            # The event loop cannot wait, so its caller gets the run up to the previous fetch.
            self._fetching = self._connected().env.tasks.start(self._fetch_inputs(), name="input logs")

    async def _fetch_inputs(self) -> None:
        until_s = self._time()[0]
        files: list[InputLogFile] = []
        errors: dict[str, str] = {}

        async def fetch(link: WorkerLink) -> None:
            try:
                files.extend(await link.input_logs())
            except GoStoreError as error:
                errors.update(dict.fromkeys(self._input_links[link], error.message))

        await asyncio.gather(*map(fetch, self._input_links))
        self._inputs = FetchedInputs(until_s, sorted(files, key=lambda file: file[:3]), errors)

    def _input_logs(self) -> tuple[float, Iterable[InputLogFile]]:
        return self._inputs.until_s, self._inputs.files

    def _recorded(self, attributes: Mapping[str, Mapping[str, str]]) -> Recording:
        recording = super()._recorded(attributes)
        return replace(recording, missing=recording.missing | self._inputs.errors)


def _remaining(present: list[Worker], allowed: object, node: str) -> list[Worker]:
    """Return those of the ``present`` workers that the launch's argument ``workers`` allows for a node."""
    if allowed is None:
        return present
    choices = allowed if isinstance(allowed, list | tuple) else [allowed]
    remaining: list[Worker] = []
    for one in choices:
        with suppress(ConfigError):
            remaining += matching(present, one)
    if not remaining:
        raise ConfigError(f"none of the workers for {node}, {allowed!r:.200}, is left; choose another with worker=")
    return remaining


async def _follow_clocks(reference: Callable[[], WorkerCluster | None]) -> None:
    """Read the nodes' clocks until the task is cancelled, without keeping the cluster object alive in between."""
    while (cluster := reference()) is not None:
        await cluster._read_clocks()
        del cluster
        await asyncio.sleep(CLOCK_INTERVAL_S)
