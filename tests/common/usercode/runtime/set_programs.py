"""Programs that show the order of sets. As a script, this prints what they return."""

import enum
import functools
import heapq
import itertools
import json
import uuid
from collections import Counter, defaultdict, deque
from dataclasses import dataclass, field
from datetime import date
from typing import NamedTuple

import networkx as nx

import gostore as gs

NAMES = frozenset("abcdefgh")
Colour = enum.Enum("Colour", "RED GREEN BLUE CYAN GREY PINK")


@dataclass(frozen=True, slots=True)
class Vote:
    name: str
    among: frozenset = frozenset("xyz")


@dataclass(frozen=True)
class Ballot:
    number: int
    node: int


class Dot(NamedTuple):
    name: str
    count: int


@dataclass
class Tally:
    names: set = field(default_factory=set)


class Job:
    def __init__(self, name):
        self.name = name


class Names(set):
    pass


def yielded(items):
    yield from items


def drained(items):
    order = []
    while items:
        order.append(items.pop())
        if len(order) % 3 == 0 and len(order) < 99:
            items.add(f"new {len(order)}")
            items.discard(str(len(order)))
    return order


def orders(received):
    names = set(NAMES)
    first, *_ = names
    grown, extended, groups, tally = [], {}, defaultdict(set), Tally()
    grown += names
    extended.setdefault(1, []).extend(names)
    groups[1].update(names)
    tally.names |= names
    return {
        "loop": [name for name in names],
        "constant": list(NAMES),
        "received": [*received],
        "unpacked": [first, grown, extended[1], [*yielded(names)]],
        "created elsewhere": [tuple(groups[1]), tuple(tally.names), tuple(Names(names))],
        "derived": [list(names - {"a"}), list(dict.fromkeys("abcdefgh").keys() & names)],
        "library": [next(iter(part)) for part in nx.connected_components(nx.path_graph("abcdefgh"))],
        "builtins": [list(zip(names, NAMES, strict=True)), list(enumerate(names)), list(map(str.upper, names))],
        "ties": [max(names, key=len), sorted(names, key=len), heapq.nsmallest(3, names, key=len)],
        "methods": ["".join(names), list(dict.fromkeys(names)), functools.reduce(str.__add__, names)],
        "collections": [list(deque(names)), Counter(names).most_common(2), list(itertools.combinations(names, 7))],
        "pop": [drained(set(names)), drained({str(number) for number in range(200)})],
        "enums": [colour.name for colour in set(Colour)],
        "dataclasses": [vote.name for vote in {Vote(name) for name in names}],
        "tuples": [dot.name for dot in {Dot(name, 1) for name in names}],
        "objects": [job.name for job in {Job(name) for name in names}],
        "dates": [day.day for day in {date(2000, 1, day) for day in range(1, 9)}],
        "mixed": [type(one).__name__ for one in {1, None, "a", b"b", ("c", 2), 2.5, frozenset("de")}],
        "sets": [min(part) for part in {frozenset((name, "z")) for name in names}],
    }


def as_in_python():
    """Return results that must equal those of plain Python, because no hash in them depends on the process."""
    # The order of a constant set display depends on whether Python has compiled the module or read its .pyc file.
    inserted = [1000, 8, 3, -5, 64]
    numbers, shared, words = set(inserted), set("ab"), set("abc")
    try:
        for word in words:
            words.add(word * 2)
    except RuntimeError as error:
        changed = str(error)
    try:
        set().pop()
    except KeyError as error:
        empty = str(error)

    class Group:
        def join(self, members):
            return members is shared

    return [
        list(numbers), set(numbers).pop(), [list(pair) for pair in {(one, 1) for one in numbers}],
        [ballot.number for ballot in {Ballot(one, 1) for one in numbers}], changed, empty, Group().join(shared),
        dict.fromkeys("x", shared)["x"] is shared, functools.reduce(set.union, [], shared) is shared,
        max(shared, set(), key=len) is shared, type(shared) is set, repr({1}),
        {frozenset("ab"): 1}.pop(frozenset("ab")),
    ]  # fmt: skip


class Orders:
    async def on_request(self, request):
        if request.kind == "python":
            return as_in_python()
        return orders(request.args[0]) | {"awaited": list(await self.me.call(self.me.name, "names"))}

    def on_call(self, sender, message):
        return set(NAMES)


class WithIds:
    """The model checker runs another variant of a class that draws IDs."""

    def on_request(self, request):
        self.id = uuid.uuid4()
        raise ValueError("".join(list(set(NAMES))))


@gs.service("sets")
class Service:
    @gs.remote
    async def orders(self):
        return orders(set(NAMES))


if __name__ == "__main__":
    with gs.simulate(Orders, 1, seed=1) as cluster:
        results = cluster.ask_sync("n1", "orders", NAMES)
    with gs.simulate(1, seed=1, db={"shards": 1}, services=[Service]) as cluster:
        results["service"] = cluster.call_sync("n1", "sets", "orders")
    results["search"] = gs.explore(WithIds, 1, ask={"n1": ["go"]}, check="once").violation
    print(json.dumps(results, default=str))
