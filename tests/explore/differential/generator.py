"""Generates a small random table from a seed.

Rules are generated on demand, beginning with the starts and the requests: a message or timer gets its rules when some
action first causes it, so few rules are dead. A message causes only messages of a later round, which keeps the number
of states finite. Each family of tables adds the actions that its property is about, with probabilities at which the
property holds about as often as it is violated.
"""

from __future__ import annotations

import random

from tests.explore.differential.tables import Table

FAMILIES = ("invariant", "timers", "crashes", "agreement", "once", "register", "waiting")
"""The seed selects the family. The first three check invariants; the last has only reads, which all return 0."""

STATES = 3
ROUNDS = 3
TIMER_TICKS = {"tick": 2, "lease": 3, "sweep": 5}
SIZE_MAX = 7
"""The limit on nodes + timers + 2 * crashes. Each further unit multiplies the number of states by about three."""
SENDS_MAX = (7, 4, 2)
"""The limit on the send actions of a table, by its number of crashes."""


def family_of(seed: int) -> str:
    return FAMILIES[seed % len(FAMILIES)]


def generate(seed: int) -> Table:
    """Return the table of ``seed``."""
    return TableBuilder(random.Random(seed), family_of(seed)).build()


class TableBuilder:
    """Draws the scenario and the rules of one table."""

    def __init__(self, rng: random.Random, family: str) -> None:
        self.rng, self.family = rng, family
        self.check = {"agreement": "agreement", "once": "once", "register": "register", "waiting": "register"}.get(
            family
        )
        if family == "agreement" and self.chance(0.15):
            self.check = "consensus"
        nodes = rng.choice(
            {"timers": (1, 1, 2), "agreement": (2, 2, 3), "crashes": (2,), "waiting": (2, 2, 2, 3)}.get(
                family, (1, 2, 2, 2, 2, 3)
            )
        )
        self.names = [f"n{number}" for number in range(1, nodes + 1)]
        self.channels = "fifo" if self.chance(0.75 if family == "crashes" else 0.5) else "lossy"
        self.crashes = rng.choice({"timers": (0, 0, 0, 1), "crashes": (1, 1, 1, 2)}.get(family, (0, 0, 1)))
        timers = rng.choice({"timers": (3, 4, 5), "crashes": (0, 0, 1)}.get(family, (0, 1, 2, 3)))
        self.timers = min(timers, SIZE_MAX - nodes - 2 * self.crashes)
        self.sends_left = SENDS_MAX[self.crashes] - (self.timers > 1)
        self.rules: dict = {}
        self.events: list[tuple[str, str]] = []
        self.ask: dict = {}

    def build(self) -> Table:
        self.draw_clients()
        for node in self.names:
            self.demand(node, "start")
        for node, event in self.events:  # the list grows while rules are drawn, up to one entry per node and name
            self.draw_rules(node, event)
        memories = (3, 4) if self.channels == "fifo" else (1, 2)
        memory = 0 if self.check else self.rng.choice(memories) - (self.crashes > 0) - (len(self.names) == 3)
        return Table(
            self.rules, len(self.names), self.ask, self.check, self.channels, self.timers, self.crashes, max(memory, 0)
        )

    def chance(self, probability: float) -> bool:
        return self.rng.random() < probability

    def demand(self, node: str, event: str) -> None:
        if (node, event) not in self.events:
            self.events.append((node, event))

    def draw_clients(self) -> None:
        rng = self.rng
        count = rng.choice({"register": (2, 3), "waiting": (1, 1, 2)}.get(self.family, (1, 1, 2)))
        for number in range(count):
            client = rng.choice(("n1", "n1", "n1/2", self.names[-1]))
            if self.family == "register" and self.chance(0.4):
                client = "n1"
            is_write = self.family != "waiting" and self.chance(0.5)
            if self.family == "register" and number in (0, count - 1):
                is_write = number == 0
            request = ("write", rng.randrange(1, STATES)) if is_write else ("read",)
            self.ask[client] = (*self.ask.get(client, ()), request)
            self.demand(client.partition("/")[0], request[0])

    def draw_rules(self, node: str, event: str) -> None:
        """Draw the rule for all states, and sometimes an exception for one state, which may ignore the event."""
        self.rules[node, event, None] = self.draw_actions(node, event)
        if self.chance(0.15 if event in ("read", "write") and self.check else 0.5):
            is_ignored = event not in ("read", "write") and self.chance(0.5)
            self.rules[node, event, self.rng.randrange(STATES)] = () if is_ignored else self.draw_actions(node, event)

    def draw_actions(self, node: str, event: str) -> tuple[tuple, ...]:
        rng = self.rng
        if event in TIMER_TICKS and self.check and self.chance(0.4):
            return (("timer", event, TIMER_TICKS[event]),)  # an idle periodic timer
        actions = self.draw_sends(node, event) + self.draw_timers(node, event) + self.draw_outputs(node, event)
        if self.chance(0.8 if self.family == "crashes" else 0.55 if self.crashes else 0.1):
            actions += [("save",)] * rng.choice((1, 1, 1, 1, 1, 2, 2, 3))
        rng.shuffle(actions)
        if self.family == "register":
            if event != "start" and self.chance(0.95 if event == "write" else 0.3 if event[-1].isdigit() else 0.03):
                actions.insert(0, ("goto", "payload"))
        elif self.family == "crashes" and self.chance(0.6):
            actions.insert(0, ("goto", "next"))  # a saved counter shows how many starts and messages a crash has undone
        elif self.chance(0.6):
            place = 0 if self.chance(0.7) else rng.randint(0, len(actions))
            actions.insert(place, ("goto", rng.choice((*range(STATES), "payload"))))
        return tuple(actions)

    def draw_sends(self, node: str, event: str) -> list[tuple]:
        rng = self.rng
        next_round = int(event[-1]) + 1 if event[-1].isdigit() else 1
        if next_round > ROUNDS:
            return []
        if event == "start":
            counts = (0, 0, 1, 1, 3) if self.family == "crashes" else (0, 0, 0, 1)
        elif self.family == "waiting" and event not in TIMER_TICKS:
            counts = (1, 1, 2) if event == "read" else (1,) if next_round == 2 else (0, 0, 0, 1)
        elif self.family == "agreement" and event in ("read", "write"):
            counts = (1, 1, 2)
        elif self.family == "crashes":
            counts = (1, 2, 3) if event in ("read", "write") else (0, 0, 0, 1)
        elif self.family == "timers":
            counts = (0, 0, 0, 0, 1)
        else:
            counts = (0, 1, 1, 2) if event in ("read", "write") else (0, 0, 1)
        sends = []
        for _ in range(min(rng.choice(counts), self.sends_left)):
            self.sends_left -= 1
            peers = [name for name in self.names if name != node]
            target = rng.choice(peers) if peers and self.chance(0.95) else node
            name = f"{rng.choice('ab')}{next_round}"
            self.demand(target, name)
            sends.append(("send", target, name, "state" if self.family == "register" or self.chance(0.3) else 1))
        return sends

    def draw_timers(self, node: str, event: str) -> list[tuple]:
        if not self.timers and self.family not in ("agreement", "waiting"):
            return []
        rng, actions = self.rng, []
        if event in TIMER_TICKS and self.chance(0.6):
            actions.append(("timer", event, TIMER_TICKS[event]))
        often = self.family == "timers"
        for probability in (0.9 if often else 0.4, 0.4 * often) if event == "start" else (0.5 if often else 0.12,):
            if self.chance(probability):
                name = rng.choice(list(TIMER_TICKS))
                self.demand(node, name)
                actions.append(("timer", name, TIMER_TICKS[name] if self.chance(0.8) else rng.randint(1, 6)))
        pending = [name for owner, name in self.events if owner == node and name in TIMER_TICKS]
        if pending and event != "start" and self.chance(0.15):
            actions.append(("cancel", rng.choice(pending)))
        return actions

    def draw_outputs(self, node: str, event: str) -> list[tuple]:
        """Draw the replies and deliveries of a rule."""
        rng, actions = self.rng, []
        is_request = event in ("read", "write")
        if self.family == "waiting":
            if event != "start" and self.chance(0.1 if is_request else 0.85 if event[-1] in "23" else 0.2):
                actions.append(("reply", 0))
        elif self.chance(0.95 if is_request else 0.2):
            actions.append(("reply", "state"))
        if self.family == "agreement" and self.chance(0.15 if event == "start" else 0.7):
            actions.append(("decide", rng.choice((1, 1, 2, "state", "payload"))))
        if self.family == "once" and self.chance(0.2 if event == "start" else 0.7):
            actions.append((rng.choice(("deliver", "decide")), rng.choice((1, 2, "state", "payload"))))
        return actions
