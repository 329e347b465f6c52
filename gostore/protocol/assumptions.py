"""The assumptions that a protocol class declares with ``gs.assumes``: its system model.

Engines take them as the defaults of their arguments. An explicit argument wins, and the engine then reports the
assumptions that the run breaks. A class stores them as a tuple of pairs, which its nodes can share like any constant.
"""

from __future__ import annotations

from gostore.common.system.lazy import OWN_MODULES

__lazy_modules__ = OWN_MODULES

import functools
import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, fields
from enum import Enum
from typing import Any, Final

from gostore.common.errors import ConfigError
from gostore.common.plural import plural
from gostore.common.usage_hints import suggests_keywords
from gostore.common.user_arguments import is_exact_int
from gostore.common.usercode.declarations import ASSUMPTIONS, Declaration, declaration_of
from gostore.protocol import CHANNELS
from gostore.protocol.breaches import SUFFICIENT_CHANNELS
from gostore.protocol.groups import groups_of
from gostore.protocol.roles import NODES_MAX, Role, node_names, roles_in
from gostore.protocol.rounds import SYNCHRONOUS
from gostore.protocol.tolerances import BYZANTINE_DEFAULT, TOLERANCES, tolerated_count
from gostore.protocol.topology_shapes import SHAPES, SPARSE_SHAPES, with_shape

FAULT_MODELS: Final = ("none", "crash-stop", "crash-recovery", "byzantine")

CRASH_MODELS: Final = ("crash-stop", "crash-recovery")

_VARIABILITY: Final = ("fixed", "dynamic")

_ONLY_COMPARED: Final = (
    "membership", "links", "undirected", "stable_storage", "pairwise", "timely_delay_s", "tolerance_attribute",
    "weight_attribute", "symmetric_weight", "conditions", "only_for_progress",
)  # fmt: skip
"""The fields that give an engine no default, so that the roles of a cluster need not agree on them."""

_PROGRESS_FIELDS: Final = ("channels", "tolerates", "timely_delay_s")
"""The fields that ``only_for_progress`` may name, besides the class's conditions."""

OVERRIDDEN: Final = "overridden assumptions"
"""The key under which the ``checked.bounds`` of a result list the assumptions that its runs break."""


class _Default(Enum):
    ASSUMED = "assumed"

    def __repr__(self) -> str:
        return "<as the class assumes>"


ASSUMED: Final[Any] = _Default.ASSUMED
"""The default of an engine's argument that follows the class's assumptions."""


