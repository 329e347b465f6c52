"""The assumptions that a protocol class declares with ``gs.assumes``: its system model.

Engines take them as the defaults of their arguments. An explicit argument wins, and the engine then reports the
assumptions that the run breaks. A class stores them as a tuple of pairs, which its nodes can share like any constant.
"""

from __future__ import annotations

import math
import warnings
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, fields
from enum import Enum
from typing import Any, Final, TypeVar

from gostore.core.errors import ConfigError
from gostore.core.plural import plural
from gostore.core.user_arguments import is_exact_int
from gostore.protocol import CHANNELS
from gostore.protocol.roles import NODES_MAX, Role, node_names, roles_in
from gostore.protocol.rounds import SYNCHRONOUS
from gostore.protocol.topology_shapes import SHAPES, SPARSE_SHAPES, has_shape, with_shape

C = TypeVar("C", bound=type)

FAULT_MODELS: Final = ("none", "crash-stop", "crash-recovery", "byzantine")

_TOLERANCES: Final[Mapping[str, Callable[[int], int]]] = {
    "minority": lambda nodes: (nodes - 1) // 2,
    "third": lambda nodes: (nodes - 1) // 3,
    "quarter": lambda nodes: (nodes - 1) // 4,
    "all but one": lambda nodes: nodes - 1,
}
"""The number of faulty nodes that each value of ``tolerates`` allows in a cluster of a given size."""

_SUFFICIENT_CHANNELS: Final = {
    "lossy": ("lossy", "lossy-fifo", "reliable", "fifo", SYNCHRONOUS),
    "lossy-fifo": ("lossy-fifo", "fifo", SYNCHRONOUS),
    "reliable": ("reliable", "fifo", SYNCHRONOUS),
    "fifo": ("fifo", SYNCHRONOUS),
    SYNCHRONOUS: (SYNCHRONOUS,),
}
"""The kinds of channel that guarantee at least as much as each kind."""

OVERRIDDEN: Final = "overridden assumptions"
"""The key under which the ``checked.bounds`` of a result list the assumptions that its runs break."""

_ATTRIBUTE: Final = "__assumptions__"
"""A special name, so that the decorator does not count as a change to its module, which would be sent to the nodes."""


class _Default(Enum):
    ASSUMED = "assumed"

    def __repr__(self) -> str:
        return "<as the class assumes>"


ASSUMED: Final[Any] = _Default.ASSUMED
"""The default of an engine's argument that follows the class's assumptions."""


class AssumptionWarning(UserWarning):
    """Warns that a cluster or its random faults break an assumption that the protocol class declares."""


