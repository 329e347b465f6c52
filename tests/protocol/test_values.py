"""Values that travel between nodes: what arrives equals what was sent, or the sender is told what to do."""

from __future__ import annotations

import dataclasses
import datetime
import decimal
import enum
import math
from builtins import frozendict
from collections import Counter, OrderedDict, defaultdict, deque, namedtuple
from typing import Any

import numpy as np
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

import gostore as gs
from gostore.common.errors import Unavailable
from gostore.protocol.value_classes import PLAIN_ONLY
from gostore.protocol.values import TUPLES_DEEP_MAX, pack, unpack


class Kind(str, enum.Enum):  # noqa: UP042
    PING = "ping"


class Plain(enum.StrEnum):
    PING = "ping"


class Level(enum.IntEnum):
    HIGH = 3


class Right(enum.IntFlag):
    READ = 1
    WRITE = 2


class Color(enum.Enum):
    RED = "red"


class Named(str):
    """Two that look alike are two keys of a dictionary, which would be one on arrival."""

    __slots__ = ()
    __hash__ = object.__hash__

    def __eq__(self, other: object) -> bool:
        return self is other


Pair = namedtuple("Pair", "term node")


@dataclasses.dataclass
class Vote:
    term: int = 1


ARRIVES: dict[str, tuple[Any, type]] = {
    "text enum": (Kind.PING, str),
    "StrEnum": (Plain.PING, str),
    "IntEnum": (Level.HIGH, int),
    "IntFlag": (Right.READ | Right.WRITE, int),
    "True": (True, bool),
    "-0.0": (-0.0, float),
    "largest": (2**64 - 1, int),
    "smallest": (-(2**63), int),
    "namedtuple": (Pair(1, "n1"), tuple),
    "Counter": (Counter("hello"), dict),
    "OrderedDict": (OrderedDict(b=1, a=2), dict),
    "defaultdict": (defaultdict(list, a=[1]), dict),
    "tuples as keys": ({(1, "n1"): 2, (1, ("n2",)): 3}, dict),
    "enums as keys": ({Kind.PING: 1, Level.HIGH: 2}, dict),
    "bytearray": (bytearray(b"ab"), bytes),
    "memoryview": (memoryview(b"ab"), bytes),
    "numpy int": (np.int64(7), int),
    "numpy float": (np.float64(0.1), float),
    "numpy short float": (np.float32(0.1), float),
    "numpy bool": (np.bool_(True), bool),
    "numpy text": (np.str_("ab"), str),
}


@pytest.mark.parametrize("name", ARRIVES)
def test_what_equals_a_plain_value_arrives_as_that(name: str) -> None:
    value, kind = ARRIVES[name]
    arrived = unpack(pack([value], PLAIN_ONLY))[0]
    assert unpack(pack(value)) == arrived, "it does so with its class, too"
    assert arrived == value
    assert type(arrived) is kind


REFUSED: dict[str, tuple[Any, str]] = {
    "set": ({1, 2}, "send sorted"),
    "enum": (Color.RED, "send its value"),
    "enum as a key": ({Color.RED: 1}, "send its value"),
    "dataclass": (Vote(), "asdict"),
    "date": (datetime.date(2026, 1, 1), "isoformat"),
    "array": (np.arange(3), "tolist"),
    "numpy date": (np.datetime64("2026-01-01"), "tolist"),
    "numpy duration": (np.timedelta64(5, "ns"), "tolist"),
    "two keys that would be one": ({Named("a"): 1, Named("a"): 2}, "does not equal"),
    "deque": (deque([1]), r"send list\(...\)"),
    "range": (range(3), r"send list\(...\)"),
    "keys": ({}.keys(), r"send list\(...\)"),
    "generator": ((n for n in ()), r"send list\(...\)"),
    "decimal": (decimal.Decimal("0.1"), "send numbers"),
    "class": (Vote, "send numbers"),
    "complex": (1j, "two parts"),
    "2**64": (2**64, "send it as text"),
    "half a character": ({"name": "a\ud800"}, "send it as bytes"),
}
TYPED = ("set", "enum", "enum as a key", "dataclass", "array", "2**64")


