"""Clusters that run a user-defined protocol instead of the store: requests, deliveries and recordings."""

from __future__ import annotations

import asyncio
import logging
from abc import abstractmethod
from collections import deque
from collections.abc import Awaitable, Callable, Collection, Hashable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Final, Literal, cast

from gostore.check.broadcasts import Restart, Submission
from gostore.check.history import History
from gostore.check.messages_in_flight import MessageInFlight
from gostore.check.predicates import Invariant, evaluate_predicate, reads_messages, satisfies
from gostore.clusters.base import check_number
from gostore.clusters.cluster_records import ClusterRecords
from gostore.clusters.eventual_condition import POLL_SHARE, ConditionWait, callbacks_between
from gostore.clusters.graph_cluster import GraphCluster
from gostore.clusters.load import LoadGenerator, LoadOptions
from gostore.clusters.model_watch import ModelWatch
from gostore.clusters.network.latency import RegionLatencies
from gostore.clusters.node_selection import client_region
from gostore.clusters.retries import RETRY_POLICY, attempt_timeout_of
from gostore.clusters.run_records import PRINTED_MAX as PRINTED_MAX  # noqa: PLC0414 - other modules import it from here
from gostore.clusters.run_records import ClientRequest, RequestRecorder, copy_for_history, show_note
from gostore.clusters.submissions import find_submissions
from gostore.clusters.user_code_cluster import UserCodeCluster
from gostore.common.errors import (
    BadRequest,
    ConfigError,
    GoStoreError,
    NotSupported,
    RequestFailed,
    Timeout,
    Unavailable,
)
from gostore.common.events import Event
from gostore.common.member_guesses import PROTOCOL_RECIPES
from gostore.common.sync_wrappers import Runner, note_poll, sync_twin
from gostore.common.system.lazy_views import load_view
from gostore.common.tab_completion import hidden_members
from gostore.common.usage_hints import suggests_keywords
from gostore.common.usercode.copied_names import refuse_copied_names
from gostore.protocol.assumptions import assumptions_of
from gostore.protocol.byzantine import is_byzantine
from gostore.protocol.graph_change import GraphNode
from gostore.protocol.groups import UNGROUPED, groups_of
from gostore.protocol.recordings.recording import Recording
from gostore.protocol.role_programs import RolePrograms
from gostore.protocol.roles import role_of
from gostore.protocol.state_graph import with_graph
from gostore.protocol.value_classes import ClassTable
from gostore.store.client.nodes import ProcessState

if TYPE_CHECKING:
    import pandas as pd

    from gostore.check.specification import Specification
    from gostore.common.system.env import Env
    from gostore.public_types import Duration, NodeSelection, Player, Property, TurningPoint

ASK_TIMEOUT_S: Final = 10.0
"""Default time, in seconds, that a client waits for the reply to a request."""

PEEK_TIMEOUT_S: Final = 0.5
"""The time that :meth:`ProtocolCluster.eventually` waits for a node's reply to ``peek``."""

DELIVERIES_KEPT_MAX: Final = 500_000
"""Maximum number of deliveries kept. Beyond it the oldest are dropped, and checks of deliveries become inconclusive.
Each delivery takes about half a kilobyte. The journal's limit, for events of all kinds, is lower.
"""

MODEL: Final = "requests"
"""Placeholder model name for a protocol cluster's history, whose requests have no known semantics yet."""

_log = logging.getLogger("gostore.protocol")


@dataclass(frozen=True, slots=True)
class Delivery:
    """A value that a node delivered to the application.

    ``time_s`` is the time since the cluster started. ``event`` is the entry of the cluster's event log that recorded
    the delivery.
    """

    node: str
    value: Any
    time_s: float
    event: Event


class Deliveries(list[Delivery]):
    """The values that all nodes' protocols delivered to the application, in order of arrival.

    ``forgotten`` counts older ones that were dropped.

    ``run`` is the cluster, from which a check learns about the nodes that have delivered nothing.
    """

    def __init__(self, kept: Iterable[Delivery], forgotten: int, run: UserCodeCluster | None = None) -> None:
        super().__init__(kept)
        self.forgotten = forgotten
        self.run = run

    def __reduce__(self) -> tuple[Any, ...]:
        # A cluster cannot be copied or sent to another process.
        return Deliveries, (list(self), self.forgotten)


