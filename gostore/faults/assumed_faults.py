"""The random faults that the assumptions of a protocol class allow."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from gostore.core.plural import plural
from gostore.faults.generators import NETWORK, FaultKinds, kinds_of
from gostore.faults.nemesis import CRASH_STOP
from gostore.protocol.assumptions import Assumptions
from gostore.protocol.rounds import SYNCHRONOUS

DEFAULT_PROFILE: Final = "swarm"

_CRASHES: Final = {
    "none": (),
    "crash-stop": (CRASH_STOP,),
    "crash-recovery": ("kill", "power_cut"),
    "byzantine": (CRASH_STOP,),
}
"""The kinds of crash in each fault model. Byzantine behaviour is not random, so there only the crash is left."""

_ALL_CRASHES: Final = ("kill", "power_cut", CRASH_STOP)


class FaultPlan(NamedTuple):
    """The arguments for drawing random faults, and the assumptions of the class that they override."""

    faults: FaultKinds
    max_down: int | None
    broken_assumptions: Sequence[str] = ()


def plan_faults(
    assumed: Assumptions, faults: FaultKinds | None, max_down: int | None, *, nodes: int, deviant: int
) -> FaultPlan:
    """Fill in ``faults`` and ``max_down`` from the fault model of a cluster's class, if it declares one.

    ``deviant`` is the number of nodes that run another class. If the model has Byzantine nodes, these are they.
    """
    if assumed.faults is None:
        return FaultPlan(DEFAULT_PROFILE if faults is None else faults, max_down)
    byzantine = deviant if assumed.faults == "byzantine" else 0
    spare = max(assumed.faulty_max(nodes) - byzantine, 0)
    allowed = _kinds_beside_crashes(assumed) + (_CRASHES[assumed.faults] if spare else ())
    if faults is None:
        faults = list(allowed)
    kinds = kinds_of(faults)
    if max_down is None:
        max_down = max(spare, 1)  # A paused node counts as down, but is only slow.
    # A crash without a restart is within every model that has crashes.
    foreign = [kind for kind in dict.fromkeys(kinds) if kind not in allowed and not (kind == CRASH_STOP and spare)]
    broken = [f"no fault of the kinds {', '.join(foreign)}"] if foreign else []
    if isinstance(max_down, int) and max_down > spare > 0 and any(kind in _ALL_CRASHES for kind in kinds):
        broken.append(f"at most {plural(assumed.faulty_max(nodes), 'faulty node')}")
    return FaultPlan(faults, max_down, broken)


def punctual_kinds(channels: str) -> tuple[str, ...]:
    """Return the network faults that delay no message. Reliable channels would deliver a dropped message late."""
    return ("loss", "partition", "one_way", "isolate") if channels.startswith("lossy") else ()


def _kinds_beside_crashes(assumed: Assumptions) -> tuple[str, ...]:
    """Return the kinds of fault, other than crashes, that the class's channels and bound on delays allow."""
    if assumed.max_delay_s is not None:
        return punctual_kinds(assumed.channels or "lossy")
    # A round waits for slow messages and nodes, but drops what a link loses. Reliable channels send that again.
    network = ("delay", "reorder") if assumed.channels == SYNCHRONOUS else NETWORK
    return (*network, "pause", "slow_disk", "skew")
