"""The steps of a failure as a text that others can repeat: a token.

Numbers of messages and states belong to one search. In a token, a message is the j-th that its sender has sent, and a
timer the i-th of those that are set. It holds names and numbers, and a hash of the classes, but never code.
"""

from __future__ import annotations

import contextlib
import copy
import hashlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, fields
from typing import Any, Final, Self

import msgpack

from gostore.core import replay_token
from gostore.core.errors import BadRequest
from gostore.core.replay_token import TokenKind
from gostore.explore.judges import Ask
from gostore.explore.nodes import Event
from gostore.explore.search import Failure, Invariant, judged
from gostore.explore.world import Broken, Budget, Rules, Step, World
from gostore.protocol.program import Runnable
from gostore.protocol.texts import text_of as content_text
from gostore.protocol.values import disclosed, enclosed, pack, unpack

PREFIX: Final = TokenKind.COUNTEREXAMPLE.value
TOKEN_SIZE_BYTES_MAX: Final = 256 * 1024
_START: Final = Event("start")

Told = tuple[str, int, Any, int]
"""A step as a token has it: kind, node, what, cut."""


@dataclass(frozen=True, slots=True)
class Token:
    """``steps``: (kind, node, what, cut) as :meth:`Walk.told` makes them. ``what``: the sentence that was found."""

    nodes: int
    channels: str
    network: str
    answers: str
    asks: tuple[tuple[Ask, ...], ...]
    check: str | None
    steps: tuple[Told, ...]
    what: str
    kind: str
    classes: dict[str, str]
    """Node -> hash of its class; ``""`` for all others."""

    def __str__(self) -> str:
        asks = [[[ask.client, ask.node, ask.kind, enclosed(pack(ask.args))] for ask in client] for client in self.asks]
        wire = [getattr(self, item.name) if item.name != "asks" else asks for item in fields(self)]
        return replay_token.text_of(msgpack.packb(wire), PREFIX)

    @classmethod
    def parse(cls, text: str) -> Self:
        """Raises :class:`BadRequest` for a text that is no such token."""
        text = text.strip()
        if len(text) > TOKEN_SIZE_BYTES_MAX:
            raise BadRequest(f"a token has at most {TOKEN_SIZE_BYTES_MAX:,} characters; this one has {len(text):,}")
        try:
            data = replay_token.data_of(text, PREFIX, 16 * TOKEN_SIZE_BYTES_MAX)
            wire = msgpack.unpackb(data, ext_hook=msgpack.ExtType, strict_map_key=False)
            nodes, channels, network, answers, asks, check, steps, what, kind, classes = wire
            made = tuple(tuple(Ask(a, b, c, tuple(disclosed(args))) for a, b, c, args in client) for client in asks)
            walked = tuple((str(step), int(node), at, int(cut)) for step, node, at, cut in steps)
            return cls(int(nodes), channels, network, answers, made, check, walked, what, kind, dict(classes))
        except (ValueError, TypeError, msgpack.UnpackException) as error:
            raise BadRequest(f"the token {text[:24]}... is damaged ({error}): copy the whole token again") from None


def hash_of(program: Runnable) -> str:
    """Of the text of a class, with all that it uses."""
    return hashlib.sha256(program.source.source.encode()).hexdigest()[:16]


class Walk:
    """Goes through a world step by step, and translates between numbers and what a token says."""

    def __init__(self, rules: Rules) -> None:
        self.rules = rules
        self.world: World
        with contextlib.suppress(Broken):  # wrong from the start: there is no world, and no step
            self.world = rules.first()
        self.sent: list[list[int]] = rules.sent_before(getattr(self, "world", None))
        """Of each node, the messages that it has sent, in order."""
        self._arrived: set[tuple[int, int]] = set()

    def copy(self) -> Walk:
        """The same moment, from which another step can be taken."""
        found = copy.copy(self)
        found.sent = [list(sent) for sent in self.sent]
        found._arrived = set(self._arrived)
        return found

    def told(self, step: Step) -> Told:
        """A step as a token has it."""
        what = step.what
        if step.kind in ("message", "double"):
            sender = self.rules.nodes.messages[what].sender
            places = [place for place, number in enumerate(self.sent[sender]) if number == what]
            new = [place for place in places if (sender, place) not in self._arrived]
            what = [sender, (new or places)[0]]
        elif step.kind == "timer":
            timers = self.rules.nodes.states[self.world.nodes[step.node]].timers
            what = next(place for place, (name, _) in enumerate(timers) if name == what)
        return step.kind, step.node, what, step.cut

    def step_of(self, told: Told) -> Step:
        """The step that a token means here. Raises :class:`BadRequest` when this world does not have it."""
        kind, node, what, cut = told
        try:
            if kind in ("message", "double"):
                sender, place = what
                self._arrived.add((sender, place))
                what = self.sent[sender][place]
            elif kind == "timer":
                what = self.rules.nodes.states[self.world.nodes[node]].timers[what][0]
            return Step(kind, node, what, cut)
        except (IndexError, TypeError, ValueError):
            raise BadRequest(
                "these steps do not fit the class: it is not the one that the token was made for"
            ) from None

    def take(self, step: Step) -> None:
        """Raises :class:`~gostore.explore.world.Broken`."""
        outcome = self.rules.outcome(self.world, step)
        shown = outcome.cuts[step.cut - 1] if step.cut else outcome
        self.sent[step.node] += shown.sent
        if step.cut:
            self.sent[step.node] += self.rules.nodes.after(shown.state, _START).sent
        self.world = self.rules.after(self.world, step)

    def along(self, steps: Iterable[Step]) -> Iterator[Step]:
        """Each of these steps before it is taken, up to the one that leads to what is wrong."""
        for step in steps:
            yield step
            try:
                self.take(step)
            except Broken:
                return


