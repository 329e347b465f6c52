"""Builds a graph from an edge list: a table with two nodes in each row, as people and programs save it."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any, Final

import click
import networkx as nx

from gostore.cli.graph_formats.labels import labels_of
from gostore.cli.graph_formats.node_counts import TooManyNodes
from gostore.cli.graph_formats.table_layout import MISSING, NUMBER, Layout, find_layout, is_numeric
from gostore.cli.graph_formats.table_rows import SEPARATORS, Row, split_table
from gostore.protocol.graph_attributes import EDGE_ATTRIBUTES

SAMPLE_LINES: Final = (1_000, 10_000)
"""The nodes in this many first lines of a longer file are counted before the whole file is analysed."""

_BOOLEANS: Final = {"true": True, "false": False}
_HEADING: Final = re.compile(r"^# (\S+) *$", re.MULTILINE)
"""Matches the line with which the format LGL begins the neighbours of a node."""
_THOUSANDS: Final = re.compile(r"[+-]?[1-9]\d{0,2}(,\d{3})+")
_DECIMAL_COMMA: Final = re.compile(r"[+-]?(0,\d+|\d*,(\d{1,2}|\d{4,}))")
"""Matches a number whose comma cannot group thousands."""
_EXACT_INTEGERS: Final = range(-(1 << 53), 1 << 53)
"""The integers that a float holds exactly."""


def parse_edge_list(
    text: str,
    notes: list[str],
    *,
    is_directed: bool,
    has_header: bool | None,
    ends: Sequence[str],
    is_csv: bool,
    nodes_max: int,
) -> nx.Graph:
    """Return the multigraph in an edge list, and add how it was read to ``notes``.

    Raises ``ValueError``, and :class:`TooManyNodes` if the first lines already have more than ``nodes_max`` nodes.
    """
    for sample in _samples_of(text):
        try:
            layout = find_layout(split_table(sample), has_header, ends, is_csv=is_csv)
        except ValueError:  # the rest of the file may decide what its beginning leaves open
            continue
        # The rest may also show that the first row is a header, so its cells are not counted.
        sampled = {node for row in layout.rows[1:] for node in _nodes_in(row, layout)}
        if len(set(labels_of(sampled).values())) > nodes_max:
            _warn(layout.doubts)
            raise TooManyNodes
    table = split_table(text)
    layout = find_layout(table, has_header, ends, is_csv=is_csv)
    _warn(layout.doubts)
    notes.append(f"separated by {SEPARATORS[table.separator]}")
    notes += [f"no edge in {row}" for row in layout.skipped]
    if layout.ends != (0, 1):
        notes.append(f"nodes in the columns {layout.ends[0] + 1} and {layout.ends[1] + 1}")
    columns = _attribute_columns(layout, table.separator)
    graph = nx.MultiDiGraph() if _is_directed(columns, is_directed) else nx.MultiGraph()
    for number, row in enumerate(layout.rows):
        nodes = _nodes_in(row, layout)
        attributes = {name: values[number] for name, values in columns.items() if values[number] is not None}
        graph.add_edges_from([(*nodes, attributes | (row.attributes or {}))])
    headings = _HEADING.findall(text) if _HEADING.match(text) else []
    if any(heading in graph for heading in headings[1:]):
        _warn(
            ["lines of a # and a node were read as comments; if the file is LGL, which has no reader here, convert it"]
        )
    return graph


def _samples_of(text: str) -> list[str]:
    lines = text.split("\n", max(SAMPLE_LINES))
    return ["\n".join(lines[:count]) for count in SAMPLE_LINES if count < len(lines)]


def _warn(doubts: Sequence[str]) -> None:
    for doubt in doubts:
        click.echo(f"Warning: {doubt}.", err=True)


def _nodes_in(row: Row, layout: Layout) -> list[str]:
    """Return the two ends of a row's edge. Raises ``ValueError``."""
    nodes = [_unquoted(row.cells[column]) if column < len(row.cells) else "" for column in layout.ends]
    if not all(nodes):
        raise ValueError(f"{row} does not name two nodes")
    if 0 in layout.ends and _opens_bracket(row.cells[0]):
        raise ValueError(f"{row} is in brackets, which would become part of the nodes' names; remove them")
    return nodes


