"""Protocols by the thousand, drawn from tables of numbers."""

from __future__ import annotations

from dataclasses import replace

from hypothesis import strategies as st

from gostore.explore.model.global_state import Budget
from gostore.protocol import prepare

TABLES = st.lists(st.integers(0, 400), min_size=4, max_size=9)
BUDGETS = [Budget(), Budget(1), Budget(2), Budget(1, 1), Budget(0, 1)]


class Drawn:
    """A protocol that a table of numbers determines: what it does depends on its state, and on little else."""

    TABLE = ()

    def __init__(self, me):
        self.me = me
        self.at = me.saved or 0

    def on_start(self):
        self.do(0)

    def on_timer(self, name):
        self.do(3 + len(name))

    def on_request(self, request):
        self.do(7)
        request.reply(self.at)

    def on_message(self, sender, message):
        self.do(message["n"])

    def do(self, number):
        number = self.TABLE[(number * 5 + self.at) % len(self.TABLE)]
        peers = self.me.peers
        if number % 3 == 0 and self.at < 3:
            self.at += 1
        if number % 5 == 0:
            self.me.send(peers[number % len(peers)], {"n": number % 7})
        if number % 11 == 0:
            self.me.save(self.at)
            self.me.send(peers[0], {"n": self.at})
        if number % 7 == 0:
            self.me.timer("a" * (number % 3), number % 4)


def drawn(table):
    """The class with this table, as text, so that each node compiles its own."""
    return replace(SOURCE, source=SOURCE.source.replace("TABLE = ()", f"TABLE = {tuple(table)}"))


SOURCE = prepare(Drawn).source
