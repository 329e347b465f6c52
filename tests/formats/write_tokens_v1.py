"""Writes ``tokens_v1.json``: counterexample tokens of the release whose tokens stored no specification.

Run it with the Python of that release: ``python tests/formats/write_tokens_v1.py``. A token holds the hash of its
class, so the class below must not change.
"""

from __future__ import annotations

import json
from pathlib import Path

import gostore as gs

TOKENS = Path(__file__).with_name("tokens_v1.json")


class Shelf:
    """Hands out the oldest item, and admits every client."""

    def on_start(self):
        self.items = []

    def on_request(self, request):
        if request.kind == "pop":
            return self.items.pop(0)
        self.items += request.args
        return True


class Stack:
    initial = ()

    def step(self, state, operation):
        if operation.kind == "push":
            return (*state, operation.argument)
        if not state or (operation.known and operation.result != state[-1]):
            return gs.check.REFUSED
        return state[:-1]


def at_most_one(nodes):
    return "n1 holds two items" if len(nodes["n1"].items) > 1 else None


if __name__ == "__main__":
    pushes = {"n1": [("push", 1), ("push", 2), "pop"]}
    searches = {
        "lock": gs.explore(Shelf, 2, ask={"n1": ["enter"], "n2": ["enter"]}, check="lock"),
        "model": gs.explore(Shelf, 1, ask=pushes, check=Stack),
        "invariant": gs.explore(Shelf, 1, ask=pushes, always=at_most_one),
    }
    TOKENS.write_text(json.dumps({name: found.token for name, found in searches.items()}, indent=1) + "\n")
