"""Questions that ask which consistency model a history of reads and writes satisfies.

The key is the verdict of ``gs.check``. The worked answer needs an order of the operations, which a small search finds.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from functools import partial
from itertools import combinations
from random import Random
from typing import Final

from gostore.check.api import check
from gostore.check.history import History, Operation
from gostore.lab.exam.cases.case_lists import Case, CaseList
from gostore.lab.exam.figures import Interval, interval_figure
from gostore.lab.exam.questions import Figure, Question, choice_part, draw_until, listed

MODELS: Final = ("linearizable", "sequential", "causal")
"""From the strongest to the weakest."""

CHOICES: Final = ("linearizability", "sequential consistency", "causal consistency", "none of these")

_WRITES: Final = 3
_OPERATIONS_BY_CLIENT: Final = (3, 2, 2)
_CLIENTS: Final = ("A", "B", "C")

_TEXT: Final = (
    "{clients} read and write the registers x and y, which start at 0. Each bar is an operation, from its "
    "invocation to its return.",
    "Causal consistency means here that each client can put all writes and its own reads into one order that explains "
    "these reads and respects causality. Different clients may use different orders.",
)

Predecessors = Mapping[int, Collection[int]]
"""For the ID of each operation, the IDs of those that must come before it."""


def draw_register_history(rng: Random) -> Question:
    """Ask for the strongest model that a history satisfies. Each answer is equally likely."""
    level = rng.randrange(len(CHOICES))
    operations = _history_at(level, rng, _OPERATIONS_BY_CLIENT, _WRITES)
    part = choice_part(
        "Which is the strongest model that the history satisfies?",
        CHOICES,
        CHOICES[level],
        *_explain(operations, level),
        points=2,
    )
    text = _TEXT[0].format(clients="Three clients"), _TEXT[1]
    return Question("Consistency models", text, _figure_of(operations), (part,))


def draw_short_histories(rng: Random) -> Question:
    """Ask which of five short histories lie between two models. Each model is the strongest of some history."""
    histories = []
    for level in [*range(len(CHOICES)), rng.choice((1, 2))]:
        operations = _history_at(level, rng, (3, 2), 2)
        histories.append(
            Case("", (level == 1, level == 2), " ".join(_explain(operations, level)), _figure_of(operations))
        )
    cases = CaseList(histories, rng)
    parts = cases.parts(
        "Which histories are sequentially consistent, but not linearizable?",
        "Which are causally consistent, but not sequentially consistent?",
    )
    text = _TEXT[0].format(clients="Each case is a history in which two clients"), _TEXT[1]
    return Question("Consistency of histories", text, cases.figure(), parts)


def _history_at(level: int, rng: Random, sizes: Sequence[int], write_count: int) -> Sequence[Operation]:
    """Return a history whose strongest model is ``CHOICES[level]``. ``sizes`` counts each client's operations."""

    def draw() -> History | None:
        history = _draw_history(rng, sizes, write_count)
        if history is None or _level_by_search(history.operations) != level:
            return None
        # The checker also accepts causal convergence. A history on which the two definitions differ would be unfair.
        return history if _level_by_checker(history) == level else None

    return draw_until(draw).operations


def _figure_of(operations: Sequence[Operation]) -> Figure:
    return interval_figure(
        [Interval(str(one.process), _text_of(one), one.invoked, one.returned or 0) for one in operations]
    )


def _draw_history(rng: Random, sizes: Sequence[int], write_count: int) -> History | None:
    """Return a history in which each read returns 0 or a write that has begun, or None if it is too plain."""
    counts = rng.sample(sizes, len(sizes))
    turns = [client for client, count in zip(_CLIENTS, counts, strict=False) for _ in range(2 * count)]
    rng.shuffle(turns)
    writes = rng.sample(range(sum(counts) - 1), write_count)
    history = History("register")
    written = {"x": [0], "y": [0]}
    running: dict[str, Operation] = {}
    for client in turns:
        if (operation := running.pop(client, None)) is not None:
            history.ok(operation, rng.choice(written[operation.key]) if operation.kind == "read" else None)
            continue
        key = rng.choice("xxy")
        if len(history) in writes:
            written[key].append(len(written["x"]) + len(written["y"]) - 1)
            running[client] = history.invoke(client, "write", key, written[key][-1])
        else:
            running[client] = history.invoke(client, "read", key)
    return history if sum(bool(operation.result) for operation in history) >= 2 else None