def tell(rules: Rules, steps: Iterable[Step]) -> tuple[Told, ...]:
    """Steps as a token has them; the last one may lead to what is wrong."""
    walk = Walk(rules)
    found = []
    for step in walk.along(steps):
        found.append(walk.told(step))
        walk.step_of(found[-1])
    return tuple(found)


def follow(rules: Rules, steps: Iterable[Told]) -> None:
    """Take the steps of a token, up to the one that leads to what is wrong."""
    walk = Walk(rules)
    for _ in walk.along(map(walk.step_of, steps)):
        pass


def budget_of(steps: Iterable[Told]) -> Budget:
    """What these steps use."""
    steps = list(steps)
    kinds = [step[0] for step in steps]
    crashes = sum(kind in ("crash", "restart") for kind in kinds) + sum(bool(step[3]) for step in steps)
    return Budget(kinds.count("timer"), crashes, kinds.count("double"))


def shortened(rules: Rules, failure: Failure, always: Invariant | None) -> Failure:
    """The same failure without the steps that it does not need."""
    steps, place = list(failure.steps), 0
    while place < len(steps):
        fewer = _still_wrong(rules, [*steps[:place], *steps[place + 1 :]], failure, always)
        if fewer is None:
            place += 1
        else:
            steps, place = fewer, 0
    return Failure(failure.what, failure.kind, steps)


def _still_wrong(rules: Rules, steps: list[Step], failure: Failure, always: Invariant | None) -> list[Step] | None:
    """These steps up to the first violation, if they are possible and lead to one of the same kind."""
    world = rules.first()
    for place, step in enumerate(steps):
        if step not in set(rules.steps(world)):
            return None
        try:
            world = rules.after(world, step)
        except Broken as error:
            return steps[: place + 1] if error.kind == failure.kind else None
        if failure.kind == "always" and always is not None and judged(always, rules.apps(world.nodes)):
            return steps[: place + 1]
    return steps if failure.kind == "waits" and rules.is_stuck(world) else None


def texts_of(rules: Rules, steps: Iterable[Step]) -> Iterator[str]:
    """Each step in words."""
    walk = Walk(rules)
    for step in walk.along(steps):
        yield text_of(rules, walk.world, step)


def text_of(rules: Rules, world: World, step: Step) -> str:
    """A step in words."""
    names = rules.nodes.names
    name = names[step.node]
    match step.kind:
        case "message" | "double" | "lose":
            message = rules.nodes.messages[step.what]
            verb = "never receives" if step.kind == "lose" else "receives"
            text = f'{name} {verb} "{content_text(unpack(message.data))}" from {names[message.sender]}'
        case "timer":
            text = f"{name}: the timer {step.what!r} expires"
        case "request":
            client = rules.clients.asks[step.what]
            ask = client[rules.clients.fronts[world.clients].at[step.what] // 2]
            text = (
                f"{ask.client} asks {name} to {ask.kind}" if ask.client != name else f"a client asks {name}: {ask.kind}"
            )
            text += f"({', '.join(map(repr, ask.args))})" if ask.args else ""
        case "crash":
            text = f"{name} loses its power"
        case _:
            running = rules.nodes.states[world.nodes[step.node]].app >= 0
            text = f"{name} loses its power and starts again" if running else f"{name} starts again"
    return text + (", but loses its power before this is saved, and starts again" if step.cut else "")
