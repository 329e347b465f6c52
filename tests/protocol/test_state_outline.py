"""The outline of a node's state is flat, bounded, and survives a message."""

import enum
from dataclasses import dataclass, field
from typing import ClassVar, NamedTuple

import msgpack

from gostore.algorithms import Raft
from gostore.protocol.state_outline import CELLS_MAX, FIELDS_MAX, Outline, fields_in

NODES = {"n1", "n2"}


class Role(enum.Enum):
    LEADER = 1


class View(NamedTuple):
    number: int
    primary: tuple
    backup: str | None


@dataclass
class Store:
    data: dict = field(default_factory=dict)


class Node:
    LIMIT = 3
    value = 0

    def __init__(self):
        self.role = Role.LEADER
        self.view = View(2, ("n1", 1), None)
        self.ballot = (3, "n2")
        self.store = Store({"k": "v"})
        self.book = {"balance": 5, "held": {}}
        self.log = [[1, "a"], {"term": 2, "command": "b"}]
        self.itself = self


def test_records_are_flattened_and_class_defaults_are_included():
    fields = {one.path: one for one in fields_in(Node(), NODES)}
    texts = {path: one.text for path, one in fields.items() if not path.startswith("itself")}
    assert texts == {
        "value": "0", "role": "LEADER", "view.number": "2", "view.primary": "(n1, 1)", "view.backup": "None",
        "ballot": "(3, n2)", "store": "Store", "store.data": "{k: v}", "book.balance": "5", "book.held": "{}",
        "log": "[[1, a], {term: 2, command: b}]",
    }  # fmt: skip
    assert (fields["view.primary"].node, fields["ballot"].node) == ("n1", "")
    assert fields["log"].cells == ((1, "1", "a"), (2, "2", "b"))


def test_the_outline_of_a_huge_or_hostile_state_is_small():
    class Unprintable:
        __slots__ = ()

        def __repr__(self):
            raise RuntimeError

    cycle = []
    cycle.append(cycle)
    state = {"log": ["x" * 1000] * 100_000, "big": 10**5000, "cycle": cycle, "odd": Unprintable()}
    fields = fields_in(state | {f"a{number}": number for number in range(1000)}, NODES)
    assert len(fields) == FIELDS_MAX
    assert [cell[0] for cell in fields[0].cells] == list(range(100_001 - CELLS_MAX, 100_001))
    outline = Outline(fields, (("election", 0.5),), ("put",))
    packed = msgpack.packb(outline.to_wire())
    assert len(packed) < 6_000
    assert Outline.from_wire(msgpack.unpackb(packed)) == outline


def test_equal_states_have_equal_outlines_whatever_their_addresses():
    """Otherwise, a run with a stateless layer would seem not to repeat, and could be neither filmed nor rewound."""

    class Stateless:
        pass

    first, second = ({"links": Stateless(), "marker": object(), "hooks": [lambda: None]} for _ in range(2))
    assert fields_in(first, NODES) == fields_in(second, NODES)
    assert [field.path for field in fields_in(first, NODES)] == ["links", "marker", "hooks"]


def test_a_users_class_variables_are_shown_but_not_the_librarys_settings():
    class Counting(Raft):
        rounds: ClassVar[int] = 3
        handles_batches = False

    paths = {one.path for one in fields_in(object.__new__(Counting), NODES)}
    assert {"rounds", "handles_batches"} <= paths
    assert "request_characters_max" not in paths