class AssumptionWarning(UserWarning):
    """Warns that a run breaks an assumption that the protocol class or one of its layers declares."""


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
    membership: str | None = None
    links: str | None = None
    undirected: bool | None = None
    stable_storage: bool | None = None
    pairwise: bool | None = None
    timely_delay_s: float | tuple[str, float] | None = None
    tolerance_attribute: str | None = None
    clock_error_s: float | None = None
    weight_attribute: str | None = None
    symmetric_weight: str | None = None
    """The value of the attribute ``weight_attribute``, once a node has reported it."""
    conditions: tuple[str, ...] | None = None
    only_for_progress: tuple[str, ...] | None = None

    def __post_init__(self) -> None:
        """Validate the fields. Raises :class:`ConfigError`."""
        _check_choice("channels", self.channels, CHANNELS)
        _check_choice("topology", self.topology, SHAPES)
        _check_choice("faults", self.faults, FAULT_MODELS)
        if self.nodes_min is not None and not is_exact_int(self.nodes_min, at_least=1, at_most=NODES_MAX):
            raise ConfigError(f"nodes_min must be a number from 1 to {NODES_MAX:,}, got {self.nodes_min!r:.60}")
        is_node_count = is_exact_int(self.tolerates, at_least=0)
        if not is_node_count:
            _check_choice("tolerates", self.tolerates, tuple(TOLERANCES), "a number of nodes or ")
        if self.tolerates is not None and self.faults is None:
            raise ConfigError("tolerates= counts faulty nodes, so it needs their kind, as in faults='crash-stop'")
        delay_s = self.max_delay_s
        if delay_s is not None and not _is_positive(delay_s):
            raise ConfigError(f"max_delay_s must be a positive number of seconds, got {delay_s!r:.60}")
        if delay_s is not None and self.channels == SYNCHRONOUS:
            raise ConfigError("max_delay_s: a synchronous round waits for its messages; leave the bound out")
        for name in ("sticky_clients", "undirected", "stable_storage", "pairwise"):
            if not isinstance(value := getattr(self, name), bool | None):
                raise ConfigError(f"{name} must be True or False, got {value!r:.60}")
        _check_choice("membership", self.membership, (*_VARIABILITY, "reconfigurable"))
        _check_choice("links", self.links, _VARIABILITY)
        _check_timely_delay(self.timely_delay_s)
        if self.clock_error_s is not None and not _is_positive(self.clock_error_s):
            raise ConfigError(f"clock_error_s must be a positive number of seconds, got {self.clock_error_s!r:.60}")
        if self.tolerance_attribute is not None and not (isinstance(self.tolerance_attribute, str) and self.faults):
            raise ConfigError(
                f"tolerance_attribute = {self.tolerance_attribute!r:.60}: expected the name of an attribute, together "
                "with the kind of faults, as in faults='crash-stop'"
            )
        if not isinstance(self.weight_attribute, str | None):
            raise ConfigError(f"weight_attribute = {self.weight_attribute!r:.60}: expected the name of an attribute")
        if self.conditions is not None and not _are_phrases(self.conditions):
            raise ConfigError(
                f"conditions = {self.conditions!r:.60}: expected a list of noun phrases, such as ['unique keys']"
            )

    def is_safe_without(self, assumption: str) -> bool:
        """Return whether the class declares that only its progress needs ``assumption``, a field or a condition."""
        return assumption in (self.only_for_progress or ())

    @property
    def is_safe_with_any_delay(self) -> bool:
        """Whether the class's safety relies on no bound on delays, and so cannot tell a crash from a slow node."""
        has_bound = self.max_delay_s is not None or self.channels == SYNCHRONOUS
        return not has_bound and (self.timely_delay_s is None or self.is_safe_without("timely_delay_s"))

    @property
    def delay_limit_s(self) -> float:
        """The delay above which a message breaks the model. It is infinite without a bound, or until that is known."""
        if isinstance(self.timely_delay_s, tuple):
            return math.inf
        return self.timely_delay_s or self.max_delay_s or math.inf

    @property
    def restarts(self) -> bool:
        """Whether a crashed node may restart."""
        return self.faults in (None, "crash-recovery")

    @property
    def tolerance(self) -> str | int:
        """The value of ``tolerates``, or the default for the fault model."""
        if self.tolerates is not None:
            return self.tolerates
        return BYZANTINE_DEFAULT if self.faults == "byzantine" else "minority"

    def faulty_max(self, nodes: int) -> int:
        """Return how many of ``nodes`` nodes may be faulty; with crash-recovery, at the same time."""
        if self.faults == "none":
            return 0
        return tolerated_count(self.tolerance, nodes)

    def describe_tolerance(self, nodes: int) -> str:
        """Return the assumption about the number of faulty nodes among ``nodes``, as a noun phrase."""
        return f"at most {plural(self.faulty_max(nodes), 'faulty node')}"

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
            broken.append(self.describe_tolerance(nodes))
        return broken

    def broken_by_clocks(self, offset_s: float, drift: float) -> list[str]:
        """Return the assumption that a clock with this offset and drift breaks. A drift exceeds any bound in time."""
        # The tolerance covers the rounding errors of a sum of offsets.
        if self.clock_error_s is None or (not drift and abs(offset_s) <= self.clock_error_s + 1e-9):
            return []
        return [f"clocks that are off by at most {self.clock_error_s:g} s"]

    def broken_by_delays(self, max_delay_s: float | None) -> list[str]:
        """Return the assumption that delays of up to ``max_delay_s``, or without a bound, break."""
        if self.max_delay_s is None:
            return []
        if max_delay_s is not None and max_delay_s <= self.max_delay_s:
            return []
        return [f"delays of at most {self.max_delay_s:g} s"]


def _is_positive(number: object) -> bool:
    return isinstance(number, int | float) and not isinstance(number, bool) and 0 < number < math.inf


def _are_phrases(phrases: object) -> bool:
    return isinstance(phrases, tuple) and all(isinstance(phrase, str) and phrase for phrase in phrases)


def _check_only_for_progress(named: object, conditions: Sequence[str]) -> None:
    allowed = (*_PROGRESS_FIELDS, *conditions)
    if not isinstance(named, tuple) or any(one not in allowed for one in named):
        raise ConfigError(
            f"only_for_progress = {named!r:.60}: expected a list with some of {', '.join(map(repr, allowed))}"
        )


