"""Encodes a counterexample as a replay token, and steps through, shortens and describes counterexamples.

Message and state numbers are valid only within one search. A token therefore identifies a message as the j-th that its
sender sent, and a timer as the i-th of its node's pending timers. It contains the specification of the search and
hashes of the classes, but never code; see :mod:`gostore.explore.token_properties`.
"""

from __future__ import annotations

import contextlib
import copy
import hashlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, Self

import msgpack

from gostore.check.specification import Specification
from gostore.core import replay_token
from gostore.core.errors import BadRequest
from gostore.core.replay_token import TokenKind
from gostore.explore.model.clients import request_entry
from gostore.explore.model.global_state import Budget, GlobalState, Rules, Step, ViolationFound
from gostore.explore.model.monitors import PlannedRequest
from gostore.explore.model.transitions import Outcome
from gostore.explore.search.subsumption_search import Failure, Invariant, violation_in
from gostore.explore.token_properties import TokenProperties, describe_missing
from gostore.protocol.class_loading import Runnable
from gostore.protocol.message_labels import text_of as content_text
from gostore.protocol.value_text import stable_repr
from gostore.protocol.values import embed_packed, pack, unpack, unpack_embedded

if TYPE_CHECKING:
    from gostore.explore.search_config import Setup

PREFIX: Final = TokenKind.COUNTEREXAMPLE.value
TOKEN_SIZE_BYTES_MAX: Final = 256 * 1024
ARGUMENTS_CHARACTERS: Final = 10_000
CUT: Final = ", but loses its power before this is saved, and starts again"
"""The clause for the usual crash during a save; see :func:`cut_text`."""
_ARGUMENT_OF: Final = {
    "always": "always",
    "check": "check",
    "waits": "check",
    "sometimes": "sometimes",
    "eventually": "eventually",
}
"""Maps a kind of violation to the argument that gives the violated property."""

TokenStep = tuple[str, int, Any, int]
"""A step in the search-independent form that a replay token stores: (kind, node, what, cut)."""


@dataclass(frozen=True, slots=True)
class Token:
    """The contents of a replay token: a counterexample and the configuration needed to reproduce it.

    ``steps`` holds one tuple per step, as :meth:`Walk.told` returns it. The field ``what`` describes the violation.
    """

    nodes: int
    channels: str
    network: str
    answers: str
    asks: tuple[tuple[PlannedRequest, ...], ...]
    check: str | None
    steps: tuple[TokenStep, ...]
    what: str
    kind: str
    classes: dict[str, str]
    """Maps each node name to the hash of its class, in the order of the nodes."""
    properties: TokenProperties = field(default_factory=TokenProperties)

    @classmethod
    def of(cls, config: Setup, rules: Rules, steps: Iterable[Step], what: str, kind: str) -> Self:
        """Create the replay token for the execution ``steps`` of the transition system ``rules``.

        ``what`` and ``kind`` describe its violation, or are "".
        """
        classes = {name: hash_of(program) for name, program in zip(config.names, config.programs, strict=True)}
        return cls(
            len(config.names), config.channels, rules.network, rules.nodes.answers.kind, config.asks,
            config.check if isinstance(config.check, str) else None, encode_steps(rules, steps), what, kind, classes,
            TokenProperties.of(config.spec),
        )  # fmt: skip

    @property
    def names(self) -> tuple[str, ...]:
        """The names of the nodes."""
        return tuple(self.classes)

    def specification(self, given: Specification) -> Specification:
        """Return the specification stored in this replay token, with the classes and user code from ``given``.

        The nodes, channels, requests and partition are the token's. A property of ``given`` replaces the stored
        one. Raises :class:`BadRequest`, with the name of what is missing, if ``given`` lacks the violated property.
        """
        names = self.names
        ask = {
            client[0].client: [request_entry(one.client, names[one.node], one.kind, one.args, names) for one in client]
            for client in self.asks
            if client
        }
        spec = self.properties.completed(given, self.check).replace(nodes=self.names, channels=self.channels, ask=ask)
        missing = self.properties.missing(spec)
        # The tokens of earlier releases store no names, but their kind of violation shows what the search had.
        if self.kind == "always" and spec.always is None:
            missing.setdefault("always", "an invariant")
        elif self.kind in ("check", "waits") and spec.check is None:
            missing.setdefault("check", "a user-defined model or check of deliveries")
        if "initial" in missing or _ARGUMENT_OF.get(self.kind) in missing:
            raise BadRequest(f"this token contains no code, and its search had {describe_missing(missing)}")
        return spec

    def __str__(self) -> str:
        asks = [
            [[ask.client, ask.node, ask.kind, embed_packed(pack(ask.args))] for ask in client] for client in self.asks
        ]
        wire: list[Any] = [
            self.nodes, self.channels, self.network, self.answers, asks, self.check, self.steps, self.what, self.kind,
            self.classes,
        ]  # fmt: skip
        if properties := self.properties.to_wire():
            wire.append(properties)
        return replay_token.text_of(msgpack.packb(wire), PREFIX)

    @classmethod
    def parse(cls, text: str) -> Self:
        """Decode a replay token. Raises :class:`BadRequest` if the text is too long, damaged or not such a token."""
        text = text.strip()
        if len(text) > TOKEN_SIZE_BYTES_MAX:
            raise BadRequest(f"a token has at most {TOKEN_SIZE_BYTES_MAX:,} characters; this one has {len(text):,}")
        try:
            data = replay_token.data_of(text, PREFIX, 16 * TOKEN_SIZE_BYTES_MAX)
            wire = msgpack.unpackb(data, ext_hook=msgpack.ExtType, strict_map_key=False)
            nodes, channels, network, answers, asks, check, steps, what, kind, classes, *more = wire
            requests = tuple(
                tuple(PlannedRequest(a, b, c, tuple(unpack_embedded(args))) for a, b, c, args in client)
                for client in asks
            )
            parsed_steps = tuple((str(step), int(node), at, int(cut)) for step, node, at, cut in steps)
            properties = TokenProperties.from_wire(dict(*more))
            if not all(0 <= ask.node < len(classes) for client in requests for ask in client):
                raise ValueError("a request has no node")
            return cls(
                int(nodes), channels, network, answers, requests, check, parsed_steps, what, kind, dict(classes),
                properties,
            )  # fmt: skip
        except (ValueError, TypeError, msgpack.UnpackException) as error:
            raise BadRequest(f"the token {text[:24]}... is damaged ({error}): copy the whole token again") from None


