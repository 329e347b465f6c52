"""Chooses the moves of a random execution. It knows no algorithm, and sees only which outputs a move has had.

A uniformly random choice delivers every message soon and spends the fault budget at once, so it rarely reaches a deep
bug. Such a bug needs a few long delays, and otherwise a system that makes progress. An execution therefore consists of
*phases*, each with its own set of cut links (Majumdar and Niksic: "Why is random testing effective for partition
tolerance bugs?", 2018). A phase ends just after a chosen output: a kind of message, a save, or a result. Crashes,
losses and old messages come at these moments, when work is half done.
:mod:`gostore.explore.sampling.phases` draws the parameters of the phases.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Sequence
from operator import itemgetter
from random import Random
from typing import Final

from gostore.explore.model.step import StepKind
from gostore.explore.sampling.channels import Packet
from gostore.explore.sampling.conditions import Conditions
from gostore.explore.sampling.execution import RESULT, Execution, Move, move_of
from gostore.explore.sampling.phases import Mixture, Phase, Phases, Style
from gostore.explore.sampling.scenes import next_scene

SEED_BITS: Final = 64

CUT_CHOICES: Final = 12
"""The range of :attr:`Move.cut`, which selects each of up to four crash points equally often."""

OLD_MESSAGES_MAX: Final = 3
"""The number of old messages that may arrive at the end of one phase."""

RECENT_MOVES: Final = 8
"""An old message is mostly a duplicate of one that has arrived in so many latest moves."""

REWIND_SHARE: Final = 0.6
"""With this share of the probability of an old message, one node gets several of its latest messages again."""

DUPLICATED_SHARE: Final = 0.25
"""If the network counts its copies, a message is duplicated with this share of the probability of an old message."""

STILL_DELAYED_SHARE: Final = 0.85
"""The share of the delayed messages that are exempt from losses for one more phase."""

RETRYING_SHARE: Final = 0.35
"""The share of phases in which clients may retry. A retry does the most harm long after the first attempt."""

TIMED_STRETCHES: Final = (1, 1, 3)
"""The factors by which a phase may be longer if time is measured. A failure detector then waits for several beats."""


class Scheduler:
    """Continues ``execution`` with the faults of ``mixture``. ``outputs`` counts the kinds of output of all runs."""

    def __init__(self, execution: Execution, mixture: Mixture, rng: Random, outputs: Counter[Hashable]) -> None:
        self._execution = execution
        self._channels = execution.channels
        self._mixture = mixture
        self._rng = rng
        self._outputs = outputs
        self._count = execution.system.rules.count
        self._nodes = range(self._count)
        asks = enumerate(execution.system.rules.clients.asks)
        have_clients = {one.node for client, own in asks if client not in execution.system.final_readers for one in own}
        self.phases = Phases(self._count, have_clients, mixture, rng, outputs, execution.system.roles)
        self._is_timed = execution.system.rules.timing is not None
        durations_s = sorted(execution.system.durations_s)
        self._pauses = Conditions.drawn(rng, self._count, durations_s, isolates=False) if self._is_timed else None

    def inject_faults(self) -> None:
        """Inject the faults between two phases."""
        execution = self._execution
        if execution.system.rules.rounds is not None:  # Each round has its own.
            return
        self._delay_latest()
        self._deliver_old()
        self._restart_some()
        if len(execution.moves) > self._count or self._rng.random() < 0.2:  # An early crash is mostly wasted.
            self._crash_one(self._nodes)
        self._lose_some()
        self._pause(2 * self._mixture.pause)

    def run_phase(self) -> None:
        """Run the next phase, until it or the execution ends."""
        if self._execution.system.rules.rounds is not None:
            self._run_round()
            return
        if self._mixture.style is Style.SCENES:
            phase, self.phases.cast = next_scene(self._execution, self.phases.cast, self._rng)
        else:
            phase = self.phases.next(self._execution.moves[-1].node)
        phase.may_retry = self._rng.random() < RETRYING_SHARE
        if self._is_timed:
            stretch = self._rng.choice(TIMED_STRETCHES)
            phase.length *= stretch
            phase.timeouts *= stretch * self._count  # The timers of all nodes expire.
        self._run(phase)

    # within a phase

    def _run(self, phase: Phase) -> None:
        execution = self._execution
        random = self._rng.random
        for step in range(phase.length):
            self._pause(self._mixture.pause)
            if execution.ending is not None:
                return
            arriving = self._arriving(phase)
            move = None
            if phase.eager and not (step and arriving):
                move = self._request(phase, phase.eager)
            elif random() < phase.request:
                move = self._request(phase, phase.asked)
            elif phase.timer and random() < phase.timer:
                move = self._expiry(phase)
            move = move or self._delivery(phase, arriving) or self._expiry(phase) or self._request(phase, phase.asked)
            if move is None or not self._take(move := execution.forced_before(move) or move):
                return
            sent = {packet[:4] for packet in execution.sent}
            if move.kind is StepKind.REQUEST and execution.outputs == {RESULT} and self._mixture.skips_repeats:
                phase.refusing.add(move.node)
                continue
            phase.requests -= move.kind is StepKind.REQUEST
            if move.kind is StepKind.TIMER and sent:
                phase.timeouts -= 1
                if self._mixture.skips_repeats and phase.sent >= sent and not self._is_timed:
                    phase.spent.add((move.node, move.what))
            phase.sent.update(sent)
            phase.times -= phase.goal in execution.outputs
            if not phase.times:
                return

    def _take(self, move: Move) -> bool:
        execution = self._execution
        if execution.ending is not None or not execution.take(move):
            return False
        counts = self._outputs
        if not counts.keys() >= execution.outputs:  # The order of a set would depend on the process.
            counts.update(dict.fromkeys(sorted(execution.outputs, key=repr), 0))
        for output in execution.outputs:
            counts[output] += 1
        return True

    def _pause(self, probability: float) -> None:
        """Perhaps let some time pass, if time is measured."""
        if self._pauses is not None and self._rng.random() < probability:
            self._take(Move(StepKind.WAIT, self._execution.moves[-1].node, self._pauses.pause_s(self._rng)))

    def _move(self, kind: StepKind, node: int, what: object = None) -> Move:
        """Return a move with new random draws, which a crash may interrupt."""
        rng = self._rng
        cut = rng.randint(1, CUT_CHOICES) if self._execution.crashes_left and rng.random() < self._mixture.crash else 0
        return Move(kind, node, what, rng.getrandbits(SEED_BITS), cut)

    def _arriving(self, phase: Phase) -> list[Packet]:
        cut = phase.cut_links
        diverted = phase.diverted
        other_cut = phase.diverted_cut_links
        count = self._count
        down = self._execution.down
        arriving = [
            packet
            for packet in self._channels.in_flight
            if not (other_cut if packet.label == diverted else cut) >> packet.sender * count + packet.to & 1
            and packet.to not in down
        ]
        if phase.withheld:
            arriving = [packet for packet in arriving if packet not in phase.withheld]
        return [packet for packet in arriving if packet not in phase.duplicates] if phase.duplicates else arriving

    def _delivery(self, phase: Phase, arriving: list[Packet]) -> Move | None:
        if not arriving:
            return None
        rng = self._rng
        if phase.rushing:
            rushed = [packet for packet in arriving if packet.sender in phase.rushing or packet.to in phase.rushing]
            arriving = rushed or arriving
        packet = rng.choice(arriving) if rng.random() < self._mixture.overtake else arriving[0]
        if self._channels.keeps_duplicates and rng.random() < DUPLICATED_SHARE * self._mixture.old:
            phase.duplicates.add(packet)
            return self._move(StepKind.DOUBLE, packet.to, packet)
        return self._move(StepKind.MESSAGE, packet.to, packet)

    def _expiry(self, phase: Phase) -> Move | None:
        expiries = [one for one in self._execution.expiries(phase.ticking) if one[1:] not in phase.spent]
        if len(phase.ticking) < len(phase.asked):  # A node that the actor reaches finishes its work.
            instant = self._execution.instant_expiries(phase.asked)
            expiries = [one for one in instant if one[1:] not in phase.spent] or expiries
        if not phase.timeouts or not expiries:
            return None
        is_chaotic = self._mixture.style is Style.CHAOTIC
        _, node, name = self._rng.choice(expiries) if is_chaotic else min(expiries, key=itemgetter(0))
        return self._move(StepKind.TIMER, node, name)

    def _request(self, phase: Phase, nodes: Sequence[int], *, is_final: bool = False) -> Move | None:
        if not phase.requests:
            return None
        asked = [node for node in nodes if node not in phase.refusing]
        ready_clients = self._execution.ready_clients(may_retry=phase.may_retry)
        ready = [(node, client) for node, client in ready_clients if node in asked]
        if readers := self._execution.system.final_readers:
            ready = [(node, client) for node, client in ready if (client in readers) == is_final]
        return self._move(StepKind.REQUEST, *self._rng.choice(ready)) if ready else None

    # between phases

    def _crash_one(self, candidates: Sequence[int]) -> None:
        """Perhaps crash a node that has just acted, or one of ``candidates``, with some of its unsent messages."""
        execution = self._execution
        rng = self._rng
        if not execution.crashes_left or rng.random() >= self._mixture.crash:
            return
        recent = rng.choice(execution.moves[-rng.choice((1, RECENT_MOVES)) :]).node
        node = recent if rng.random() < 0.7 else rng.choice(candidates)
        if not execution.may_crash(node) and (allowed := list(filter(execution.may_crash, candidates))):
            node = rng.choice(allowed)
        self._take(self._move(StepKind.CRASH, node))

    def _delay_latest(self) -> None:
        """Perhaps exempt the messages of the latest move from losses, so that they arrive in a later phase."""
        random = self._rng.random
        cast = self.phases.cast
        delayed = [packet for packet in cast.delayed if random() < STILL_DELAYED_SHARE]
        if random() < self._mixture.delay:
            delayed += self._execution.sent
        self.phases.cast = cast._replace(delayed=tuple(delayed))

    def _is_lost(self, packet: Packet) -> bool:
        return self._rng.random() < self._mixture.loss and packet not in self.phases.cast.delayed

    def _lose_some(self) -> None:
        """Lose some of the messages in flight that the channels may lose."""
        channels = self._channels
        down = self._execution.down
        if channels.has_silent_losses:
            channels.forget([packet for packet in channels.in_flight if not self._is_lost(packet)])
        elif channels.has_loss_steps:
            self._lose(list(filter(self._is_lost, channels.in_flight)))
        elif down:
            # Every number of lost messages is equally likely, since a bug often needs just one to arrive.
            unsent = [packet for packet in channels.in_flight if packet.sender in down]
            self._lose(self._rng.sample(unsent, self._rng.randint(0, len(unsent))))

    def _lose(self, packets: list[Packet]) -> None:
        for packet in packets:
            self._take(move_of(StepKind.LOSE, packet))

    def _restart_some(self) -> None:
        """Restart some of the nodes that are down. Each may have missed the messages that have arrived meanwhile."""
        execution = self._execution
        if execution.system.rules.has_final_crashes:
            return
        random = self._rng.random
        for node in [node for node in execution.down if random() < 0.7]:
            waiting = [packet for packet in self._channels.in_flight if packet.to == node]
            self._lose([packet for packet in waiting if random() < self._mixture.loss])
            self._take(self._move(StepKind.RESTART, node))

    def _deliver_old(self) -> None:
        """Deliver messages again, or long after they were sent. Within a phase, others would repair the damage."""
        sent = self._channels.sent
        rng = self._rng
        recent = [move.what for move in self._execution.moves[-RECENT_MOVES:] if move.kind is StepKind.MESSAGE]
        if recent and sent and rng.random() < REWIND_SHARE * self._mixture.old:
            # One node gets its latest messages again, backwards, so that the oldest has the last word.
            receiver = rng.choice(recent).to
            latest = [packet for packet in reversed(recent) if packet.to == receiver]
            for packet in latest[1 : rng.randint(2, 1 + OLD_MESSAGES_MAX)]:
                self._take(move_of(StepKind.MESSAGE, packet, rng.getrandbits(SEED_BITS)))
            return
        for _ in range(OLD_MESSAGES_MAX):
            if not sent or rng.random() >= self._mixture.old:
                return
            packet = rng.choice(recent) if recent and rng.random() < 0.6 else self._any_sent()
            self._take(move_of(StepKind.MESSAGE, packet, rng.getrandbits(SEED_BITS)))

    def _any_sent(self) -> Packet:
        """Draw a message that was sent at any time. It is often one to the node that has just acted."""
        rng = self._rng
        sent = self._channels.sent
        active = self._execution.moves[-1].node
        to_active = [(sender, to, label) for sender, to, label in sent if to == active]
        channel = rng.choice(to_active if to_active and rng.random() < 0.5 else list(sent))
        return rng.choice(list(sent[channel].values()))

    # synchronous rounds

    def _run_round(self) -> None:
        """Run one round, after some requests, timers and crashes."""
        execution = self._execution
        rng = self._rng
        phase = Phase(0, None, 0, 0, self._nodes, self._count, self._nodes, (), rng.choice((0.3, 0.9)))
        for _ in range(2 * self._count):
            is_idle = not execution.needs_round()
            move = self._request(phase, self._nodes) if is_idle or rng.random() < phase.request else None
            move = move or (self._expiry(phase) if is_idle or rng.random() < 0.3 else None)
            if move is None:
                break
            self._take(move)
        for _ in range(rng.choice((1, 1, self._count))):
            senders = [packet.sender for packet in self._channels.in_flight]
            self._crash_one(senders or self._nodes)
        self._lose_some()
        self._take(Move(StepKind.ROUND, rng.randrange(self._count), None, rng.getrandbits(SEED_BITS)))


def first_starts(rng: Random, nodes: int, mixture: Mixture) -> list[Move]:
    """Draw the moves with which an execution begins. A crash may interrupt the saves of a first start too."""
    moves = []
    for node in range(nodes):
        cut = rng.randint(1, CUT_CHOICES) if rng.random() < mixture.crash / nodes else 0
        moves.append(Move(StepKind.START, node, None, rng.getrandbits(SEED_BITS), cut))
    return moves
