"""Recognizes the formats that networkx parses, and allows for the habits of other programs that write them.

Where one of networkx's readers would silently leave out a part of a file, the file is refused.
"""

from __future__ import annotations

import copy
import json
import re
import warnings
from collections.abc import Callable
from io import BytesIO
from typing import Final, NamedTuple
from xml.etree import ElementTree

import networkx as nx

from gostore.cli.graph_formats import node_counts

_GRAPHML: Final = "{http://graphml.graphdrawing.org/xmlns}"
_GEXF: Final = "http://www.gexf.net/1.2draft"
_GEXF_NAMESPACE: Final = re.compile(r"^\{https?://(www\.)?(gexf\.net|gephi\.org)[^}]*?(?P<module>/viz)?/?\}|^(?!\{)")
"""Matches any version's namespace in a tag, or its absence. networkx knows only some spellings, and not Gephi 0.9's."""
_GEXF_1_1: Final = "{http://www.gexf.net/1.1draft}"
_TUPLE: Final = re.compile(r"\([\d, -]*\)")
"""Matches a label such as ``(0, 1)``, whose space separates no nodes."""

_PAJEK_EDGES: Final = {"*edges": "*Edges", "*edgeslist": "*Edges", "*arcs": "*Arcs", "*arcslist": "*Arcs"}
"""The heading that networkx needs for each section of edges. In a list, a vertex is followed by all its neighbours."""

_UNSUPPORTED: Final = {
    "Matrix Market": (r"%%MatrixMarket", (".mtx",)),
    "DOT": (r"(strict\s+)?(di)?graph\b[^\n\[,;]*\s*\{", (".dot", ".gv")),
    "DIMACS": (r"(c\b.*\n\s*)*p \w+ \d+ \d+", (".dimacs", ".col")),
    "graph6": (r">>(graph|sparse)6<<", (".g6", ".s6")),
    "METIS": (r"(?!)", (".metis",)),
    "LEDA": (r"(#.*\n)*LEDA\.GRAPH", (".leda",)),
    "UCINET": (r"(?i:dl[\s,]+n\s*=)", (".dl",)),
    "TGF": (r"(?!)", (".tgf",)),
    "LGL": (r"(?!)", (".lgl",)),
    "SIF": (r"(?!)", (".sif",)),
}
"""The beginning and the suffixes of the formats that could be mistaken for an edge list."""


class Format(NamedTuple):
    """A format's name, its parser, and a quick count of its nodes.

    The parser's flag asks for a directed graph, if the file does not say.
    """

    name: str
    parse: Callable[[str, bool], nx.Graph]
    count_nodes: Callable[[str], int]


def find_format(text: str, suffix: str) -> Format | None:
    """Return the format of a file by its content or else its suffix, or None for an edge list.

    Raises ``ValueError`` for a format that has no reader here.
    """
    start = text.lstrip()
    if re.match(r"<(\?xml|!|(\w+:)?graphml|gexf)", start) or suffix in (".graphml", ".xml", ".gexf"):
        if "<gexf" in start:
            return Format("GEXF", _parse_gexf, node_counts.count_xml_nodes)
        return Format("GraphML", _parse_graphml, node_counts.count_xml_nodes)
    if re.match(r'\{\s*"', start) or suffix == ".json":
        return Format("node-link JSON", _parse_json, node_counts.count_json_nodes)
    if re.search(r"^\s*graph\s*\[", start[:10_000], re.MULTILINE) or suffix == ".gml":
        return Format("GML", _parse_gml, node_counts.count_gml_nodes)
    if re.search(r"^\*vertices\s", start[:10_000], re.MULTILINE | re.IGNORECASE) or suffix in (".paj", ".pajek"):
        return Format("Pajek", _parse_pajek, node_counts.count_pajek_nodes)
    # networkx begins an adjacency list with its command line and the time.
    if re.match(r"#.*\n# GMT ", start) or suffix in (".adjlist", ".adj"):
        return Format("an adjacency list", _parse_adjacency_list, node_counts.count_adjacency_list_nodes)
    for name, (beginning, suffixes) in _UNSUPPORTED.items():
        if suffix in suffixes or re.match(beginning, start[:10_000]):
            raise ValueError(f"it is in the format {name}, which has no reader here")
    return None


