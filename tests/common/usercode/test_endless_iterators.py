"""A copy of a counter or a cycle goes on where the original stands, and leaves it there."""

import copy
import itertools
import pickle
from fractions import Fraction

import pytest

from gostore.common.usercode import endless_iterators

endless_iterators.register()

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
        copies = copy.deepcopy(original), pickle.loads(pickle.dumps(original))
        expected = take(MAKERS[kind](), position + 9)[position:]
        assert [take(iterator, 9) for iterator in (*copies, original)] == [expected] * 3


@pytest.mark.parametrize("iterator", [itertools.count(Fraction(1, 3)), itertools.cycle(itertools.count())])
def test_what_cannot_be_read_is_refused(iterator):
    with pytest.raises(TypeError, match="cannot pickle"):
        pickle.dumps(iterator)
