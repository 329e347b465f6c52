"""Chooses the columns and the lines that a still draws of the store's table, or of a followed write."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import takewhile, zip_longest
from typing import Any, Final

from gostore.viz.cluster.view_model import Picture

ENTRIES_MAX: Final = 4
REQUESTS_PER_KEY_MAX: Final = 5
RECEIVERS_MAX: Final = 8
"""A rumour with more receivers is shown as a table, because each arrow needs its own line."""

Line = dict[str, Any]

_MESSAGES: Final = {
    ("request", "request"): "write",
    ("lookup", "request"): "read",
    ("prepare", "copy"): "announce chunks",
    ("chunks", "copy"): "chunks",
    ("stored", "reply"): "stored",
    ("leader", "request"): "commit this",
    ("replicate", "copy"): "the change",
    ("majority", "reply"): "stored",
    ("reply", "reply"): "committed",
    ("acknowledgement", "reply"): "ok",
}
"""The words on the arrows of a write, by the stage and the kind of arrow."""

_FILE_MESSAGES: Final = _MESSAGES | {
    ("leader", "request"): "commit header",
    ("replicate", "copy"): "header",
}
"""The same for a file with chunks, whose header lists them."""

_TITLES: Final = {"belief": "What each node believes", "request": "Requests of clients"}
"""The label of a heading, by the kind of the lines below it."""


def followed_lines(picture: Picture) -> list[Picture]:
    """Return the lines of the store's table that are about the followed file, keys or node, or of a replay."""
    table = picture.get("table", {"selection": ""})
    # A replay's table has no selection. The marker of a key is newer than the selection.
    if table.get("selection") == "" or ("selection" in table and picture["mark"] and picture["mark"].get("is_key")):
        return []
    lines = table["rows"][table["open"]]["lines"]
    if table["open"] != "files" or not lines:
        return [line for line in lines if line["kind"] != "belief" or line.get("is_chosen", True)]
    path = lines[0]["label"]
    return [lines[0], *takewhile(lambda line: line["kind"] != "heading" or line.get("follow") == path, lines[1:])]


def essential_lines(picture: Picture, replay: Mapping[str, Any]) -> tuple[list[str], list[Line]]:
    """Return the columns and the :func:`followed_lines` that are not beside the point of the headline."""
    table = picture["table"]
    columns = table["rows"][table["open"]].get("columns") or table["columns"]
    lines = followed_lines(picture)
    if replay.get("kind") == "repair":
        copies = replay["steps"][0]["table"]["rows"]["files"]["ring"]["arrows"]
        # The replay ends with the last chunk, while the header's shard may still have been recovering.
        chunks = [line for line in lines[1:] if line["kind"] != "shard"]
        arrows = [_message(a, b, words or "other files") | {"label": "repair"} for a, b, words in copies]
        return columns, [_chunks_heading(lines[0]) | {"note": "other files are not shown"}, *chunks, *arrows]
    if len(steps := [line for line in lines if line["kind"] == "step"]) > 1:
        has_locks = any(step["phase"] == "prepare" for step in steps)
        title = {"kind": "heading", "label": "Two-phase commit" if has_locks else "Validation of the reads"}
        return [node for node in columns if any(node in step["cells"] for step in steps)], [title, *steps]
    if table["open"] == "files" and any(line["kind"] == "chunk" for line in lines):
        # The header has other holders than the chunks, and matters only if it is in trouble.
        parts = [line for line in lines[1:] if line["kind"] != "shard" or _explains_trouble(line, lines)]
        return columns, [_chunks_heading(lines[0]), *parts]
    lines = [line for line in lines if not line.get("is_aside") and line.get("id") != "masters"]
    keys = sum(line["kind"] == "value" for line in lines)
    for kind, count in (("entry", ENTRIES_MAX), ("request", REQUESTS_PER_KEY_MAX * keys)):
        ranks = sorted({line["rank"] for line in lines if line["kind"] == kind})[:count]
        lines = [line for line in lines if line["kind"] != kind or line["rank"] in ranks]
    if keys:
        has_one_container = len({line["container"] for line in lines if line["kind"] == "value"}) == 1
        lines = [_without_place(line) if has_one_container else line for line in lines]
    terms = {term for line in lines if line["kind"] in ("role", "entry") for term in line["notes"].values()}
    if len(terms) == 1:  # Terms matter only where they differ.
        lines = [line | {"notes": {}} if line["kind"] in ("role", "entry") else line for line in lines]
    return columns, _with_rumour_as_arrows([_relabel(line, below) for line, below in zip_longest(lines, lines[1:])])


