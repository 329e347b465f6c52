"""Puts into words how a step of a subclass differs from the step that its library entry would take."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple

from gostore.explore.diagnosis.effects import Effect, Rank, third_person
from gostore.protocol.abridged_values import EVERY_FIELD
from gostore.protocol.value_changes import changes_between

ACTIONS_MAX: Final = 6
ACTION_CHARACTERS_MAX: Final = 120
"""A longer action is replaced by its topic."""
BRIEF_ACTIONS_MAX: Final = 2
BRIEF_CHARACTERS_MAX: Final = 42
"""The same limits for the headline of a film."""


class Deviation(NamedTuple):
    """A step in which ``node`` does something else than ``entry`` would. Effects that both have are left out."""

    step: int
    node: str
    entry: str
    own_effects: list[Effect]
    entry_effects: list[Effect]
    own_reason: str
    """What the subclass's own code has said with ``me.explain``. The entry's reasons need not be true of this step."""
    entry_reason: str
    shared_reason: str
    is_setup: bool = False
    """Whether the node only starts with other attributes."""

    def _actions(self, *, is_brief: bool) -> tuple[list[str], list[str]]:
        """Return the actions of the node and of the entry. Brief ones are only those of the most telling rank."""
        best = min(effect.rank for effect in (*self.own_effects, *self.entry_effects))
        characters_max = BRIEF_CHARACTERS_MAX if is_brief else ACTION_CHARACTERS_MAX
        sides = []
        for effects, others in ((self.own_effects, self.entry_effects), (self.entry_effects, self.own_effects)):
            shown = sorted((one for one in effects if one.rank == best or not is_brief), key=lambda one: one.rank)
            actions = list(dict.fromkeys(_contrasted(effect, others, characters_max) for effect in shown))
            sides.append(actions[:BRIEF_ACTIONS_MAX] if is_brief else actions)
        return sides[0], sides[1]

    @property
    def does(self) -> str:
        """What the node does, in brief and without the subject."""
        own, other = self._actions(is_brief=True)
        if self.own_reason:
            return self.own_reason
        return _listed(list(map(third_person, own)), "and") if own else f"does not {' or '.join(other)}"

    @property
    def reason(self) -> str:
        """The node's reason in a diagram. One that the entry gives too stays true if only a save or a timer differs."""
        acts_alike = all(effect.rank >= Rank.SAVE for effect in (*self.own_effects, *self.entry_effects))
        return f"{self.shared_reason}; but {self.does}" if acts_alike and self.shared_reason else self.does

    @property
    def would(self) -> str:
        """What the entry would do, in brief."""
        return self._would(*self._actions(is_brief=True))

    def _would(self, own: list[str], other: list[str]) -> str:
        would = _listed(other, "and") if other else _negated(own)
        reason = f" In {self.entry}, {self.node} {self.entry_reason}." if self.entry_reason else ""
        return f"Here, {self.entry} would {would}.{reason}"

    def __str__(self) -> str:
        own, other = self._actions(is_brief=False)
        instead = f" Instead, {self.node} {_listed(list(map(third_person, own)), 'and')}." if own and other else ""
        return self._would(own, other) + instead


def _contrasted(effect: Effect, others: Sequence[Effect], characters_max: int) -> str:
    """Return an effect's action. If that is too long, or hides the difference, name the first field that differs."""
    similar = next((other for other in others if other.topic == effect.topic), None)
    if len(effect.action) <= characters_max and (similar is None or similar.action != effect.action):
        return effect.action
    if similar is None:
        return effect.topic
    change = next(changes_between("", similar.value, effect.value, EVERY_FIELD), None)
    if change is None:
        return effect.action
    value = EVERY_FIELD.shorten(change.result)
    return f"{effect.topic} with {change.path.lstrip('.')} = {value}" if change.path else f"{effect.topic}: {value}"


def _listed(actions: list[str], conjunction: str) -> str:
    if len(actions) > ACTIONS_MAX + 1:
        actions = [*actions[:ACTIONS_MAX], f"{len(actions) - ACTIONS_MAX:,} more"]
    *first, last = actions
    return f"{', '.join(first)}, {conjunction} {last}" if first else last


def _negated(actions: list[str]) -> str:
    return f"not {actions[0]}" if len(actions) == 1 else f"neither {_listed(actions, 'nor')}"


def differing_effects(own: list[Effect], other: list[Effect]) -> tuple[list[Effect], list[Effect]]:
    """Return the effects that only one side has or, failing that, the first two whose order differs."""
    own_only = _without(own, other)
    other_only = _without(other, own)
    if own_only or other_only:
        return own_only, other_only
    # For example, a node must save its vote before it sends it.
    ordered = ([one for one in side if one.rank in (Rank.OUTPUT, Rank.SAVE)] for side in (own, other))
    for first, second in zip(*ordered, strict=True):
        if first.key != second.key:
            return [_before(first, second)], [_before(second, first)]
    return [], []


def _before(first: Effect, second: Effect) -> Effect:
    action = f"{first.topic} before it {third_person(second.topic)}"
    return first._replace(action=action, topic=action, rank=Rank.OUTPUT)


def _without(effects: list[Effect], others: list[Effect]) -> list[Effect]:
    surplus = Counter(effect.key for effect in effects) - Counter(effect.key for effect in others)
    return [effect for effect in effects if effect.key in surplus]