def _xml_root(text: str) -> ElementTree.Element:
    # The text is decoded already, and a file that was saved again may declare its former encoding.
    return ElementTree.fromstring(re.sub(r"^\s*<\?xml[^>]*>", "", text))  # noqa: S314  # expat limits entities


def _parse_graphml(text: str, is_directed: bool) -> nx.Graph:
    root = _xml_root(text)
    own_namespace = root.tag.removesuffix("graphml")
    if own_namespace == root.tag:
        raise ValueError(f"its XML begins with <{root.tag}>, not with <graphml> or <gexf>")
    for element in root.iter():
        if element.tag.startswith(own_namespace) and "{" not in (name := element.tag.removeprefix(own_namespace)):
            element.tag = _GRAPHML + name
    if (count := len(root.findall(f"{_GRAPHML}graph"))) != 1:
        raise ValueError(f"it holds {count} graphs instead of one")
    for key in root.findall(f"{_GRAPHML}key"):
        _complete_key(root, key)
    with warnings.catch_warnings(action="ignore"):  # of ports, and of keys without a type, which are strings
        graph = nx.read_graphml(BytesIO(ElementTree.tostring(root)), force_multigraph=True)
    declared = {node.get("id") for node in root.iter(f"{_GRAPHML}node")}
    if not declared <= set(graph) or len(graph.edges) != sum(1 for _ in root.iter(f"{_GRAPHML}edge")):
        raise ValueError("it has nested graphs or repeated edge ids, of which networkx would read only a part")
    return graph


def _complete_key(root: ElementTree.Element, key: ElementTree.Element) -> None:
    """Add what the standard leaves optional, but networkx needs, to the declaration of an attribute."""
    if key.get("yfiles.type") is None:
        key.attrib.setdefault("attr.name", key.get("id", ""))
    if key.get("for", "all") == "all":  # networkx applies only the defaults for nodes and those for edges
        for kind in ("node", "edge"):
            twin = copy.deepcopy(key)
            twin.attrib.update({"for": kind, "id": f"{key.get('id')} for {kind}"})
            root.insert(0, twin)


def _parse_gexf(text: str, is_directed: bool) -> nx.Graph:
    root = _xml_root(text)
    if not root.tag.startswith(_GEXF_1_1):  # networkx reads this version by rules of its own
        for element in root.iter():
            element.tag = _GEXF_NAMESPACE.sub(rf"{{{_GEXF}\g<module>}}", element.tag)
    return nx.read_gexf(BytesIO(ElementTree.tostring(root)))


def _parse_gml(text: str, is_directed: bool) -> nx.Graph:
    # The Internet Topology Zoo has parallel edges without this declaration, and repeats labels.
    text = re.sub(r"^\s*graph\s*\[", r"\g<0> multigraph 1 ", text, count=1, flags=re.MULTILINE)
    return nx.parse_gml(text.encode("ascii", "xmlcharrefreplace").decode(), label="id")


def _parse_json(text: str, is_directed: bool) -> nx.Graph:
    data = json.loads(text)
    edges = next((key for key in ("edges", "links") if isinstance(data, dict) and key in data), None)
    if edges is None or "nodes" not in data:
        raise ValueError('its JSON lacks the lists "nodes" and "edges" or "links"')
    graph = nx.node_link_graph(data | {"multigraph": True}, directed=is_directed, edges=edges)
    if len(graph) != len(data["nodes"]):
        raise ValueError('the ends of its edges are not the "id" values of its nodes, or these are not distinct')
    return graph


