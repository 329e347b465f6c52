"""A copy of a counter or a cycle goes on where the original stands, and leaves it there."""

import copy
import itertools
import pickle
from fractions import Fraction

import pytest

import gostore as gs
from gostore.common.errors import BadRequest
from gostore.common.usercode.capture.pickled_function import pickle_by_value
from gostore.common.usercode.endless_iterators import copy_iterator

MAKERS = {
    "integers": lambda: itertools.count(1),
    "steps": lambda: itertools.count(2**70, -3),
    "floats": lambda: itertools.count(0.5, 0.25),
    "list": lambda: itertools.cycle(["a", "b", "c"]),
    "keys": lambda: itertools.cycle({"a": 1, "b": 2}),
    "range": lambda: itertools.cycle(range(4)),
    "empty": lambda: itertools.cycle(()),
}


def take(iterator, number):
    return list(itertools.islice(iterator, number))


@pytest.mark.parametrize("kind", MAKERS)
def test_a_copy_goes_on_at_any_position(kind):
    for position in range(10):
        original = MAKERS[kind]()
        take(original, position)
        copies = copy_iterator(original), pickle.loads(pickle_by_value(original, "it"))
        expected = take(MAKERS[kind](), position + 9)[position:]
        assert [take(iterator, 9) for iterator in (*copies, original)] == [expected] * 3


@pytest.mark.parametrize("iterator", [itertools.count(Fraction(1, 3)), itertools.cycle(itertools.count())])
def test_what_cannot_be_read_is_refused(iterator):
    with pytest.raises(BadRequest, match="cannot pickle"):
        pickle_by_value(iterator, "it")


class Echo:
    def on_request(self, request):
        return request.kind


def test_the_model_checker_copies_a_global_counter():
    numbers = itertools.count(1)

    class Numbering:
        number = 0

        def on_request(self, request):
            self.number = next(numbers)
            return self.number

    def is_first(nodes):
        return all(node.number <= 1 for node in nodes.values())

    assert gs.explore(Numbering, 2, ask={"n1": ["a"], "n2": ["a"]}, always=is_first).outcome == "holds"
    assert gs.explore(Numbering, 2, ask={"n1": ["a", "a"]}, always=is_first).outcome == "violated"


def test_a_simulation_leaves_the_reductions_of_the_process_alone():
    with gs.simulate(Echo, 1) as cluster:
        cluster.ask_sync("n1", "hello")
    with pytest.raises(TypeError, match="cannot pickle"):
        copy.copy(itertools.count())
