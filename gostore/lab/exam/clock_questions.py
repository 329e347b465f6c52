"""Questions about a space-time diagram: the vector clocks of its events, and the consistency of a cut."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import product
from random import Random
from typing import Final

from gostore.lab.exam.cases.case_lists import POINTS, Case, CaseList
from gostore.lab.exam.figures import Event, space_time_figure
from gostore.lab.exam.questions import (
    Part,
    Question,
    draw_until,
    letters_part,
    listed,
    numbers_part,
    vector_text,
    yes_no_part,
)

NODES: Final = ("n1", "n2", "n3")
NAMES: Final = "abcdefghjkmp"
"""The names of the events. Letters that look like digits in handwriting are left out."""

MESSAGES: Final = 5
PAST_SIZES: Final = (5, 8)
"""The number of events in the causal past of each event that is asked for. It decides how much work the answer is."""

MERGED_PAST_SIZES: Final = (7, 8, 9)
CONCURRENT_EVENTS: Final = 4
CROSSING_MESSAGES: Final = 3

_DIAGRAM: Final = "Time runs from left to right. Each circle is an event, and each arrow is a message."
_RULE: Final = "A vector clock starts at [0, 0, 0], has the entries n1, n2, n3, and counts every event of its node."

Vector = tuple[int, ...]


def draw_vector_clocks(rng: Random) -> Question:
    """Ask for the vector clocks of two events, and for the events that are concurrent with a third."""

    def draw() -> Question | None:
        events = _draw_execution(rng)
        clocks = _clocks_of(events)
        receipts = [index for index, event in enumerate(events) if event.send is not None]
        by_size = [[index for index in receipts if sum(clocks[index]) == size] for size in PAST_SIZES]
        pivots = [index for index in range(len(events)) if len(_concurrent_with(index, clocks)) == CONCURRENT_EVENTS]
        if not all(by_size) or not pivots:
            return None
        parts = [_clock_part(rng.choice(candidates), events, clocks) for candidates in by_size]
        parts.append(_concurrency_part(rng.choice(pivots), clocks))
        return Question("Vector clocks", (f"{_DIAGRAM} {_RULE}",), space_time_figure(NODES, events), tuple(parts))

    return draw_until(draw)


def draw_cut(rng: Random) -> Question:
    """Ask whether a cut is consistent, and which messages are in flight at it."""
    is_consistent = rng.random() < 0.5

    def draw() -> Question | None:
        events = _draw_execution(rng)
        # The cut lies inside each node's events, so that no answer follows from its shape alone.
        cut = [rng.choice(_indexes_at(node, events)[:-1]) for node in range(len(NODES))]
        before = {index for index, event in enumerate(events) if index <= cut[event.node]}
        messages = [(event.send, index) for index, event in enumerate(events) if event.send is not None]
        in_flight = [(send, receipt) for send, receipt in messages if send in before and receipt not in before]
        orphans = [(send, receipt) for send, receipt in messages if send not in before and receipt in before]
        if len(in_flight) + len(orphans) != CROSSING_MESSAGES or len(orphans) != (0 if is_consistent else 1):
            return None
        why = [
            f"The receipt {NAMES[receipt]} is inside the cut, but its send event {NAMES[send]} is not."
            for send, receipt in orphans
        ]
        parts = (
            yes_no_part(
                "Is the cut consistent?",
                not orphans,
                *(why or ["Every message that is received inside the cut is also sent inside it."]),
            ),
            letters_part(
                "Which events send a message that is in flight at the cut?",
                (NAMES[send] for send, _ in in_flight),
                *(f"{NAMES[send]} is inside the cut, and its receipt {NAMES[to]} is not." for send, to in in_flight),
                among=NAMES,
            ),
        )
        text = f"{_DIAGRAM} The cut consists of the events in the grey area, to the left of the dashed line."
        return Question("A cut", (text,), space_time_figure(NODES, events, cut), parts)

    return draw_until(draw)


def draw_merged_clock(rng: Random) -> Question:
    """Ask for a clock that needs both of its predecessors, and for the events concurrent with the end of a chain."""

    def draw() -> Question | None:
        events = _draw_execution(rng)
        clocks = _clocks_of(events)
        merges = []
        pivots = []
        for index, (_, node, send) in enumerate(events):
            others = [other for other in range(len(NODES)) if other != node]
            if send is not None and sum(clocks[index]) in MERGED_PAST_SIZES:
                earlier = [clocks[one] for one in _indexes_at(node, events[:index])]
                brings_news = earlier and not _is_at_most(clocks[send], earlier[-1])
                if brings_news and any(clocks[index][other] > clocks[send][other] for other in others):
                    merges.append(index)
            senders = {
                events[one.send].node for one in events[: index + 1] if one.node == node and one.send is not None
            }
            is_after_chain = any(clocks[index][other] and other not in senders for other in others)
            if is_after_chain and len(_concurrent_with(index, clocks)) == CONCURRENT_EVENTS:
                pivots.append(index)
        if not merges or not pivots:
            return None
        parts = _clock_part(rng.choice(merges), events, clocks), _concurrency_part(rng.choice(pivots), clocks)
        weighted = tuple(replace(part, points=POINTS) for part in parts)
        return Question("Vector clocks", (f"{_DIAGRAM} {_RULE}",), space_time_figure(NODES, events), weighted)

    return draw_until(draw)


def draw_cuts(rng: Random) -> Question:
    """Ask which of five cuts are consistent, and how many messages are in flight at each."""
    # Whether a cut is consistent, and whether a message is in flight at it
    kinds = [(True, True), (False, True), (False, False), *((rng.random() < 0.6, True) for _ in range(2))]

    def draw() -> Question | None:
        events = _draw_execution(rng)
        rows = [_indexes_at(node, events) for node in range(len(NODES))]
        cuts = [_cut_case(events, cut) for cut in product(*rows)]
        chosen: list[Case] = []
        for kind in kinds:
            if not (fitting := [cut for cut in cuts if tuple(map(bool, cut.answers)) == kind and cut not in chosen]):
                return None
            chosen.append(rng.choice(fitting))
        cases = CaseList(chosen, rng)
        parts = cases.parts(
            "Which cuts are consistent?", "How many messages are sent inside the cut, and received outside it?"
        )
        text = f"{_DIAGRAM} Each case is a cut, which has the named events and all earlier events of the same nodes."
        return Question("Cuts", (text,), cases.figure(space_time_figure(NODES, events)), parts)

    return draw_until(draw)


def _cut_case(events: Sequence[Event], cut: Sequence[int]) -> Case:
    inside = [index <= cut[event.node] for index, event in enumerate(events)]
    messages = [(event.send, index) for index, event in enumerate(events) if event.send is not None]
    in_flight = [f"{NAMES[send]} → {NAMES[to]}" for send, to in messages if inside[send] and not inside[to]]
    orphans = [f"{NAMES[send]} → {NAMES[to]}" for send, to in messages if inside[to] and not inside[send]]
    why = f"Received but not sent, which is inconsistent: {listed(orphans)}." if orphans else "Consistent."
    text = f"the cut directly after {listed(NAMES[last] for last in cut)}"
    return Case(text, (not orphans, len(in_flight)), f"{why} In flight: {listed(in_flight)}.")


def _draw_execution(rng: Random) -> list[Event]:
    """Return the events of a random execution, in an order in which they can happen."""

    def draw() -> list[Event] | None:
        nodes = [node for node in range(len(NODES)) for _ in range(len(NAMES) // len(NODES))]
        rng.shuffle(nodes)
        free = list(range(len(NAMES)))
        sends = {}
        for _ in range(MESSAGES):
            pairs = [(send, to) for send in free for to in free if _is_legible(send, to, nodes)]
            if not pairs:
                return None
            send, receipt = rng.choice(pairs)
            sends[receipt] = send
            free = [index for index in free if index not in (send, receipt)]
        return [Event(NAMES[index], node, sends.get(index)) for index, node in enumerate(nodes)]

    return draw_until(draw)


def _is_legible(send: int, receipt: int, nodes: Sequence[int]) -> bool:
    """Return whether an arrow between two events is steep enough, and passes no event of the middle node closely."""
    if not 0 < receipt - send <= 4 or nodes[send] == nodes[receipt]:
        return False
    if abs(nodes[send] - nodes[receipt]) == 1:
        return True
    return 1 not in (nodes[(send + receipt) // 2], nodes[(send + receipt + 1) // 2])


def _indexes_at(node: int, events: Sequence[Event]) -> list[int]:
    return [index for index, event in enumerate(events) if event.node == node]


def _clocks_of(events: Sequence[Event]) -> list[Vector]:
    latest = [[0] * len(NODES) for _ in NODES]
    clocks: list[Vector] = []
    for event in events:
        if event.send is not None:
            latest[event.node] = list(map(max, latest[event.node], clocks[event.send]))
        latest[event.node][event.node] += 1
        clocks.append(tuple(latest[event.node]))
    return clocks


def _is_at_most(one: Vector, other: Vector) -> bool:
    return all(mine <= theirs for mine, theirs in zip(one, other, strict=True))


def _concurrent_with(index: int, clocks: Sequence[Vector]) -> list[int]:
    own = clocks[index]
    return [other for other, clock in enumerate(clocks) if not _is_at_most(own, clock) and not _is_at_most(clock, own)]


def _clock_part(index: int, events: Sequence[Event], clocks: Sequence[Vector]) -> Part:
    name, node, send = events[index]
    assert send is not None
    past = [earlier for earlier in range(index) if _is_at_most(clocks[earlier], clocks[index])]
    return numbers_part(
        f"Give the vector clock of {name}.",
        clocks[index],
        f"The events before {name} are {listed(f'{NAMES[one]} {vector_text(clocks[one])}' for one in past)}.",
        f"At {name}, {NODES[node]} takes the maximum of its own clock and that of {NAMES[send]} in each entry, and "
        f"adds 1 to its own entry: {vector_text(clocks[index])}.",
    )


def _concurrency_part(index: int, clocks: Sequence[Vector]) -> Part:
    others = _concurrent_with(index, clocks)
    return letters_part(
        f"Which events are concurrent with {NAMES[index]}?",
        (NAMES[other] for other in others),
        f"{NAMES[index]} has the clock {vector_text(clocks[index])}. A concurrent event has a clock that is larger in "
        f"one entry and smaller in another: {listed(f'{NAMES[one]} {vector_text(clocks[one])}' for one in others)}.",
        among=NAMES,
    )
