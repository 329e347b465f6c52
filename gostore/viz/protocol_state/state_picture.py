"""Adds the state of a user's protocol to the live view's picture: roles, labels, logs and the changes between them.

The module is pure. :class:`StatePicture` is told each state of a node that was observed, and keeps the latest.
"""

from __future__ import annotations

import zlib
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

from gostore.protocol.state_outline import Field, Outline
from gostore.viz.cluster.headline import names_of
from gostore.viz.cluster.view_model import Picture
from gostore.viz.palette import GONE, OKABE_ITO
from gostore.viz.protocol_state.attribute_choice import (
    HOLDS_LOCK,
    OFFICES,
    AttributeChooser,
    NodeChoice,
    describe_change,
    integer_in,
    label_of,
    names_for,
)

BLUE, GOLD, GREEN, PINK, SKY, _ = OKABE_ITO
ROLE_COLORS: Final = (SKY, GREEN, PINK, BLUE, GOLD)
PROMINENT: Final = frozenset({*OFFICES[:7], HOLDS_LOCK, "inside", "critical", "token", "has token"})
"""Roles that few nodes have at a time. They are gold, and are marked on the time bar."""
RESTING: Final = frozenset({"", "follower", "idle", "released", "init", "initial", "susceptible", "normal"})
"""Roles that are grey, so that the others stand out."""
COLUMNS_MAX: Final = 12
"""The number of log positions that are drawn."""
ROWS_MAX: Final = 12
"""The logs of a cluster with more nodes than this are drawn for its first nodes only."""
CELL_COLORS: Final = 7
ROLES_MAX: Final = 100
TIMER_NAMES_MAX: Final = 500


class Change(NamedTuple):
    """A line for the list of events. ``mark`` is its label on the time bar, or ""."""

    node: str
    time_s: float
    text: str
    mark: str


class StatePicture:
    """The latest known state of each node of a protocol, and the way in which it is drawn."""

    def __init__(self, chooser: AttributeChooser) -> None:
        self.lock_holders: set[str] = set()
        self._chooser = chooser
        self._outlines: dict[str, Outline] = {}
        self._choices: dict[tuple[str, bool], NodeChoice] = {}
        """The choice for each node, with and without the lock, until the state of any node changes."""
        self._colors: dict[str, str] = {}
        self._timer_spans: dict[str, float] = {}

    def observe(self, node: str, outline: Outline, time_s: float) -> list[Change]:
        """Record a state of a node, and return the changes of the attributes that are drawn."""
        before = self._outlines.get(node, Outline(()))
        self._outlines[node] = outline
        if len(self._timer_spans) > TIMER_NAMES_MAX:
            self._timer_spans.clear()
        for name, left_s in outline.timers:
            self._timer_spans[name] = max(self._timer_spans.get(name, 0.0), left_s)
        if outline.fields == before.fields:
            return []
        old_role = self._choose(node, before.fields).role
        changes = self._chooser.learn(before.fields, outline.fields)
        self._choices.clear()
        choice, names = self._choose(node, outline.fields), names_for(outline.fields)
        mark = f"{node} {choice.role}" if choice.role != old_role and choice.role.lower() in PROMINENT else ""
        texts = [describe_change(old, new, names) for old, new in changes if new.path in choice.watched]
        return [Change(node, time_s, f"{node}: {text}", "" if number else mark) for number, text in enumerate(texts)]

    def paths(self) -> list[str]:
        """Return the paths of the attributes that any node has."""
        return list(dict.fromkeys(one.path for outline in self._outlines.values() for one in outline.fields))

    def appearance(self) -> list[Any]:
        """Return a value that changes whenever :meth:`decorate` would draw the nodes differently."""
        return [*self.lock_holders, *((one.fields, one.requests) for one in self._outlines.values())]

    def _choose(self, node: str, fields: Sequence[Field]) -> NodeChoice:
        key = node, node in self.lock_holders
        if key not in self._choices:
            self._choices[key] = self._chooser.choose(node, fields, holds_lock=key[1])
        return self._choices[key]

    def timers(self, running: Sequence[str]) -> dict[str, list[list[Any]]]:
        """Return ``[name, seconds left, seconds of a full circle]`` for each node's timers, the longest kind first.

        A full circle is the longest time seen for a timer of that name on any node, so the shortest arc expires first.
        """
        return {
            node: sorted(
                ([name, round(left_s, 6), self._timer_spans.get(name, left_s)] for name, left_s in outline.timers),
                key=lambda timer: (-timer[2], timer[0]),
            )
            for node in running
            if (outline := self._outlines.get(node)) is not None and outline.timers
        }

    def decorate(self, picture: Picture, nodes: Sequence[Mapping[str, Any]]) -> None:
        """Add the state to a cluster's picture. ``nodes`` are the entries of its snapshot."""
        outlines = {node["id"]: self._outlines.get(node["id"], Outline(())) for node in picture["nodes"]}
        choices = {name: self._choose(name, outline.fields) for name, outline in outlines.items()}
        classes = {node["name"]: str(node.get("protocol", "")) for node in nodes}
        roles: dict[str, list[str]] = {}
        for node in picture["nodes"]:
            choice, outline, is_down = choices[node["id"]], outlines[node["id"]], node["look"] == "gone"
            names = names_for(outline.fields)
            role = "" if is_down else choice.role
            node["role"] = role or (classes[node["id"]] if len(set(classes.values())) > 1 and not is_down else "")
            node["color"], node["texture"] = GONE if choice.is_class else self._color_of(role), 0
            node["plain"] = node["color"] == GONE
            node["labels"] = [[names[one.path], one.text] for one in choice.labels]
            node["requests"] = [] if is_down else list(outline.requests)
            counters = [fact for fact in node["facts"] if fact[0] in ("sent", "received", "saves", "delivered")]
            state = [[names[one.path], one.text] for one in outline.fields]
            cause = picture["answers"][f"node:{node['id']}"][1]
            process = f"{cause} Its last state follows." if is_down else node["state"]
            node["facts"] = [["node", process], *state, *counters]
            if not node["plain"]:
                roles.setdefault(role, []).append(node["id"])
        picture["logs"] = _log_tables(choices) or _delivery_table(nodes)
        if picture["status"] != "stopped":
            ordered = sorted(roles.items(), key=lambda item: item[0].lower() not in PROMINENT)
            summary = "".join(f"{role[0].upper()}{role[1:]}: {names_of(names)}. " for role, names in ordered[:4])
            picture["story"] = {**picture["story"], "more": summary + picture["story"]["more"]}

    def _color_of(self, role: str) -> str:
        if role.lower() in RESTING:
            return GONE
        if role not in self._colors and len(self._colors) < ROLES_MAX:
            taken = list(self._colors.values())
            choices = (GOLD, *ROLE_COLORS) if role.lower() in PROMINENT else ROLE_COLORS
            self._colors[role] = min(choices, key=taken.count)
        return self._colors.get(role, GONE)


