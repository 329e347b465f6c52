"""A random execution in which time is measured, as in :class:`~gostore.explore.timing.exact_time.ExactTime`.

Time passes on all clocks at once, but never beyond an *obligation*: the deadline of a timer, or the latest arrival of
a message. A move that needs more time is preceded by the moves that meet these obligations. A scheduler can therefore
still try any move, but it no longer chooses which timer is next.
"""

from __future__ import annotations

import copy
import math
from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass
from random import Random
from typing import Any, Final

from gostore.explore.model.step import StepKind
from gostore.explore.sampling.channels import Packet
from gostore.explore.sampling.conditions import QUANTUM_S, DriftingClocks, deadline_after, quantized
from gostore.explore.sampling.execution import Execution, Move, System, move_of
from gostore.explore.sampling.live_nodes import LiveNodes
from gostore.explore.sampling.node_timers import NodeTimers, Timer
from gostore.explore.sampling.nodes import Effects
from gostore.explore.timing.exact_time import ExactTime
from gostore.protocol.actions import SetTimer

FORCED_MAX: Final = 200
"""The number of obligations that one move may wait for. Beyond it, the move is impossible."""

LATENESS_S: Final = 2 * QUANTUM_S
"""The time for which other steps may precede a timer that is due. The model tolerates more, also on a fast clock."""

DELAY_SHARE: Final = 0.99
"""The share of ``max_delay_s`` after which a message must arrive. The rest is for the callbacks that come before it."""

DURATIONS_MAX: Final = 20
"""The number of rough durations that are kept, for the lengths of pauses."""


@dataclass(slots=True)
class TimedSystem(System):
    """A system whose ``rules`` have exact times, and whose ``nodes`` are live."""

    def begin(self, starts: Sequence[Move]) -> Execution:
        return TimedExecution(self, starts)


class _PunctualTimers(NodeTimers):
    """The timers of ``node``, which are due when its clock in ``clocks`` shows their deadlines."""

    def __init__(self, node: int, clocks: DriftingClocks) -> None:
        super().__init__()
        self._node = node
        self._clocks = clocks

    def _timer(self, seconds: float, now_s: float) -> Timer:
        deadline_s = deadline_after(self.clock_s, seconds)
        return Timer(deadline_s, self._clocks.time_of(self._node, deadline_s), not seconds)


