"""Describes the difference between two texts of a value, such as "log loses [2, 'x'], gains [3, 'y']".

A long value that is cut at its end looks the same after every step, so a diagram shows what differs instead. The texts
have the syntax of ``repr``. They may come from a sandbox, so they are only split at brackets and commas, not evaluated.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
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
    action: str = ""
    """The change in the infinitive, such as "set term to 2"."""
    path: str = ""
    result: str = ""
    """The complete text of the new value at ``path``."""


class ChangeDetail(NamedTuple):
    """How much a description says: how it shortens a value, how deep it looks, and how many items it lists."""

    shorten: Callable[[str], str]
    depth_max: int
    items_max: int


BRIEF: Final = ChangeDetail(lambda text: short(text, ITEM_CHARACTERS_MAX), DEPTH_MAX, items_max=2)
"""The detail for which the row of a diagram has room."""


class _Collection(NamedTuple):
    """A text that is split into its items. ``members`` has the values by key, if each item has a key."""

    text: str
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


def changes_between(path: str, old: str, new: str, detail: ChangeDetail = BRIEF) -> Iterator[ValueChange]:
    """Yield the differences between two texts of the value that ``path`` names. A missing value has the text ""."""
    if old == new:
        return
    is_object = new[:1].isupper()
    is_split = detail.depth_max > 0 and (is_object or max(len(old), len(new)) > WHOLE_MAX)
    before = _split(old) if is_split else None
    after = _split(new) if is_split else None
    inner = detail._replace(depth_max=detail.depth_max - 1)
    if before is None or after is None or before.opening != after.opening:
        yield _replacement(path, old, new, detail)
    elif before.members is not None and after.members is not None:
        yield from _member_changes(path, before.members, after, inner)
    elif before.opening != "{" and _is_record(before.items, after.items):
        for index, (old_item, new_item) in enumerate(zip(before.items, after.items, strict=True)):
            yield from changes_between(f"{path}[{index}]", old_item, new_item, inner)
    else:
        yield _item_changes(path, before, after, detail)


def _replacement(path: str, old: str, new: str, detail: ChangeDetail) -> ValueChange:
    if not new:
        return ValueChange(f"{path} is deleted", False, f"delete {path}", path)
    has_fallen = old.isdecimal() and new.isdecimal() and (len(new), new) < (len(old), old)
    before = detail.shorten(old)
    after = detail.shorten(new)
    if before == after:  # Shortening has hidden the difference, so show its surroundings.
        start = max(_common_length(old, new) - ITEM_CHARACTERS_MAX // 2, 0)
        before, after = ("…" * bool(start) + BRIEF.shorten(text[start:]) for text in (old, new))
    text = f"{path} {before} → {after}" if old else f"{path} = {after}"
    return ValueChange(text, has_fallen, f"set {path} to {after}", path, new)


def _is_record(old: list[str], new: list[str]) -> bool:
    """Return whether two sequences are compared place by place. They are not if items have moved, as in a queue."""
    return len(old) == len(new) and (len(old) < 3 or old[1:] != new[:-1])


def _member_changes(path: str, old: dict[str, str], after: _Collection, detail: ChangeDetail) -> Iterator[ValueChange]:
    new = after.members or {}
    is_mapping = after.opening == "{"
    if lost := [key for key in old if key not in new]:
        keys = _listed(lost, detail)
        yield ValueChange(f"{path} loses {keys}", False, f"remove {keys} from {path}", path, after.text)
    for key, text in new.items():
        if text != old.get(key):
            member = f"{path}[{detail.shorten(key)}]" if is_mapping else f"{path}.{detail.shorten(key)}"
            yield from changes_between(member, old.get(key, ""), text, detail)


def _item_changes(path: str, before: _Collection, after: _Collection, detail: ChangeDetail) -> ValueChange:
    lost, gained = _without_common_items(before.items, after.items)
    old = _listed(lost, detail)
    new = _listed(gained, detail)
    parts = [f"{verb} {items}" for verb, items in (("loses", old), ("gains", new)) if items]
    if lost and gained:
        action = f"replace {old} by {new} in {path}"
    else:
        action = f"remove {old} from {path}" if lost else f"add {new} to {path}"
    # A set of votes, or a list of objects such as <request ...>, shrinks in every normal run.
    is_loss = before.opening != "{" and any(not item.startswith("<") for item in lost)
    return ValueChange(f"{path} {', '.join(parts) or 'is reordered'}", is_loss, action, path, after.text)


def _common_length(old: Sequence[str], new: Sequence[str]) -> int:
    pairs = enumerate(zip(old, new, strict=False))
    return next((index for index, (one, other) in pairs if one != other), min(len(old), len(new)))


def _without_common_items(old: list[str], new: list[str]) -> tuple[list[str], list[str]]:
    common = _common_length(old, new)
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


def _listed(items: list[str], detail: ChangeDetail) -> str:
    if len(items) > detail.items_max:
        return f"{len(items)} items, {detail.shorten(items[0])} to {detail.shorten(items[-1])}"
    return (" and " if len(items) == 2 else ", ").join(map(detail.shorten, items))


def has_only_grown(old: str, new: str, depth: int = DEPTH_MAX) -> bool:
    """Return whether the collections in a value still have all their entries, and nothing else has changed."""
    before = _split(old)
    after = _split(new)
    if old == new or before is None or after is None or not depth:
        return old == new
    if before.members and after.members:
        return all(has_only_grown(text, after.members.get(key, ""), depth - 1) for key, text in before.members.items())
    return Counter(before.items) <= Counter(after.items)


def entries_of(text: str) -> dict[str, str]:
    """Return the texts of the entries of a dictionary, a record or a sequence by key. Another value has the key ""."""
    collection = _split(text)
    if collection is not None and collection.opening in ("(", "["):
        return {f"item {index}": item for index, item in enumerate(collection.items)}
    return {"": text} if collection is None or collection.members is None else collection.members


def _split(text: str) -> _Collection | None:
    """Split the text of a collection or an object at its outermost commas. Return None for any other text."""
    if text == "set()":
        return _Collection(text, "{", [], None)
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
    return _Collection(text, opening[0], items, members if len(members) == len(items) else None)
