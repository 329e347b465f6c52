"""The protocol class through which GoStore runs a table."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from gostore.protocol import prepare
from tests.explore.differential.tables import Table


class TableNode:
    """Runs the rules of a table. :func:`protocol_class` fills in the class attributes."""

    RULES = ()
    MEMORY = 0
    SHARES = None
    expired = 0

    def on_start(self):
        self.state, self.decided = self.me.saved or (0, ())
        self.recent, self.requests = (), []
        self.handle("start", 0)

    def on_message(self, sender, message):
        self.handle(*message)

    def on_timer(self, name):
        if self.SHARES is not None:
            self.expired += 1
            if self.expired > dict(self.SHARES).get((self.me.name, self.me.life), 0):
                return
        self.handle(name, 0)

    def on_request(self, request):
        self.requests.append(request)
        self.handle(request.kind, request.args[0] if request.args else 0)

    def handle(self, event, payload):
        me, rules = self.me, dict(self.RULES)
        actions = rules.get((me.name, event, self.state), rules.get((me.name, event, None), ()))
        if actions and self.MEMORY:
            self.recent = (*self.recent, event)[-self.MEMORY :]
        for action in actions:
            variables = {"state": self.state, "payload": payload, "next": (self.state + 1) % 4}
            kind, value = action[0], variables.get(action[-1], action[-1])
            if kind == "goto":
                self.state = value
            elif kind == "send":
                me.send(action[1], (action[2], value))
            elif kind == "timer":
                me.timer(action[1], value * 0.5)
            elif kind == "cancel":
                me.cancel(action[1])
            elif kind == "save":
                me.save((self.state, self.decided))
            elif kind == "deliver":
                me.deliver(value)
            elif kind == "decide" and value not in self.decided:
                self.decided = tuple(sorted((*self.decided, value)))
                me.deliver(value)
            elif kind == "reply" and self.requests:
                request = self.requests.pop(0)
                request.reply(value if request.kind == "read" else True)


SOURCE = prepare(TableNode).source


def protocol_class(table: Table, shares: Mapping[tuple[str, int], int] | None = None):
    """Return the protocol class that runs ``table``, as source text: capturing a class takes longer than most searches.

    ``shares`` maps (node, incarnation) to the number of timer expiries after which the node ignores further ones.
    """
    text = SOURCE.source.replace("RULES = ()", f"RULES = {tuple(table.rules.items())}")
    text = text.replace("MEMORY = 0", f"MEMORY = {table.memory}")
    if shares is not None:
        text = text.replace("SHARES = None", f"SHARES = {tuple(shares.items())}")
    return replace(SOURCE, source=text)


def view_of(apps: Mapping[str, TableNode]) -> tuple:
    """Return all that an invariant can observe of the running nodes, as a hashable value."""
    return tuple((name, app.state, app.decided, app.recent, len(app.requests)) for name, app in sorted(apps.items()))