@dataclass(frozen=True, slots=True)
class Assumptions:
    """The system model of a protocol class, as :func:`assumes` declares it. An undeclared field is None."""

    channels: str | None = None
    topology: str | None = None
    nodes_min: int | None = None
    faults: str | None = None
    tolerates: str | int | None = None
    max_delay_s: float | None = None
    sticky_clients: bool | None = None

    def __post_init__(self) -> None:
        """Validate the fields. Raises :class:`ConfigError`."""
        _check_choice("channels", self.channels, CHANNELS)
        _check_choice("topology", self.topology, SHAPES)
        _check_choice("faults", self.faults, FAULT_MODELS)
        if self.nodes_min is not None and not is_exact_int(self.nodes_min, at_least=1, at_most=NODES_MAX):
            raise ConfigError(f"nodes_min must be a number from 1 to {NODES_MAX:,}, got {self.nodes_min!r:.60}")
        is_node_count = is_exact_int(self.tolerates, at_least=0)
        if not is_node_count:
            _check_choice("tolerates", self.tolerates, tuple(_TOLERANCES), "a number of nodes or ")
        if self.tolerates is not None and self.faults is None:
            raise ConfigError("tolerates= counts faulty nodes, so it needs their kind, as in faults='crash-stop'")
        delay_s = self.max_delay_s
        if delay_s is not None and not (type(delay_s) in (int, float) and 0 < delay_s < math.inf):
            raise ConfigError(f"max_delay_s must be a positive number of seconds, got {delay_s!r:.60}")
        if delay_s is not None and self.channels == SYNCHRONOUS:
            raise ConfigError("max_delay_s: a synchronous round waits for its messages; leave the bound out")
        if not isinstance(self.sticky_clients, bool | None):
            raise ConfigError(f"sticky_clients must be True or False, got {self.sticky_clients!r:.60}")

    @property
    def restarts(self) -> bool:
        """Whether a crashed node may restart."""
        return self.faults in (None, "crash-recovery")

    @property
    def tolerance(self) -> str | int:
        """The value of ``tolerates``, or the default for the fault model."""
        if self.tolerates is not None:
            return self.tolerates
        return "third" if self.faults == "byzantine" else "minority"

    def faulty_max(self, nodes: int) -> int:
        """Return how many of ``nodes`` nodes may be faulty; with crash-recovery, at the same time."""
        if self.faults == "none":
            return 0
        if isinstance(self.tolerance, int):
            # At least one node stays correct.
            return min(self.tolerance, nodes - 1)
        return _TOLERANCES[self.tolerance](nodes)

    def default_nodes(self, usual: int) -> int:
        """Return the number of nodes for an engine that has ``usual`` nodes unless it is told otherwise."""
        return max(usual, self.nodes_min or 1)

    def connect(self, nodes: Any, protocol: Any) -> Any:
        """Return ``nodes``, or those of the roles in ``protocol``, as a graph if the assumed shape needs one."""
        if self.topology not in SPARSE_SHAPES:
            return nodes
        if not isinstance(nodes, list | tuple):
            # The roles determine the names. Without roles, `nodes` stays as it was given.
            nodes = node_names(roles_in(protocol)) or nodes
        return with_shape(nodes, self.topology)

    def broken_by_network(self, nodes: int | Sequence[str], channels: str) -> list[str]:
        """Return the assumptions that these nodes and channels do not meet, each as a noun phrase."""
        broken = []
        if self.channels is not None and channels not in _SUFFICIENT_CHANNELS[self.channels]:
            broken.append(f"{self.channels} channels")
        if self.topology is not None and not has_shape(nodes, self.topology):
            broken.append(f"the topology {self.topology!r}")
        count = nodes if isinstance(nodes, int) else len(nodes)
        if self.nodes_min is not None and count < self.nodes_min:
            broken.append(f"at least {self.nodes_min} nodes")
        return broken

    def broken_by_faults(
        self, nodes: int, *, crashes: int = 0, restarts: bool = False, byzantine: int = 0
    ) -> list[str]:
        """Return the assumptions that so many crashes and Byzantine nodes break, each as a noun phrase."""
        if self.faults is None or not (crashes or byzantine):
            return []
        if self.faults == "none":
            return ["no faulty node"]
        broken = []
        if byzantine and self.faults != "byzantine":
            broken.append("no Byzantine node")
        if crashes and restarts and self.faults == "crash-stop":
            broken.append("crashed nodes that stay down")
        # In the crash-recovery model, a node that comes back does not count as faulty.
        has_recovered = restarts and self.restarts
        faulty = byzantine if has_recovered else byzantine + crashes
        if faulty > self.faulty_max(nodes):
            broken.append(f"at most {plural(self.faulty_max(nodes), 'faulty node')}")
        return broken

    def broken_by_delays(self, max_delay_s: float | None) -> list[str]:
        """Return the assumption that delays of up to ``max_delay_s``, or without a bound, break."""
        if self.max_delay_s is None:
            return []
        if max_delay_s is not None and max_delay_s <= self.max_delay_s:
            return []
        return [f"delays of at most {self.max_delay_s:g} s"]


def _check_choice(name: str, value: object, choices: Sequence[str], alternative: str = "") -> None:
    """Raise :class:`ConfigError` unless the ``value`` of the argument ``name`` is None or one of ``choices``.

    ``alternative`` describes further valid values in the error message, and ends with "or ".
    """
    if value is None or (isinstance(value, str) and value in choices):
        return
    listed = ", ".join(map(repr, choices))
    raise ConfigError(f"{name} must be {alternative}one of {listed}, got {value!r:.60}")