@pytest.mark.parametrize("name", REFUSED)
def test_what_does_not_is_refused_with_what_to_do(name: str) -> None:
    value, hint = REFUSED[name]
    for sent in (value, [1, (2, value)]):
        with pytest.raises((TypeError, ValueError), match=hint):
            pack(sent, PLAIN_ONLY)
        if name not in TYPED:
            with pytest.raises((TypeError, ValueError), match=hint):
                pack(sent)
        assert unpack(pack("next")) == "next", "nothing of it is left"


scalars = (
    st.none() | st.booleans() | st.integers(-(2**65), 2**65) | st.floats() | st.binary() | st.text()
    | st.text(st.characters(categories=("Cs", "Lu"))) | st.sampled_from([value for value, _ in ARRIVES.values()])
    | st.sampled_from([Color.RED, Vote(), Named("a"), Named("a"), 1j])
)  # fmt: skip
hashables = st.recursive(
    scalars.filter(lambda value: type(value).__hash__ is not None), lambda inner: st.tuples(inner, inner)
)


def nested(inner: st.SearchStrategy[Any]) -> st.SearchStrategy[Any]:
    return (
        st.lists(inner) | st.lists(inner).map(tuple) | st.builds(Pair, inner, inner) | st.sets(hashables)
        | st.dictionaries(hashables, inner) | st.dictionaries(hashables, inner).map(OrderedDict)
    )  # fmt: skip


def same(sent: Any, arrived: Any) -> bool:
    """``==``, for which NaN equals itself."""
    if isinstance(sent, float) and math.isnan(sent):
        return math.isnan(arrived)
    if isinstance(sent, dict):
        return len(sent) == len(arrived) and same(list(sent.items()), list(arrived.items()))
    if isinstance(sent, list | tuple):
        return isinstance(arrived, list | tuple) and len(sent) == len(arrived) and all(map(same, sent, arrived))
    return bool(sent == arrived)


@pytest.mark.slow
@given(st.recursive(scalars, nested, max_leaves=20))
@example({float("nan"): 1, math.nan: 2})
def test_any_value_arrives_equal_or_is_refused(value: Any) -> None:
    refused, data = "", b""
    try:
        data = pack(value, PLAIN_ONLY)
    except (TypeError, ValueError) as error:
        refused = str(error)
    assert ("send" in refused or "does not equal" in refused) if refused else same(value, unpack(data))


@pytest.mark.parametrize("wrap", [lambda inner: (inner,), lambda inner: [inner], lambda inner: {1: [(inner, 2)]}])
def test_values_that_are_nested_deeply(wrap: Any) -> None:
    value: Any = ()
    for _ in range(TUPLES_DEEP_MAX // 3):
        value = wrap(value)
    assert unpack(pack(value)) == value
    for _ in range(1500):
        value = wrap(value)
    with pytest.raises(ValueError, match="nested too deeply"):
        pack(value)


class Careless:
    def on_request(self, request):
        getattr(self, request.kind)(request)

    def send(self, request):
        self.me.send("n2", {"kind": range(2)})

    def save(self, request):
        self.me.save([1j])

    def deliver(self, request):
        self.me.deliver({1, 2j})

    def reply(self, request):
        request.reply(Color)


class Returning:
    def on_request(self, request):
        return {1, 2j}


@pytest.mark.parametrize(
    ("kind", "line"),
    [("send", "self.me.send"), ("save", "self.me.save"), ("deliver", "self.me.deliver"), ("reply", "request.reply"),
     ("return", "def on_request")],
)  # fmt: skip
def test_the_line_is_named(kind: str, line: str) -> None:
    told = pytest.raises(Unavailable, match=rf"TypeError: .*cannot be sent: .*\n +line \d+: {line}")
    with gs.simulate(2, protocol=Returning if kind == "return" else Careless) as cluster, told:
        cluster.ask_sync("n1", kind)


@pytest.mark.parametrize(
    "wrap",
    [
        lambda it: it,
        lambda it: [1, {"a": [it]}],
        lambda it: (1, (it,)),
        lambda it: {it: 1},
        lambda it: {it},
        lambda it: frozendict(inner=it),
        lambda it: Pair(1, it),
        Vote,
    ],
)
def test_a_frozendict_stays_one_wherever_it_is(wrap: Any) -> None:
    value = wrap(frozendict(n1=1))
    for _ in range(2):  # A class that has been sent before takes a shortcut.
        assert repr(unpack(pack(value))) == repr(value)
