"""A value arrives whole or is refused, and a saved history holds every value that nodes can send."""

import subprocess
import sys
from collections import Counter, OrderedDict, deque
from dataclasses import dataclass
from fractions import Fraction
from typing import NamedTuple

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

import gostore as gs
from gostore.check import History
from gostore.protocol.value_classes import ClientClasses
from gostore.protocol.values import copy_value, pack


@dataclass(slots=True)
class Header:
    sender: str


class Vote(Header):
    __slots__ = ("__secret", "term")

    def __init__(self, term):
        self.sender, self.term, self.__secret = "n1", term, term + 1

    def secret(self):
        return self.__secret


class Pair(NamedTuple):
    left: int


@pytest.mark.parametrize("depth", [0, 40])
@pytest.mark.parametrize("base", [list, dict, set, frozenset, tuple, int, float, str, bytes, Pair])
def test_a_subclass_with_attributes_is_refused(base, depth):
    value = type("Tagged", (base,), {})(*[1] * (base is Pair))
    nested = value
    for _ in range(depth):
        nested = (nested,)
    pack(nested)
    value.term = 7
    with pytest.raises(TypeError, match=r"Tagged .*attribute 'term': use a dataclass"):
        pack(nested)


@pytest.mark.parametrize("slots", [False, True])
@pytest.mark.parametrize("base", [list, dict, deque])
def test_a_dataclass_that_derives_from_a_collection_loses_nothing_silently(base, slots):
    cls = dataclass(slots=slots)(type("Entries", (base,), {"__annotations__": {"term": int}}))
    with pytest.raises(TypeError, match="Entries"):
        pack(cls(7))


def test_the_slots_of_a_subclass_arrive():
    copy = copy_value(Vote(7), ClientClasses(lambda: [Vote]))
    assert (type(copy), copy.sender, copy.term, copy.secret()) == (Vote, "n1", 7, 8)


def test_collections_without_further_state_arrive_as_plain_values():
    class Record(dict):
        def __init__(self, **fields):
            super().__init__(fields)
            self.__dict__ = self

    assert copy_value([Counter("a"), OrderedDict(a=1), Record(a=1)], ClientClasses(list)) == [{"a": 1}] * 3


def test_a_list_that_contains_itself_is_refused_within_a_set():
    class Key(list):
        __hash__ = object.__hash__

    key = Key()
    key += [key, key]
    with pytest.raises((TypeError, ValueError), match=r"itself|nested|cannot be sent"):
        pack({key})


def test_a_pydantic_model_gets_advice_that_keeps_its_fields():
    class Model:
        model_dump = __iter__ = lambda self: iter(())

    with pytest.raises(TypeError, match="define it as a dataclass"):
        pack(Model())


def test_a_class_from_standard_input_gets_the_advice_to_use_a_file():
    script = "import gostore as gs\nclass Node:\n    def on_start(self): pass\ngs.simulate(1, protocol=Node)\n"
    done = subprocess.run([sys.executable, "-"], input=script, capture_output=True, text=True, check=False)
    assert "came from standard input; put it in a file" in done.stderr


class Waiter:
    def on_call(self, sender, message):
        return True

    async def on_request(self, request):
        two = {"int64": np.int64, "float32": np.float32, "fraction": Fraction}[request.kind](2)
        self.me.timer("tick", two)
        await self.me.sleep(two)
        return len(await self.me.quorum("ready?", count=np.int64(2), timeout_s=two))

    def on_timer(self, name):
        self.me.deliver(round(self.me.now()))


@pytest.mark.parametrize("kind", ["int64", "float32", "fraction"])
def test_any_real_number_is_a_duration(kind):
    with gs.simulate(3, protocol=Waiter) as cluster:
        assert cluster.ask_sync("n1", kind) == 2
        assert cluster.delivered("n1") == [2]


ATOMS = st.none() | st.booleans() | st.integers(-9, 9) | st.floats() | st.text("a$", max_size=2) | st.binary(max_size=2)
KEYS = ATOMS | st.tuples(ATOMS) | st.sampled_from(["$value", "$packed"])
VALUES = st.recursive(
    KEYS, lambda inner: st.lists(inner) | st.tuples(inner) | st.dictionaries(KEYS, inner) | st.sets(KEYS), max_leaves=6
)


@given(VALUES | st.just({"$value": "1", "$packed": "01"}))
def test_a_saved_history_has_exactly_the_values_that_were_sent(value):
    history = History("requests")
    history.ok(history.invoke("c", "write", None, {"node": "n1", "args": [value]}), value)
    (loaded,) = History.load(history.dump())
    assert pack(loaded.result) == pack(loaded.argument["args"][0]) == pack(value)
