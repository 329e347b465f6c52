"""Draws the store's table (:mod:`gostore.viz.store_table`) in a still, and its open row on the ring."""

from __future__ import annotations

import cmath
import math
from collections.abc import Mapping
from typing import Any, Final

from gostore.protocol.values import short
from gostore.viz.cluster.message_svg import Places
from gostore.viz.cluster.protocol_svg import arrow_paths
from gostore.viz.cluster.svg_text import text_at
from gostore.viz.palette import DROP, GONE, INK, LINE, MUTED, PAPER

TABLE_PX: Final = 430
LABEL_PX: Final = 154
LOG_LABEL_PX: Final = 90
LETTER_PX: Final = 6.2
LINE_PX: Final = 15
LINES_MAX: Final = 18
LOG_INDEXES_MAX: Final = 4
DOT_PX: Final = 4.5
WORD_COLUMNS_MAX: Final = 6

_DOT: Final = "m-5 0a5 5 0 0 0 10 0a5 5 0 0 0-10 0"
_SQUARE: Final = "m-4-4h8v8h-8z"
_SHAPES: Final = {"leader": "m0-7l4 13l-11-8h14l-11 8z", "down": "m-3-3l6 6m0-6l-6 6"}
_SYMBOLS: Final = {"suspect": "?", "unknown": "?", "down": "\u00d7", "not yet": "no", "decided": "self"}


def draw_table(table: Mapping[str, Any], colors: Mapping[str, str], left: float, top: float) -> list[str]:
    """Return the three summaries, and the first lines of the open row."""
    holders = table["rows"][table["open"]].get("columns")
    columns, label_px = (holders, LOG_LABEL_PX) if holders else (table["columns"], LABEL_PX)
    pitch = (TABLE_PX - label_px) / max(len(columns), 1)
    xs = {node: left + label_px + pitch * (number + 0.5) for number, node in enumerate(columns)}
    parts = _texts({node: node for node in xs}, xs, top)
    y = top + 6
    for name, row in table["rows"].items():
        parts.append(f'<path d="M{left:g} {y:g}h{TABLE_PX}v19h-{TABLE_PX}z" fill="{LINE}" opacity=".6"/>')
        title = row["title"] if holders else f"{row['title']}: {row['unit']}"
        parts.append(text_at(left + 3, y + 14, title, size=11, weight=600))
        counts = {node: str(cell.get("word", cell.get("count"))) for node, cell in row["summary"].items()}
        parts += [] if holders else _texts(counts, xs, y + 14)
        y += 21
        if name != table["open"]:
            continue
        lines = _split_words(row["lines"], int(pitch / LETTER_PX)) if holders else row["lines"]
        lines_max = max(1, LINES_MAX - 2 * len(table.get("services", ())))
        if len(lines) > lines_max:
            lines = [*lines[: lines_max - 1], {"kind": "heading", "label": "…"}]
        for line in lines:
            parts += _line(line, xs, colors, left + 3, y + 11)
            y += LINE_PX
        roles = table["roles"] if name != "members" else {"leader": "leader", "follower": "follower"}
        star = f"★ {roles['leader']}   " if "leader" in roles else ""
        key = f"● copy   {star}■ {roles['follower']}   ◌ missing   \u00d7 down"
        parts.append(text_at(left + 3, y + 12, key, size=11, color=MUTED))
        y += LINE_PX + 4
    for service in table.get("services", ()):
        for key, unit in (("calls", "calls"), ("failures", "failed tasks")):
            y += LINE_PX
            parts.append(text_at(left + 3, y, f"{short(service['name'], 10)}: {unit}", size=11, weight=600))
            parts += _texts({node: str(cell[key]) for node, cell in service["cells"].items()}, xs, y)
    return parts


def _split_words(lines: list[Any], letters: int) -> list[Any]:
    """Give the values, roles and entries of a followed key a second line, for their terms and states."""
    split = []
    indexes = LOG_INDEXES_MAX - (2 if any(line["kind"] == "request" for line in lines) else 0)
    for line in lines:
        if "looks" not in line:
            split.append(line | {"note": ""} if line["kind"] == "shard" else line)
        elif line.get("rank", 0) < indexes:
            states = line["looks"] if line["kind"] == "entry" else {}
            notes = line["notes"] | {node: state for node, state in states.items() if state != "applied"}
            for label, words, color in ((line["label"], line["cells"], INK), (line.get("note", ""), notes, MUTED)):
                cells = {node: short(text, letters) for node, text in words.items()}
                split += [{"kind": "words", "label": label, "cells": cells, "color": color}] if cells else []
    return split


