"""Random histories of lagging replicas, and the weak consistency models by brute force, independent of GoStore."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import chain, combinations, permutations, product
from typing import Any

from gostore.check import History

OVERWRITES = ("write", "put", "cas")


@dataclass(eq=False)
class Op:
    """An operation that has not failed. ``done`` is false if its client did not learn the outcome."""

    number: int
    client: str
    kind: str
    key: Any = None
    argument: Any = None
    result: Any = None
    done: bool = True

    def follows(self, other):
        return other.client == self.client and other.done and other.number < self.number


def subsets(items):
    return chain.from_iterable(combinations(items, size) for size in range(len(items) + 1))


class Semantics:
    """What the operations of one data model do, from the point of view of a replica that applies updates."""

    def __init__(self, model):
        self.model = model
        self.initial = {"register": None, "key_value": "", "set": False, "log": [], "counter": 0}[model]

    def is_update(self, op):
        return op.kind not in ("read", "get", "contains") and not (op.kind == "cas" and op.result is False)

    def cell(self, op):
        return op.argument if self.model == "set" else op.key

    def overwrites(self, op):
        return self.model == "set" or op.kind in OVERWRITES

    def cells_read(self, op):
        if not op.done or (op.kind in ("write", "put", "append", "remove", "add") and op.result is None):
            return []
        return [1, 2, 3] if (self.model, op.kind) == ("set", "read") else [self.cell(op)]

    def contributions(self, sequence, cell):
        """Return the updates of ``sequence`` that make up the value of ``cell``."""
        parts = []
        for op in sequence:
            if self.is_update(op) and self.cell(op) == cell:
                parts = [op] if self.overwrites(op) else [*parts, op]
        return parts

    def value(self, sequence, cell):
        value = self.initial
        for op in self.contributions(sequence, cell):
            if self.model == "set":
                value = op.kind == "add"
            elif op.kind in OVERWRITES:
                value = op.argument[1] if op.kind == "cas" else op.argument
            else:
                value = value + ([op.argument] if self.model == "log" else op.argument)
        return value

    def result(self, sequence, op):
        """Return the result of ``op`` at a replica that has applied ``sequence``."""
        if (self.model, op.kind) == ("set", "read"):
            return [element for element in (1, 2, 3) if self.value(sequence, element)]
        value = self.value(sequence, self.cell(op))
        if op.kind == "cas":
            return value == op.argument[0]
        return value + op.argument if op.kind == "add" and self.model == "counter" else value

    def explains(self, sequence, op, cell=None):
        if (self.model, op.kind) == ("set", "read") and cell is not None:
            return self.value(sequence, cell) == (cell in op.result)
        return not self.cells_read(op) or self.result(sequence, op) == op.result


def is_sequential(semantics, ops):
    def extend(sequence):
        rest = [op for op in ops if op not in sequence]
        return not any(op.done for op in rest) or any(
            extend([*sequence, op])
            for op in rest
            if not any(map(op.follows, rest))
            and semantics.explains(sequence, op)
            and (op.done or op.kind != "cas" or semantics.result(sequence, op))
        )

    return extend([])


def converges(semantics, ops):
    """Return whether one order of all operations, and a transitive past for each, explain the results."""

    def extend(pasts):
        rest = [op for op in ops if op not in pasts]
        for op in (op for op in rest if not any(map(op.follows, rest))):
            for chosen in subsets(list(pasts) if semantics.cells_read(op) else []):
                direct = {*chosen, *filter(op.follows, pasts)}
                past = direct.union(*(pasts[other] for other in direct))
                if semantics.explains([other for other in pasts if other in past], op) and extend(pasts | {op: past}):
                    return True
        return not any(op.done for op in rest)

    return extend({})


def is_causal_memory(semantics, ops):
    """Return whether each client has a view of all updates that respects the order to which the views give rise."""

    def views(client, happened):
        own = [op for op in happened if op.client == client or semantics.is_update(op)]
        for view in permutations(own):
            reads = [(index, op) for index, op in enumerate(view) if op.client == client]
            if not any(a.follows(b) for a, b in combinations(view, 2)) and all(
                semantics.explains(view[:index], op) for index, op in reads
            ):
                cells = [(view[:index], op, cell) for index, op in reads for cell in semantics.cells_read(op)]
                yield view, frozenset((w, op) for seen, op, cell in cells for w in semantics.contributions(seen, cell))

    clients = sorted({op.client for op in ops if semantics.cells_read(op)})
    for unknown in subsets([op for op in ops if not op.done and semantics.is_update(op)]):
        happened = [op for op in ops if op.done or op in unknown]
        by_reads = [{} for _ in clients]
        for client, found in zip(clients, by_reads, strict=True):
            for view, reads_from in views(client, happened):
                found.setdefault(reads_from, []).append(view)
        for choice in product(*by_reads):
            order = {(a, b) for a, b in permutations(happened, 2) if b.follows(a)}.union(*choice)
            for middle in happened:
                order |= {(a, b) for a, x in order if x is middle for y, b in order if y is middle}
            if not any(a is b for a, b in order) and all(
                any(not any((b, a) in order for a, b in combinations(view, 2)) for view in found[reads_from])
                for found, reads_from in zip(by_reads, choice, strict=True)
            ):
                return True
    return False


def is_causal(semantics, ops):
    return converges(semantics, ops) or is_causal_memory(semantics, ops)


def _orders(semantics, ops, cell):
    """Yield the sequences of updates of a cell that keep each client's order wherever an overwrite is involved."""
    for chosen in subsets([op for op in ops if semantics.is_update(op) and semantics.cell(op) == cell]):
        for order in permutations(chosen):
            pairs = combinations(order, 2)
            if not any(a.follows(b) and (semantics.overwrites(a) or semantics.overwrites(b)) for a, b in pairs):
                yield order


