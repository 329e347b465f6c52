"""Interprets the arguments of ``gs.simulate`` and ``gs.launch`` that say which classes run on which nodes."""

from __future__ import annotations

from gostore.common.system.lazy import OWN_MODULES

__lazy_modules__ = OWN_MODULES

from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from gostore.common.errors import ConfigError
from gostore.common.usage_hints import class_hint
from gostore.common.user_arguments import from_numpy_scalar
from gostore.protocol.assumptions import assumptions_of
from gostore.protocol.graph_conversion import resolve_nodes
from gostore.protocol.roles import node_names, roles_in
from gostore.protocol.topology import Topology, is_graph

DEFAULT_CHANNELS: Final = "lossy"
DEFAULT_NODES: Final = 5

_EXAMPLE: Final = "write the class first, as in gs.simulate(Register, 3)"


class ClusterArguments(NamedTuple):
    """The nodes of a cluster and their classes. ``protocol`` is None for the store.

    ``nodes`` is a number, a tuple of names or a topology. It is None for the default, and if roles give the nodes.
    """

    nodes: Any
    protocol: Any
    others: Mapping[str, Any] | None
    channels: str

    @property
    def _given_nodes(self) -> Any:
        return self.nodes or node_names(roles_in(self.protocol)) or DEFAULT_NODES

    @property
    def size(self) -> int:
        """The number of nodes, or 0 if the argument is invalid, which the cluster then reports."""
        nodes = self._given_nodes
        if isinstance(nodes, tuple):
            return len(nodes)
        return nodes if isinstance(nodes, int) else 0

    @property
    def names(self) -> tuple[str, ...]:
        """The names of the nodes of a protocol class."""
        nodes = self._given_nodes
        return nodes if isinstance(nodes, tuple) else tuple(f"n{number}" for number in range(1, self.size + 1))


def cluster_arguments(
    what: Any, nodes: Any, protocol: Any, others: Any, channels: str | None, byzantine: Any = None
) -> ClusterArguments:
    """Normalize the ways to describe a cluster. ``what`` is the first positional argument.

    It is the nodes, a protocol, a mapping of roles or a specification, whose fields the other arguments replace.
    Raises :class:`ConfigError` if they contradict each other.
    """
    if _is_protocol(what) or (isinstance(what, Mapping) and _is_network(nodes)):
        if protocol is not None:
            raise ConfigError("protocol: the first argument already gives the protocol; leave it out")
        protocol = what
    elif what is not None:
        nodes = _first_argument_as_nodes(what, nodes)
    if _is_protocol(nodes):
        raise ConfigError(f"nodes = {nodes!r:.100}: expected a number of nodes or a list of names; {_EXAMPLE}")
    if _is_specification(protocol):
        return _from_specification(protocol, nodes=nodes, others=others, channels=channels, byzantine=byzantine)
    if isinstance(nodes, Mapping):
        if protocol is not None:
            raise ConfigError("protocol: the roles already name the class of every node; leave it out")
        nodes, protocol = None, nodes
    if _is_network(nodes):
        if protocol is None:
            raise ConfigError("only a protocol runs on a graph; write its class first, as in gs.simulate(Echo, graph)")
        nodes = resolve_nodes(nodes, protocol)
    elif isinstance(protocol, Mapping) and nodes is not None:
        raise ConfigError(f"nodes = {nodes!r:.100}: the roles already give the number of nodes; leave it out")
    elif isinstance(nodes, list | tuple):
        nodes = _checked_names(nodes, protocol)
    return _with_byzantine(_with_assumptions(from_numpy_scalar(nodes), protocol, others, channels), byzantine)


def _first_argument_as_nodes(what: Any, nodes: Any) -> Any:
    if hint := class_hint(what):
        raise ConfigError(f"expected a protocol class or a number of nodes, got {what!r:.60}{hint}")
    if nodes is not None:
        raise ConfigError(f"the nodes are given twice, as {what!r:.60} and {nodes!r:.60}; {_EXAMPLE}")
    return what


def _with_assumptions(nodes: Any, protocol: Any, others: Any, channels: str | None) -> ClusterArguments:
    """Return the arguments, with what the class assumes in place of those that were left out."""
    assumed = assumptions_of(protocol)
    if nodes is None and not isinstance(protocol, Mapping) and (assumed.nodes_min or assumed.topology):
        nodes = assumed.default_nodes(DEFAULT_NODES)
    if channels is None:
        channels = assumed.channels or DEFAULT_CHANNELS
    return ClusterArguments(assumed.connect(nodes, protocol), protocol, others, channels)


def _with_byzantine(given: ClusterArguments, byzantine: Any) -> ClusterArguments:
    if byzantine is None:
        return given
    from gostore.protocol.byzantine import with_byzantine  # a cluster of the store does not load it

    return given._replace(others=with_byzantine(given.protocol, given.nodes, given.others, byzantine, given.channels))


def _is_network(nodes: Any) -> bool:
    return is_graph(nodes) or isinstance(nodes, Topology)


def _is_specification(value: Any) -> bool:
    # Recognized by its fields, because the package that defines it imports this one.
    return not isinstance(value, type) and all(hasattr(value, name) for name in ("protocol", "names", "ask"))


def _is_protocol(value: Any) -> bool:
    """Return whether ``value`` is a class, a role, a source text, an external program or a specification."""
    return isinstance(value, type) or any(hasattr(value, name) for name in ("protocol", "source", "core"))


def _from_specification(spec: Any, **given: Any) -> ClusterArguments:
    spec = spec.replace(**{name: value for name, value in given.items() if value is not None})
    if spec.protocol is None:
        raise ConfigError("the specification has no protocol; add your class with spec.replace(protocol=...)")
    if not (roles := roles_in(spec.protocol)) or _is_network(spec.nodes):
        return cluster_arguments(None, spec.nodes, spec.protocol, spec.others, spec.channels, spec.byzantine)
    if spec.names != node_names(roles):
        raise ConfigError(f"nodes = {spec.nodes!r:.100}: a cluster's roles name its nodes; change the roles' counts")
    return cluster_arguments(None, None, spec.protocol, spec.others, spec.channels, spec.byzantine)


def _checked_names(names: list[Any] | tuple[Any, ...], protocol: Any) -> tuple[str, ...]:
    if protocol is None:
        raise ConfigError(f"nodes = {names!r:.100}: only the nodes of a protocol can be named; pass their number")
    if not (names and all(isinstance(name, str) and name for name in names) and len(set(names)) == len(names)):
        raise ConfigError(f"nodes = {names!r:.100}: expected a number of nodes, or a list of distinct names")
    return tuple(names)