def _texts(words: Mapping[str, str], xs: Mapping[str, float], y: float) -> list[str]:
    if len(xs) > WORD_COLUMNS_MAX:
        words = {node: short(_SYMBOLS.get(word, word), 4) for node, word in words.items()}
    return [text_at(xs[node], y, short(words[node], 8), size=11, anchor="middle") for node in xs if node in words]


def _line(line: Mapping[str, Any], xs: Mapping[str, float], colors: Mapping[str, str], x: float, y: float) -> list[str]:
    kind = line["kind"]
    words = " · ".join(filter(None, [line["label"], kind != "step" and line.get("note")]))
    if kind == "heading":
        return [text_at(x, y, short(words, 62), size=11, weight=600)]
    parts = [text_at(x, y, short(words, 24), size=11, weight=600 if line.get("is_chosen") else 400)]
    for node in filter(line["cells"].__contains__, xs):
        state = line["cells"][node]
        if kind == "request":  # Its neighbours are empty, so it may be wider than its column.
            text = short(
                f"{node}: {short(state, 20)} {line['notes'][node]}", int((TABLE_PX - LOG_LABEL_PX) / LETTER_PX)
            )
            half = len(text) * LETTER_PX / 2
            middle = min(max(xs[node], x + LOG_LABEL_PX + half), x + TABLE_PX - half)
            color = INK if line["look"] == "answered" else DROP
            parts.append(text_at(middle, y, text, size=11, color=color, anchor="middle"))
            continue
        if kind == "words":
            parts.append(text_at(xs[node], y, state, size=11, color=line["color"], anchor="middle"))
            continue
        if kind not in ("chunk", "shard") or node not in colors or state == "unknown":
            parts += _texts({node: state}, xs, y)
            continue
        shape = _SHAPES.get(state, _DOT if kind == "chunk" else _SQUARE)
        looks = {"down": f'stroke="{MUTED}"', "missing": f'fill="none" stroke="{DROP}" stroke-dasharray="3 2"'}
        look = looks.get(state, f'fill="{colors[node]}"')
        parts.append(f'<path d="M{xs[node]:.0f} {y - 4:.0f}{shape}" {look}/>')
    return parts


def draw_ring_data(data: Mapping[str, Any], middle: complex, radius: float, places: Places) -> list[str]:
    """Return the chunks or shards around the ring, and the arrows between its nodes."""

    def spot(turn: float, distance: float) -> complex:
        return middle + cmath.rect(radius + distance, math.tau * (turn - 0.25))

    paths = {GONE: "", DROP: ""}
    for turn, count, lacking in data.get("dots", ()):
        for level in range(count):
            at = spot(turn, DOT_PX * (level + 1))
            paths[DROP if level >= count - lacking else GONE] += f"M{at.real:.0f} {at.imag:.0f}m-2-2h3.5v3.5h-3.5z"
    parts = [f'<path d="{path}" fill="{color}"/>' for color, path in paths.items() if path]
    for turn, name, is_short in data.get("shards", ()):
        at = spot(turn, 9)
        healthy = INK if name else GONE
        parts.append(f'<path d="M{at.real:.0f} {at.imag:.0f}{_SQUARE}" fill="{DROP if is_short else healthy}"/>')
    for turn, letter, is_short in data.get("pins", ()):
        at = spot(turn, -6)
        parts.append(f'<circle cx="{at.real:.1f}" cy="{at.imag:.1f}" r="9" fill="{DROP if is_short else INK}"/>')
        parts.append(text_at(at.real, at.imag + 4, letter, size=11, weight=600, color=PAPER, anchor="middle"))
    for source, target, _ in data.get("arrows", ()):
        if source != target and source in places and target in places:
            ends = complex(*places[source][:2]), complex(*places[target][:2])
            parts += arrow_paths([ends], places[source][2] + 2, INK, 1.5)
    return parts