def _level_by_checker(history: History) -> int:
    verdicts = (check(history, "register", consistency=model, initial=0) for model in MODELS)
    return next((level for level, verdict in enumerate(verdicts) if verdict), len(MODELS))


def _level_by_search(operations: Sequence[Operation]) -> int:
    return next((level for level in range(len(MODELS)) if all(_orders(operations, level).values())), len(MODELS))


def _orders(operations: Sequence[Operation], level: int) -> dict[str, list[Operation] | None]:
    """Return the order that a model demands, or None if there is none. Causal consistency has one for each client."""
    predecessors = _predecessors(operations, level)
    if MODELS[level] != "causal":
        return {"": _legal_order(operations, predecessors, {})}
    clients = sorted({str(one.process) for one in operations})
    views = {client: [one for one in operations if one.kind == "write" or one.process == client] for client in clients}
    return {client: _legal_order(view, predecessors, {}) for client, view in views.items()}


def _predecessors(operations: Sequence[Operation], level: int) -> Predecessors:
    def is_before(one: Operation, other: Operation) -> bool:
        has_returned = one.returned is not None and one.returned < other.invoked
        if MODELS[level] == "linearizable":
            return has_returned
        is_read_from = MODELS[level] == "causal" and one.kind == "write" and one.argument == other.result
        return is_read_from or (has_returned and one.process == other.process)

    before = {other.id: {one.id for one in operations if is_before(one, other)} for other in operations}
    for middle, earlier in before.items():  # the transitive closure (Warshall)
        for known in before.values():
            if middle in known:
                known |= earlier
    return before


def _legal_order(left: Sequence[Operation], before: Predecessors, values: Mapping[str, int]) -> list[Operation] | None:
    """Return an order of the operations ``left`` in which each read returns the latest write, or None."""
    if not left:
        return []
    for first in left:
        is_stale = first.kind == "read" and first.result != values.get(first.key, 0)
        if is_stale or any(other.id in before[first.id] for other in left):
            continue
        after = {**values, first.key: first.argument} if first.kind == "write" else values
        if (rest := _legal_order([other for other in left if other is not first], before, after)) is not None:
            return [first, *rest]
    return None


def _explain(operations: Sequence[Operation], level: int) -> list[str]:
    named = partial(_named, operations=operations)
    lines = ["A1 is the first operation of the client A, A2 its second, and so on."]
    if level < len(MODELS):
        lines.append(f"The history satisfies {CHOICES[level]}, as this shows:")
        for client, order in _orders(operations, level).items():
            heading = f"The order of {client}" if client else "The order"
            lines.append(f"{heading} is {'; '.join(map(named, order or ()))}.")
    if level > 0:
        kept = ("real-time order", "each client's own order", "causal order")[level - 1]
        reads = listed(map(named, _conflicting_reads(operations, level - 1)))
        lines.append(f"It violates {CHOICES[level - 1]}: no order that keeps {kept} can explain {reads}.")
    return lines


def _conflicting_reads(operations: Sequence[Operation], level: int) -> Sequence[Operation]:
    """Return a smallest set of reads with which the writes already violate a model."""
    writes = [operation for operation in operations if operation.kind == "write"]
    reads = [operation for operation in operations if operation.kind == "read"]
    subsets = (subset for size in range(1, len(reads) + 1) for subset in combinations(reads, size))
    return next(subset for subset in subsets if not all(_orders([*writes, *subset], level).values()))


def _named(operation: Operation, operations: Sequence[Operation]) -> str:
    position = sum(other.process == operation.process and other.id <= operation.id for other in operations)
    return f"{operation.process}{position} {_text_of(operation)}"


def _text_of(operation: Operation) -> str:
    if operation.kind == "write":
        return f"write({operation.key}, {operation.argument})"
    return f"read({operation.key}) → {operation.result}"
