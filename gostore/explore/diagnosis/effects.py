"""Puts the effects of a callback into words: what it has changed, saved, sent, delivered and replied."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from enum import IntEnum
from itertools import groupby
from typing import Any, Final, NamedTuple

from gostore.protocol.abridged_values import EVERY_FIELD, abridge, field_text, simplify
from gostore.protocol.actions import Action, CancelTimer, Deliver, Failed, Reply, Send, SetTimer, Write, is_indefinite
from gostore.protocol.call_tracer import LocalChange
from gostore.protocol.layer_messages import own_label, payload_of, timer_label
from gostore.protocol.message_labels import text_with_all_fields
from gostore.protocol.plain_text import plain_text
from gostore.protocol.rounds import ROUND_TIMER
from gostore.protocol.state_observer import CHARACTERS_MAX, SAVED, attribute_changes
from gostore.protocol.value_changes import changes_between, entries_of
from gostore.protocol.value_classes import NO_CLASSES, ClassTable
from gostore.protocol.value_text import stable_repr
from gostore.protocol.values import unpack

QUOTED_CHARACTERS_MAX: Final = 48
"""The sender's step only names a longer message, because the receiver's step quotes it."""
RECEIVERS_MAX: Final = 8
FLOW_CONTROL: Final = ("_admission", "Admission")
"""The attribute and the class with which the library's logs pace their commands. No algorithm's rule reads it."""


class Rank(IntEnum):
    """The kinds of effect, beginning with the one that says most about a step."""

    OUTPUT = 0
    """A message, a delivery, a reply or an exception."""
    CHANGE = 1
    SAVE = 2
    TIMER = 3


class Effect(NamedTuple):
    """One effect of a step. ``text`` reports it, and ``action`` has it in the infinitive: "set term to 2"."""

    rank: Rank
    text: str
    action: str
    topic: str
    """The action without its value, such as "change term"."""
    value: str
    """The complete text of the value that is set, sent or saved."""
    address: Hashable = None
    """Tells effects with the same topic and value apart."""

    @property
    def key(self) -> Hashable:
        """Is equal for effects that are the same."""
        return self.topic, self.value, self.address


def third_person(action: str) -> str:
    """Turn "set term to 2" into "sets term to 2". Every action and topic begins with its verb, which is regular."""
    return action.replace(" ", "s ", 1)


def _effect(rank: Rank, action: str, topic: str, value: str = "") -> Effect:
    return Effect(rank, third_person(action), action, topic, value)


def state_effects(before: Mapping[str, str], after: Mapping[str, str]) -> list[Effect]:
    """Return the changes between two states of a node, which have a text for each attribute."""
    changes = attribute_changes(_without_flow_control(before), _without_flow_control(after), EVERY_FIELD)
    return [Effect(Rank.CHANGE, one.text, one.action, f"change {one.path}", one.result) for one in changes]


def _without_flow_control(state: Mapping[str, str]) -> dict[str, str]:
    return {name: text for name, text in state.items() if (name.split(".")[-1], text.split("(")[0]) != FLOW_CONTROL}


def variable_texts(variables: Iterable[LocalChange]) -> Iterator[str]:
    """Describe the changed local variables of each coroutine, as in "in on_request: ballot 1 → 2, value = 7"."""
    for function, changed in groupby(variables, key=lambda variable: variable[0]):
        changes = (one for _, name, old, new in changed for one in changes_between(name, old, new, EVERY_FIELD))
        yield f"in {function}: {', '.join(change.text for change in changes)}"


def action_effects(
    actions: Sequence[Action],
    before: Mapping[str, str],
    after: Mapping[str, str],
    requests: Mapping[int, str],
    classes: ClassTable = NO_CLASSES,
) -> list[Effect]:
    """Return the saves, messages, deliveries, replies and exceptions among ``actions``, in their order.

    The states ``before`` and ``after`` have the saved value. ``requests`` describes the node's requests by number.
    """
    groups: dict[Hashable, list[Action]] = {}
    for index, action in enumerate(actions):
        if isinstance(action, Send):
            groups.setdefault(action.data, []).append(action)
        else:
            groups.setdefault(Write if isinstance(action, Write) else index, []).append(action)
    effects = []
    for group in groups.values():
        match group[0]:
            case Send() as send:
                effects.append(_send_effect(send, [one.to for one in group if isinstance(one, Send)]))
            case Write() if before.get(SAVED) != after.get(SAVED):
                effects.append(_save_effect(before, after))
            case Deliver(data):
                topic = f"deliver {plain_text(unpack(data, classes))}"
                effects.append(_effect(Rank.OUTPUT, f"deliver {_value_text(data)}", topic, _whole_text(unpack(data))))
            case Reply(number, is_ok, data) if is_indefinite(is_ok, data):
                words = f"answer that the outcome of {requests.get(number, 'an earlier request')} is unknown"
                effects.append(_effect(Rank.OUTPUT, words, words))
            case Reply(number, is_ok, data):
                topic = f"{'answer' if is_ok else 'refuse'} {requests.get(number, 'an earlier request')}"
                words = f"{topic} with {_value_text(data)}"
                effects.append(_effect(Rank.OUTPUT, words, topic, _whole_text(unpack(data))))
            case Failed(_, error, facts):
                words = f"raise {'an exception' if facts else type(error).__name__}"  # A sandbox reports only facts.
                effects.append(_effect(Rank.OUTPUT, words, words))
    return effects


def timer_effects(actions: Iterable[Action]) -> Iterator[Effect]:
    """Yield the last thing that ``actions`` do to each timer."""
    latest = {action.name: action for action in actions if isinstance(action, SetTimer | CancelTimer)}
    for name, action in latest.items():
        timer = f"the timer {field_text(timer_label(name, str))}"
        if isinstance(action, CancelTimer):
            yield _effect(Rank.TIMER, f"cancel {timer}", f"cancel {timer}")
        elif name != ROUND_TIMER:
            yield _effect(Rank.TIMER, f"set {timer} to {action.seconds:.4g} s", f"set {timer}", str(action.seconds))


def _whole_text(value: Any) -> str:
    return stable_repr(value, CHARACTERS_MAX)


def _value_text(data: bytes) -> str:
    return simplify(abridge(_whole_text(unpack(data))))


def _send_effect(send: Send, receivers: list[str]) -> Effect:
    whom = ", ".join(receivers) if len(receivers) <= RECEIVERS_MAX else f"{len(receivers):,} nodes"
    message = unpack(send.data)
    quoted = f'"{text_with_all_fields(message)}"'
    action = f"send {quoted} to {whom}"
    topic = f"send {own_label(send.label)} to {whom}"
    text = third_person(action if len(quoted) <= QUOTED_CHARACTERS_MAX else topic)
    return Effect(Rank.OUTPUT, text, action, topic, _whole_text(payload_of(message)), (send.data, *receivers))


def _save_effect(before: Mapping[str, str], after: Mapping[str, str]) -> Effect:
    """Describe the changed entries of the disk. One that has the value of an attribute is called by its name."""
    saved = after.get(SAVED, "{}")
    old_entries = entries_of(before.get(SAVED, ""))
    new_entries = entries_of(saved)
    changed = {name: text for name, text in after.items() if name != SAVED and text != before.get(name)}
    parts = []
    for key in old_entries | new_entries:
        old = old_entries.get(key, "")
        new = new_entries.get(key, "")
        if old == new:
            continue
        name = field_text(key)
        equal = [attribute for attribute, text in changed.items() if text == new]
        if after.get(name) == new:
            parts.append(name)
        elif len(equal) == 1 and before.get(equal[0]) == old:
            parts.append(equal[0])
        elif new and (not old or len(new) <= QUOTED_CHARACTERS_MAX):
            parts.append(f"{name} = {field_text(new)}" if name else field_text(new))
        else:
            changes = changes_between(name or "value", old, new, EVERY_FIELD)
            parts.append(f"a change ({', '.join(change.text for change in changes)})")
    is_whole = not parts or (SAVED not in before and not saved.startswith("{"))
    what = field_text(saved) if is_whole else ", ".join(parts)
    return _effect(Rank.SAVE, f"save {what}", "update its saved state", saved)