def _log_tables(choices: Mapping[str, NodeChoice]) -> list[dict[str, Any]]:
    """Return one table for each log, with a row for each node that has it."""
    paths = dict.fromkeys(log.path for choice in choices.values() for log in choice.logs)
    tables = []
    for path in paths:
        logs = {node: log for node, choice in choices.items() for log in choice.logs if log.path == path}
        commits = {node: choices[node].commit for node in logs if choices[node].logs[0].path == path}
        counts = {node: integer_in(commit.text) for node, commit in commits.items() if commit is not None}
        # A counter beyond the end of the list does not count its entries, for example after a compaction.
        if any(count > (logs[node].cells[-1][0] if logs[node].cells else 0) for node, count in counts.items()):
            counts = {}
        counter = next((label_of(commit.path) for commit in commits.values() if commit is not None and counts), "")
        cells = {node: log.cells for node, log in logs.items()}
        note = f"filled: position ≤ {counter}" if counter else ""
        has_gaps = any(log.text[0] == "{" for log in logs.values())
        tables.append(_table(label_of(path), cells, counts, note, has_gaps=has_gaps))
    return tables


def _delivery_table(nodes: Sequence[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Return the table of the values that the nodes have passed to ``me.deliver``, if one has delivered several."""
    cells = {}
    for node in nodes:
        recent, count = node.get("delivered", ()), node.get("counters", {}).get("delivered", 0)
        cells[node["name"]] = [(position, "", text) for position, text in enumerate(recent, count - len(recent) + 1)]
    is_sequence = any(len(row) > 1 for row in cells.values())
    return [_table("delivered", cells, {}, "")] if is_sequence and len(cells) <= ROWS_MAX else []


def _table(
    name: str,
    cells: Mapping[str, Sequence[tuple[int, str, str]]],
    counts: Mapping[str, int],
    note: str,
    *,
    has_gaps: bool = False,
) -> dict[str, Any]:
    """Align the last entries of the nodes' logs by position.

    A cell is ``[term, text, index of its colour, whether it is filled]``, or None where the node has no entry.
    """
    shown = dict(list(cells.items())[:ROWS_MAX])
    positions = [cell[0] for row in shown.values() for cell in row]
    last = max(positions, default=0)
    columns = list(range(max(min(positions, default=1), last - COLUMNS_MAX + 1), last + 1))
    rows = []
    for node, row in shown.items():
        entries = {
            position: [term, text, _cell_color(term, text), position <= counts.get(node, 0)]
            for position, term, text in row
        }
        # Entries before the first that a node has reported are compacted or too old. In numbered slots, they are gaps.
        first = row[0][0] if row and not has_gaps else 0
        unknown = ["", "…", CELL_COLORS, False]
        rows.append([node, [entries.get(column, unknown if column < first else None) for column in columns]])
    hidden = f"the first {ROWS_MAX} of {len(cells)} nodes" if len(cells) > ROWS_MAX else ""
    return {"name": name, "note": "; ".join(filter(None, (note, hidden))), "columns": columns, "rows": rows}


def _cell_color(term: str, text: str) -> int:
    """Colour an entry by its term, or else by its content, so that logs which diverge look different."""
    return (integer_in(term) - 1 if term else zlib.crc32(text.encode(errors="replace"))) % CELL_COLORS
