"""The log of the durations that a user's function has returned."""

import copy
from random import Random

from hypothesis import given
from hypothesis import strategies as st

from gostore.sim.machines import duration_log
from gostore.sim.machines.duration_log import DurationLog

FUNCTIONS = [
    lambda rng: 0.5,
    lambda rng: rng.uniform(0, 1),
    lambda rng: abs(rng.gauss(0, 1)),
    lambda rng: rng.lognormvariate(0, 1),
    lambda rng: float(rng.randrange(1_000)),
    lambda rng: float(rng.getrandbits(33)),
    lambda rng: float(rng.choice(rng.randbytes(5))),
    lambda rng: copy.deepcopy(rng).random(),
]


@given(st.lists(st.sampled_from(FUNCTIONS), max_size=20))
def test_logging_and_repeating_leave_the_generator_as_plain_calls_do(functions):
    plain, logged, repeated = Random(1), Random(1), Random(1)
    expected = [(function(plain), plain.random()) for function in functions]
    first, second = DurationLog(), DurationLog()
    assert [(first.sample(function, logged), logged.random()) for function in functions] == expected
    with second.repeating(first):
        assert [(second.sample(None, repeated), repeated.random()) for _ in functions] == expected


def test_a_full_log_says_so_and_still_calls_the_function(monkeypatch):
    monkeypatch.setattr(duration_log, "ENTRIES_MAX", 2)
    log, rng, plain = DurationLog(), Random(1), Random(1)
    assert [log.sample(FUNCTIONS[2], rng) for _ in range(6)] == [FUNCTIONS[2](plain) for _ in range(6)]
    assert not log.is_complete
