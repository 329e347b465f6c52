"""Connects to an already running cluster, by address and secret (:func:`connect`) or by its directory.

The resulting client is a :class:`~gostore.client.store_client.StoreClient` that also has the interface of a launched
cluster.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from gostore.client.cluster_location import Target, parse_seeds, read_connection
from gostore.client.store_client import StoreClient
from gostore.core.errors import ConfigError
from gostore.core.sync_wrappers import sync_twin

if TYPE_CHECKING:
    from gostore.client.nodes import Nodes
    from gostore.core.events import Event
    from gostore.testbed.attached import AttachedCluster, AttachedFaults
    from gostore.trace import Journal


class Client(StoreClient):
    """A connection to a running cluster, for use with ``async with`` or ``with``.

    ``fs`` gives access to the cluster's files (:class:`~gostore.client.files.FsHandle`), ``db`` to its objects
    (:class:`~gostore.client.objects.DbHandle`) and ``admin`` to its nodes
    (:class:`~gostore.client.store_client.AdminHandle`). ``cluster`` has the same interface as a launched cluster.
    """

    def __init__(self, target: Target) -> None:
        super().__init__(target)
        self._attached: AttachedCluster | None = None

    async def close(self) -> None:
        """Close the connection. The cluster keeps running. Calling it again has no effect."""
        attached, self._attached = self._attached, None
        if attached is not None:
            await attached.stop()
        await super().close()

    async def attach(self) -> AttachedCluster:
        """Return the cluster with the interface of a launched one: nodes, events, faults, status snapshots and
        diagrams.

        From now until it is closed, the client collects the events of all nodes.
        """
        connection = self._connected()
        if self._attached is None:
            from gostore.testbed.attached import AttachedCluster  # Imported late because most clients never attach.

            self._attached = AttachedCluster(self._target.cluster, self._runner, connection)
            self._attached.fs.at = self._target.at
        await self._attached.start()
        return self._attached

    attach_sync = sync_twin(attach)

    @property
    def cluster(self) -> AttachedCluster:
        """A handle for the connected cluster's nodes, events, faults and diagrams, as for a launched cluster.

        The first access calls :meth:`attach`, which starts collecting events.
        """
        return self._attached or self.attach_sync()

    @property
    def nodes(self) -> Nodes:
        """The nodes of the cluster, by name."""
        return self.cluster.nodes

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

    async def snapshot(self) -> dict[str, Any]:
        """Return the cluster's current status as JSON-serializable values. :mod:`gostore.viz.cluster.networkx_graph`
        has the schema.
        """
        return await (await self.attach()).snapshot()

    snapshot_sync = sync_twin(snapshot)

    async def call(self, /, node: str, service: str, function: str, *args: Any, **options: Any) -> Any:
        """Call a remote function of a service on one node, like ``cluster.call``."""
        return await (await self.attach()).call(node, service, function, *args, **options)

    call_sync = sync_twin(call)

    async def call_owner(self, /, key: str, service: str, function: str, *args: Any, **options: Any) -> Any:
        """Call a remote function of a service on the owner of ``key``, like ``cluster.call_owner``."""
        return await (await self.attach()).call_owner(key, service, function, *args, **options)

    call_owner_sync = sync_twin(call_owner)

    def view(self, **options: Any) -> Any:
        """Return a notebook widget that draws the cluster and keeps the drawing up to date.

        Raises :class:`NotSupported` without the notebook packages.
        """
        return self.cluster.view(**options)

    def graph(self, *, plain: bool = False) -> Any:
        """Return the cluster as a networkx graph. With ``plain``, it has only numbers and strings and can be saved."""
        return self.cluster.graph(plain=plain)

    def plot(self, **options: Any) -> Any:
        """Draw the cluster's current token ring and its nodes, and return the matplotlib axes."""
        return self.cluster.plot(**options)

    def space_time(self, event: Event | None = None, **options: Any) -> Any:
        """Draw a space-time diagram (Lamport diagram) of messages and events.

        If ``event`` is given, the diagram shows its causal history. Otherwise it shows the interval from ``since_s`` to
        ``until_s``.
        """
        return self.cluster.space_time(event, **options)


def connect(
    address: str | os.PathLike[str] | Sequence[str], secret: str | None = None, *, cluster: str = "gostore"
) -> Client:
    """Connect to a running cluster: ``async with gs.connect(directory) as client``.

    ``address`` is the cluster's directory, as in ``gs.launch(path=...)``, or ``HOST:PORT`` with the TCP port of any
    member. Several addresses, in a list or separated by commas, let the client connect while some members are down.
    Addresses need the cluster's ``secret``, by default from ``GOSTORE_SECRET``, and its name ``cluster``.
    Raises :class:`ConfigError` for invalid arguments; for connection errors, see :meth:`Client.open`.
    """
    at = os.fspath(address) if isinstance(address, str | os.PathLike) else ",".join(address)
    if secret is None:
        target = read_connection(at)
        return Client(target if cluster == "gostore" else replace(target, cluster=cluster))
    seeds = parse_seeds("address", at)
    if len(secret) < 16:
        raise ConfigError(f"secret: {len(secret)} characters; a cluster's secret has at least 16")
    return Client(Target(cluster, secret, seeds=seeds, at=at))


def connect_at(at: str | os.PathLike[str]) -> Client:
    """Return a client for the cluster at ``at``, its directory or ``HOST:PORT``; see :func:`read_connection`."""
    return Client(read_connection(at))
