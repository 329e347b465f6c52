"""Describes the difference between two texts of a value, such as "log loses [2, 'x'], gains [3, 'y']".

A long value that is cut at its end looks the same after every step, so a diagram shows what differs instead. The texts
have the syntax of ``repr``. They may come from a sandbox, so they are only split at brackets and commas, not evaluated.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from difflib import SequenceMatcher
from typing import Final, NamedTuple

from gostore.protocol.values import short

WHOLE_MAX: Final = 16
"""If both texts have at most this many characters, they are shown whole."""
ITEM_CHARACTERS_MAX: Final = 32
DEPTH_MAX: Final = 3
ALIGNED_MAX: Final = 300
"""The most differing items that are aligned with each other, which takes quadratic time."""

_TOKEN: Final = re.compile(r"""'(?:[^'\\]|\\.)*'?|"(?:[^"\\]|\\.)*"?|[][(){},:=]""")
_OPENING: Final = re.compile(r"\w*[\[({]")


class ValueChange(NamedTuple):
    """One difference in words. ``is_loss`` says that a counter has fallen, or that a list has lost plain data."""

    text: str
    is_loss: bool = False


class _Collection(NamedTuple):
    """A text that is split into its items. ``members`` has the values by key, if each item has a key."""

    opening: str
    items: list[str]
    members: dict[str, str] | None


def summarize_changes(changes: Sequence[ValueChange], characters: int) -> str:
    """Join as many changes as fit into about ``characters``, losses first, and count the others."""
    shown: list[str] = []
    for change in sorted(changes, key=lambda change: not change.is_loss):
        if shown and len("; ".join([*shown, change.text])) > characters:
            return "; ".join([*shown, f"and {len(changes) - len(shown)} more"])
        shown.append(change.text)
    return "; ".join(shown)


def changes_between(path: str, old: str, new: str, depth: int = 0) -> Iterator[ValueChange]:
    """Yield the differences between the texts ``old`` and ``new`` of the value that ``path`` names."""
    if old == new:
        return
    is_split = depth < DEPTH_MAX and max(len(old), len(new)) > WHOLE_MAX
    before = _split(old) if is_split else None
    after = _split(new) if is_split else None
    if before is None or after is None or before.opening != after.opening:
        has_fallen = old.isdecimal() and new.isdecimal() and (len(new), new) < (len(old), old)
        yield ValueChange(f"{path} {_brief(old)} → {_brief(new)}", is_loss=has_fallen)
    elif before.members is not None and after.members is not None:
        yield from _member_changes(path, before.members, after.members, before.opening == "{", depth)
    elif before.opening != "{" and _is_record(before.items, after.items):
        for index, texts in enumerate(zip(before.items, after.items, strict=True)):
            yield from changes_between(f"{path}[{index}]", *texts, depth + 1)
    else:
        yield _item_changes(path, before, after)


def _is_record(old: list[str], new: list[str]) -> bool:
    """Return whether two sequences are compared place by place. They are not if items have moved, as in a queue."""
    return len(old) == len(new) and (len(old) < 3 or old[1:] != new[:-1])


def _member_changes(
    path: str, old: dict[str, str], new: dict[str, str], is_mapping: bool, depth: int
) -> Iterator[ValueChange]:
    if lost := [key for key in old if key not in new]:
        yield ValueChange(f"{path} loses {_listed(lost)}")
    for key, text in new.items():
        member = f"{path}[{_brief(key)}]" if is_mapping else f"{path}.{_brief(key)}"
        if key in old:
            yield from changes_between(member, old[key], text, depth + 1)
        else:
            yield ValueChange(f"{member} = {_brief(text)}")


def _item_changes(path: str, before: _Collection, after: _Collection) -> ValueChange:
    lost, gained = _without_common_items(before.items, after.items)
    parts = [f"{verb} {_listed(items)}" for verb, items in (("loses", lost), ("gains", gained)) if items]
    # A set of votes, or a list of objects such as <request ...>, shrinks in every normal run.
    is_loss = before.opening != "{" and any(not item.startswith("<") for item in lost)
    return ValueChange(f"{path} {', '.join(parts) or 'is reordered'}", is_loss)


def _without_common_items(old: list[str], new: list[str]) -> tuple[list[str], list[str]]:
    pairs = enumerate(zip(old, new, strict=False))
    common = next((index for index, (one, other) in pairs if one != other), min(len(old), len(new)))
    old = old[common:]
    new = new[common:]
    if max(len(old), len(new)) > ALIGNED_MAX:
        return old, new
    lost: list[str] = []
    gained: list[str] = []
    for kind, old_start, old_end, new_start, new_end in SequenceMatcher(None, old, new, autojunk=False).get_opcodes():
        if kind != "equal":
            lost += old[old_start:old_end]
            gained += new[new_start:new_end]
    return lost, gained


def _listed(items: list[str]) -> str:
    if len(items) > 2:
        return f"{len(items)} items, {_brief(items[0])} to {_brief(items[-1])}"
    return " and ".join(map(_brief, items))


def _brief(text: str) -> str:
    return short(text, ITEM_CHARACTERS_MAX)


def _split(text: str) -> _Collection | None:
    """Split the text of a collection or an object at its outermost commas. Return None for any other text."""
    if text == "set()":
        return _Collection("{", [], None)
    opening = _OPENING.match(text)
    if opening is None or text[-1] not in "])}":
        return None
    content = text[opening.end() : -1] + ","
    items = []
    members = {}
    depth = start = 0
    separator = None
    for token in _TOKEN.finditer(content):
        if token[0] in ("[", "(", "{"):
            depth += 1
        elif token[0] in ("]", ")", "}"):
            depth -= 1
        elif depth == 0 and token[0] in (":", "=") and separator is None:
            separator = token
        elif depth == 0 and token[0] == ",":
            items.append(content[start : token.start()].strip())
            if separator is not None:
                members[content[start : separator.start()].strip()] = content[separator.end() : token.start()].strip()
            start = token.end()
            separator = None
    if start < len(content):  # the brackets or quotes are not balanced
        return None
    items = list(filter(None, items))
    return _Collection(opening[0], items, members if len(members) == len(items) else None)