def hash_of(program: Runnable) -> str:
    """Return a short hash of the source code of a class, including the definitions that it uses."""
    return hashlib.sha256(program.source.source.encode()).hexdigest()[:16]


class Walk:
    """A cursor that executes the model checker's steps one at a time, starting from the initial global state.

    It also translates steps to and from the form that a replay token stores.
    """

    def __init__(self, rules: Rules) -> None:
        self.rules = rules
        self.world: GlobalState
        with contextlib.suppress(ViolationFound):  # the initial state already fails, so there is no state and no step
            self.world = rules.first()
        self.sent: list[list[int]] = rules.sent_before(getattr(self, "world", None))
        """The numbers of the messages that each node has sent so far, in order."""
        self._arrived: set[tuple[int, int]] = set()

    def copy(self) -> Walk:
        """Return an independent copy of this cursor into an execution, from which a different step can be taken."""
        clone = copy.copy(self)
        clone.sent = [list(sent) for sent in self.sent]
        clone._arrived = set(self._arrived)
        return clone

    def told(self, step: Step) -> TokenStep:
        """Convert an enabled step to the tuple (kind, node, what, cut) that a replay token stores.

        The fields are those of :class:`Step`, except that a message becomes [sender, index among the sender's
        messages], and a timer becomes its index among the node's pending timers.
        """
        what = step.what
        if step.kind in ("message", "double", "lose"):
            sender = self.rules.nodes.messages[what].sender
            indexes = [index for index, number in enumerate(self.sent[sender]) if number == what]
            undelivered = [index for index in indexes if (sender, index) not in self._arrived]
            what = [sender, (undelivered or indexes)[0]]
        elif step.kind == "timer":
            timers = self.rules.nodes.states[self.world.nodes[step.node]].timers
            what = next(index for index, (name, _) in enumerate(timers) if name == what)
        return step.kind, step.node, what, step.cut

    def step_of(self, told: TokenStep) -> Step:
        """Convert a replay token's step to a :class:`Step` in the current state, and mark its message as delivered.

        Raises :class:`BadRequest` if the message or timer does not exist.
        """
        kind, node, what, cut = told
        try:
            if kind in ("message", "double", "lose"):
                sender, index = what
                self._arrived.add((sender, index))
                what = self.sent[sender][index]
            elif kind == "timer":
                what = self.rules.nodes.states[self.world.nodes[node]].timers[what][0]
            elif kind == "start":
                what = tuple(map(tuple, what))
            return Step(kind, node, what, cut)
        except (IndexError, TypeError, ValueError):
            raise BadRequest(
                "these steps do not fit the class: it is not the one that the token was made for"
            ) from None

    def take(self, step: Step) -> None:
        """Execute ``step``. Raises :class:`~gostore.explore.model.global_state.ViolationFound` if it causes a
        violation.
        """
        if step.kind == "start":  # the step replaces the start that the initial state assumes
            self.sent[step.node] = []
        for outcome in self.rules.effects(self.world, step):
            self.sent[step.node] += outcome.sent
        self.world = self.rules.after(self.world, step)

    def along(self, steps: Iterable[Step]) -> Iterator[Step]:
        """Yield each of ``steps`` and then execute it, stopping after a step that causes a violation."""
        for step in steps:
            yield step
            try:
                self.take(step)
            except ViolationFound:
                return


