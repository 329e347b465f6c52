"""Functions that now take a specification still accept the arguments of the last release."""

import pytest

import gostore as gs
from gostore.lab.checks import Wrong
from gostore.lab.random_orders import random_orders

ASK = {"n1": ["enter"], "n2": ["enter"]}


class OpenDoor:
    def __init__(self, me):
        self.me = me

    def on_request(self, request):
        request.reply(True)

    def on_message(self, sender, message):
        pass


def test_random_orders_takes_the_scenario_as_keywords():
    with pytest.raises(Wrong):
        random_orders(lambda seed: gs.simulate(2, protocol=OpenDoor, seed=seed), ask=ASK, check="lock")