class TimedExecution(Execution):
    """An execution with clocks, whose rates and offsets follow from the seed of its first move."""

    def __init__(self, system: System, starts: Sequence[Move]) -> None:
        timing = system.rules.timing
        assert isinstance(timing, ExactTime)
        self._clocks = DriftingClocks(Random(starts[0].seed), timing.drift, 0.0, [0.0] * len(starts), timing.error_s)
        self._max_delay_s = timing.max_delay_s or math.inf
        self._sent_s: dict[Packet, float] = {}
        self._has_waited = False
        """Whether time has passed since a callback has last read a clock."""
        if timing.max_delay_s is not None:
            system.durations_s.add(timing.max_delay_s)
        super().__init__(system, starts)

    def _new_timers(self, node: int) -> NodeTimers:
        return _PunctualTimers(node, self._clocks)

    def _next_timers(self, nodes: Iterable[int]) -> list[tuple[int, Hashable, Timer]]:
        """Return the timers that are due first, whichever nodes have them."""
        first = [(node, *timers.next_ones()[-1]) for node, timers in enumerate(self.timers) if timers.pending]
        due_s = min((timer.due_s for _, _, timer in first), default=math.inf)
        return [entry for entry in first if entry[2].due_s == due_s]

    # obligations

    def _timer_due_s(self) -> float:
        return min((timer.due_s for timers in self.timers for timer in timers.pending.values()), default=math.inf)

    def _message_due_s(self) -> float:
        in_flight = self.channels.in_flight
        return self._sent_s[in_flight[0]] + DELAY_SHARE * self._max_delay_s if in_flight else math.inf

    def _tick_s(self) -> float:
        """Return the time of the next callback that is no timer, if it reads its clock. No two get the same reading."""
        now_s = self._clocks.now_s
        return now_s if self._has_waited else quantized(now_s) + QUANTUM_S

    def forced_before(self, move: Move) -> Move | None:
        if move.kind in (StepKind.LOSE, StepKind.WAIT):
            return None
        timer_due_s = self._timer_due_s()
        if move.kind is StepKind.TIMER and timer_due_s == math.inf:
            return None
        time_s = timer_due_s if move.kind is StepKind.TIMER else self._tick_s()
        if timer_due_s + LATENESS_S < time_s:
            return Move(StepKind.TIMER, move.node, None, move.seed)
        if self._message_due_s() >= time_s:
            return None
        oldest = self.channels.in_flight[0]
        if move.kind is StepKind.MESSAGE and move.what == oldest:
            return None
        is_lost = self.channels.has_loss_steps or oldest.to in self.down
        return move_of(StepKind.LOSE if is_lost else StepKind.MESSAGE, oldest, move.seed)

    # moves

    def take(self, move: Move) -> bool:
        for _ in range(FORCED_MAX):
            if (forced := self.forced_before(move)) is None:
                return self._is_in_time(move) and super().take(move)
            if not (self._is_in_time(forced) and super().take(forced)):
                return False
            if self.ending is not None:
                return True
        return False

    def _is_in_time(self, move: Move) -> bool:
        """Return whether ``move`` keeps the bound on delays. Too many callbacks at one moment can use up its margin."""
        latest_s = self._message_due_s() + (1 - DELAY_SHARE) * self._max_delay_s
        return move.kind is StepKind.LOSE or self._tick_s() <= latest_s

    def _apply(self, move: Move) -> Move | None:
        if move.kind is StepKind.WAIT:
            return self._wait(move)
        return self._expire_next(move) if move.kind is StepKind.TIMER else super()._apply(move)

    def _wait(self, move: Move) -> Move | None:
        """Let the seconds ``move.what`` pass, or fewer, so that other steps can still precede the next obligation."""
        latest_s = min(self._timer_due_s(), self._message_due_s()) - FORCED_MAX * QUANTUM_S
        time_s = quantized(min(self._clocks.now_s + move.what, latest_s))
        if time_s <= self._clocks.now_s:
            return None
        self._clocks.advance(time_s)
        self._show_time()
        return move

    def _expire_next(self, move: Move) -> Move | None:
        candidates = [(node, name) for _, node, name in self.expiries(())]
        if not candidates:
            return None
        if (move.node, move.what) not in candidates:
            node, name = candidates[0]
            move = move._replace(node=node, what=name, cut=0)
        deadline_s = self.timers[move.node].pending[move.what].deadline_s
        if deadline_s > self._clocks.values_s[move.node]:
            self._clocks.advance_to_deadline(move.node, deadline_s)
            self._show_time()
            self._check_nodes()  # A property may read the clocks.
        return self._expire(move) if self.ending is None else move

    def _run_callback(self, move: Move, kind: str, what: Any) -> Effects:
        """Run a callback at the next tick. Unless it reads its clock, the tick is no step, and no time passes."""
        node = move.node
        reads = self.system.clock_reads
        follows_crash = move.kind is StepKind.RESTART and self._rules.restarts_at_once
        crash = self.steps[-1:] if follows_crash and self.steps and self.steps[-1][0] is StepKind.CRASH else []
        tick_s = self._tick_s()
        # The model takes a crash during a save and the restart at one time.
        if move.kind is StepKind.TIMER or tick_s == self._clocks.now_s or (follows_crash and not crash):
            effects = super()._run_callback(move, kind, what)
        else:
            later = copy.copy(self._clocks)
            later.values_s = later.values_s[:]
            later.advance(tick_s)
            effects = self._nodes.handle(node, kind, what, later.values_s[node], move.seed, move.cut)
            if self.system.clock_reads > reads:
                del self.steps[len(self.steps) - len(crash) :]  # The crash and its restart become one step.
                self._clocks.advance(tick_s)
                self._show_time()
                self.steps += crash
            else:
                self._set_clocks()
        self._has_waited &= self.system.clock_reads == reads
        return effects

    def _set_clocks(self) -> None:
        for timers, value_s in zip(self.timers, self._clocks.values_s, strict=True):
            timers.clock_s = value_s
        assert isinstance(self._nodes, LiveNodes)
        self._nodes.set_clocks(self._clocks.values_s)

    def _show_time(self) -> None:
        """Set the nodes' clocks, and add the step in which they have advanced."""
        clocks = self._clocks
        self._set_clocks()
        if self.steps and self.steps[-1][0] is StepKind.WAIT:
            self.steps.pop()
            self.system.steps += 1  # The wait counts as a step, although the execution does not get longer.
        self.steps.append((StepKind.WAIT, 0, (clocks.now_s, *clocks.values_s), 0))
        self._has_waited = True

    # effects

    def _perform(self, node: int, effects: Effects) -> None:
        super()._perform(node, effects)
        for packet in self.sent:
            self._sent_s.setdefault(packet, self._clocks.now_s)

    def _start_timer(self, timers: NodeTimers, action: SetTimer) -> None:
        super()._start_timer(timers, action)
        durations_s = self.system.durations_s
        if action.seconds and len(durations_s) < DURATIONS_MAX:
            durations_s.add(float(f"{action.seconds:.1g}"))