def _check_timely_delay(delay_s: object) -> None:
    match delay_s:
        case tuple([str(), factor]) if _is_positive(factor):
            return
    if delay_s is not None and not _is_positive(delay_s):
        raise ConfigError(
            "timely_delay_s must be a positive number of seconds, or an attribute with a factor, such as "
            f"('timeout_s', 0.5), got {delay_s!r:.60}"
        )


def _check_choice(name: str, value: object, choices: Sequence[str], alternative: str = "") -> None:
    """Raise :class:`ConfigError` unless the ``value`` of the argument ``name`` is None or one of ``choices``.

    ``alternative`` describes further valid values in the error message, and ends with "or ".
    """
    if value is None or (isinstance(value, str) and value in choices):
        return
    listed = ", ".join(map(repr, choices))
    raise ConfigError(f"{name} must be {alternative}one of {listed}, got {value!r:.60}")


@suggests_keywords
def assumes[C: type](
    *,
    channels: str | None = None,
    topology: str | None = None,
    nodes_min: int | None = None,
    faults: str | None = None,
    tolerates: str | int | None = None,
    max_delay_s: float | None = None,
    sticky_clients: bool | None = None,
    membership: str | None = None,
    links: str | None = None,
    undirected: bool | None = None,
    stable_storage: bool | None = None,
    pairwise: bool | None = None,
    timely_delay_s: float | tuple[str, float] | None = None,
    tolerance_attribute: str | None = None,
    clock_error_s: float | None = None,
    weight_attribute: str | None = None,
    conditions: Sequence[str] | None = None,
    only_for_progress: Sequence[str] | None = None,
) -> Callable[[C], C]:
    """Declare the system model of a protocol class, which engines and random faults then take as their defaults.

    An explicit argument, a fault, a join or a slow message may break an assumption of the class or of one of its
    layers. A cluster then warns once, and every later verdict names the assumption.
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
        membership: ``"fixed"`` if no node may join or leave, or ``"dynamic"``. With fixed membership, ``me.nodes()``
            and ``me.peers`` keep the first set of nodes, unless the class runs on a graph that need not be complete.
            ``"reconfigurable"`` is dynamic too, and lets every node read ``me.first_nodes()``.
        links: ``"fixed"`` if the links of a graph must not change, or ``"dynamic"``.
        undirected: Whether each link of a graph needs one in the opposite direction, whatever the graph's shape.
        stable_storage: False if a node may lose its disk. The model ``"crash-recovery"`` otherwise rules that out.
        pairwise: Whether the guarantee is one between any two correct nodes, as that of a link is. Other nodes may
            then be Byzantine.
        timely_delay_s: The longest delay of a message with which the class's timeouts work as intended. It is a number
            of seconds, or an attribute of the object with a factor, such as ``("timeout_s", 0.5)``. A run with a slower
            message warns. Unlike ``max_delay_s``, this changes neither searches nor random faults.
        tolerance_attribute: The attribute of the object that says how many nodes may be faulty, if a parameter decides
            that. A run is compared with this number instead of ``tolerates``.
        clock_error_s: The most by which a node's clock differs from the true time, as Spanner's TrueTime promises.
            Random faults shift clocks only within this bound.
        weight_attribute: The attribute of the object that names the weight of an edge, if both directions of each link
            must have the same weight.
        conditions: The assumptions that only a node can observe, each as a noun phrase, such as ``"keys that are put
            once"``. The node calls ``me.report_breach`` when it finds one broken. A subclass adds to those of its base.
        only_for_progress: The assumptions without which the class may stall, but stays safe: some of its
            ``conditions``, and of ``"channels"``, ``"timely_delay_s"`` and ``"tolerates"``. The last refers to crashes.
            A warning then states that consequence. A subclass that replaces such a field must list it again.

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
        "membership": membership,
        "links": links,
        "undirected": undirected,
        "stable_storage": stable_storage,
        "pairwise": pairwise,
        "timely_delay_s": timely_delay_s,
        "tolerance_attribute": tolerance_attribute,
        "clock_error_s": clock_error_s,
        "weight_attribute": weight_attribute,
        "conditions": tuple(conditions) if isinstance(conditions, list) else conditions,
        "only_for_progress": tuple(only_for_progress) if isinstance(only_for_progress, list) else only_for_progress,
    }

    def declare(cls: C) -> C:
        if not isinstance(cls, type):
            raise ConfigError(f"gs.assumes decorates a protocol class, got {cls!r:.60}")
        # The class starts with the assumptions of its base, and the given ones replace these.
        declared = dict(declaration_of(cls))
        declared |= {name: value for name, value in given.items() if value is not None}
        Assumptions(**declared)  # validates them, together with the inherited ones
        if inherited := dict(declaration_of(cls)).get("conditions"):  # The base's code still relies on these.
            declared["conditions"] = tuple(dict.fromkeys([*inherited, *declared["conditions"]]))
        if only_for_progress is not None:
            _check_only_for_progress(declared["only_for_progress"], declared.get("conditions", ()))
        elif claimed := declared.get("only_for_progress"):  # The base has made no claim about the new values.
            declared["only_for_progress"] = tuple(one for one in claimed if given.get(one) is None)
        setattr(cls, ASSUMPTIONS, tuple(declared.items()))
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
        return Assumptions(**dict(declaration_of(protocol)))
    if not isinstance(protocol, Mapping):
        return Assumptions()
    # The roles of a group run one algorithm together, so they must agree. Other groups may have other models.
    groups = groups_of(protocol, ())
    return _across_groups([_agreed([assumptions_of(role) for role in group.protocol.values()]) for group in groups])


def _declared_values(models: Sequence[Assumptions], name: str) -> list[Any]:
    """Return the different values that the models declare for a field."""
    return [value for value in dict.fromkeys(getattr(model, name) for model in models) if value is not None]


def _agreed(models: Sequence[Assumptions]) -> Assumptions:
    """Return the one model of a group's roles. Raises :class:`ConfigError` if they contradict each other."""
    merged: dict[str, Any] = {}
    for field in fields(Assumptions):
        declared = _declared_values(models, field.name)
        if len(declared) > 1 and field.name not in _ONLY_COMPARED:
            raise _contradiction(field.name, declared)
        merged[field.name] = declared[0] if declared else None
    if claimed := merged["only_for_progress"]:
        declaring = [model for model in models if model != Assumptions()]
        merged["only_for_progress"] = tuple(one for one in claimed if all(m.is_safe_without(one) for m in declaring))
    return Assumptions(**merged)


