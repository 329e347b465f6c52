"""Builds a graph from an edge list: a table with two nodes in each row, as people and programs save it."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any, Final

import networkx as nx

from gostore.cli.graph_formats.labels import labels_of
from gostore.cli.graph_formats.node_counts import TooManyNodes
from gostore.cli.graph_formats.table_layout import Layout, find_layout
from gostore.cli.graph_formats.table_rows import SEPARATORS, Row, split_table
from gostore.cli.graph_formats.table_values import has_numbers, read_values
from gostore.protocol.graph_attributes import EDGE_ATTRIBUTES

SAMPLE_LINES: Final = (1_000, 10_000)
"""The nodes in this many first lines of a longer file are counted before the whole file is analysed."""

_HEADING: Final = re.compile(r"^# (\S+) *$", re.MULTILINE)
"""Matches the line with which the format LGL begins the neighbours of a node."""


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
            raise TooManyNodes
    table = split_table(text)
    layout = find_layout(table, has_header, ends, is_csv=is_csv)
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
        raise ValueError("its lines of a # and a node look like LGL; convert it, or delete them if they are comments")
    return graph


def _samples_of(text: str) -> list[str]:
    lines = text.split("\n", max(SAMPLE_LINES))
    return ["\n".join(lines[:count]) for count in SAMPLE_LINES if count < len(lines)]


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
    texts: dict[str, list[str]] = {}
    for column in range(max(len(row.cells) for row in layout.rows)):
        name = layout.names[column] if layout.names else ""
        if column in layout.ends or column in layout.index_columns:
            continue
        cells = [row.cells[column] if column < len(row.cells) else "" for row in layout.rows]
        if not name or name.isdecimal():
            name = "weight" if has_numbers("", cells) and not texts else f"column_{column + 1}"
        if name in texts:
            raise ValueError(f"two columns are called {name}")
        texts[name] = cells
    columns = read_values(texts, [row.line for row in layout.rows], separator)
    for name in list(columns):
        if name.lower() in ("weight", *EDGE_ATTRIBUTES):  # Gephi and spreadsheets capitalize their headers
            columns.setdefault(name.lower(), columns[name])
    return columns


def _is_directed(columns: dict[str, list[Any]], is_directed: bool) -> bool:
    """Return whether the edges are directed, by the option or by Gephi's column ``Type``."""
    kinds = {str(kind).lower() for kind in columns.get("Type") or columns.get("type") or ()}
    if kinds == {"directed", "undirected"}:
        raise ValueError("its column Type has both directed and undirected edges; list the latter in both directions")
    return kinds == {"directed"} or (is_directed and kinds != {"undirected"})
