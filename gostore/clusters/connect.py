"""Connects to an already running cluster, by address and secret (:func:`connect`) or by its directory.

The resulting client is a :class:`~gostore.store.client.store_client.StoreClient` that also has the interface of a
launched cluster.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Unpack, overload

from gostore.common.errors import ConfigError
from gostore.common.sync_wrappers import sync_twin
from gostore.common.usage_hints import MemberHints, suggests_keywords
from gostore.common.view_arguments import Encoding, GraphList, GraphSource, Layout, Show
from gostore.store.api.results.snapshot import StoreSnapshot
from gostore.store.client.cluster_location import Target, parse_seeds, read_connection
from gostore.store.client.store_client import StoreClient

if TYPE_CHECKING:
    import networkx as nx
    from matplotlib.axes import Axes

    from gostore.clusters.attached import AttachedCluster, AttachedFaults
    from gostore.clusters.base import Cluster
    from gostore.clusters.journal import Journal
    from gostore.clusters.membership import ClsHandle
    from gostore.common.events import Event
    from gostore.protocol.layer_views import Hide
    from gostore.public_types import ClusterView, DiagramOptions, GraphView, PlotOptions, SpaceTime
    from gostore.store.client.nodes import Nodes


class Client(StoreClient, MemberHints):
    """A connection to a running cluster, for use with ``async with`` or ``with``.

    ``fs`` gives access to the cluster's files (:class:`~gostore.store.client.files.FsHandle`), ``db`` to its objects
    (:class:`~gostore.store.client.objects.DbHandle`) and ``admin`` to its nodes
    (:class:`~gostore.store.client.store_client.AdminHandle`). ``cluster`` has the same interface as a launched cluster.
    """

    def __init__(self, target: Target) -> None:
        super().__init__(target)
        self._attached: AttachedCluster | None = None  # None until the first attach()

    async def close(self) -> None:
        """Close the connection. The cluster keeps running. Calling it again has no effect."""
        attached = self._attached
        self._attached = None
        if attached is not None:
            await attached.stop()  # heals this client's faults, which needs the connection
        await super().close()

    async def attach(self) -> AttachedCluster:
        """Return the cluster with the interface of a launched one: nodes, events, faults, status snapshots and
        diagrams.

        From now until it is closed, the client collects the events of all nodes.
        """
        connection = self._connected()
        if self._attached is None:
            from gostore.clusters.attached import AttachedCluster  # Imported late because most clients never attach.

            self._attached = AttachedCluster(self._target.cluster, self._runner, connection)
            self._attached.fs.at = self._target.at
        await self._attached.start()  # does nothing if it has started already
        return self._attached

    attach_sync = sync_twin(attach)

    @property
    def cluster(self) -> AttachedCluster:
        """A handle for the connected cluster's nodes, events, faults and diagrams, as for a launched cluster.

        The first access calls :meth:`attach`, which starts collecting events.
        """
        return self._attached or self.attach_sync()

    @property
    def cls(self) -> ClsHandle:
        """The handle for the membership service: the members, the master, the epoch, and a watch of changes."""
        return self.cluster.cls

    @property
    def nodes(self) -> Nodes:
        """The nodes of the cluster, by name."""
        return self.cluster.nodes

    @property
    def zones(self) -> dict[str, str]:
        """The zone of each node. It is empty if the cluster has no zones."""
        return self.cluster.zones

    def nodes_in(self, zone: str) -> list[str]:
        """Return the names of a zone's nodes, like ``cluster.nodes_in``.

        Args:
            zone: The name of the zone.
        """
        return self.cluster.nodes_in(zone)

    @property
    def events(self) -> Journal:
        """The log of the events that the nodes published.

        Collection starts when the client first attaches to the cluster.
        """
        return self.cluster.events

    @property
    def faults(self) -> AttachedFaults:
        """The injector of network faults between the nodes. Its faults are removed when this client is closed."""
        return self.cluster.faults

    async def snapshot(self) -> StoreSnapshot:
        """Return the cluster's current status as JSON-serializable values. ``docs/reference/results.md`` has
        the keys.
        """
        return await (await self.attach()).snapshot()

    snapshot_sync = sync_twin(snapshot)

    async def call(self, /, node: str, service: str, function: str, *args: object, **options: Any) -> Any:
        """Call a remote function of a service on one node, like ``cluster.call``.

        Args:
            node: The name of the node.
            service: The name of the service.
            function: The name of its remote function.
            *args: The function's positional arguments.
            **options: ``timeout_s``, ``client``, and the function's keyword arguments.

        Returns:
            The value that the function has returned.
        """
        return await (await self.attach()).call(node, service, function, *args, **options)

    call_sync = sync_twin(call)

    async def call_owner(self, /, key: str, service: str, function: str, *args: object, **options: Any) -> Any:
        """Call a remote function of a service on the owner of ``key``, like ``cluster.call_owner``.

        Args:
            key: The key whose owner is called.
            service: The name of the service.
            function: The name of its remote function.
            *args: The function's positional arguments.
            **options: ``timeout_s``, ``client``, and the function's keyword arguments.

        Returns:
            The value that the function has returned.
        """
        return await (await self.attach()).call_owner(key, service, function, *args, **options)

    call_owner_sync = sync_twin(call_owner)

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
        """Return a notebook widget that draws the cluster and keeps the drawing up to date, like ``cluster.view``.

        Args:
            graph: The store's ``"ring"``, ``"replicas"`` or ``"gossip"``, or a function that takes the cluster and
                returns a networkx graph. The result is then a :class:`~gostore.GraphView` that follows the cluster,
                once a second by default. It takes only ``dock``, ``update_s`` and that class's ``layout``.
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
            The widget, a :class:`~gostore.ClusterView`.

        Raises:
            BadRequest: An argument fits no node.
            NotSupported: The notebook packages are not installed.
        """
        view: Callable[..., ClusterView | GraphView] = self.cluster.view  # It checks the combination of arguments.
        return view(
            graph, color=color, label=label, edges=edges, log=log, chart=chart, layout=layout, show=show,
            hide=hide, figure=figure, dock=dock, update_s=update_s,
        )  # fmt: skip

    def graph(self, kind: str | None = None, *, plain: bool = False) -> nx.DiGraph:
        """Return the cluster as a networkx graph.

        Args:
            kind: One of the store's graphs. ``"ring"`` has the tokens in their order, ``"replicas"`` the files, chunks
                and shards with their holders, and ``"gossip"`` what each node believes about every other. By default,
                the result shows the nodes.
            plain: If true, all attributes are numbers or strings, so that the graph can be saved with
                ``networkx.write_graphml``, ``write_gexf`` or ``write_gml``.
        """
        return self.cluster.graph(kind, plain=plain)

    def plot(self, kind: str | None = None, **options: Unpack[PlotOptions]) -> Axes:
        """Draw the cluster's current token ring and its nodes, and return the matplotlib axes.

        Args:
            kind: ``"ring"``, ``"replicas"`` or ``"gossip"`` draws that :meth:`graph` of the store instead.
            **options: ``key`` or ``file`` marks the replicas, and ``ax`` draws into existing axes.
        """
        return self.cluster.plot(kind, **options)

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
        return self.cluster.space_time(event, **options)


@suggests_keywords
def connect(
    address: Cluster | str | os.PathLike[str] | Sequence[str], secret: str | None = None, *, cluster: str = "gostore"
) -> Client:
    """Connect to a running cluster: ``async with gs.connect(directory) as client``.

    Args:
        address: A store that ``gs.launch`` has returned, its directory (``cluster.path``), or ``HOST:PORT`` with the
            TCP port of any member. Several addresses, in a list or separated by commas, let the client connect while
            some members are down.
        secret: The cluster's secret, which addresses need. The default is the environment variable ``GOSTORE_SECRET``.
        cluster: The cluster's name, which addresses need too.

    Returns:
        The client. It connects when it is opened; :meth:`Client.open` describes the errors of that step.

    Raises:
        ConfigError: An argument is invalid.
    """
    at = _location_of(address)
    if secret is None:  # it comes from the cluster's directory, or from the environment
        target = read_connection(at)
        # The default of `cluster` must not override the name that was found there.
        return Client(target if cluster == "gostore" else replace(target, cluster=cluster))
    seeds = parse_seeds("address", at)
    if len(secret) < 16:
        raise ConfigError(f"secret: {len(secret)} characters; a cluster's secret has at least 16")
    return Client(Target(cluster, secret, seeds=seeds, at=at))


def _location_of(address: object) -> str:
    """Return the directory or the addresses that the first argument of :func:`connect` stands for."""
    if isinstance(address, str | os.PathLike):
        return str(os.fspath(address))
    if isinstance(address, Iterable):
        return ",".join(address)
    from gostore.clusters.store_cluster import Testbed  # Imported late because most clients never need it.

    if isinstance(address, Testbed) and address.fs.at:
        return address.fs.at
    raise TypeError(
        f"gs.connect takes a launched store, its directory or 'HOST:PORT', got {address!r:.80}. "
        "Call a simulation or a protocol's cluster directly, as with cluster.db or cluster.ask"
    )


def connect_at(at: str | os.PathLike[str]) -> Client:
    """Return a client for the cluster at ``at``, its directory or ``HOST:PORT``; see :func:`read_connection`."""
    return Client(read_connection(at))