def _with_rumour_as_arrows(lines: list[Line]) -> list[Line]:
    """Replace a rumour's lines of senders and delays with an arrow to each receiver, if all senders are known."""
    texts = {line.get("id"): line for line in lines if line["kind"] == "text"}
    if "source" not in texts:
        return lines
    sources = texts["source"]["cells"]
    delays = texts["delay"]["cells"]
    master, *receivers = delays
    is_complete = len(sources) == len(delays) and all(sources[node] in delays for node in receivers)
    if not is_complete or len(receivers) > RECEIVERS_MAX:
        return lines
    steps = [{"kind": "step", "label": "at first", "cells": {master: "master decides"}}]
    for node in receivers:
        label = f"after {delays[node]} {texts['delay']['unit']}"
        steps.append(_message(sources[node], node, "tells") | {"label": label})
    start = lines.index(texts["source"])
    return [*lines[:start], *steps, *lines[start + 2 :]]


def _chunks_heading(file: Line) -> Line:
    """Return the heading of a file's chunks. The headline tells whether the file is in trouble."""
    return {"kind": "heading", "label": f"Copies of the chunks (pieces) of {file['label']}"}


def _relabel(line: Line, below: Line | None) -> Line:
    """Return a line in words that a reader understands without the live view around it."""
    if line["kind"] != "heading":
        return line
    if below is None or below["kind"] == "heading":
        return line | {"is_remark": True}
    if below.get("id") == "source":
        return line | {"note": "how it has spread"}
    return line | {"label": _TITLES.get(below["kind"], line["label"])}


def _without_place(line: Line) -> Line:
    """Return a line of a key without its shard and its container, unless these are in trouble."""
    if line.get("is_troubled"):
        return line
    if line["kind"] == "heading" and "key" in line:
        return line | {"label": f'Replicas of the key "{line["key"]}"', "note": ""}
    return line | {"label": "role", "note": ""} if line["kind"] == "shard" else line


def _explains_trouble(header: Line, lines: Sequence[Line]) -> bool:
    """Return whether a file's header is in trouble, or is the only part of the file that is short of a copy."""
    are_chunks_whole = all(set(line["cells"].values()) == {"held"} for line in lines if line["kind"] == "chunk")
    return bool(header["is_troubled"] or (lines[0]["is_troubled"] and are_chunks_whole))


def write_lines(steps: Sequence[Mapping[str, Any]]) -> tuple[list[str], list[Line]]:
    """Return the columns and the lines of a followed write or read, with a line for each message."""
    lines = []
    words = _FILE_MESSAGES if any(step["stage"] == "chunks" for step in steps) else _MESSAGES
    for number, step in enumerate(steps, 1):
        arrows = [
            _message(a, b, step.get("words") or words.get((step["stage"], kind), kind)) | {"is_lost": kind == "lost"}
            for a, b, kind in step["arrows"]
            if a != b
        ]
        cells = dict.fromkeys(step["roles"], "is the leader") if step["stage"] == "leader" else step["roles"]
        if step.get("words"):
            cells = dict.fromkeys(cells, step["words"])
        first, *others = arrows or [{"kind": "step", "cells": cells}]
        lines += [first | {"label": f"{number} {step['label']}", "roles": step["roles"]}, *others]
    ends = (end for step in steps for arrow in step["arrows"] for end in arrow[:2])
    return list(dict.fromkeys(ends)), lines


def _message(source: str, target: str, words: str) -> Line:
    return {"kind": "step", "label": "", "cells": {target: ""}, "arrow": [source, words]}
