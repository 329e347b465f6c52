"""Simulated clusters whose hosts run ordinary asyncio programs, with the faults and the journal of any cluster."""

from __future__ import annotations

import traceback
from collections.abc import Iterable, Mapping, Sequence
from contextvars import ContextVar
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NoReturn, cast

from gostore.check.calling_code import calling_frames
from gostore.check.history import Operation
from gostore.check.reachable_code import UNSET
from gostore.clusters.base import weak_callback
from gostore.clusters.node_reports import Replies
from gostore.common.default_seed import choose_seed
from gostore.common.errors import BadRequest, ConfigError, NotSupported, Unavailable
from gostore.common.events import Event, Events
from gostore.common.exception_groups import main_error
from gostore.common.sync_wrappers import sync_twin
from gostore.common.tab_completion import hidden_members
from gostore.common.usage_hints import suggests_keywords
from gostore.common.usercode.literals import ATOMS
from gostore.common.usercode.module_origin import is_library
from gostore.common.usercode.runtime.cluster_start_guard import refuse_cluster
from gostore.common.usercode.runtime.error_reports import ERROR_CHARACTERS, describe_user_error, leave_to_debugger
from gostore.faults.injector import cover_new_nodes
from gostore.faults.scripted_scenario import Schedule
from gostore.sim.clusters.base import SimOptions, SimulatedCluster
from gostore.sim.clusters.client_runner import SimRunner
from gostore.sim.clusters.faults import HostFaults
from gostore.sim.hosts.program import Host, Program, check_function, check_private_package, modules_used_by
from gostore.sim.hosts.protocol_stubs import ProtocolStubs
from gostore.sim.machines.loop import Processor
from gostore.sim.machines.net import CLIENT, NetConfig
from gostore.sim.machines.world import CALLBACKS_MAX, VIRTUAL_S_MAX, SimNode
from gostore.store.client.nodes import NodeHandle, ProcessState

if TYPE_CHECKING:
    from gostore.check.node_globals import NodeGlobals
    from gostore.clusters.churn import Churn
    from gostore.public_types import Bandwidth, Duration, Latency, NodeSelection, Regions
    from gostore.sim.hosts.world import HostNode, HostWorld

HOSTS_MAX: Final = 2_000

DIAGRAM_ROWS: Final = 48
"""The events in the diagram of a failure. One request of a program takes several packets and syncs."""

STARTUP_S: Final = 0.01
"""The virtual time for which a start or restart waits, so that a program that needs no peer is listening afterwards."""

STARTUP_WAITS_MAX: Final = 100
"""How often that wait is repeated for a program that is still changing files, and has no socket yet."""

_is_scheduled: Final = ContextVar("is_scheduled", default=False)
"""Whether a schedule restarts the host. That does not wait, because the next fault may be due during the recovery."""


