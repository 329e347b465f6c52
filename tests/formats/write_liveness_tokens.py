"""Writes ``liveness_tokens.json``: counterexample tokens with the keys ``eventually_always`` and ``restarts``.

``python tests/formats/write_liveness_tokens.py`` replaces them. A token holds the hash of its class, so the class must
not change.
"""

import json
from pathlib import Path

import gostore as gs

LIVENESS_TOKENS = Path(__file__).with_name("liveness_tokens.json")


class Blinker:
    """Turns its light on and off for ever."""

    is_on = False

    def on_start(self):
        self.me.timer("blink", 1)

    def on_timer(self, name):
        self.is_on = not self.is_on
        self.me.timer("blink", 1)


def is_lit(nodes):
    return "n1" in nodes and nodes["n1"].is_on


if __name__ == "__main__":
    searches = {
        "eventually_always": gs.explore(Blinker, 1, eventually_always=is_lit),
        "restarts": gs.explore(Blinker, 2, crashes=1, restarts=False, eventually=is_lit),
    }
    tokens = {name: found.token for name, found in searches.items()}
    LIVENESS_TOKENS.write_text(json.dumps(tokens, indent=1) + "\n")