def _parse_pajek(text: str, is_directed: bool) -> nx.Graph:
    lines = [line.strip() for line in text.split("\n") if line.strip() and not line.lstrip().startswith(("%", "#"))]
    sections = [line.split()[0].lower() for line in lines if line.startswith("*")]
    lines = _with_all_vertices(_with_single_edges(lines))
    # Pajek writes the headings of empty sections too, and networkx would take the first for the kind of all edges.
    followers = [*lines[1:], "*"]
    is_empty = [line[0] == after[0] == "*" for line, after in zip(lines, followers, strict=True)]
    lines = [line for line, empty in zip(lines, is_empty, strict=True) if not empty]
    used = [line.split()[0].lower() for line in lines if line.startswith("*")]
    if used not in (["*vertices"], ["*vertices", "*edges"], ["*vertices", "*arcs"]):
        raise ValueError(f"it has the sections {', '.join(sections)}; expected *Vertices, and *Edges or *Arcs")
    graph = nx.parse_pajek(lines)
    if len(graph) != int(lines[0].split()[1]):
        raise ValueError("its vertices do not have distinct names, or its edges name other vertices")
    return nx.MultiGraph(graph) if "*arcs" not in used and not is_directed else graph


def _with_single_edges(lines: list[str]) -> list[str]:
    """Return a Pajek file's lines with one edge in each, and with successive sections of one kind joined."""
    result = []
    section = ""
    for line in lines:
        first, *rest = line.split()
        if line.startswith("*"):
            heading = _PAJEK_EDGES.get(first.lower(), line)
            if heading != _PAJEK_EDGES.get(section):
                result.append(heading)
            section = first.lower()
        elif section in ("*edgeslist", "*arcslist"):
            result += [f"{first} {neighbour}" for neighbour in rest]
        else:
            result.append(line)
    return result


def _with_all_vertices(lines: list[str]) -> list[str]:
    """Return a Pajek file's lines with a named entry for each vertex, which networkx needs.

    The format allows a vertex to have no name or no entry, and igraph lists none if they have no names. Such a vertex
    is named by its number.
    """
    start = next((index for index, line in enumerate(lines) if line.lower().startswith("*vertices")), None)
    if start is None:
        return lines
    end = next((index for index in range(start + 1, len(lines)) if lines[index].startswith("*")), len(lines))
    count = node_counts.count_pajek_nodes(lines[start])
    listed = lines[start + 1 : end]
    if len(listed) > count:
        raise ValueError(f"it declares {count} vertices, but lists {len(listed)}")
    entries = {line.split()[0]: line for line in listed}
    if len(entries) < len(listed):
        raise ValueError("two of its vertices have the same number")
    if len(listed) < count:
        entries = {str(number): str(number) for number in range(1, count + 1)} | entries
    named = [f"{number} {number}" if line == number else line for number, line in entries.items()]
    if len(named) > count:
        raise ValueError(f"it lists only some of its vertices, and their numbers are not between 1 and {count}")
    return [*lines[:start], f"*Vertices {count}", *named, *lines[end:]]


def _parse_adjacency_list(text: str, is_directed: bool) -> nx.Graph:
    lines = [line.strip() for line in text.split("\n") if line.strip() and not line.lstrip().startswith("#")]
    kind = nx.DiGraph if is_directed else nx.Graph
    lines = [_TUPLE.sub(lambda match: match[0].replace(", ", ","), line) for line in lines]
    without_tuples = [_TUPLE.sub("", line.partition("{")[0]) for line in lines]
    delimiter = next((mark for mark in "\t;," if any(mark in line for line in without_tuples)), None)
    if any(line.endswith("}") for line in lines):
        return nx.parse_multiline_adjlist(iter(lines), create_using=kind, delimiter=delimiter)
    if delimiter is not None:
        lines = [delimiter.join(filter(None, map(str.strip, line.split(delimiter)))) for line in lines]
    graph = nx.parse_adjlist(lines, comments="\n", create_using=kind, delimiter=delimiter)
    # networkx writes a label with spaces as it is, so that its words cannot be told from neighbours.
    heads = [line.split(delimiter)[0] for line in lines]
    is_complete = not text.lstrip().startswith("#") or "# GMT " not in text or len(heads) == len(graph)
    if not is_complete or len(set(heads)) < len(heads) or any(node.endswith(":") for node in graph):
        raise ValueError("its lines do not each begin with another node; labels with spaces need tabs between them")
    return graph