@hidden_members("hidden_layers", "submissions", "take_over")
@hidden_members(
    "after_callbacks", "classes", "delivered_total", "late_nodes", "model_watch", "printed", "programs",
    "record_source", "request_ids", "role_programs", "sandboxed_nodes", "state_history", "unanswered_operations",
    "unconfirmed",
)  # fmt: skip
class ProtocolCluster(GraphCluster):
    """A cluster that runs the user's protocol. ``gs.simulate`` and ``gs.launch`` create it for a class.

    ``history``: all requests with their replies, ready for ``gs.check``.
    """

    _recipes = PROTOCOL_RECIPES

    classes: ClassTable
    """The user's own classes of typed values, in which replies and deliveries arrive."""
    role_programs: RolePrograms | None

    def __init__(self, name: str, runner: Runner) -> None:
        super().__init__(name, runner)
        self.history = History(MODEL, now=lambda: self.clock_reading()[0])
        self.history.run = self
        self.late_nodes: set[str] = set()
        """The nodes that have restarted, or that joined after the first request or delivery."""
        # Kept outside the journal, where other events would evict them: checks need every delivery.
        self._delivered: deque[Delivery] = deque(maxlen=DELIVERIES_KEPT_MAX)
        self.delivered_total = 0  # also counts those that were dropped
        self.unconfirmed: dict[int, int] = {}
        """For each request whose arrival no node has reported, by its id, the number of deliveries when it was sent."""
        self._handled: dict[int, int] = {}
        """For each request that has reached its node, by its id in the history, the number of deliveries before it."""
        self._restarts: list[Restart] = []  # each with the number of deliveries before it
        self.record_source = self.nodes.record_source = ClusterRecords(self)
        self._loads = 0  # the number of calls of load() so far
        self.printed = 0
        """Number of the nodes' ``print`` outputs shown so far. Set it to :data:`PRINTED_MAX` to show no more."""
        self.model_watch = ModelWatch(self)
        """Compares the run with what its classes and their layers assume."""
        self._recorder = RequestRecorder()
        self.request_ids = self._recorder.ids

    def _new_name(self, name: str | None, settings: Mapping[str, Any], used: Collection[str]) -> str | None:
        """Validate the arguments of ``add_node``, and return the node's name, or None for the next of n1, n2, ...

        ``used`` has the names of all nodes that the cluster has had. Raises :class:`ConfigError`.
        """
        if graph_only := [key for key in settings if key in ("label", "links", "attributes")]:
            raise ConfigError(f"{graph_only[0]}: this cluster has no graph; start it on one, such as nx.path_graph(5)")
        if unknown := [key for key in settings if key != "role"]:
            raise ConfigError(f"{unknown[0]}: a node of a protocol cluster has no settings")
        if self.role_programs is not None:
            return self.role_programs.new_node(name, settings.get("role"), used)
        if settings:  # only `role` can be left
            raise ConfigError("role is not allowed: this cluster was started without roles, so all nodes are alike")
        return name

    def _new_names(self, nodes: Sequence[GraphNode]) -> dict[Hashable, str]:
        """Map the labels of joining nodes to names that no node has had. With roles, each name tells the role."""
        if self.role_programs is None:
            return super()._new_names(nodes)
        # Every engine derives a node's class from its name, so the name follows the role, not the label.
        names: dict[Hashable, str] = {}
        highest: dict[str | None, str] = {}  # for each role, the name with the highest number so far
        for name in self._role_names_so_far():
            self._note_highest(name, highest)
        # A label such as "server4" is itself a name. These nodes come first, so that no generated name takes theirs.
        named_labels = {node.label for node in nodes if isinstance(node.label, str) and self.role_of(node.label)}
        named_first = sorted(nodes, key=lambda node: node.label not in named_labels)  # False sorts before True
        for label, attributes in named_first:
            role = attributes.get("role")
            wanted_name = str(label) if label in named_labels else None
            if role is None and wanted_name is None and len(self.role_programs.roles) > 1:
                raise ConfigError(
                    f"the new node {label!r} needs the attribute 'role': {', '.join(self.role_programs.roles)}"
                )
            name = self.role_programs.new_node(wanted_name, role, highest.values())
            names[label] = name
            self._note_highest(name, highest)
        return names

    def _role_names_so_far(self) -> Iterable[str]:
        """Return names of present and departed nodes of the graph, which include the highest of each role."""
        topology = self._checked_topology("add_node")
        return [*topology, *topology.departed]

    def _note_highest(self, name: str, highest: dict[str | None, str]) -> None:
        """Make ``name`` the entry of its role in ``highest``, unless that has a higher number."""
        role = self.role_of(name)
        # Comparing the lengths first puts "server10" after "server9".
        highest[role] = max(highest.get(role, name), name, key=lambda node: (len(node), node))

    # requests

    def _check_may_ask(self) -> None:
        self.check_running()

    async def ask(
        self,
        node: Hashable,
        kind: str,
        *args: object,
        timeout_s: float = ASK_TIMEOUT_S,
        client: str | None = None,
        region: str | None = None,
        retry: bool | float = False,
    ) -> Any:
        """Send a request to a node's ``on_request`` and return its reply. Both are recorded in :attr:`history`.

        Example::

            class Adder:
                def on_request(self, request):
                    return sum(request.args)

            async with gs.simulate(Adder, 1) as cluster:
                assert await cluster.ask("n1", "add", 2, 3) == 5

        Args:
            node: The name or the label of the node.
            kind: The name of the request, which arrives as ``request.kind``.
            *args: Its arguments, which arrive as ``request.args``.
            timeout_s: How long to wait for the reply, 10 s by default.
            client: The client's name in the history. The default is the name of the node, and ``n1/2``, ``n1/3``, ...
                for simultaneous requests to it.
            region: The client's region, in a cluster whose ``latency`` is a table.
            retry: If true, the request goes to the next running node of the same role whenever a node refuses it, is
                down, or is silent for a second, until ``timeout_s`` is over. A number gives that wait in seconds
                instead. All attempts have the same ``request.id``, and are one operation in the history. Several may
                take effect, unless the protocol recognizes the ``request.id``. If the class assumes
                ``sticky_clients``, all attempts go to ``node``.

        Returns:
            The value with which the node has replied.

        Raises:
            RequestFailed: The node has called ``request.fail``.
            Unavailable: The node is not running.
            Timeout: No reply has arrived in time. The request may still take effect.
            BadRequest: The node does not exist, or ``kind`` is not a string.
        """
        if node not in self.nodes:
            raise BadRequest(f"node {node!r} does not exist; existing nodes: {', '.join(self.nodes)}")
        node = self.nodes[node].name
        if not isinstance(kind, str):
            raise BadRequest(f"ask({node!r}, {kind!r}): the kind of a request is a string, such as 'enter'")
        check_number("timeout_s", timeout_s)
        attempt_s = attempt_timeout_of(retry)  # None without retries
        self._check_may_ask()
        send: Callable[..., Awaitable[Any]] = self._ask
        if region is not None:
            send = partial(self._ask, region=client_region(self, region))
        operation = self._recorder.invoke(self.history, node, kind, args, client)
        request = ClientRequest(operation.id, self._recorder.ids.next_of(operation.process), kind, args)
        request = self._note_request(node, request, {"timeout_s": timeout_s, "region": region, "retry": retry})
        if self.backend != "simulation":  # a process reports its events late, or not at all if it is killed
            self.unconfirmed[operation.id] = self.delivered_total
        try:
            if attempt_s is None:
                result = await send(request, node, timeout_s)
            else:
                # The attempts send a copy, because the caller may modify the arguments between two of them.
                copied_args = tuple(copy_for_history(list(args)))
                attempt = partial(send, request._replace(args=copied_args))
                ask_again = RETRY_POLICY.get()
                result = await ask_again(attempt, node, self._next_to_ask, timeout_s=timeout_s, attempt_s=attempt_s)
        except BaseException as error:
            self.history.raised(operation, error)  # also for a cancellation, so that the operation is closed
            if isinstance(error, GoStoreError) and error.receipt is not None:  # it quotes a node's failure
                error.receipt.is_read |= not self._expects_errors()
            raise
        finally:
            self._recorder.release(operation)
        self.history.ok(operation, copy_for_history(result))
        return result

    ask_sync = sync_twin(ask)

    def _next_to_ask(self, node: str) -> str:
        """Return the running node of the same role that follows ``node``, or ``node`` itself if there is none.

        Byzantine nodes are skipped: the history names only the first node, so a check would trust their reply.
        """
        # A class may assume that each client stays with one node.
        if self.origin is not None and assumptions_of(self.origin.protocol).sticky_clients:
            return node
        names = list(self.nodes)
        programs = self.original_programs()
        start = names.index(node) + 1 if node in names else 0  # the node may have been removed
        rotated = names[start:] + names[:start]
        for name in rotated:
            is_honest = not is_byzantine(programs.get(name))
            if is_honest and self.role_of(name) == self.role_of(node) and self.process_state(name).alive:
                return name
        return node

    def _note_request(self, node: str, request: ClientRequest, options: Mapping[str, Any]) -> ClientRequest:
        """Observe a request before its first attempt, and return the request to send.

        ``options`` are keyword arguments of :meth:`ask`.
        """
        return request

    async def load(
        self,
        to: NodeSelection,
        request: str | Sequence[object] | Callable[..., object],
        *,
        rate: float | None = None,
        clients: int | None = None,
        seconds: float | None = None,
        count: int | None = None,
        think_s: Duration | None = None,
        region: str | Sequence[str] | None = None,
        keys: int = 1000,
        skew: float = 0.0,
        warmup_s: float = 0.0,
        timeout_s: float = ASK_TIMEOUT_S,
        retry: bool | float = False,
        nearest: bool = False,
        random_region: bool = False,
        transactions: Literal["append", "write"] | None = None,
        steps_max: int = 4,
    ) -> pd.DataFrame:
        """Send requests through :meth:`ask`, and return a table with one row for each.

        ``to`` and ``request`` may also be functions of ``rng``, ``key``, ``number`` (1, 2, ...), ``client``,
        ``region`` or ``steps``.

        Example::

            async with gs.simulate(gs.algorithms.ABD, 3, latency=0.01) as cluster:
                table = await cluster.load(None, lambda key, number: ("write", key, number), rate=50, seconds=1)
            print(table["latency_ms"].median())

        Args:
            to: A node, a role, a list of those, or None for all. Each request goes to a random running one.
            request: A kind, or a tuple of the kind and its arguments. A list of those is sent in order until one fails,
                and counts once.
            rate: For an open loop, the number of Poisson arrivals per second. Each is from a new client, unless
                ``clients`` is given too.
            clients: For a closed loop, the number of clients, each of which waits for a reply before its next request.
                With ``rate``, the arrivals go to these clients in turn, and their latency includes the wait for them.
            seconds: The time after which no more requests are sent. Outstanding ones still get their ``timeout_s``.
            count: The number of requests after which no more are sent.
            think_s: How long a client of a closed loop pauses after a reply, a duration as for :meth:`churn`.
            region: The clients' region, or a list of regions that they take in turn.
            keys: The number of keys. ``key`` is an integer below it.
            skew: The exponent of the keys' Zipf weights ``1 / (key + 1) ** skew``. With 0, all keys are equally likely.
            warmup_s: The first part of ``seconds``, which is in the history but not in the results.
            timeout_s: How long each request waits for its reply. An arrival that has waited this long for its client
                is not sent, and has the outcome ``timeout``.
            retry: As for :meth:`ask`. A row's latency covers all attempts, and its node is the first.
            nearest: Whether each client asks the running node of ``to`` that has the least latency from its ``region``.
            random_region: Whether each request draws its region from that list at random. Each region then has Poisson
                arrivals of its own, whereas taking turns spaces them evenly.
            transactions: Whether each request gets the ``steps`` of a transaction as its last argument, which read and
                ``"append"`` to lists, or read and ``"write"`` registers. All written values differ.
            steps_max: The most steps of a transaction. Each has its own random key, and is a read half of the time.

        Returns:
            A table with the columns ``time_s`` (since this call), ``client``, ``region``, ``node``, ``kind``, ``key``,
            ``outcome`` (ok, refused, timeout or unavailable), ``latency_ms`` (NaN unless ok) and ``result``.
            ``table.attrs["throughput"]`` is the number of successful replies per second between ``warmup_s`` and
            ``seconds``.

        Raises:
            ConfigError: An option is invalid.
            BadRequest: A node or a request is invalid.
        """
        options = LoadOptions(
            seconds=seconds,
            count=count,
            rate=rate,
            clients=clients,
            think_s=think_s,
            region=region,
            keys=keys,
            skew=skew,
            warmup_s=warmup_s,
            timeout_s=timeout_s,
            retry=retry,
            nearest=nearest,
            random_region=random_region,
            transactions=transactions,
            steps_max=steps_max,
        )
        self.check_running()
        self._loads += 1
        if isinstance(to, Mapping):  # a graph's view of its nodes is callable too, but is no function that picks one
            to = list(to)
        return await LoadGenerator(self, to, request, options, self._loads).run()

    load_sync = sync_twin(load)

    def role_of(self, name: str) -> str | None:
        return None if self.role_programs is None else role_of(name, tuple(self.role_programs.roles))

    async def _sampled_by(self, function: Callable[[Any], Any]) -> Any:
        """Return the nodes' objects for the function of :meth:`sample`, or None if one is not available just now."""
        if (nodes := await self._node_objects()) is None:
            return None
        # Each node has its own copy of the user's classes, so a comparison with the originals would never match.
        refuse_copied_names(function, nodes)
        return with_graph(nodes, self.nodes)

    def node_groups(self) -> list[frozenset[str]]:
        """Return the nodes of each group: those of the roles, and those of the layers that declare assumptions."""
        of_roles = groups_of(self.role_programs.given, self.nodes) if self.role_programs is not None else ()
        groups = [frozenset(group.nodes) for group in of_roles if group.name != UNGROUPED]
        groups += [nodes for nodes, _ in self.model_watch.layer_groups()]
        return list(dict.fromkeys(groups))

    def _expects_errors(self) -> bool:
        """Return whether requests may fail without a bug, so that a caller who catches their errors learns nothing."""
        return bool(self.fault_log.recent or self._loads)

    def attribute_hint(self, name: str, attribute: str) -> str:
        if attribute.removesuffix("_sync") in ("ask", "request", "send", "call"):
            return f"A client sends a request with cluster.ask({name!r}, kind, *args)"
        if self.backend == "simulation":
            reading = f"cluster.instances()[{name!r}].{attribute}"
        else:
            reading = f"cluster.graph().nodes[{self.nodes.label_of(name)!r}][{attribute!r}]"
        return f"A handle controls the node's process; for an attribute of your class, read {reading}"

    def _unanswered(self, node: str, kind: str, timeout_s: float) -> Timeout:
        """Return the error for a request that got no reply in time, with the likely cause if one is known."""
        message = f"{node} has not answered {kind} after {timeout_s:g} s"
        cause = self._trouble()
        # A node of a healthy cluster that has never sent a message has probably forgotten to reply. Finding that out
        # searches the journal, which is too slow for the many timeouts of a load.
        is_healthy = (
            not self._loads
            and not self.faults.active
            and all(self.process_state(name) is ProcessState.RUNNING for name in self.nodes)
        )
        if not cause and is_healthy and not self.events.of_kind("send", node=node):
            cause = "`return None` in on_request does not send a reply; call request.reply() to reply with None"
        network = self.network_model()
        hint = network.latency.unit_hint if network and isinstance(network.latency, RegionLatencies) else ""
        error = Timeout("\n".join(filter(None, (message, cause, hint))))
        if self._failures:  # the message quotes the first failure
            error.receipt = self._receipt_of(self._failures[0])
        return error

    @abstractmethod
    async def _ask(self, request: ClientRequest, node: str, timeout_s: float, region: str | None = None) -> Any:
        """Send a request to a node once, from a client in ``region``, and return the reply."""

    # the model of the run

    @property
    def broken_assumptions(self) -> list[str]:
        """The assumptions of the classes and their layers (see ``gs.assumes``) that this run has broken so far."""
        self._update_model()
        return self.model_watch.broken()

    def _update_model(self) -> None:
        """Fetch what the nodes have to report about their models. Simulated nodes report at once."""

    def _record_faults(self, env: Env, time_s: Callable[[], float], node: str = "testbed") -> None:
        """Begin to record faults, and note the first nodes. Every backend calls this while it starts."""
        super()._record_faults(env, time_s, node)
        self.model_watch.first_nodes = self.model_watch.first_nodes or tuple(self.nodes)

    def publish_fault(self, kind: str, arguments: Mapping[str, Any]) -> None:
        super().publish_fault(kind, arguments)
        self.model_watch.note_fault(kind, arguments)

    def _obstacles(self) -> list[str]:
        broken = self.model_watch.broken()
        return [*super()._obstacles(), *([f"assumptions are overridden: {', '.join(broken)}"] if broken else [])]

    # results of the run

    @property
    def deliveries(self) -> Deliveries:
        """The values that the user's protocol has delivered to the application, on all nodes.

        Only the latest :data:`DELIVERIES_KEPT_MAX` are kept.
        """
        self.events.catch_up()
        kept = self._delivered.copy()
        forgotten = self.delivered_total - len(kept)
        note_poll(self._runner)
        return Deliveries(kept, forgotten, self)

    @suggests_keywords
    def delivered(self, node: Hashable) -> list[Any]:
        """Return the values that the user's protocol on ``node`` has delivered to the application, in order.

        Args:
            node: The name or the label of the node.
        """
        node = self.nodes.name_of(node)
        return [delivery.value for delivery in self.deliveries if delivery.node == node]

    def submissions(self, kinds: Mapping[str, str | None] | None = None) -> tuple[list[Submission], list[Restart]]:
        """Return the requests that count as broadcasts or proposals, and the restarts, for checks of deliveries.

        Args:
            kinds: A mapping whose keys are the kinds of requests that do not count.
        """
        submissions = find_submissions(self.history.operations, self._handled, self.unconfirmed, kinds or {})
        return submissions, list(self._restarts)

    @abstractmethod
    async def recording(self) -> Recording:
        """Return a recording of the nodes' inputs: messages, timers, requests, saved values, clocks, random numbers.

        ``recording.save("run.gsrec")`` writes a file. ``gs.replay("run.gsrec", Turn)`` replays the run on any machine,
        and ``gs.play`` and ``gs.explore`` can continue from any point in it. The recording is still available after the
        cluster has stopped.
        """

    recording_sync = sync_twin(recording)

    def turning_point(self, check: Property | Specification | None = None) -> TurningPoint:
        """Find the step of this run after which a violation became unavoidable, by replaying its recording.

        Args:
            check: A specification, or a property in any form that ``gs.check`` accepts.

        Returns:
            The step, with its node, its message and the line of your class.

        Raises:
            BadRequest: There is no violation, or the model checker cannot start from the states of this run.
        """
        replay = load_view("repeat_run", "turning_point")(self.recording_sync(), self.original_programs(), check)
        return cast("TurningPoint", replay.turning_point())

    def take_over(self, step: int, check: Property | Specification | None = None) -> Player:
        """Return a game (``gs.play``) that continues this run from one of its steps.

        Args:
            step: The number of steps after which the game begins, as the debugger numbers them.
            check: A specification, or a property in any form that ``gs.check`` accepts.

        Raises:
            BadRequest: The run cannot be branched there.
        """
        open_game = load_view("take_over", "take_over")
        return cast("Player", open_game(self.recording_sync(), self.original_programs(), check, step))

    def node_code(self) -> Sequence[object]:
        return self.origin.code() if self.origin else ()

    def instances(self) -> dict[Any, Any]:
        """Return the user's protocol objects, by node. Only a simulation supports this.

        Raises:
            NotSupported: The nodes are real processes. Use :meth:`attributes` there.
        """
        raise NotSupported(
            "cannot read protocol objects in the nodes' processes: use attributes(), or gs.simulate(...)"
        )

    def always(self, function: Invariant | Sequence[Invariant]) -> None:
        """Check an invariant over the nodes' protocol objects after every step of a simulation.

        Args:
            function: An invariant, or a list of them.

        Raises:
            NotSupported: The cluster consists of real processes.
        """
        raise NotSupported("real processes cannot be stopped after every step: use gs.simulate(...)")

    def messages_in_flight(self) -> list[MessageInFlight]:
        """Return the messages in flight of a simulation. Real processes raise :class:`NotSupported`."""
        raise NotSupported("the messages in flight between real processes cannot be read: use gs.simulate(...)")

    async def _wait_for_predicate(
        self, predicate: Callable[[Any], Any], within_s: float, peek: str | None
    ) -> float | None:
        """Return the seconds after which the predicate of :meth:`eventually` was true, or None on a timeout.

        The predicate is polled. Without ``peek``, a simulation also evaluates it after the nodes' callbacks.
        """
        stride = callbacks_between(len(self.nodes))  # a large simulation evaluates it only every so many callbacks
        # Unlike evaluate_predicate, satisfies first checks the predicate against the nodes' classes, which takes time.
        # This is the largest number of nodes for which it has done so.
        examined = 0
        needs_messages = reads_messages(predicate)

        def is_true(nodes: Mapping[str, Any] | None) -> bool:
            nonlocal examined
            if not nodes:  # no node runs, or their objects are not available just now
                return False
            if needs_messages:
                return satisfies("eventually", predicate, nodes, self.nodes, self.messages_in_flight())
            # Only a node that has started since can bring a class that the predicate has not been examined for.
            if len(nodes) > examined:
                examined = len(nodes)
                return satisfies("eventually", predicate, nodes, self.nodes)
            return evaluate_predicate("eventually", predicate, nodes, self.nodes)

        async def is_met() -> bool:
            if peek is None:
                return is_true(await self._node_objects())
            return is_true(await self._replies_to(peek))

        wait = ConditionWait(is_met)
        poll_share = POLL_SHARE if stride > 1 else 0.0
        if peek is not None:
            return await wait.run(within_s, poll_share)
        with self.after_callbacks(partial(wait.notice, is_true), stride):
            return await wait.run(within_s, poll_share)

    async def _replies_to(self, peek: str) -> dict[str, Any]:
        """Return each running node's reply to the request ``peek``, or None if it refuses or does not reply at once."""

        async def reply_of(name: str) -> Any:
            try:
                return await self.ask(name, peek, timeout_s=PEEK_TIMEOUT_S)
            except RequestFailed, Timeout, Unavailable:
                return None

        names = [name for name in self.nodes if self.process_state(name).alive]
        replies = await asyncio.gather(*map(reply_of, names))
        return dict(zip(names, replies, strict=True))

    def after_callbacks(
        self, observer: Callable[[Mapping[str, Any]], None], stride: int = 1
    ) -> AbstractContextManager[None]:
        """Call ``observer`` with the nodes' objects every ``stride`` callbacks in this block, in a simulation."""
        return nullcontext()

    def unanswered_operations(self) -> Collection[tuple[str, int]] | None:
        """Return the node and the ID in the history of each attempt that a node has yet to answer, if that is known."""
        return None

    def sandboxed_nodes(self) -> Collection[str]:
        """Return the running nodes of a simulation whose code runs in another process, as that of a student does."""
        return ()

    def _joins_late(self, node: str) -> bool:
        """Return whether a starting node was added after the first request or delivery, and may have missed some."""
        # The initial nodes start one after another, so one of them may deliver before the others have started.
        is_added = bool(self._initial_nodes) and node not in self._initial_nodes
        return is_added and bool(self.history or self._delivered)

    def _on_event(self, event: Event) -> None:
        """Update the records of deliveries, requests, starts and failures, and show a node's output."""
        kind = event.kind
        if kind == "deliver":
            # The deque is full, and has dropped nothing yet.
            is_first_overflow = len(self._delivered) == self.delivered_total == self._delivered.maxlen
            if is_first_overflow:
                _log.warning("more than %s deliveries: the oldest are dropped", f"{self.delivered_total:,}")
            self._delivered.append(Delivery(event.node, event.data["value"], event.time_s, event))
            self.delivered_total += 1
        elif kind == "request":
            operation_id = event.data["operation"]
            self._handled.setdefault(operation_id, self.delivered_total)  # of several attempts, the first counts
            self.unconfirmed.pop(operation_id, None)
            self.record_source.note_request(event.node, operation_id)
        elif kind == "node_started":
            is_restart = event.data["incarnation"] > 1
            if is_restart or self._joins_late(event.node):
                self.late_nodes.add(event.node)
            if is_restart:
                self._restarts.append(Restart(event.node, self.delivered_total))
                self.record_source.note_restart(event.node)
        elif kind == "note":
            self.printed = show_note(event, self.printed)
        elif kind == "node_failed":
            self._record_failure(event)


def unwrap_reply(node: str, kind: str, ok: bool, value: Any) -> Any:
    """Return the ``value`` of a node's reply if it is ``ok``, or else raise it as :class:`RequestFailed`.

    An external program rejects a request with an error code, which tells whether the request certainly had no effect.
    """
    if ok:
        return value
    if isinstance(value, dict):  # the error of an external program, or an unknown outcome
        text = value["text"] if value["definite"] else f"{value['text']} (the request may still take effect)"
        raise RequestFailed(f"{node} refused {kind}: {text}", node=node, reason=value, definite=value["definite"])
    raise RequestFailed(f"{node} refused {kind}: {value}", node=node, reason=value)
