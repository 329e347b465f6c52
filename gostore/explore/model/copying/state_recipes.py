"""Recipes for the node states that cannot be copied, because they contain a suspended coroutine or generator.

Such a state is stored as its predecessor and the input that led from there to it. Following the predecessors ends at a
state that could be copied, or before the node's start. Callbacks are deterministic, so running the inputs again
rebuilds the state. A checksum of each callback's actions detects a class for which that is not true.
"""

from __future__ import annotations

import random
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from typing import Any, NamedTuple

from gostore.explore.model.fixed_random import Draws, FixedRandom
from gostore.protocol.node import Action, Core, Deliver, Reply, Send, Write
from gostore.protocol.suspending_core import InputHistory
from gostore.protocol.values import unpack


class FrozenState(NamedTuple):
    """A serialized state. ``is_quick`` says whether the fast copier wrote ``data``.

    ``calls`` holds the number of calls that the node has sent to each other node.
    """

    is_quick: bool
    data: bytes
    calls: tuple[tuple[str, int], ...] = ()
    inbox: tuple[tuple[str, bytes], ...] = ()
    """The sender and the data of each message that the node has received in the present synchronous round."""


class NodeInput(NamedTuple):
    """A call of the method ``callback`` of a node's core, with everything that the node can read during it.

    ``draws`` holds its random draws.
    """

    callback: str
    args: tuple[Any, ...]
    saved: bytes | None
    life: int
    clock_s: float
    draws: Draws = ()


class SimulatedPast(NamedTuple):
    """The inputs that a node of a running simulation has had, as the first step of a recipe."""

    peers: tuple[str, ...]
    saved: bytes | None
    life: int
    rng_state: Any
    """The result of ``getstate()`` of the node's random generator before the first input."""
    inputs: tuple[tuple[Any, ...], ...]
    """Each input as the name of a method of the core, followed by its arguments."""
    reads: tuple[float, ...]
    """The node's clock readings, in order."""

    @classmethod
    def of(cls, history: InputHistory, life: int) -> SimulatedPast:
        """Return a snapshot of the ``history`` of a simulated node in its incarnation ``life``."""
        return cls(history.peers, history.saved, life, history.rng_state, (*history.inputs,), (*history.reads,))

    def replay(self, core: Core, answers: FixedRandom) -> None:
        """Give the inputs to a core that has not started, whose generator ``answers`` repeats the node's numbers."""
        core.set_peers(self.peers)
        core.saved = self.saved
        core.life = self.life
        answers.original = rng = _generator(self.rng_state)
        answers.gauss_next = self.rng_state[2]  # the spare number that `gauss` has computed, or None
        try:
            for callback, *args in self.inputs:
                if isinstance(rng, FixedRandom):  # the simulation has replayed a counterexample
                    rng.begin()
                if callback == "request":  # `args` is (number, kind, the request's arguments in serialized form).
                    args[2] = tuple(unpack(args[2]))
                getattr(core, callback)(*args)
            while core.is_writing:  # The model has no state in which a save is still in progress.
                core.written()
        finally:
            answers.original = None


@dataclass(slots=True, eq=False)
class Recipe:
    """A state that is rebuilt by running ``step`` in the state ``before``. None stands for a newly loaded class."""

    before: StoredState
    step: NodeInput | SimulatedPast
    checksum: int
    awaited: Collection[tuple[str, int]]
    """The calls whose reply the node awaits in this state, by receiver and number."""
    readable: FrozenState | None = None
    """The state's attributes for invariants, once they have been needed."""


StoredState = FrozenState | Recipe | None


def checksum_of(batches: Iterable[list[Action]]) -> int:
    """Return a checksum of the visible actions of a callback. It ignores their order, which a set may change."""
    kinds = (Send, Reply, Deliver, Write)
    return sum(hash(action) for batch in batches for action in batch if type(action) in kinds)


def _generator(state: Any) -> random.Random:
    """Return a random generator in the ``state`` that ``getstate()`` has returned, of either class."""
    if state[0] == FixedRandom.STATE:  # Its state is (this tag, the arguments of its constructor, None).
        return FixedRandom(*state[1])
    rng = random.Random(0)  # The next line replaces this seed.
    rng.setstate(state)
    return rng