def assumes(
    *,
    channels: str | None = None,
    topology: str | None = None,
    nodes_min: int | None = None,
    faults: str | None = None,
    tolerates: str | int | None = None,
    max_delay_s: float | None = None,
    sticky_clients: bool | None = None,
) -> Callable[[C], C]:
    """Declare the system model of a protocol class, which engines and random faults then take as their defaults.

    An explicit argument of an engine overrides an assumption. The result of a search then says so, and a cluster warns.
    A subclass inherits the assumptions, and can replace some of them with its own decorator. For example::

        @gs.assumes(channels="fifo", topology="ring", faults="none")
        class Election: ...

    Args:
        channels: The weakest channels on which the class is correct, as for :func:`gostore.simulate`.
            ``"synchronous"`` means that it runs in rounds.
        topology: ``"complete"``, ``"connected"``, ``"tree"``, ``"ring"`` or ``"directed ring"``. If an engine gets a
            number of nodes instead of a graph, it connects them in that shape; a tree is binary.
        nodes_min: The least number of nodes.
        faults: How nodes may fail: ``"none"``, ``"crash-stop"``, ``"crash-recovery"`` or ``"byzantine"``.
        tolerates: How many nodes may be faulty: a number, ``"all but one"``, or less than half (``"minority"``), a
            ``"third"`` or a ``"quarter"``. The default is a third for Byzantine faults, and otherwise a minority.
        max_delay_s: A bound on the delay of messages, on which the class's timeouts rely.
        sticky_clients: Whether a client must stay with one node, as that of a lock does. ``retry=`` then repeats a
            request at the same node.

    Returns:
        A class decorator.

    Raises:
        ConfigError: If an argument is invalid, or the decorator is not applied to a class.
    """
    given = {
        "channels": channels,
        "topology": topology,
        "nodes_min": nodes_min,
        "faults": faults,
        "tolerates": tolerates,
        "max_delay_s": max_delay_s,
        "sticky_clients": sticky_clients,
    }

    def declare(cls: C) -> C:
        if not isinstance(cls, type):
            raise ConfigError(f"gs.assumes decorates a protocol class, got {cls!r:.60}")
        # The class starts with the assumptions of its base, and the given ones replace these.
        declared = dict(getattr(cls, _ATTRIBUTE, ()))
        declared |= {name: value for name, value in given.items() if value is not None}
        Assumptions(**declared)  # validates them, together with the inherited ones
        setattr(cls, _ATTRIBUTE, tuple(declared.items()))
        return cls

    return declare


def assumptions_of(protocol: Any) -> Assumptions:
    """Return the assumptions of a class, a role, or all classes of a mapping of roles.

    Raises:
        ConfigError: If the classes of two roles declare different values for one assumption.
    """
    if isinstance(protocol, Role):
        return assumptions_of(protocol.protocol)
    if isinstance(protocol, type):
        return Assumptions(**dict(getattr(protocol, _ATTRIBUTE, ())))
    if not isinstance(protocol, Mapping):
        return Assumptions()
    role_assumptions = [assumptions_of(role) for role in protocol.values()]
    merged: dict[str, Any] = {}
    for field in fields(Assumptions):
        distinct = dict.fromkeys(getattr(assumptions, field.name) for assumptions in role_assumptions)
        declared = [value for value in distinct if value is not None]
        if len(declared) > 1:
            raise ConfigError(
                f"the roles assume both {field.name}={declared[0]!r} and {field.name}={declared[1]!r}; "
                "give one of them a subclass whose gs.assumes agrees with the other"
            )
        merged[field.name] = declared[0] if declared else None
    return Assumptions(**merged)


def describe_broken(broken: Sequence[str]) -> str:
    """Return the sentence with which a result names the assumptions that its run breaks, or "" if there are none."""
    if not broken:
        return ""
    return f"The class's assumptions are overridden: {'; '.join(broken)}."


def warn_of_broken(broken: Sequence[str], stacklevel: int) -> None:
    """Warn that a cluster breaks these assumptions, if there are any. ``stacklevel`` counts from the caller."""
    if broken:
        warnings.warn(describe_broken(broken), AssumptionWarning, stacklevel=stacklevel + 1)
