"""The random parameters that decide which step a random execution takes next.

A uniformly random choice delivers every message soon and spends the fault budget at once, so it rarely reaches a deep
bug. Such a bug needs a few long delays, and otherwise a system that makes progress. An execution therefore consists of
*phases*, each with its own set of cut links (Majumdar and Niksic: "Why is random testing effective for partition
tolerance bugs?", 2018). There are two kinds:

* In an *orderly* phase, the system runs as in a simulation until it has completed one client operation. This reaches
  bugs behind long stretches of normal work, such as a failover that takes thirty timer expiries.
* A *chaotic* phase takes steps in almost any order, with its own mixture of kinds of step (Groce et al.: "Swarm
  testing", 2012). This reaches races between messages, timers and crashes.
"""

from __future__ import annotations

from dataclasses import dataclass
from random import Random
from typing import Final, Self

ORDERLY_STEPS_PER_NODE: Final = 25
"""The length of an orderly phase in which no operation completes, per node."""


@dataclass(frozen=True, slots=True)
class Phase:
    """The scheduling parameters for the next ``length`` steps of a random execution.

    ``loss`` is the probability that a message that the previous phase has held back never arrives. The clients send at
    most ``requests`` requests. With ``patient``, they send none that would have no effect on its node, such as one that
    only a leader accepts.

    ``request``, ``timer`` and ``crash`` are the probabilities that such a step overtakes the messages in flight.
    ``delay`` and ``duplicate`` are the probabilities that a message is held back, or that a copy of it is. ``ticking``
    has a bit for each node whose timers expire.

    With ``is_orderly``, timers expire in the order of their deadlines, and the phase ends ``linger`` steps after
    the next reply.
    """

    length: int
    loss: float
    requests: int
    patient: bool
    request: float
    timer: float = 0.0
    crash: float = 0.0
    delay: float = 0.0
    duplicate: float = 0.0
    ticking: int = -1
    is_orderly: bool = False
    linger: int = 0

    @classmethod
    def orderly(cls, rng: Random, nodes: int) -> Self:
        """Draw an orderly phase for a cluster of ``nodes`` nodes."""
        pick = rng.choice
        length = nodes * pick((2, ORDERLY_STEPS_PER_NODE, ORDERLY_STEPS_PER_NODE, ORDERLY_STEPS_PER_NODE))
        return cls(
            length, pick((0.0, 1.0, 1.0)), int(rng.random() < 0.9), rng.random() < 0.75, request=1.0,
            crash=pick((0.0, 0.0, 0.05)), is_orderly=True, linger=nodes * pick((0, 2, 4)),
        )  # fmt: skip

    @classmethod
    def chaotic(cls, rng: Random, nodes: int) -> Self:
        """Draw a chaotic phase for a cluster of ``nodes`` nodes."""
        pick = rng.choice
        length = 1 + int(rng.random() * nodes * pick((1, 3, 10)))
        return cls(
            length, pick((0.0, 0.7, 1.0)), pick((0, 1, length, length)), rng.random() < 0.85,
            request=pick((0.0, 0.03, 0.3)),
            timer=pick((0.0, 0.0, 0.03, 0.2)),
            crash=pick((0.0, 0.03, 0.2)),
            delay=pick((0.0, 0.0, 0.1, 0.4)),
            duplicate=pick((0.0, 0.0, 0.0, 0.2)),
            ticking=pick((-1, -1, rng.getrandbits(nodes))),
        )  # fmt: skip


def draw_cut(rng: Random, nodes: int, active: int) -> int:
    """Draw the links to cut, as a bit set with the bit ``sender * nodes + receiver`` for each.

    These are none, arbitrary ones, those between two random sides, or those of one node. That node is often ``active``,
    one that has just taken a step: the protocol relies on such a node more than on an idle one.
    """
    shape = int(rng.random() * 8)
    if shape < 3:
        return 0
    if shape == 3:
        return rng.getrandbits(nodes * nodes) & rng.getrandbits(nodes * nodes)
    # The remaining shapes separate a set of nodes, ``side``, from all others.
    if shape == 4:
        side = rng.getrandbits(nodes)
    elif shape == 5:
        side = 1 << int(rng.random() * nodes)
    else:
        side = 1 << active
    all_nodes = (1 << nodes) - 1
    other = all_nodes ^ side
    return sum((other if side >> sender & 1 else side) << sender * nodes for sender in range(nodes))
