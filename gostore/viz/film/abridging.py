"""Finds the frames that a demonstration leaves out, because they show only heartbeats or machinery.

Nothing here knows a type of message. A frame is *machinery* if no node gives a reason in it, as when one forwards a
request. It is a *repetition* if all its reasons were given before, as those of heartbeats are. Either goes, unless it
changes the drawn state of a node.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from gostore.trace.export import TESTBED
from gostore.viz.cluster.view_model import Picture
from gostore.viz.film.focus import figure_contents


def is_mostly_explained(pictures: Sequence[Picture]) -> bool:
    """Return whether reasons tell a run. If a class gives only a few, its machinery is all that a film can tell."""
    steps = [picture for picture in pictures if not picture.get("is_routine") and picture.get("actor") != TESTBED]
    return 3 * sum(bool(picture.get("reasons")) for picture in pictures) > len(steps)


def abridge(pictures: Sequence[Picture], are_captions: Sequence[bool]) -> Iterator[Picture | None]:
    """Yield each picture, or None if it is left out. Machinery that stays has no headline but its caption."""
    said: set[str] = set()
    for index, picture in enumerate(pictures):
        before = pictures[index - 1]
        reasons = set() if picture.get("is_routine") else set(picture.get("reasons", ()))
        is_last = index + 1 == len(pictures)
        has_changed = _drawn_state(picture) != _drawn_state(before)
        if index == 0 or are_captions[index] or _condition(picture) != _condition(before):
            yield picture
        elif reasons:
            # A caption may announce a repetition, such as a retransmission.
            is_told = has_changed or is_last or are_captions[index - 1] or not reasons <= said
            story = picture["story"] | {"head": picture.get("narration", picture["story"]["head"])}
            yield picture | {"story": story} if is_told else None
        elif picture.get("actor") == TESTBED and picture["step"] == before["step"]:  # a fault
            yield picture
        elif is_last or (has_changed and not are_captions[index + 1]):
            yield picture | {"story": {"head": "", "more": ""}} if picture["caption"] else picture
        else:
            yield None
        said |= reasons


def _condition(picture: Picture) -> list[Any]:
    return [picture.get("invariants"), [node["state"] for node in picture["nodes"]]]


def _drawn_state(picture: Picture) -> list[Any]:
    nodes = [(node["color"], node["role"], node["labels"]) for node in picture["nodes"]]
    return [nodes, picture["arrows"], figure_contents(picture)]