@suggests_keywords
def simulate_hosts(
    hosts: Mapping[str, Program | Host], *, seed: int | str | None = None, model: str = "register",
    private_modules: Iterable[str] = (), shared: Sequence[object] = (), name: str = "gostore",
    latency: Latency | None = None, net: NetConfig | None = None,
    processor: Processor | None = None, virtual_s_max: float = VIRTUAL_S_MAX, callbacks_max: int = CALLBACKS_MAX,
    regions: Regions = None, bandwidth: Bandwidth | None = None,
) -> SimHostCluster:  # fmt: skip
    """Simulate ordinary asyncio programs, each on its own host.

    Sockets, clocks, random numbers, threads, files and SQLite are simulated. Any other change to the machine raises
    :class:`~gostore.sim.machines.errors.DeterminismError`, which names the call, unless an unknown C extension makes
    it.

    Example::

        import asyncio

        async def main():
            await asyncio.sleep(60)  # virtual time
            print("a minute later")

        async with gs.simulate_hosts({"a": main, "b": main}, seed=7) as cluster:
            await cluster.sleep(61)

    Args:
        hosts: A mapping from each host name to a ``gs.Host``, or to an ``async`` function without arguments. That is
            called at every start of the host, and its tasks keep running after it has returned. Each start gets
            its own copy of the function's global variables, closure variables, class attributes and arguments.
        seed: The seed of all random choices. The default is 0 or, within a row of a sweep, the row's seed.
        model: The meaning of the operations that your clients record in ``cluster.history``, as for ``gs.check``.
        private_modules: Packages with global state. Each process that imports one inside its function gets a fresh
            copy.
        shared: Objects of which the hosts get no copy, such as a list in which they report to the test. Real machines
            share nothing, so a program must not use them to communicate.
        name: The name of the cluster.
        latency: The delay of messages in seconds. It is a number, a list of measured times, a distribution of
            ``scipy.stats``, or a function that takes any of ``rng``, ``sender``, ``receiver``, ``message``,
            ``sender_label`` and ``receiver_label``. It may also be a table of regions or of a graph's labels, as a
            DataFrame or a dictionary such as ``{"eu": {"eu": 0.001, "us": 0.045}, "us": {"us": 0.001}}``.
        net: A ``NetConfig`` with the detailed settings of the simulated network.
        processor: A ``Processor`` with the settings of the nodes' simulated CPUs.
        virtual_s_max: The virtual time that one call to the cluster may take. A call that exceeds it raises
            ``LimitError``, and the events of the run remain available.
        callbacks_max: The number of callbacks that one call to the cluster may run, with the same effect.
        regions: The nodes' regions in the table of latencies, as one value for all or a dictionary by node or role.
        bandwidth: The bytes per second that a node can send, as one value for all or a dictionary by node or role.

    Returns:
        The cluster. Start it with ``await``, ``async with``, ``with`` or ``start_sync()``.

    Raises:
        ConfigError: An argument is invalid.
    """
    refuse_cluster()
    if not isinstance(hosts, Mapping) or not 1 <= len(hosts) <= HOSTS_MAX:
        raise ConfigError(f"hosts must map 1 to {HOSTS_MAX:,} names to async functions, got {hosts!r:.100}")
    packages = [private_modules] if isinstance(private_modules, str) else list(private_modules)
    if not all(isinstance(package, str) for package in packages):
        raise ConfigError(f"private_modules must be names of packages, got {private_modules!r:.100}")
    for package in packages:
        check_private_package(package)
    if not isinstance(shared, list | tuple) or (shared and all(type(one) in ATOMS for one in shared)):
        raise ConfigError(f"shared must be a list of mutable objects, as in shared=[events], got {shared!r:.100}")
    options = SimOptions(
        seed=choose_seed(seed),
        name=name,
        net=net,
        processor=processor,
        virtual_s_max=virtual_s_max,
        callbacks_max=callbacks_max,
        latency=latency,
        regions=regions,
        bandwidth=bandwidth,
    )
    cluster = SimHostCluster(hosts, options, model, packages)
    cluster.sim.scheduler.shared = tuple(shared)
    return cluster


@dataclass(slots=True)
class _HostRecord:
    """A cluster's record of one host. It outlives restarts."""

    program: Program | Host
    life: ProcessState = ProcessState.STOPPED
    has_finished: bool = False


class ProgramFaults(HostFaults):
    """The fault injector of simulated hosts. A network fault may also name the machine of the test code."""

    def _node(self, node: Any) -> str:
        """Validate a name in a network fault. Besides the hosts, it may be the machine of the test code."""
        return str(node) if node == self._cluster.sim.net.client else super()._node(node)

    def _victim(self, node: Any) -> str:
        """Validate a name in a fault of a process or disk. The machine of the test code is rejected here."""
        return super()._node(node)


