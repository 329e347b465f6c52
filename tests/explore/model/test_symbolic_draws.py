"""A random number that seeds a generator is computed with, whereas any other hash of it is a use as an ID."""

import random

from gostore.explore.model.symbolic_draws import Draw, Symbol, Use
from gostore.sim.machines import determinism_guard


def uses_by(function):
    draw = Draw(5, 0, 1 << 64, can_be_id=True, on_split=lambda low, high: None)
    function(Symbol(draw, int))
    return draw.uses


def test_seeding_a_generator_is_a_computation():
    assert uses_by(random.Random) == {Use.COMPUTED}


def test_seeding_is_recognized_while_a_simulation_has_replaced_the_method(monkeypatch):
    monkeypatch.setattr(random.Random, "seed", determinism_guard._seed)
    assert uses_by(random.Random) == {Use.COMPUTED}


def test_another_function_with_the_name_seed_may_hash_an_id():
    def seed(number):
        return {number}

    assert uses_by(seed) == {Use.NAMED}
