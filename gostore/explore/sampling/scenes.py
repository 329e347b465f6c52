"""Draws the phases for a protocol with Byzantine nodes, as a sequence of *scenes*.

Such a protocol acts only if a quorum agrees: a new view needs the timeouts of several nodes, and a decision needs
several rounds of votes. In a scene, the timers of all connected nodes therefore expire in turn, and the partition lasts
until the nodes have nothing more to do (compare Bano and others: "Twins: BFT Systems Made Robust", 2021). There are
four kinds:

* *Connected*: all messages arrive.
* *Split*: the correct nodes form two sides, and the Byzantine nodes reach both. With twins, each copy has its side.
* *Lone witness*: the messages with one label reach only one correct node, which no other node hears.
* *Without witness*: the other nodes go on without that one, and so without what only it has seen.

Reliable channels lose nothing, so a message that a scene has held back is mostly withheld in the later ones too.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import Final

from gostore.explore.sampling.channels import Packet
from gostore.explore.sampling.execution import Execution
from gostore.explore.sampling.phases import Cast, Phase, Scene, links_outside
from gostore.protocol.twins import Twins

STEPS_PER_NODE: Final = 25
"""The greatest length of a scene, per node."""

NEXT_SCENES: Final[dict[Scene | None, dict[Scene, int]]] = {
    None: {Scene.LONE_WITNESS: 11, Scene.SPLIT: 4, Scene.CONNECTED: 4, Scene.WITHOUT_WITNESS: 1},
    Scene.CONNECTED: {Scene.LONE_WITNESS: 4, Scene.CONNECTED: 3, Scene.WITHOUT_WITNESS: 2, Scene.SPLIT: 1},
    Scene.SPLIT: {Scene.SPLIT: 4, Scene.CONNECTED: 1},
    Scene.LONE_WITNESS: {Scene.WITHOUT_WITNESS: 1},
    Scene.WITHOUT_WITNESS: {Scene.WITHOUT_WITNESS: 2, Scene.CONNECTED: 1},
}
"""The weights of the scenes that may follow each one."""

RELEASING_SHARE: Final = 0.5
"""The share of connected scenes in which the withheld messages arrive."""

RUSHING_SHARE: Final = 0.5
"""The share of scenes in which the messages from and to Byzantine nodes arrive first."""


def next_scene(execution: Execution, cast: Cast, rng: Random) -> tuple[Phase, Cast]:
    """Draw the next phase of ``execution``, and return it with the new cast."""
    system = execution.system
    count = system.rules.count
    weights = NEXT_SCENES[cast.scene]
    [scene] = rng.choices(list(weights), list(weights.values()))
    correct = [node for node in cast.order if node not in system.byzantine]
    witness = correct[-1]
    others = [node for node in range(count) if node != witness]
    active = range(count) if scene in (Scene.CONNECTED, Scene.SPLIT) else others
    phase = Phase(
        length=STEPS_PER_NODE * count,
        goal=None,
        times=1,
        cut_links=links_outside(active, count),
        ticking=others if scene is Scene.WITHOUT_WITNESS else range(count),
        timeouts=count * rng.choice((0, 0, 1, 4) if scene is Scene.LONE_WITNESS else (2, 4)),
        asked=active,
        eager=active,
        request=rng.choice((0.05, 0.9, 0.9)),
        requests=rng.choice((1, 2, 2, 3)),
        rushing=system.byzantine if rng.random() < RUSHING_SHARE else (),
        withheld=_withheld(execution, cast, scene, rng),
    )
    if scene is Scene.SPLIT:
        side = _side_of_twin(execution, correct) or correct[: len(correct) // 2]
        rest = [node for node in correct if node not in side]
        phase.cut_links = links_outside([*side, *system.byzantine], count)
        phase.cut_links &= links_outside([*rest, *system.byzantine], count)
    elif scene is Scene.LONE_WITNESS:
        to_witness = sum(1 << sender * count + witness for sender in range(count))
        phase.cut_links &= ~to_witness
        phase.diverted = cast.diverted
        phase.diverted_cut_links = ~to_witness
    return phase, cast._replace(scene=scene, withheld=frozenset(phase.withheld))


def _withheld(execution: Execution, cast: Cast, scene: Scene, rng: Random) -> frozenset[Packet]:
    """Return the packets in flight that do not arrive in ``scene``."""
    if scene is Scene.CONNECTED and rng.random() < RELEASING_SHARE:
        return frozenset()
    if cast.scene is not Scene.LONE_WITNESS:
        return cast.withheld
    return cast.withheld.union(packet for packet in execution.channels.in_flight if packet.label == cast.diverted)


def _side_of_twin(execution: Execution, correct: Sequence[int]) -> list[int]:
    """Return those of the ``correct`` nodes that hear one copy of some twins, if the others hear the other copy."""
    system = execution.system
    objects = system.nodes.objects()
    for node in system.byzantine:
        if isinstance(twins := objects.get(system.names[node]), Twins):
            side = [one for one in correct if twins.sides.get(system.names[one])]
            if 0 < len(side) < len(correct):
                return side
    return []
