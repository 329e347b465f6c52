"""The base class of all clusters, and their life cycle: the start and the stop, and nodes that join, leave or fail.

A backend (:mod:`gostore.launch` for real processes, :mod:`gostore.sim` for simulation) implements the abstract methods
that start and stop nodes. It also supplies a :class:`~gostore.common.sync_wrappers.Runner`, which decides where
coroutines run. Subclasses define what runs on the nodes: the full store for
:class:`~gostore.clusters.store_cluster.Testbed`, a user-defined class for
:class:`~gostore.clusters.protocol_cluster.ProtocolCluster`.

Every coroutine method has a blocking version whose name ends in ``_sync``. ``async with`` and ``with`` start the
cluster and stop it.

A cluster has parts, each with its own state: ``reports`` asks the nodes, ``feed`` collects their events,
``failure_log`` and ``fault_log`` record what has gone wrong, and ``copy_watch`` guards the user's variables. The parts,
the views and the searches use only members without an underscore. Those that users do not need are declared with
``hidden_members``. A member with an underscore is for subclasses.
"""

from __future__ import annotations

from gostore.common.system.lazy import OWN_MODULES

__lazy_modules__ = OWN_MODULES

import asyncio
import contextlib
import inspect
import threading
import weakref
from abc import ABC, abstractmethod
from collections import Counter, defaultdict
from collections.abc import Callable, Container, Coroutine, Generator, Iterable, Mapping, Sequence
from dataclasses import replace
from random import Random
from typing import TYPE_CHECKING, Any, ClassVar, Final, Self, Unpack, cast, overload

from gostore.check.history import failures_of
from gostore.check.inconclusive_reasons import why_nodes_failed
from gostore.check.predicates import name_of, subject_of, truth_of
from gostore.check.result import CheckResult, inconclusive
from gostore.check.witnesses import with_witness
from gostore.clusters.churn import Churn
from gostore.clusters.cluster_text import member_advice, summary_html, summary_line
from gostore.clusters.copy_watch import CopyWatch
from gostore.clusters.event_feed import EventFeed, Subscription
from gostore.clusters.eventual_condition import ConditionWait
from gostore.clusters.failure_log import FailureLog
from gostore.clusters.fault_log import FaultLog
from gostore.clusters.journal import Journal
from gostore.clusters.last_looks import look_together
from gostore.clusters.node_reports import NodeReports
from gostore.clusters.node_selection import select_nodes
from gostore.clusters.sampling import take_samples
from gostore.common.errors import BadRequest, ConfigError, GoStoreError, Timeout, Unavailable
from gostore.common.events import KINDS, Event
from gostore.common.member_guesses import CLUSTER_RECIPES, recipe_for
from gostore.common.notebook_markup import html_output
from gostore.common.sync_wrappers import Runner, SyncTwins, note_poll, sync_twin, varies
from gostore.common.system.env import Env
from gostore.common.system.lazy_views import load_view
from gostore.common.tab_completion import hidden_members
from gostore.common.usage_hints import MemberHints, suggests_keywords
from gostore.common.user_arguments import from_numpy_scalar, is_number
from gostore.common.varying import NOTES, Varying, is_noted
from gostore.common.verdict import CheckCoverage
from gostore.common.view_arguments import Encoding, GraphList, GraphSource, Layout, Show
from gostore.faults import Faults
from gostore.protocol.assumptions import overridden_bounds
from gostore.protocol.notices import caveat_bounds
from gostore.store.client.nodes import NodeHandle, Nodes, ProcessState
from gostore.store.client.status.varying_reports import note_report
from gostore.store.client.status.wait_conditions import Condition, Missing, Statuses, describe

if TYPE_CHECKING:
    import networkx as nx
    import pandas as pd
    from matplotlib.axes import Axes

    from gostore.check.node_globals import NodeGlobals
    from gostore.clusters.network.latency import NetworkModel
    from gostore.protocol.layer_views import Hide
    from gostore.public_types import (
        ClusterSnapshot,
        ClusterView,
        Diagram,
        DiagramOptions,
        Duration,
        FilmPlayer,
        GraphView,
        NodeSelection,
        PlotOptions,
        Report,
        SpaceTime,
    )
    from gostore.store.client.connection import Connection


READY_TIMEOUT_S: Final = 60.0
"""Default time, in seconds, that a cluster gets to become ready, and that most other waits get."""

LOG_LINES: Final = 12
"""Number of final lines of a node's log that an error message includes."""

HINTS_MAX: Final = 1_000
_hints: Final[dict[tuple[type, str, int], str]] = {}
"""The hints for missing members. Each failed ``hasattr`` needs one, and a search creates thousands of clusters."""


def check_number(name: str, value: Any) -> None:
    """Raise :class:`ConfigError` unless ``value`` is a number above 0."""
    # `not value > 0` also rejects NaN, which `value <= 0` would accept.
    if not is_number(from_numpy_scalar(value)) or not value > 0:
        raise ConfigError(f"{name} = {value!r}: expected a number above 0")