def _across_groups(models: Sequence[Assumptions]) -> Assumptions:
    """Return the defaults that suit the models of all groups. Raises :class:`ConfigError` if there are none."""
    if len(models) == 1:
        return models[0]
    declared = {field.name: _declared_values(models, field.name) for field in fields(Assumptions)}
    # A number of nodes that differs between the groups is compared with each group, and says nothing about the whole.
    merged = {name: values[0] for name, values in declared.items() if len(values) == 1}
    if len(kinds := declared["channels"]) > 1:
        sufficient = [kind for kind in CHANNELS if all(kind in SUFFICIENT_CHANNELS[other] for other in kinds)]
        merged["channels"] = max(sufficient, key=lambda kind: len(SUFFICIENT_CHANNELS[kind]))  # the weakest
    if len(shapes := declared["topology"]) > 1:
        if any(shape in SPARSE_SHAPES for shape in shapes):
            raise _contradiction("topology", shapes)
        merged["topology"] = "complete"
    if len(declared["faults"]) > 1:  # A crash without a restart is within every model that has faults.
        with_faults = [kind for kind in declared["faults"] if kind != "none"]
        merged["faults"] = with_faults[0] if len(with_faults) == 1 else "crash-stop"
    for bound in ("max_delay_s", "clock_error_s"):
        if declared[bound]:
            merged[bound] = min(declared[bound])
    if True in declared["sticky_clients"]:
        merged["sticky_clients"] = True
    return Assumptions(**merged)


def _contradiction(name: str, values: Sequence[Any]) -> ConfigError:
    return ConfigError(
        f"the roles assume both {name}={values[0]!r} and {name}={values[1]!r}; "
        "give one of them a subclass whose gs.assumes agrees with the other"
    )


@functools.lru_cache(maxsize=256)
def delay_limit_of(declared: Declaration) -> float:
    """Return the longest delay of a message that these assumptions allow, which may be infinite."""
    return Assumptions(**dict(declared)).delay_limit_s


def describe_broken(broken: Sequence[str]) -> str:
    """Return the sentence with which a result names the assumptions that its run breaks, or "" if there are none."""
    if not broken:
        return ""
    return f"The class's assumptions are overridden: {'; '.join(broken)}."


def overridden_bounds(run: object) -> dict[str, Any]:
    """Return the entry of ``checked.bounds`` with the assumptions that a cluster's run has broken, if there are any."""
    broken = getattr(run, "broken_assumptions", None)
    return {OVERRIDDEN: broken} if broken else {}