def _may_see(read, visible):
    return not any(op.client == read.client and op.number >= read.number for op in visible)


def reads_own_writes(semantics, ops):
    def is_explained(read, cell):
        own = {op for op in ops if read.follows(op) and semantics.is_update(op) and semantics.cell(op) == cell}
        orders = _orders(semantics, ops, cell)
        return any(own <= set(one) and _may_see(read, one) and semantics.explains(one, read, cell) for one in orders)

    return all(is_explained(op, cell) for op in ops for cell in semantics.cells_read(op))


def reads_monotonically(semantics, ops):
    def grows(order, reads, cell, visible):
        return not reads or any(
            grows(order, reads[1:], cell, set(more))
            for more in subsets(order)
            if visible <= set(more) and _may_see(reads[0], more) and semantics.explains(more, reads[0], cell)
        )

    sessions = {}
    for op in ops:
        for cell in semantics.cells_read(op):
            sessions.setdefault((op.client, cell), []).append(op)
    return all(
        any(grows(order, reads, cell, set()) for order in _orders(semantics, ops, cell))
        for (_, cell), reads in sessions.items()
    )


DEFINITIONS = {
    "sequential": is_sequential,
    "causal": is_causal,
    "read-your-writes": reads_own_writes,
    "monotonic-reads": reads_monotonically,
}


def random_operations(rng, model, count):
    """Return operations whose results come from random subsets of the earlier updates, in a slightly random order."""
    semantics, ops = Semantics(model), []
    keys = [None] if model in ("set", "log", "counter") else rng.choice([["x"], ["x", "y"]])
    is_unique, clients = rng.random() < 0.6, rng.choice(["ab", "ab", "abc"])
    own_share, other_share = rng.choice([(1, 0.5), (0.7, 0.6), (0.6, 0.3), (1, 0.2)])
    for number in range(count):
        value = number + 1 if is_unique else rng.randint(1, 2)
        kind, argument = rng.choice(
            {
                "register": [("write", value)] * 3 + [("cas", [rng.choice([None, 1, 2]), value])],
                "key_value": [("put", chr(96 + value)), ("append", chr(96 + value))],
                "set": [("add", rng.randint(1, 3))] * 3 + [("remove", rng.randint(1, 2))],
                "log": [("append", value)],
                "counter": [("add", rng.choice([1, 1, 2, -1]))],
            }[model]
        )
        if rng.random() < 0.25 + 0.5 * number / count:
            kind, argument = ("get" if model == "key_value" else "read"), None
            if model == "set" and rng.random() < 0.3:
                kind, argument = "contains", rng.randint(1, 3)
        op = Op(number, rng.choice(clients), kind, rng.choice(keys), argument, done=rng.random() < 0.9)
        seen = [old for old in ops if rng.random() < (own_share if old.client == op.client else other_share)]
        if op.done and (not semantics.is_update(op) or kind == "cas" or (model == "counter" and rng.random() < 0.2)):
            op.result = semantics.result(rng.sample(seen, len(seen)) if rng.random() < 0.3 else seen, op)
        ops.append(op)
    return ops


def history_of(model, ops):
    """Return the history in which each operation returns before the next one begins."""
    history = History(model)
    for op in ops:
        operation = history.invoke(op.client, op.kind, op.key, op.argument)
        if op.done:
            history.ok(operation, op.result)
        else:
            history.info(operation)
    return history


def replicated_history(rng, model, count, *, clients=4, keys=3, mode="causal"):
    """Return a long history of clients at replicas that apply each other's updates late.

    With ``mode="sequential"``, all replicas apply one log. With ``"causal"``, an update waits for its causal past, and
    with ``"unordered"`` it does not.
    """
    semantics, history = Semantics(model), History(model)
    log, pasts = [], []
    applied = [{} for _ in range(clients)]
    for number in range(count):
        client = rng.randrange(clients)
        own, key = applied[client], rng.randrange(keys) if model in ("register", "key_value") else None
        is_update = rng.random() < 0.4
        missing = [index for index in range(len(log)) if index not in own]
        if mode == "sequential":
            own |= dict.fromkeys(missing[: len(missing) if is_update else rng.randint(0, len(missing))])
        for index in missing if mode != "sequential" else ():
            if rng.random() < 0.4 and (mode == "unordered" or pasts[index] <= own.keys()):
                own[index] = None
        kind = {"register": "write", "key_value": "append", "log": "append"}.get(model, "add")
        argument = {"key_value": f"{number};", "counter": 1}.get(model, number + 1)
        op = Op(number, f"c{client}", kind, key, argument)
        if is_update:
            pasts.append(set(own))
            own[len(log)] = None
            log.append(op)
        else:
            op.kind, op.argument, seen = "get" if model == "key_value" else "read", None, [log[index] for index in own]
            op.result = [one.argument for one in seen] if model == "set" else semantics.result(seen, op)
        history.ok(history.invoke(op.client, op.kind, op.key, op.argument), op.result)
    return history