def weak_callback(method: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap a bound method in a weak reference. The wrapper returns None once the object has been collected.

    This keeps the callbacks of a connection or a simulation from keeping their cluster alive.
    """
    reference = weakref.WeakMethod(method)

    def call(*arguments: Any) -> Any:
        bound = reference()
        return bound(*arguments) if bound is not None else None

    return call


def _note_times(event: Event) -> None:
    NOTES.add_value(event.stamp)
    NOTES.add_value(event.time_s)
    NOTES.add_value(event.time_s, f"stamp={event.stamp}, time_s=")  # A node of the store rounds it.


def check_arguments(*, timeout_s: Any, policies: Any) -> None:
    """Validate the arguments that all ways of launching a cluster share. Raises :class:`ConfigError`."""
    check_number("timeout_s", timeout_s)
    if policies is not None and not isinstance(policies, Mapping):
        raise ConfigError(f"policies = {policies!r:.100}: expected slot -> class, e.g. {{'placement': MyRing}}")


@hidden_members(
    "attribute_hint", "check_running", "checked_connection", "clock_reading", "connection", "copy_watch", "failure_log",
    "fault_log", "feed", "flush_events", "has_stopped", "heard", "is_read_directly", "is_running", "joins", "journal",
    "last_looks", "log_of", "member_names", "network_model", "new_rng", "node_code", "observing", "pid_of",
    "process_state", "publish_fault", "reports", "rest_url_of", "role_of", "run_observation", "runner", "show_copies",
    "start_timeout_s", "state_of", "why_ended",
)  # fmt: skip
class Cluster(SyncTwins, ABC, MemberHints):
    """A running cluster, real or simulated.

    ``name`` is the cluster's name. ``nodes`` maps each node's name to a
    :class:`~gostore.store.client.nodes.NodeHandle`. ``faults`` injects faults (:class:`~gostore.faults.Faults`).
    ``events`` is the log of the events that the nodes published (:class:`~gostore.clusters.journal.journal.Journal`).
    """

    __test__ = False  # keeps pytest from collecting `Testbed` as a test class
    backend: ClassVar[str]
    """Where the nodes run: "processes", "simulation", "hosts" or "classroom"."""
    heard: ClassVar[Container[str]] = KINDS
    """The kinds of events that are passed to :meth:`_on_event`."""
    is_read_directly: ClassVar[bool] = False
    """Whether snapshots and subscriptions never wait, so that :meth:`run_observation` needs no event loop."""
    _runs_programs: ClassVar[bool] = False
    """Whether the nodes are simulated hosts that run the user's own programs."""
    _recipes = CLUSTER_RECIPES
    faults: Faults

    def __init__(self, name: str, runner: Runner) -> None:
        self.name = name
        self.runner = self._runner = runner
        self.observing = threading.RLock()  # held while a store is polled and drawn; a simulated one stands still
        self._initial_nodes: frozenset[str] = frozenset()  # the nodes of the first start; empty until then
        self.nodes: Nodes = Nodes()
        self.events = Journal(runner)
        self.ready_s = 0.0
        """Seconds from the launch until all nodes were ready."""
        self.start_timeout_s = READY_TIMEOUT_S
        self._connection: Connection | None = None
        self.is_running = False
        self.has_stopped = False  # tells a cluster that was stopped from one that has not started yet
        self.joins = 0  # the number of nodes that add_node has added
        self._removals: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)  # held while a node is removed
        self._generators: Counter[str] = Counter()  # the number of random generators made for each purpose
        self.last_looks: list[Callable[[], None]] = []  # by which views read the nodes once more before a stop
        self._on_stop: dict[object, Callable[[], None]] = {}  # the callbacks of on_stop, by a key that cancels them
        self._last_snapshot: ClusterSnapshot = {}  # the snapshot that stop() takes
        self.reports = NodeReports(self, self._explain_wait)
        self.feed = EventFeed(self, self._subscribe)
        self.fault_log = FaultLog()
        self.failure_log = FailureLog()
        self.copy_watch = CopyWatch(self, of_hosts=self._runs_programs)
        self._is_exiting = False
        """Whether the end of a ``with`` block is stopping the cluster, and will report the unseen failures itself."""
        # A weak reference: the endpoint holds the journal, and must not keep the cluster alive.
        self.events.subscribe(weak_callback(self._on_event), self.heard)
        if is_noted(runner):
            NOTES.clusters.add(self)
            self.events.subscribe(_note_times)

    @property
    def journal(self) -> Journal:
        """The log of the events that the cluster's nodes published; an alias of :attr:`events`."""
        return self.events

    # methods that a backend implements

    @abstractmethod
    async def _boot(self) -> None:
        """Start all nodes and open the client's connection to them. The nodes need not be ready on return."""

    @abstractmethod
    async def _shut_down(self) -> None:
        """Stop all nodes and release all resources. Called once, even if ``_boot`` failed."""

    @abstractmethod
    async def _add_node(self, name: str | None, settings: Mapping[str, Any]) -> str:
        """Start one more node and return its name."""

    @abstractmethod
    async def _remove_node(self, name: str) -> None:
        """Decommission a node permanently."""

    @abstractmethod
    def process_state(self, name: str) -> ProcessState:
        """Return the state of a node's process, such as running, paused or killed.

        Args:
            name: The name of the node.
        """

    def pid_of(self, name: str) -> int | None:
        """Return the process id of a node, or None if it has no process on this machine.

        Args:
            name: The name of the node.
        """
        return None

    def log_of(self, name: str, lines: int) -> list[str]:
        """Return the last ``lines`` lines of a node's log; an empty list if this program cannot read the log.

        Args:
            name: The name of the node.
            lines: The largest number of lines to return.
        """
        return []

    def rest_url_of(self, name: str) -> str | None:
        """Return the URL of a node's REST interface, or None if it has none.

        Args:
            name: The name of the node.
        """
        return None

    @abstractmethod
    def clock_reading(self) -> tuple[float, int]:
        """Return (seconds since the launch, Unix time of the launch in milliseconds), on the backend's clock."""

    def _noted[T](self, value: T, before: str = "", after: str = "") -> T:
        """Declare that a value varies between runs of a real cluster, and return it."""
        if is_noted(self._runner):
            NOTES.add_value(value, before, after)
        return value

    def why_ended(self, name: str) -> str:
        """Describe how a node's process terminated, as a phrase that follows the node's name in a message.

        Args:
            name: The name of the node.
        """
        return f"is {self.process_state(name)}"

    def run_observation(self, coroutine: Coroutine[Any, Any, Any]) -> Any:
        """Run a coroutine that only takes a snapshot or subscribes to events."""
        return self._runner.run_sync(coroutine)

    async def _came_up(self) -> None:
        """Hook for the last step of :meth:`start`, called when all nodes are ready for the first time."""

    # methods that differ between store clusters and protocol clusters

    @abstractmethod
    def _not_ready(self, statuses: Statuses) -> Missing:
        """Given the nodes' statuses, return the nodes that are not ready for use, each with the reason."""

    @abstractmethod
    async def _look(self) -> ClusterSnapshot:
        """Query the nodes and return a snapshot of the cluster's state as JSON-compatible values."""

    async def _look_closely(self) -> ClusterSnapshot:
        """Return a snapshot of the cluster's status for display to a user.

        It may hold more detail than the routine snapshot of :meth:`_look`, at a higher cost.
        """
        return await self._look()

    @abstractmethod
    def _recall(self) -> ClusterSnapshot:
        """Return a snapshot of the cluster's status from the nodes' last reports, without querying them."""

    @property
    def member_names(self) -> list[str]:
        """The nodes that make up the cluster itself: all but the apps beside a store."""
        return list(self.nodes)

    def _on_event(self, event: Event) -> None:
        """Hook that is called for each new event from the cluster whose kind is listed in :attr:`heard`."""

    def _trouble(self) -> str:
        """Return the reason why the cluster makes no progress, or an empty string if it is unknown."""
        return ""

    def _describe_network(self) -> list[str]:
        """Return a line each for the latency, loss and bandwidth in effect, as far as they are known."""
        return []

    # checks that the cluster is running

    def _why_not_running(self) -> str:
        """Return the message of the error for a call to a cluster that is not running."""
        call = "gs.simulate(...)" if self.backend == "simulation" else "gs.launch(...)"
        if self.has_stopped:
            return f"the cluster is not running: it was stopped; start a new one, as with `await {call}`"
        return (
            f"the cluster is not running: start it with `cluster = await {call}`, "
            f"or in a script with `with {call} as cluster:`"
        )

    def check_running(self) -> None:
        """Raise :class:`Unavailable` unless the cluster runs."""
        if not self.is_running:
            raise Unavailable(self._why_not_running())

    def network_model(self) -> NetworkModel | None:
        """Return the regions and latencies, if this kind of cluster can have any."""
        return None

    @property
    def connection(self) -> Connection | None:
        """The client's connection to the nodes, from their start until the cluster is shut down."""
        return self._connection

    def checked_connection(self) -> Connection:
        """Return the connection for a request. Raises :class:`Unavailable` unless the cluster runs."""
        return self._connected()

    def _connected(self) -> Connection:
        """Choose the connection for a request. A backend may have several, or refuse the request."""
        if self._connection is None or not self.is_running:
            raise Unavailable(self._why_not_running())
        return self._connection

    # requests to nodes

    async def call(
        self, node: str, service: str, function: str, *args: object, data: bytes = b"", timeout_s: float | None = None
    ) -> Any:
        """Call a remote function of one node and return its value.

        The call raises whatever the function raises.

        Args:
            node: The name of the node.
            service: The name of the service.
            function: The name of its remote function.
            *args: The function's positional arguments.
            data: A payload of bytes for the function.
            timeout_s: How long to wait for the reply, 30 s by default.

        Raises:
            Timeout: No reply has arrived in time.
        """
        connection = self._connected()
        node = self.nodes.name_of(node)
        reply = await connection.call_node(node, service, function, *args, data=data, timeout_s=timeout_s)
        if service == "admin":
            note_report(self._runner, function, reply.value)
        return reply.value

    call_sync = sync_twin(call)

    async def statistics(self) -> dict[str, Report]:
        """Return each node's statistics since its start, by node name. Nodes that do not respond are omitted."""
        reports = await self.reports.collect("statistics", READY_TIMEOUT_S)
        note_report(self._runner, "statistics", list(reports.values()))
        return self.nodes.keyed(reports)

    statistics_sync = sync_twin(statistics)

    def state_of(self, name: str) -> str:
        """Return the state of a node, such as ``running``, ``paused`` or ``killed``.

        Args:
            name: The name of the node.
        """
        return str(self.process_state(name))

    # waiting

    async def wait_until(self, condition: Condition, what: str, timeout_s: float) -> None:
        """Poll the nodes' statuses until ``condition``, which returns the unmet requirements, returns none.

        Args:
            condition: A function that receives the statuses by node, and returns a list of ``(node, what it lacks)``.
            what: The start of the error message, such as "the cluster is not ready".
            timeout_s: How long to wait before ``Timeout`` is raised. In a simulation, this is virtual time.

        Raises:
            Timeout: The time is over. The message names the nodes and what they lack, and shows the end of the first
                node's log.
        """
        await self.reports.poll_until(condition, what, timeout_s)

    wait_until_sync = sync_twin(wait_until)

    async def eventually(
        self, predicate: Callable[[Any], object], within_s: float = READY_TIMEOUT_S, *, peek: str | None = None
    ) -> CheckResult:
        """Wait until ``predicate`` returns True: ``await cluster.eventually(has_leader, within_s=3)``.

        A simulation of a protocol evaluates the predicate after every callback, in virtual time. Real processes are
        polled. Faults stay active, so heal them first.

        With n > 500 nodes, a simulation evaluates it after every n / 2 callbacks, and after each further 20 ms or 5 %
        of the time waited. A condition that holds more briefly may be missed.

        Args:
            predicate: In a cluster of a protocol, it receives the running nodes' objects by name, or copies of them
                from real processes. In a cluster of the store, it receives the cluster, and may be a coroutine
                function.
            within_s: How long to wait.
            peek: The kind of a request. The predicate then receives each node's reply to it, or None. These requests
                appear in the history.

        Returns:
            A result whose ``time_s`` is the duration of the wait. It is inconclusive if a node has died of an
            exception, or if the predicate reads a global variable of which the nodes change their own copies.

        Raises:
            Timeout: The predicate is still false after ``within_s``.
            ConfigError: The function returns what is wrong, as an invariant does, instead of True or False.

        Example::

            class Sleeper:
                is_awake = False

                async def on_start(self):
                    await self.me.sleep(2)
                    self.is_awake = True

            async with gs.simulate(Sleeper, 3) as cluster:
                await cluster.eventually(lambda nodes: all(node.is_awake for node in nodes.values()), within_s=3)
        """
        if not callable(predicate):
            raise ConfigError(f"eventually({predicate!r:.100}): expected a function that returns True or False")
        check_number("within_s", within_s)
        self.check_running()
        subject = subject_of("eventually", predicate)
        waited_s = await self._wait_for_predicate(predicate, within_s, peek)
        unseen = self.copy_watch.why_unseen(self.copy_watch.watch([predicate]))
        if waited_s is None:
            clause = with_witness(f"{subject} is still false after {within_s:g} s", predicate)
            raise Timeout("; ".join(filter(None, [clause, unseen, *self._obstacles()])))
        # The predicate may be true only because a node has died of a bug, which proves nothing.
        if reason := why_nodes_failed(failures_of(self)) or unseen:
            verdict = inconclusive(reason)
        else:
            waited = self._noted(f"{waited_s:.3f}", ", true after ", " s")
            verdict = CheckResult("fine", f"true after {waited} s")
        bounds = {"within_s": within_s} | overridden_bounds(self) | caveat_bounds(self)
        checked = CheckCoverage((name_of(predicate),), bounds)
        return replace(verdict, time_s=self._noted(waited_s), checked=checked, run=self, properties=checked.properties)

    eventually_sync = sync_twin(eventually)

    def node_code(self) -> Sequence[object]:
        """Return the user's classes, roles or functions of which each node runs its own copy."""
        return ()

    def show_copies(self, watch: NodeGlobals, *, is_last: bool = True) -> None:
        """Let ``watch`` note what the nodes have changed in their copies. Real processes cannot show theirs."""
        watch.assume_writes()

    def _obstacles(self) -> list[str]:
        """Describe what may keep the cluster from making progress: a known failure, and the active faults."""
        # dict.fromkeys removes repetitions and keeps the order.
        active_kinds = ", ".join(dict.fromkeys(fault.kind for fault in self.faults.active))
        obstacles = []
        if trouble := self._trouble():
            obstacles.append(trouble)
        if active_kinds:
            obstacles.append(f"faults are still active: {active_kinds}")
        return obstacles

    async def _wait_for_predicate(
        self, predicate: Callable[[Any], Any], within_s: float, peek: str | None
    ) -> float | None:
        """Return the seconds after which the predicate of :meth:`eventually` was true, or None on a timeout.

        This version polls the predicate with the cluster as its argument. A protocol cluster overrides it.
        """
        if peek is not None:
            raise ConfigError(
                f"peek = {peek!r}: only the nodes of a protocol cluster (protocol=...) support peek; leave it out"
            )

        async def is_met() -> bool:
            result = predicate(self)
            if inspect.isawaitable(result):
                result = await result
            return truth_of("eventually", predicate, result)

        return await ConditionWait(is_met).run(within_s)

    def _explain_wait(self, missing: Missing) -> str:
        """Say why a wait has failed, followed by the end of the log of the first node that lacks something."""
        first_node, _ = missing[0]
        return f"{self._trouble() or describe(missing)}{self._log_end(first_node)}"

    def _log_end(self, name: str) -> str:
        """Return the last lines of a node's log as the end of an error message, or "" if there are none."""
        lines = self.log_of(name, LOG_LINES) if name in self.nodes else []
        if not lines:
            return ""
        indented = "\n".join(f"    {line}" for line in lines)
        return f"\nthe end of the log of {name}:\n{indented}"

    async def wait_ready(self, timeout_s: float = READY_TIMEOUT_S) -> None:
        """Wait until every running node can be used.

        Args:
            timeout_s: How long to wait before ``Timeout`` is raised. In a simulation, this is virtual time.

        Raises:
            Timeout: A node is not ready in time.
        """

        def missing(statuses: Statuses) -> Missing:
            crashed = [name for name in self.member_names if self.process_state(name) is ProcessState.CRASHED]
            unmet = self.reports.why_each_ended(crashed) + self._not_ready(statuses)
            if not unmet and not statuses:  # a cluster in which no node runs is not ready either
                return self.reports.why_each_ended(self.member_names)
            return unmet

        await self.wait_until(missing, "the cluster is not ready", timeout_s)

    wait_ready_sync = sync_twin(wait_ready)

    # the cluster's clock

    async def sleep(self, seconds: float) -> None:
        """Wait for some seconds. In a simulation, this is virtual time.

        Args:
            seconds: The time to wait, during which the nodes keep running.
        """
        await asyncio.sleep(seconds)

    sleep_sync = sync_twin(sleep)

    def run[T](self, coroutine: Coroutine[object, None, T]) -> T:
        """Run your coroutine on the event loop of the cluster's clients and return its result.

        Args:
            coroutine: A coroutine object, such as ``main()``. In a simulation, its sleeps and timeouts use virtual
                time.
        """
        if not self.node_code():
            return self._runner.run_sync(coroutine)
        from gostore.check.calling_code import code_of_coroutine  # Only copies of user code need its analysis.

        with self.copy_watch.refusing_unseen(code_of_coroutine(coroutine)):
            return self._runner.run_sync(coroutine)

    # events

    async def flush_events(self, *nodes: str) -> None:
        """Wait until all events so far of these nodes, by default of all, are in :attr:`events`.

        Queries do this themselves. Call it only in a coroutine of :meth:`run`, where they cannot wait.

        Args:
            *nodes: The names or labels of the nodes.
        """
        await self.feed.flush(nodes)

    flush_events_sync = sync_twin(flush_events)

    async def watch(self, *categories: str, messages_per_s: float | None = None) -> None:
        """Collect further categories of events in :attr:`events`. (For changes of objects, use ``db.watch``.)

        Args:
            *categories: The categories, which ``docs/reference/events.md`` lists. ``cls`` (membership), ``repair``,
                ``fault`` and ``policy`` are always collected.
            messages_per_s: The maximum number of message events per second and node. A negative number collects all.
                By default all are collected, unless an earlier call has set a rate. ``events.sampled`` counts the
                omitted events. A protocol's messages are always collected completely.

        Raises:
            BadRequest: A category does not exist, or the rate is not a number.
        """
        await self.feed.watch(categories, messages_per_s)

    watch_sync = sync_twin(watch)

    async def _subscribe(self, name: str, subscription: Subscription) -> bool:
        """Make a subscription at a node, in the way of this backend. Return whether the node has agreed."""
        return await self.feed.subscribe_remotely(name, subscription)

    # snapshots and visualization

    @varies(Varying("started_ms time_s messages.delay_s", values="started_ms"))
    async def snapshot(self) -> ClusterSnapshot:
        """Return the cluster's current state as JSON-compatible values.

        This may take about a second if a node does not respond.
        """
        if self.is_running:
            return await self._look_closely()
        if self._last_snapshot:  # stop() has taken it while the nodes were still running
            return self._last_snapshot
        # `begun` tells a view whether the cluster has run at all.
        return {**self._recall(), "begun": self.has_stopped}

    snapshot_sync = sync_twin(snapshot)

    @overload
    def view(
        self, graph: None = ..., *, color: Encoding = ..., label: Encoding = ..., edges: Encoding = ...,
        log: Encoding = ..., chart: Encoding = ..., figure: Encoding = ..., layout: Layout = ..., show: Show = ...,
        hide: Hide = ..., dock: bool = ..., update_s: float | None = ...,
    ) -> ClusterView: ...  # fmt: skip
    @overload
    def view(
        self, graph: GraphSource, *, layout: str | None = ..., dock: bool = ..., update_s: float | None = ...
    ) -> GraphView: ...
    @overload
    def view(self, graph: GraphList, *, dock: bool = ..., update_s: float | None = ...) -> GraphView: ...
    @suggests_keywords
    def view(
        self,
        graph: GraphSource | GraphList | None = None,
        *,
        color: Encoding = None,
        label: Encoding = None,
        edges: Encoding = None,
        log: Encoding = None,
        chart: Encoding = None,
        figure: Encoding = None,
        layout: Layout = None,
        show: Show = None,
        hide: Hide = None,
        dock: bool = False,
        update_s: float | None = None,
    ) -> ClusterView | GraphView:
        """Return a notebook widget that draws the cluster and keeps the drawing up to date.

        For your own class, ``color``, ``label``, ``edges``, ``log``, ``chart`` and ``layout`` each select a value of
        every node. Pass the name of an attribute, a property or a node attribute of the graph, or a function of the
        node's object. ``{"name": function}`` names a function, and False draws nothing. The view chooses whatever you
        leave out.

        Example::

            class Maximum:
                def on_start(self):
                    self.value = int(self.me.name[1:])
                    for peer in self.me.peers:
                        self.me.send(peer, self.value)

                def on_message(self, sender, message):
                    self.value = max(self.value, message)

            cluster = await gs.simulate(Maximum, 5)
            cluster.view(color="value", label={"double": lambda node: 2 * node.value})

        Args:
            graph: The store's ``"ring"``, ``"replicas"`` or ``"gossip"``, or a function that takes the cluster and
                returns a networkx graph. The result is then a :class:`~gostore.GraphView` that follows the cluster,
                once a second by default. It takes only ``dock``, ``update_s`` and that class's ``layout``. The store's
                graphs have pictures of their own, unless a ``layout`` asks for the drawing of vertices and edges.
                A list of these gives a *board*, which shows them side by side with one time bar and one selection.
            color: The value that colours each node. Numbers get a colour scale; other values, and integers named
                ``color``, get a colour each. The default is the node's role, which is an enumeration, a ``leader`` that
                names the node itself, a granted lock, or a flag.
            label: The value that is written beside each node, a list of up to eight, or a dictionary that names them,
                such as ``{"votes": lambda node: len(node.votes)}``. By default, up to four attributes are shown.
            edges: A value that names or contains other nodes, to which arrows are drawn; or a list of up to three. The
                default is an attribute such as ``parent``.
            log: A list, or a dictionary with integer keys, that is drawn aligned with those of the other nodes; or two
                of them. Its cells are filled up to a counter such as ``commit_index``, and a mark shows disagreement in
                the last 24 entries. The default is a list such as ``log``, which is not compared.
            chart: A number that is plotted over time. The default is the number of the colour scale.
            figure: A function of a node's object that returns elements of ``gs.figures``, such as a tally of votes.
            layout: The positions of the nodes. It is ``"ring"``, ``"left-to-right"``, ``"grid"``, ``"spring"``,
                ``"tree"`` (of the arrows), a layout function of networkx, or its result. A value of the nodes orders
                them on a ring, or places them if it is a pair of numbers. The default is the graph's ``pos``, or
                ``"spring"``.
            show: The attributes from which the view chooses whatever you do not specify; by default all. It is a list
                of names, or a function of a node's object that returns a dictionary of values or a role.
            hide: The class of a layer whose messages, timers and attributes are left out, or a list of such classes.
            dock: If true, the view appears beside the notebook instead of below the cell.
            update_s: The time between two updates of the drawing.

        Returns:
            The widget, a :class:`~gostore.ClusterView`. Its ``save`` method writes a film or a still picture.

        Raises:
            BadRequest: An argument fits no node.
            NotSupported: The notebook packages are not installed.
        """
        encodings = {
            "color": color, "label": label, "edges": edges, "log": log, "chart": chart, "figure": figure, "show": show,
            "hide": hide,
        }  # fmt: skip
        if graph is None:
            self.feed.watch_for_view()
            self._start_for_view()
            view = load_view("ClusterView", "view")(self, layout=layout, dock=dock, update_s=update_s, **encodings)
            return cast("ClusterView", view)
        if given := [name for name, value in encodings.items() if value is not None]:
            raise BadRequest(f"a graph's view does not take {given[0]}=; let a function set the graph's attributes")
        self._start_for_view()
        view = load_view("view_graphs", "view")(self, graph, layout=layout, dock=dock, update_s=update_s)
        return cast("GraphView", view)

    def _start_for_view(self) -> None:
        if self.backend == "simulation" and not (self.is_running or self.has_stopped):
            # Unlike real processes, a simulation that nobody stops costs nothing.
            self.start_sync()

    def film(self, **options: Any) -> FilmPlayer:
        """Return the film of the run so far. It plays in a notebook, and ``save`` writes it to a file.

        Args:
            **options: What to show, as for :meth:`view`, and which part: ``since_s``, ``until_s`` and ``every_step``.

        Raises:
            BadRequest: An argument is invalid.
            NotSupported: The notebook packages are not installed.
        """
        self.feed.watch_for_view()
        self._start_for_view()
        player: FilmPlayer = load_view("film_cluster", "film")(self, **options)
        return player

    def graph(self, *, plain: bool = False) -> nx.DiGraph:
        """Return the cluster as a networkx graph.

        Args:
            plain: If true, all attributes are numbers or strings, so that the graph can be saved with
                ``networkx.write_graphml``, ``write_gexf`` or ``write_gml``.
        """
        return load_view("graph_of", "graph")(self.snapshot_sync(), plain=plain)

    def plot(self, **options: Unpack[PlotOptions]) -> Axes:
        """Draw the cluster's current nodes and, if it runs the store, its token ring; return the matplotlib axes.

        Args:
            **options: A protocol takes ``color``, ``label``, ``edges``, ``log``, ``layout``, ``show`` and ``hide``, as
                in :meth:`view`. For the store, ``file``, or ``key`` with ``container``, marks the replicas, and ``key``
                alone its owners on the ring. ``ax`` draws into existing axes.

        Raises:
            BadRequest: An option does not fit this cluster.
            NotSupported: The notebook packages are not installed.
        """
        return cast("Axes", load_view("plot_cluster", "plot")(self, **options))

    def space_time(self, event: Event | None = None, **options: Unpack[DiagramOptions]) -> SpaceTime:
        """Draw a space-time diagram (Lamport diagram) of messages and events.

        Args:
            event: An event whose causal past is shown. Without one, the diagram shows the time from ``since_s`` to
                ``until_s``.
            **options: Options of the diagram. ``since_s``, ``until_s``, ``nodes`` and ``categories`` filter the events,
                and ``hide`` leaves out the messages of a layer's class. ``events_max`` limits the number of events, and
                ``title`` and ``width_px`` set the title and the width. :func:`gostore.viz.space_time` describes the
                others.

        Returns:
            The diagram, which a notebook displays. Its ``save`` method writes it to a file.

        Raises:
            BadRequest: The event is not in the journal, or an option is out of range.
        """
        return cast("SpaceTime", load_view("space_time", "space_time")(self.events, event, **options))

    def explain(
        self,
        sentence: str,
        time_s: float | None = None,
        about: Iterable[object] = (),
        **options: Unpack[DiagramOptions],
    ) -> Diagram:
        """Draw a space-time diagram of the events that led to a failure, with ``sentence`` as its title.

        Failed checks call this method.

        Args:
            sentence: The title, which states the failure.
            time_s: If ``about`` is empty, the diagram explains the last reply or delivery up to this time.
            about: The facts that contradict each other. They are operations of ``cluster.history``, items of
                ``cluster.deliveries``, and events.
            **options: Options of the diagram. ``since_s``, ``until_s``, ``nodes`` and ``categories`` filter the events,
                and ``hide`` leaves out the messages of a layer's class. ``events_max`` limits the number of events, and
                ``title`` and ``width_px`` set the title and the width. :func:`gostore.viz.space_time` describes the
                others.

        Returns:
            The diagram. A notebook displays it, and ``save("run.svg")`` writes it, also as ``.pdf`` or ``.png``.
        """
        return load_view("violation", "explain")(self, sentence, time_s, about, **options)

    def __repr__(self) -> str:
        """Return a summary without times or process ids, so that notebook tests can compare it between runs."""
        return summary_line(self)

    @html_output
    def _repr_html_(self) -> str:
        return summary_html(self, self._describe_network(), self._why_not_running())

    # hints for missing members

    def _member_hint(self, name: str) -> str:
        key = (type(self), name, len(vars(self)))  # A cluster gains attributes while it starts.
        hint = _hints.get(key) or recipe_for(name, self._recipes) or member_advice(self, name)
        if len(_hints) < HINTS_MAX:
            _hints[key] = hint
        return hint

    def attribute_hint(self, name: str, attribute: str) -> str:
        """Return how to read an attribute of the node ``name`` that its handle lacks, or ``""``."""
        return ""

    @property
    def time_s(self) -> float:
        """The seconds since the cluster's start: virtual time in a simulation, otherwise a monotonic clock.

        After ``gs.connect``, the clock starts with the connection.
        """
        note_poll(self._runner)
        return self.clock_reading()[0]

    # start and stop

    async def start(self) -> Self:
        """Start the cluster and wait until it is ready. Raises :class:`ConfigError` or :class:`Timeout`.

        Returns:
            The cluster itself.
        """
        if self.is_running:
            return self
        self.copy_watch.start()
        try:
            await self._boot()
            self._initial_nodes = self._initial_nodes or frozenset(self.nodes)
            self.is_running = True
            await self.wait_ready(self.start_timeout_s)
            await self._came_up()
        except BaseException:
            self.is_running = False
            await asyncio.shield(self._shut_down())  # a cancellation must not leave nodes running
            raise
        self.ready_s = self.clock_reading()[0]  # the seconds since the launch
        return self

    start_sync = sync_twin(start)

    async def stop(self) -> None:
        """Stop all nodes. Calling it again has no effect.

        Issues a :class:`~gostore.common.errors.NodeFailureWarning` for node failures that nobody has inspected.
        """
        if self.is_running and self.last_looks:
            with contextlib.suppress(RuntimeError):  # An interpreter that is exiting starts no thread.
                await asyncio.to_thread(look_together, list(self.last_looks))
        if self.is_running:
            self.copy_watch.show_to_callers()
            try:
                self._last_snapshot = {**await self._look(), "running": False}
            except GoStoreError:
                pass  # keep the previous snapshot: a cluster that cannot answer must still stop
            self.is_running = False
            self.has_stopped = True
            for callback in list(self._on_stop.values()):  # a copy, because a callback may cancel itself
                callback()
        await self._shut_down()
        self.copy_watch.stop()
        if not self._is_exiting:  # otherwise the end of the `with` block warns
            self._report_unseen(None)

    stop_sync = sync_twin(stop)

    def on_stop(self, callback: Callable[[], None]) -> Callable[[], None]:
        """Call ``callback`` when the cluster stops, on the client's event loop.

        Args:
            callback: A function without arguments.

        Returns:
            A function that cancels this.
        """
        key = object()  # never reused, so that a second cancellation cannot remove another callback
        self._on_stop[key] = callback

        def cancel() -> None:
            self._on_stop.pop(key, None)

        return cancel

    async def __aenter__(self) -> Self:
        return await self.start()

    async def __aexit__(self, _kind: object = None, error: BaseException | None = None, *_: object) -> None:
        """Stop the cluster. Unseen node failures become a warning, or a note on the ``error`` that ends the block."""
        self._is_exiting = True
        await self.stop()
        self._report_unseen(error)

    def __enter__(self) -> Self:
        return self.start_sync()

    def __exit__(self, _kind: object = None, error: BaseException | None = None, *_: object) -> None:
        """Stop the cluster, and report the unseen node failures as :meth:`__aexit__` does."""
        self._is_exiting = True
        self.stop_sync()
        self._report_unseen(error)

    def _report_unseen(self, error: BaseException | None) -> None:
        self._is_exiting = False
        self.failure_log.warn(self.name, error)
        self.copy_watch.report_to_callers(error)

    def __await__(self) -> Generator[Any, None, Self]:
        return self.start().__await__()

    # faults and failures

    def _record_faults(self, env: Env, time_s: Callable[[], float], node: str = "testbed") -> None:
        """Start recording this program's injected faults in the cluster's event log, with times from ``time_s``."""
        self.fault_log.begin(self.events, env, time_s, node)

    def publish_fault(self, kind: str, arguments: Mapping[str, Any]) -> None:
        """Record a fault. A heal's argument ``of`` describes the fault that ends, whose event becomes the cause."""
        self.fault_log.publish(kind, arguments)

    def node_failures(self) -> list[str]:
        """Describe each exception that crashed a node or that no code handled. These failures then count as seen."""
        reports = self._failure_reports()
        self.failure_log.take()  # only to mark them as seen
        return reports

    def _failure_reports(self) -> list[str]:
        """Return the reports of :meth:`node_failures`. Subclasses add the failures that they know of."""
        return list(self.failure_log.uncaught)

    # joins and departures

    async def add_node(self, /, name: str | None = None, **settings: object) -> NodeHandle:
        """Start another node and return its handle when all other nodes know it.

        Args:
            name: The name of the node; chosen automatically by default. With roles, a name such as ``"server4"``
                selects the role.
            **settings: For the store, the settings of the node. With zones, ``zone`` is by default the smallest one.
                A setting that the cluster would override is refused. ``role="worker"`` adds an app of that role.
                For a protocol, ``role="server"`` selects the role, and a simulation takes ``region`` and ``bandwidth``.
                On a graph, ``label=7``, ``attributes={...}`` and ``links=[0, 3]`` describe the node; ``links`` may also
                map each neighbour to the attributes of the edge to it. On dask workers, ``worker=`` selects the worker.

        Raises:
            BadRequest: The name is taken, or is not a string.
        """
        self.check_running()
        if name is not None and not isinstance(name, str):
            raise BadRequest(f"name = {name!r}: expected a string; add one node at a time")
        if name is not None and name in self.nodes:
            raise BadRequest(f"there is a node {name!r} already")
        added = await self._add_node(name, settings)
        self.joins += 1
        await self._wait_added(added)
        self.check_running()  # The wait also ends if another call has stopped all nodes.
        return self.nodes[added]

    add_node_sync = sync_twin(add_node)

    async def _wait_added(self, name: str) -> None:
        """Wait until the other nodes know a new node."""

    async def remove_node(self, name: str, *, accept_lost_files: bool = False) -> None:
        """Remove a node permanently; the same as ``nodes[name].remove()``.

        Args:
            name: The name or the label of the node.
            accept_lost_files: Remove an offline node of a store even if files or shards may be lost with its disk.

        Raises:
            BadRequest: The node does not exist, is the last one, or is offline with data that a store may need.
            Timeout: A store's other nodes have not taken over the node's data in time. Repeat the call to continue.
        """
        self.check_running()
        if name not in self.nodes:
            raise BadRequest(f"node {name!r} does not exist; existing nodes: {', '.join(self.nodes)}")
        if self.member_names == [self.nodes[name].name]:
            raise BadRequest(f"{name} is the last node; stop the cluster instead")
        name = self.nodes[name].name  # It may have been a label.
        remove = self._remove_node if accept_lost_files else self._remove_safely
        async with self._removals[name]:
            if name in self.nodes:  # Otherwise, an overlapping call has removed it.
                await remove(name)

    remove_node_sync = sync_twin(remove_node)

    async def _remove_safely(self, name: str) -> None:
        """Remove a node, or raise ``BadRequest`` if that may destroy data. Only a store can tell."""
        await self._remove_node(name)

    def pids(self) -> list[int]:
        """Return the process ids of the running nodes."""
        return [pid for name in self.nodes if (pid := self.pid_of(name)) is not None]

    # experiments

    async def churn(
        self, session_s: Duration, downtime_s: Duration, *, nodes: NodeSelection = None, fault: str = "kill"
    ) -> Churn:
        """Let nodes leave and return in the background: ``churn = await cluster.churn(session_s=600, downtime_s=60)``.

        A duration is the mean of an exponential distribution, a list of measured seconds, a distribution of
        ``scipy.stats``, or a function of ``rng`` or ``node``.

        Args:
            session_s: The duration for which a node stays. Each node begins a session now.
            downtime_s: The duration for which it is away.
            nodes: A node, a role or a list of those, or None for all.
            fault: How a node leaves. It is ``"kill"``, ``"stop"``, ``"power_cut"``, ``"lose_disk"``, ``"pause"``, or
                ``"replace"``, which removes it and later adds a new node of its role. On a graph, the new node gets the
                links and attributes of the old one, and the next integer as its label if all labels are integers.

        Returns:
            The running :class:`~gostore.clusters.churn.Churn`.

        Raises:
            ConfigError: An argument is invalid.
            NotSupported: This cluster does not have the fault.
        """
        self.check_running()
        return Churn(self, select_nodes(self, nodes), session_s, downtime_s, fault)

    churn_sync = sync_twin(churn)

    async def sample(self, function: Callable[[Any], object], *, seconds: float, every_s: float = 1.0) -> pd.DataFrame:
        """Run for ``seconds``, call ``function`` now and every ``every_s`` seconds, and return the results as a table.

        Args:
            function: A function that receives what the predicate of :meth:`eventually` does. Its exceptions propagate.
            seconds: How long to run.
            every_s: The time between two samples.

        Returns:
            A table with the columns ``time_s``, counted from this call, and ``value`` or the keys of a returned
            dictionary. A sample is missing (NaN) if real processes do not answer in time.

        Raises:
            ConfigError: An argument is invalid, or ``function`` reads a variable that only the nodes' copies change.
        """
        check_number("seconds", seconds)
        check_number("every_s", every_s)
        self.check_running()
        watch = self.copy_watch.watch([function])
        samples = await take_samples(self._sampled_by, function, seconds, every_s)
        if reason := self.copy_watch.why_unseen(watch):
            raise ConfigError(f"sample: {reason}")
        return samples

    sample_sync = sync_twin(sample)

    async def _sampled_by(self, function: Callable[[Any], Any]) -> Any:
        """Return the argument for the function of :meth:`sample`, or None if it is not available just now."""
        return self

    def new_rng(self, purpose: str) -> Random:
        """Return an independent random generator. In a simulation, the seed determines it."""
        # The count enters the seed, so that two generators for the same purpose differ.
        self._generators[purpose] += 1
        seed = self.failure_log.seed
        if seed is None:
            return Random()
        return Random(f"{seed} {purpose} {self._generators[purpose]}")

    def role_of(self, name: str) -> str | None:
        """Return the role of a node, or None if the cluster has no roles."""
        return None