def encode_steps(rules: Rules, steps: Iterable[Step]) -> tuple[TokenStep, ...]:
    """Convert a sequence of steps to the form that a token stores. The last step may cause a violation."""
    walk = Walk(rules)
    encoded = []
    for step in walk.along(steps):
        encoded.append(walk.told(step))
        walk.step_of(encoded[-1])
    return tuple(encoded)


def follow(rules: Rules, steps: Iterable[TokenStep]) -> None:
    """Execute the steps of a replay token from the initial global state, stopping at the first violation."""
    walk = Walk(rules)
    for _ in walk.along(map(walk.step_of, steps)):
        pass


def budget_of(steps: Iterable[TokenStep]) -> Budget:
    """Return the budget of timers, crashes and duplicates that is sufficient for these steps."""
    steps = list(steps)
    kinds = [step[0] for step in steps]
    crashes = sum(kind in ("crash", "restart") for kind in kinds) + sum(bool(step[3]) for step in steps)
    return Budget(kinds.count("timer"), crashes, kinds.count("double"))


def shrink_counterexample(rules: Rules, failure: Failure, always: Invariant | None) -> Failure:
    """Shrink a counterexample by removing, one at a time, the steps that the violation does not need."""
    steps, index = list(failure.steps), 0
    while index < len(steps):
        fewer = _still_wrong(rules, [*steps[:index], *steps[index + 1 :]], failure, always)
        if fewer is None:
            index += 1
        else:
            steps, index = fewer, 0
    return Failure(failure.what, failure.kind, steps)


def _still_wrong(rules: Rules, steps: list[Step], failure: Failure, always: Invariant | None) -> list[Step] | None:
    """Return ``steps`` up to the first violation if they still cause the same kind of violation as ``failure``.

    Return None if they do not, or if a step is not enabled when its turn comes.
    """
    world = rules.first()
    for index, step in enumerate(steps):
        if step not in (rules.start_cuts(steps[:index]) if step.kind == "start" else rules.steps(world)):
            return None
        try:
            world = rules.after(world, step)
        except ViolationFound as error:
            return steps[: index + 1] if error.kind == failure.kind else None
        if failure.kind == "always" and always is not None and violation_in(rules, always, world.nodes):
            return steps[: index + 1]
    return steps if failure.kind == "waits" and rules.is_stuck(world) else None


def describe_steps(rules: Rules, steps: Iterable[Step]) -> Iterator[str]:
    """Yield a one-line description of each step, executing the steps from the initial state."""
    walk = Walk(rules)
    for step in walk.along(steps):
        yield text_of(rules, walk.world, step)


def text_of(rules: Rules, world: GlobalState, step: Step) -> str:
    """Return a one-line description of ``step``, which is taken in the global state ``world``."""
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
            text += f"({stable_repr(unpack(pack(list(ask.args))), ARGUMENTS_CHARACTERS)[1:-1]})" if ask.args else ""
        case "crash":
            text = f"{name} loses its power"
        case "start":
            text = f"{name} starts"
        case _:
            running = rules.nodes.states[world.nodes[step.node]].app >= 0
            text = f"{name} loses its power and starts again" if running else f"{name} starts again"
    return text + cut_text(rules.outcome(world, step), step.cut)


def cut_text(outcome: Outcome, cut: int) -> str:
    """Return a clause such as ", but loses its power before this is saved" for a step that a crash interrupts.

    ``cut`` selects one of the crash points of ``outcome``, as :attr:`Step.cut` does. If it is 0, the result is "".
    """
    if not cut:
        return ""
    is_saved = outcome.cuts[abs(cut) - 1].withheld
    if cut > 0 and not is_saved:
        return CUT
    moment = "when this is saved, before it can act on it" if is_saved else "before this is saved"
    return f", but loses its power {moment}{', and starts again' if cut > 0 else ''}"
