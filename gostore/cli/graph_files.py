"""Reads the graph of ``--graph`` with networkx's readers, and allows for the habits of published topologies."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final
from xml.etree.ElementTree import ParseError

import click
import networkx as nx

from gostore.core.errors import BadRequest
from gostore.core.plural import plural

SIZE_BYTES_MAX: Final = 4 << 20
"""The limit on a file's size. The model checker takes only small graphs, and networkx reads about 1 MB in a second."""

_MALFORMED: Final = (
    nx.NetworkXException,
    ParseError,
    ValueError,
    TypeError,
    LookupError,
    AttributeError,
    RecursionError,
)


def read_graph(path: Path, *, is_directed: bool = False) -> nx.Graph:
    """Read a ``.gml`` or ``.graphml`` file, or else an edge list, of which only the last needs ``is_directed``.

    Nodes are called by their attribute ``label`` if these are distinct. Raises :class:`BadRequest`.
    """
    try:
        with path.open("rb") as file:
            data = file.read(SIZE_BYTES_MAX + 1)
    except OSError as error:
        raise BadRequest(f"--graph {path}: cannot be read: {error.strerror}") from None
    if len(data) > SIZE_BYTES_MAX:
        raise BadRequest(f"--graph {path}: the file exceeds {SIZE_BYTES_MAX >> 20} MiB; simulate this graph in Python")
    try:
        multigraph = _parse(data, path.suffix.lower(), is_directed=is_directed)
    except _MALFORMED as error:
        raise BadRequest(f"--graph {path}: expected .gml, .graphml or an edge list: {error!s:.200}") from None
    if is_directed and not multigraph.is_directed():
        raise BadRequest(f"--directed: {path} declares an undirected graph; leave out the option")
    graph = nx.DiGraph(multigraph) if multigraph.is_directed() else nx.Graph(multigraph)
    if merged := len(multigraph.edges) - len(graph.edges):
        click.echo(f"Merged {plural(merged, 'parallel edge')}; the attributes of the last one apply.", err=True)
    labels = {node: label for node, label in graph.nodes(data="label") if isinstance(label, str | int)}
    return nx.relabel_nodes(graph, labels) if len(set(labels.values())) == len(graph) else graph


def _parse(data: bytes, suffix: str, *, is_directed: bool) -> nx.Graph:
    if suffix in (".graphml", ".xml"):
        return nx.parse_graphml(data)
    try:
        text = data.decode("utf-8-sig")
    except UnicodeDecodeError:
        text = data.decode("latin-1")  # the encoding of the GML standard
    if suffix == ".gml":
        # The Internet Topology Zoo has parallel edges without this declaration, and repeats labels.
        text = re.sub(r"^\s*graph\s*\[", r"\g<0> multigraph 1 ", text, count=1, flags=re.MULTILINE)
        return nx.parse_gml(text.encode("ascii", "xmlcharrefreplace").decode(), label="id")
    return _parse_edge_list(text, is_directed=is_directed)


def _parse_edge_list(text: str, *, is_directed: bool) -> nx.Graph:
    """Parse lines of two nodes and a weight or a dictionary. A header such as ``source,target,cost`` names numbers."""
    lines = [line for raw in text.splitlines() if (line := raw.partition("#")[0].strip()) and line[0] != "%"]
    delimiter = next((mark for mark in "\t," if all(mark in line.partition("{")[0] for line in lines)), None)
    rows = [line.split(delimiter) for line in lines]
    if incomplete := [row for row in rows if len(row) < 2]:  # networkx would skip these lines
        raise ValueError(f"the line {incomplete[0][0]!r} does not name two nodes")
    columns = ["weight"]
    if rows and [end.strip().lower() for end in rows[0][:2]] in (["source", "target"], ["from", "to"]):
        columns, lines = rows.pop(0)[2:], lines[1:]
    return nx.parse_edgelist(
        lines,
        delimiter=delimiter,
        create_using=nx.MultiDiGraph if is_directed else nx.MultiGraph,
        nodetype=int if all(end.strip().isdecimal() for row in rows for end in row[:2]) else str.strip,
        data=any("{" in line for line in lines) or [(column.strip(), float) for column in columns],
    )