@hidden_members("show_copies_after_steps")
class SimHostCluster(SimulatedCluster, ProtocolStubs):
    """A simulated cluster of ordinary asyncio programs. :func:`gostore.simulate_hosts` creates it.

    ``cluster.run(coroutine)`` runs test code on a further machine, ``client``. Only network faults that name it
    affect it, such as ``faults.isolate("client")``. That code records its operations
    with ``cluster.history.record``. ``add_node(name, program=main)`` starts another host.
    """

    faults: ProgramFaults
    sim: HostWorld
    heard = frozenset({"node_failed"})
    _runs_programs = True

    def __init__(
        self, hosts: Mapping[str, Program | Host], options: SimOptions, model: str, packages: list[str]
    ) -> None:
        # A search for the faults of a protocol imports this module, and must not pay for these.
        from gostore.sim.hosts.events import PublishedHistory
        from gostore.sim.hosts.later_cells import watch_later_cells
        from gostore.sim.hosts.world import HostWorld

        self._has_private_modules = bool(packages)
        world = options.world(partial(HostWorld, private_modules=packages), tuple(hosts))
        if CLIENT in hosts:
            world.net.client = "the caller"
        runner = SimRunner(world, virtual_s_max=options.virtual_s_max, callbacks_max=options.callbacks_max)
        super().__init__(options, world, runner)
        self.protocol = "asyncio"
        self.channels = "lossy"
        self.history = PublishedHistory(model, now=partial(getattr, world.scheduler, "now"))
        self.history.run = self
        self.history.seed = world.seed
        self.faults = ProgramFaults(self, self._process_controls())
        self.reports.read_directly = self._read_hosts
        self._hosts: dict[str, _HostRecord] = {}
        for name, program in hosts.items():
            self._add_host(name, program)
        watch_later_cells(self)

    @property
    def client_machines(self) -> tuple[str, ...]:
        return (self.sim.net.client,)

    def node_code(self) -> Sequence[object]:
        targets = (getattr(record.program, "target", record.program) for record in self._hosts.values())
        return list({id(target): target for target in targets}.values())

    def show_copies(self, watch: NodeGlobals, *, is_last: bool = True) -> None:
        from gostore.sim.hosts.main_thread import HostCopies

        kernel = self.sim.scheduler
        with kernel.unloaded():
            watch.compare(HostCopies.of(kernel.loops), is_last=is_last)

    def show_copies_after_steps(self, watch: NodeGlobals) -> None:
        """Show ``watch`` each process's copies whenever it has run."""
        from gostore.sim.hosts.main_thread import HostCopies

        self.sim.scheduler.on_unload = lambda process: watch.compare(HostCopies.of([process]))

    def copy_of(self, host: str, value: object) -> Any:
        """Return a host's own copy of an object or a variable: ``cluster.copy_of("a", server).data``.

        Read the copy, but do not change it. After a restart, it is that of the new process.

        Args:
            host: The name of a host whose program is a function.
            value: An object that this function can reach, such as that of a bound method. For a variable that the
                host assigns, such as a number, pass its name.

        Raises:
            BadRequest: The host has no copy of ``value``.
            Unavailable: The cluster is not running.
        """
        self.check_running()
        if host not in self._hosts:
            raise BadRequest(f"host {host!r} does not exist; existing hosts: {', '.join(self._hosts)}")
        variables = cast("HostNode", self.sim.node(host)).loop.variables
        with self.sim.scheduler.unloaded():
            found = UNSET if variables is None else variables.find(value)
        if found is UNSET:
            raise BadRequest(
                f"host {host!r} has no copy of {value!r:.60}; pass an object that its function uses, or the name of a "
                "variable. A program that gs.Host imports can only reply to a request"
            )
        return found

    def _report_after_call(self) -> None:
        """Apply the rule for copies to the code after any call, because a test need not stop its cluster."""
        if self.is_running and self.copy_watch.callers is not None and calling_frames():  # A live view calls too.
            self.copy_watch.add_callers()
            self.copy_watch.report_to_callers(is_last=False)

    def _of(self, name: str) -> _HostRecord:
        return self._hosts[name]

    def _add_host(self, name: Any, program: Any) -> None:
        """Validate a host's name and program, and create its record and its handle. It does not start yet."""
        if not isinstance(name, str) or not name or name == "localhost" or name in self.sim.nodes:
            raise ConfigError(f"a host needs an unused name other than 'localhost', got {name!r:.100}")
        if not isinstance(program, Host):
            check_function(f"host {name!r}", program)
        if self._has_private_modules:
            self._refuse_shared_module(name, program)
        self._hosts[name] = _HostRecord(program)
        self.nodes.add(NodeHandle(self, self._runner, name))

    def _refuse_shared_module(self, name: str, program: Any) -> None:
        """Raise :class:`ConfigError` if a host's function uses this program's own copy of a private module."""
        used = modules_used_by(getattr(program, "target", program))
        shared = next(filter(self.sim.scheduler.modules.is_listed, used), None)
        if shared:
            raise ConfigError(
                f"private_modules cannot give host {name!r} its own {shared!r}, because its function uses the copy "
                f"that is already imported; pass gs.Host('{shared}:main'), or import the module inside the function"
            )

    # processes

    async def _boot(self) -> None:
        if self.copy_watch.callers:  # A search has none.
            self.runner.after_call = weak_callback(self._report_after_call)
        client = self.sim.client()
        self._record_faults(client.env, partial(getattr, self.sim.scheduler, "now"))
        self._observe(client)
        for name in self._hosts:
            self._power_on(name)
        await self._wait_started(list(self._hosts))

    async def _wait_started(self, names: list[str]) -> None:
        """Give the programs of these hosts time to start, and more while one is still preparing its files."""
        for _ in range(STARTUP_WAITS_MAX):
            await self.sleep(STARTUP_S)
            if not any(cast("HostNode", self.sim.node(name)).is_preparing_files() for name in names):
                return

    def _power_on(self, name: str) -> None:
        """Start or restart a host, and run its program as a new process."""
        record = self._hosts[name]
        record.life = ProcessState.RUNNING
        record.has_finished = False
        is_known = name in self.sim.nodes
        node = cast("HostNode", self.sim.restart(name) if is_known else self.sim.add_node(name))
        node.on_exit = partial(_on_exit, record, node)
        node.execute(record.program)
        self._observe(node)
        node.env.events.publish("node_started", incarnation=node.incarnation)

    def _observe(self, node: SimNode) -> None:
        """Send the events of a new process to the journal. An observer's error stops the run, not the program."""
        scheduler = self.sim.scheduler
        journal = self.events

        def append(event: Event) -> None:
            process = scheduler.process
            scheduler.process = None  # an observer is no part of the host
            try:
                journal.append(event)
            except Exception as error:
                scheduler.abort(error, node.name)
            finally:
                scheduler.process = process

        node.env.events = Events(node.name, stamp=node.env.hlc.now, time_s=lambda: scheduler.now)
        node.env.events.subscribe(append)

    async def _restart_node(self, name: str) -> None:
        self._power_on(name)
        if not _is_scheduled.get():
            await self._wait_started([name])

    async def perform(self, schedule: Schedule) -> None:
        """Inject the faults of a schedule, each at its time, then heal them and wait until the hosts have started."""
        token = _is_scheduled.set(True)
        try:
            await super().perform(schedule)
        finally:
            _is_scheduled.reset(token)
        await self._wait_started(list(self._hosts))

    perform_sync = sync_twin(perform)  # type: ignore[arg-type]  # the twin of an override

    @property
    def finished_hosts(self) -> list[str]:
        """The hosts whose program has exited with status 0. Random faults do not start them again."""
        return [name for name, record in self._hosts.items() if record.has_finished]

    async def _add_node(self, name: str | None, settings: Mapping[str, Any]) -> str:
        if name is None or list(settings) != ["program"] or len(self._hosts) >= HOSTS_MAX:
            raise BadRequest(f"add each of up to {HOSTS_MAX:,} hosts like this: add_node('d', program=main)")
        self._add_host(name, settings["program"])
        await cover_new_nodes(self.faults)
        await self._restart_node(name)
        return name

    async def churn(
        self, session_s: Duration, downtime_s: Duration, *, nodes: NodeSelection = None, fault: str = "kill"
    ) -> Churn:
        """Let hosts leave and return in the background. The fault ``"replace"`` raises :class:`NotSupported`."""
        self.check_running()
        if fault == "replace":
            raise NotSupported("churn cannot replace a host, because a new one needs a program; use fault='lose_disk'")
        return await super().churn(session_s, downtime_s, nodes=nodes, fault=fault)

    async def _remove_node(self, name: str) -> None:
        self._kill_node(name)
        del self._hosts[name]
        self.nodes.remove(name)

    async def _shut_down(self) -> None:
        self._collect_task_errors()
        for record in self._hosts.values():
            if record.life.alive:
                record.life = ProcessState.STOPPED
        self.runner.over = True

    async def wait_ready(self, timeout_s: float = 0.0) -> None:
        """Return at once, because only a program's own clients can tell whether it is ready."""

    def _read_hosts(self, function: str) -> Replies:
        """Return the statistics or the status of each host that has been started. Its disk's syncs count as saves."""
        replies: Replies = {}
        for name in self._hosts:
            if name not in self.sim.nodes:
                continue
            node = self.sim.node(name)
            figures = {"saves": node.disk.coverage["syncs"]}
            status = {"life": node.incarnation, "figures": figures}
            replies[name] = figures if function == "statistics" else dict(status)
            self.reports.learn(name, status)
        return replies

    def _connected(self) -> NoReturn:
        """Raise :class:`Unavailable` for ``call``, and for a handle's ``status`` and ``statistics``, which use it."""
        self.check_running()
        raise Unavailable(
            "hosts have no remote functions to call; reach a program through clients of your own in cluster.run(...), "
            "or read cluster.snapshot() and cluster.statistics()"
        )

    # failures

    def _on_event(self, event: Event) -> None:
        """Record the exception of a program. :attr:`heard` admits no other kind of event."""
        self._record_failure(event)

    def _collect_task_errors(self) -> None:
        """Report the exceptions of finished tasks that nobody has awaited, without waiting for a garbage collection."""
        for name, error in self.sim.unretrieved_errors():
            self._on_uncaught(name, error)

    def _failure_reports(self) -> list[str]:
        self._collect_task_errors()
        return super()._failure_reports()

    def explain(self, sentence: str, time_s: float | None = None, about: Iterable[Any] = (), **options: Any) -> Any:
        """Draw the events that led to a failure. A lone wrong operation is shown with the last update of its key."""
        facts = list(about)
        if len(facts) == 1 and isinstance(facts[0], Operation):
            wrong = facts[0]
            earlier = self.history.operations[: wrong.id]
            updates = [other for other in earlier if other.key == wrong.key and other.kind != wrong.kind]
            facts += updates[-1:]
        return super().explain(sentence, time_s, facts, **{"events_max": DIAGRAM_ROWS, **options})


def _on_exit(record: _HostRecord, node: SimNode, error: BaseException | None) -> None:
    """Record the end of a host's program, and publish its exception if it has raised one."""
    record.life = ProcessState.STOPPED if error is None else ProcessState.CRASHED
    record.has_finished = error is None
    if error is not None:
        leave_to_debugger(error)
        node.log_lines.extend("".join(traceback.format_exception(error)).splitlines())
        node.env.events.publish("node_failed", **_failure_facts(error))


def _failure_facts(error: BaseException) -> dict[str, Any]:
    """Return the fields of a ``node_failed`` event, which point to the innermost line of the user's own code."""
    error = main_error(error)
    modules = [frame.f_globals.get("__name__", "") for frame, _ in traceback.walk_tb(error.__traceback__)]
    frames = traceback.extract_tb(error.__traceback__)
    user_frames = [frame for frame, module in zip(frames, modules, strict=True) if not is_library(module)]
    frame = user_frames[-1] if user_frames else frames[-1]
    message = describe_user_error(error)[:ERROR_CHARACTERS]
    return {"callback": frame.name, "error": message, "line": frame.lineno or 0, "text": frame.line or ""}