def _opens_bracket(cell: str) -> bool:
    """Return whether a cell begins with a bracket, and leaves one open."""
    return cell.startswith(("[", "(", "{")) and sum(map(cell.count, "[({")) > sum(map(cell.count, "])}"))


def _unquoted(cell: str) -> str:
    """Remove the single quotes that Python and SQL put around a string. The ``csv`` module knows only double ones."""
    return cell[1:-1] if re.fullmatch(r"'[^']+'", cell) else cell


def _attribute_columns(layout: Layout, separator: str) -> dict[str, list[Any]]:
    """Return the values of each further column. Without a header, a first column of numbers is the weight."""
    columns: dict[str, list[Any]] = {}
    for column in range(max(len(row.cells) for row in layout.rows)):
        name = layout.names[column] if layout.names else ""
        if column in layout.ends or column in layout.index_columns:
            continue
        cells = [row.cells[column] if column < len(row.cells) else "" for row in layout.rows]
        if not name or name.isdecimal():
            name = "weight" if is_numeric(cells) and not columns else f"column_{column + 1}"
        if name in columns:
            raise ValueError(f"two columns are called {name}")
        _warn_of_text_among_numbers(name, cells, layout.rows)
        columns[name] = _values_of(name, cells, separator)
    for name in list(columns):
        if name.lower() in ("weight", *EDGE_ATTRIBUTES):  # Gephi and spreadsheets capitalize their headers
            columns.setdefault(name.lower(), columns[name])
    return columns


def _warn_of_text_among_numbers(name: str, cells: list[str], rows: list[Row]) -> None:
    present = [(row, cell) for row, cell in zip(rows, cells, strict=True) if cell not in MISSING]
    texts = [(row, cell) for row, cell in present if not NUMBER.fullmatch(cell)]
    if texts and 2 * len(texts) <= len(present):
        row, cell = texts[0]
        cause = f"the column {name} was read as text, because line {row.line} has {cell!r:.40} among its numbers"
        _warn([f"{cause}; for a missing number, leave the cell empty"])


def _values_of(name: str, cells: list[str], separator: str) -> list[Any]:
    if is_numeric(cells):
        has_decimal_commas = _has_decimal_commas(name, cells, separator)
        return [None if cell in MISSING else _number_in(name, cell, has_decimal_commas) for cell in cells]
    if all(cell.lower() in _BOOLEANS for cell in cells if cell):
        return [_BOOLEANS.get(cell.lower()) for cell in cells]
    return [cell or None for cell in cells]


def _has_decimal_commas(name: str, cells: list[str], separator: str) -> bool:
    with_commas = [cell for cell in cells if "," in cell]
    if any(cell.rfind(".") > cell.rfind(",") or cell.count(",") > 1 for cell in with_commas):
        if decimal := next(filter(_DECIMAL_COMMA.fullmatch, with_commas), None):
            raise ValueError(f"the column {name} has commas that group digits, but a decimal comma in {decimal}")
        return False
    if with_commas and separator != ";" and all(map(_THOUSANDS.fullmatch, with_commas)):
        raise ValueError(f"the comma in the {name} {with_commas[0]} may be decimal or group thousands; use a point")
    return bool(with_commas)


def _number_in(name: str, cell: str, has_decimal_commas: bool) -> Any:
    text = cell.replace(",", "")
    if has_decimal_commas and re.fullmatch(r"[+-]?\d{1,3}(\.\d{3})*(,\d+)?|[^.]*", cell):
        text = cell.replace(".", "").replace(",", ".")
    elif has_decimal_commas:
        raise ValueError(f"the column {name} has both decimal commas and decimal points, as in {cell}")
    if re.fullmatch(r"[+-]?\d{1,400}", text) and int(text) not in _EXACT_INTEGERS:
        return int(text)
    try:
        return float(text)
    except ValueError:  # a date or an address, such as 10.0.0.1
        return cell


def _is_directed(columns: dict[str, list[Any]], is_directed: bool) -> bool:
    """Return whether the edges are directed, by the option or by Gephi's column ``Type``."""
    kinds = {str(kind).lower() for kind in columns.get("Type") or columns.get("type") or ()}
    if kinds == {"directed", "undirected"}:
        raise ValueError("its column Type has both directed and undirected edges; list the latter in both directions")
    return kinds == {"directed"} or (is_directed and kinds != {"undirected"})
