"""Writes ``v1_4``: samples with optional fields. ``python tests/formats/write_v1_4.py`` replaces them.

``journal.jsonl``: the events of a real store, with ``origin_s`` in the header. ``tokens.json``: counterexample tokens
with the fields ``eventually`` and ``consistency``. A token holds the hash of its class, so the class must not change.
"""

from __future__ import annotations

import json
from pathlib import Path

import gostore as gs

V1_4 = Path(__file__).parent / "v1_4"


class Forgetful:
    """A register that acknowledges a write and passes it to its peers once, but never stores it itself."""

    value = None

    def on_request(self, request):
        if request.kind == "write":
            for peer in self.me.peers:
                self.me.send(peer, request.args[0])
        request.reply(self.value)

    def on_message(self, sender, message):
        self.value = message


def replicated(nodes):
    return nodes["n2"].value == 1


if __name__ == "__main__":
    V1_4.mkdir(exist_ok=True)
    with gs.launch(1) as cluster:
        cluster.run(cluster.faults.kill("n1"))
        cluster.events.save(V1_4 / "journal.jsonl")
    searches = {
        "eventually": gs.explore(Forgetful, 2, ask={"n1": [("write", 1)]}, eventually=replicated),
        "consistency": gs.explore(
            Forgetful, 2, ask={"n1": [("write", 1), "read"]}, check="register", consistency="read-your-writes"
        ),
    }
    tokens = {name: found.token for name, found in searches.items()}
    (V1_4 / "tokens.json").write_text(json.dumps(tokens, indent=1) + "\n")
