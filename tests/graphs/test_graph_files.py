"""A graph's file gives the same graph however it was saved, or is refused with the cause."""

import bz2
import gzip
import io
import itertools
import json
import lzma
import random
import zipfile

import networkx as nx
import numpy as np
import pandas as pd
import pytest

import gostore as gs
from gostore.cli.graph_files import read_graph
from gostore.common.errors import BadRequest

NUMBERS = [(0, 1, 0.5), (1, 2, 1.25), (2, 3, 2.0), (3, 0, 1000.5), (0, 2, 3.0)]
CITIES = ["Portland, OR", "Zürich", 'The "Hub"', "C#"]
WORDS = [(CITIES[a], CITIES[b], weight) for a, b, weight in NUMBERS]


def read(tmp_path, data, name="edges.csv", **options):
    (tmp_path / name).write_bytes(data.encode() if isinstance(data, str) else data)
    return read_graph(tmp_path / name, **options)


def weights(edges):
    return {frozenset(edge[:2]): edge[2] for edge in edges}


def zipped(data):
    with zipfile.ZipFile(file := io.BytesIO(), "w") as archive:
        archive.writestr("edges.csv", data)
    return file.getvalue()


SAVED_AS = {
    "pandas": lambda table: table.to_csv(),
    "twice": lambda table: pd.read_csv(io.StringIO(table.to_csv())).to_csv(),
    "no index": lambda table: table.to_csv(index=False),
    "no header": lambda table: table.to_csv(index=False, header=False),
    "numbered columns": lambda table: table.set_axis(range(3), axis=1).to_csv(),
    "other names": lambda table: table.set_axis(["Router", "Peer", "weight"], axis=1).to_csv(index=False),
    "other order": lambda table: table[["weight", "target", "source"]].to_csv(index=False),
    "Gephi": lambda table: table.assign(Type="Undirected", Label="").rename(columns=str.title).to_csv(index=False),
    "German Excel": lambda table: table.to_csv(sep=";", decimal=",", lineterminator="\r\n").encode("cp1252"),
    "quoted decimal commas": lambda table: table.to_csv(decimal=",", index=False),
    "Excel's text": lambda table: table.to_csv(sep="\t", index=False).encode("utf-16"),
    "titles": lambda table: "\ufeffOur network,,\nMeasured in May,by us,\n,,\n" + table.to_csv(index=False) + ",,\n",
    "declared": lambda table: "sep=|\n" + table.to_csv(sep="|", index=False, lineterminator="\r"),
    "all quoted": lambda table: table.to_csv(quoting=1),
    "R": lambda table: table.set_axis(range(1, 6)).to_csv(sep=" ", quoting=2, index_label=False),
    "commented header": lambda table: "# made by us\n# " + table.to_csv(sep="\t", index=False),
    "gzip": lambda table: gzip.compress(table.to_csv().encode()),
    "bzip2": lambda table: bz2.compress(table.to_csv().encode(), 1),
    "xz": lambda table: lzma.compress(table.to_csv().encode()),
    "zip": lambda table: zipped(table.to_csv()),
}


@pytest.mark.slow_for("pandas-numbers")
@pytest.mark.parametrize("edges", [NUMBERS, WORDS], ids=["numbers", "words"])
@pytest.mark.parametrize("style", SAVED_AS)
def test_a_table_gives_the_graph_of_a_clean_file(tmp_path, style, edges):
    graph = read(tmp_path, SAVED_AS[style](pd.DataFrame(edges, columns=["source", "target", "weight"])))
    assert weights(graph.edges(data="weight")) == weights(edges)


@pytest.mark.parametrize(
    "text",
    [
        "src,dst\n0,1\n1,2\n",
        "node_1,node_2\n0,1\n1,2\n",
        "My small network\nleft right\n0 1\n1 2\n",
        "3\n0 1\n1 2\n",
        "3 2\n0 1 0,5\n1 2 1\n",
        "0.0,1\n1.0,2\n",
        "0.000000e+00 1.000000e+00\n1.000000e+00 2.000000e+00\n",
        "  0   1  # the first\n\n1\t2\n",
        ",,0,1\n,,1,2\n",
        "0 1 {'weight': np.float64(2.0)}\n1 2 {}\n",
        "id,a,b\n7,0,1\n8,1,2\n",
        "2,1;\n1,0;\n",
    ],
)
def test_a_path_is_read_with_its_nodes_in_order(tmp_path, text):
    graph = read(tmp_path, text)
    assert (list(graph), graph.edges) == ([0, 1, 2], nx.path_graph(3).edges)


@pytest.mark.parametrize(
    ("text", "labels"),
    [
        ("01 1\n1 2\n", ["01", "1", "2"]),
        ('1,2\n2,"1,000"\n', ["1", "2", "1,000"]),
        ("\n".join(nx.generate_graphml(nx.path_graph(["1", "1.0", "2"]))), ["1", "1.0", "2"]),
        ("#a,#b\n#b,#c\n", ["#a", "#b", "#c"]),
        ("node1,node2\nnode3,node4\n", ["node1", "node2", "node3", "node4"]),
        ("city_a,city_b\nRome,Oslo\n", ["Rome", "Oslo"]),
        ("hub 1\nhub 2\n", ["hub", "1", "2"]),
        ("0,a,b\n1,c,d\n", ["a", "b", "c", "d"]),
        ("'a','b'\n'b','c'\n", ["a", "b", "c"]),
        ("#nx\n# GMT now\n(0, 0) (0, 1)\n(0, 1)\n", [(0, 0), (0, 1)]),
        ("10.0.0.1 10.0.0.2\n10.0.0.2 10.0.0.3\n", ["10.0.0.1", "10.0.0.2", "10.0.0.3"]),
    ],
)
def test_labels_that_resemble_something_else_stay_labels(tmp_path, text, labels):
    assert list(read(tmp_path, text)) == labels


@pytest.mark.parametrize(
    ("text", "option", "options", "edges"),
    [
        ("Stadt,Nachbar\nRome,Oslo\nOslo,Bern\n", "--header", {"has_header": True}, 2),
        ("Lima,Quito\nRome,Oslo\nOslo,Bern\n", "--no-header", {"has_header": False}, 3),
        ("source,target\nsource,a\na,target\n", "--no-header", {"has_header": False}, 3),
        ("4 3\n1 2\n2 3\n1 4\n", "--header", {"has_header": True}, 3),
        ("Table 1\n0 1\n1 2\n", "--header", {"has_header": True}, 2),
        ("0,0,1\n1,1,2\n2,2,3\n3,3,0\n", "--ends", {"ends": ["2", "3"]}, 4),
        ("1 -> 2\n2 -> 3\n", "--ends 1,3", {"ends": ["1", "3"]}, 2),
        ("kind,x,y\nfibre,a,b\nfibre,b,c\n", "--header", {"ends": ["x", "y"]}, 2),
    ],
)
def test_an_ambiguous_file_names_the_option_that_decides(tmp_path, text, option, options, edges):
    with pytest.raises(BadRequest, match=option if "kind" not in text else "--header|--ends"):
        read(tmp_path, text)
    assert len(read(tmp_path, text, **options).edges) == edges


@pytest.mark.parametrize("seed", range(12))
def test_a_table_with_default_names_is_never_misread(tmp_path, seed):
    rng = random.Random(seed)
    labels = rng.sample(range(seed % 3, 9), 5)
    edges = [(labels[a], labels[b], rng.choice([1, 4] if seed % 2 else [0.5, 2.0])) for a, b, _ in NUMBERS]
    for table in (pd.DataFrame(edges), pd.DataFrame(np.array(edges)), pd.DataFrame(edges).iloc[:, :2]):
        text = table.to_csv(index=False, sep=rng.choice(",;\t "))
        expected = set(weights(edges))
        try:
            outcome = set(map(frozenset, read(tmp_path, text).edges))
        except BadRequest as error:
            outcome = error.message
        assert outcome == expected or "--header" in outcome
        assert set(map(frozenset, read(tmp_path, text, has_header=True).edges)) == expected


@pytest.mark.parametrize(
    ("text", "option", "options"),
    [
        ("0,1\n1,2\n2,3\n", "--no-header", {"has_header": False}),
        ("1,2,3\n2,3,4\n3,4,5\n4,5,6\n", "--ends 1,2", {"ends": ["1", "2"]}),
    ],
)
def test_a_common_reading_that_may_be_wrong_needs_its_option(tmp_path, text, option, options):
    with pytest.raises(BadRequest, match=option):
        read(tmp_path, text)
    assert len(read(tmp_path, text, **options).edges) == text.count("\n")


@pytest.mark.parametrize("seed", range(40))
def test_a_table_with_an_index_and_no_header_is_read_rightly_or_refused(tmp_path, seed):
    rng = random.Random(seed)
    edges = rng.sample(list(itertools.combinations(range(6), 2)), rng.randint(3, 6))
    with pytest.raises(BadRequest, match=r"--ends|--header"):
        read(tmp_path, text := pd.DataFrame(edges, dtype=rng.choice([int, float])).to_csv(header=False))
    graph = read(tmp_path, text, has_header=False, ends=["2", "3"])
    assert set(map(frozenset, graph.edges)) == set(map(frozenset, edges))


def table_of(separator, *rows):
    ends = zip("abc", "bcd", rows, strict=False)
    return "\n".join(
        separator.join(row) for row in [("source", "target", "weight", "x"), *((a, b, *c) for a, b, c in ends)]
    )


@pytest.mark.parametrize(
    ("separator", "rows", "expected"),
    [
        (";", [("612", "3,5"), ("1.410", "4")], [612, 1410]),
        (";", [("612", "3.5"), ("1.410", "4")], [612, 1.41]),
        (";", [("1,234",), ("5",)], [1.234, 5]),
        (";", [("1.000.000.000",), ("1.410",)], [1e9, 1410]),
        (",", [("2",), ("1.125",)], [2, 1.125]),
        (" ", [("2.000",), ("1.410",)], [2, 1.41]),
        (",", [('"1,410"', "0.5"), ("830", "1")], [1410, 830]),
        (";", [("1 200",), ("830",), ("1\u202f200,5",)], [1200, 830, 1200.5]),
        (";", [("1'200.5",), ("\u22123",), ("1e-3",)], [1200.5, -3, 0.001]),
        (";", [("1,5", "192.168.100.200"), ("2", "10.0.0.1")], [1.5, 2]),
        (",", [("1.5", "01.02.2024"), ("2", "13.02.2024")], [1.5, 2]),
        (",", [("1.5", "fibre"), ("2", "radio"), ("3", "5")], [1.5, 2, 3]),
    ],
)
def test_all_numbers_of_a_file_have_one_convention(tmp_path, separator, rows, expected):
    assert [weight for *_, weight in read(tmp_path, table_of(separator, *rows)).edges(data="weight")] == expected


@pytest.mark.parametrize(
    ("separator", "rows"),
    [
        (";", [("612",), ("1.410",)]),
        ("\t", [("612",), ("1.415",)]),
        (",", [("612",), ("1.410",)]),
        (";", [("1.5", "1"), ("2", "2,5")]),
        (",", [("n/a",), ("12 km",), ("830 km",)]),
        (",", [("1", "7"), ("2", "#REF!")]),
        (",", [("1", ""), ("2", "$5"), ("3", "$12")]),
        (",", [("1",), ("slow",), ("fast",)]),
    ],
)
def test_a_doubtful_number_is_refused_with_its_line(tmp_path, separator, rows):
    with pytest.raises(BadRequest, match="line 3"):
        read(tmp_path, table_of(separator, *rows))


@pytest.mark.parametrize(
    ("name", "data", "cause"),
    [
        ("a.csv", ",a,b\na,0,1\nb,1,0\n", "matrix"),
        ("a.txt", "0 1 1\n1 0 0\n1 0 0\n", "matrix"),
        ("a.txt", "%%MatrixMarket matrix\n3 3 1\n1 2\n", "Matrix Market"),
        ("a.txt", "graph G {\na -- b\n}", "DOT"),
        ("a.txt", "0 1 2 3\n1 2\n", "adjacency list"),
        ("a.txt", "0: 1 2\n1: 2\n", "adjacency list"),
        ("a.csv", "0,1\nsource,target\n2,3\n", "above the header"),
        ("a.csv", "source,target\n0,1\nTotal,1\n", "sum"),
        ("a.csv", "source,cost,weight\nUlm,3,612\nKiel,4,745\n", "--ends"),
        ("a.txt", "New York Rome {}\n", "quotes"),
        ("a.csv", 'a,b\n"b,c\nc,d\n', "quotation"),
        ("a.csv", 'a,b,"1,234"\nb,c,5\n', "thousands"),
        ("a.csv", 'a,b,"1,5"\nb,c,"1,000.5"\n', "decimal comma"),
        ("a.txt", np.arange(9).tobytes(), "binary"),
        ("a.gz", gzip.compress(b"0 1\n" * 2_000_000, 1), "exceeds"),
        ("a.gz", gzip.compress(b"0 1\n")[:-9], "decompressed"),
        ("a.net", "*Vertices 2\n1 a\n2 b\n*Arcs\n1 2\n*Edges\n2 1\n", "sections"),
        ("a.json", '{"nodes": [{"id": "a"}, {"id": "b"}], "links": [{"source": 0, "target": 1}]}', "ends"),
        ("a.graphml", "<graphml><graph/><graph/></graphml>", "2 graphs"),
    ],
    ids=lambda value: value if isinstance(value, str) and len(value) < 16 else "",
)
def test_another_format_is_refused_with_the_cause_and_a_remedy(tmp_path, name, data, cause):
    with pytest.raises(BadRequest, match=f"{cause}.*FILE.py:NAME"):
        read(tmp_path, data, name)


def test_graphml_needs_no_namespace_and_its_defaults_apply(tmp_path, capsys):
    text = """<?xml version="1.0" encoding="UTF-8"?><graphml id="x">
        <key id="latency_s" attr.type="double"><default>0.05</default></key>
        <graph edgedefault="undirected"><node id="0"/><node id="1"/><edge source="0" target="1"/></graph></graphml>"""
    assert list(read(tmp_path, text.encode("utf-16"), "a.txt").edges(data="latency_s")) == [(0, 1, 0.05)]
    assert "as GraphML: 2 nodes, 1 undirected edge. Labels: 0, 1." in capsys.readouterr().err


def test_python_gives_any_other_graph(tmp_path):
    (tmp_path / "my_networks.py").write_text("from networkx import *\nRING = cycle_graph('012')\nSIZE = 3\n")
    assert list(read_graph(tmp_path / "my_networks.py:RING")) == ["0", "1", "2"]
    assert len(read_graph(tmp_path / "my_networks.py:petersen_graph")) == 10
    with pytest.raises(BadRequest, match="expected a networkx graph"):
        read_graph(tmp_path / "my_networks.py:SIZE")


WRITERS = {
    "edgelist": lambda graph, path: nx.write_edgelist(graph, path, delimiter="\t"),
    "csv.gz": lambda graph, path: nx.to_pandas_edgelist(graph).to_csv(path),
    "adjlist": lambda graph, path: nx.write_adjlist(graph, path, delimiter="\t"),
    "gml": lambda graph, path: nx.write_gml(graph, path, stringizer=str),
    "graphml": nx.write_graphml,
    "gexf": nx.write_gexf,
    "net": lambda graph, path: nx.write_pajek(nx.relabel_nodes(graph, str), path),
    "json": lambda graph, path: path.write_text(json.dumps(nx.node_link_data(graph, edges="links"))),
}
RELABELLINGS = {
    "from 0": lambda rng, count: list(range(count)),
    "shuffled": lambda rng, count: rng.sample(range(2 * count), count),
    "spaces": lambda rng, count: [f"city {rng.choice('ABC')} {number}" for number in range(count)],
    "tuples": lambda rng, count: [divmod(number, 2) for number in rng.sample(range(count), count)],
}


class Wave:
    def __init__(self, me, root):
        self.me, self.is_root, self.copies = me, me.label == root, 0

    def on_start(self):
        if self.is_root:
            self.on_message(None, "wave")

    def note_arrival(self):
        pass

    def on_message(self, sender, message):
        self.copies += 1
        if self.copies == 1:
            self.note_arrival()
            for peer in self.me.peers:
                if peer != sender:
                    self.me.send(self.me.label_of(peer), message)


class TimedWave(Wave):
    def note_arrival(self):
        self.reached_s = self.me.now()


def has_one_copy(nodes):
    return all(node.copies <= 1 for node in nodes.values())


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.sweep) for seed in range(1, 4))])
@pytest.mark.parametrize("relabelling", RELABELLINGS)
def test_labels_and_formats_change_no_verdict_and_no_time(tmp_path, relabelling, seed):
    rng = random.Random(seed)
    graph = nx.random_labeled_tree(4, seed=seed)
    graph.add_edges_from(rng.sample(sorted(nx.non_edges(graph)), (seed + 1) % 2))
    nx.set_edge_attributes(graph, {edge: rng.randint(1, 9) / 10 for edge in graph.edges}, "weight")
    labels = RELABELLINGS[relabelling](rng, len(graph))
    graph = nx.relabel_nodes(graph, dict(enumerate(labels)))
    latency = {a: {b: data["weight"] for b, data in graph[a].items()} for a in graph}
    expected_s = nx.single_source_dijkstra_path_length(graph, labels[0])
    for suffix, write in WRITERS.items():
        write(graph, tmp_path / f"graph.{suffix}")
        copy = read_graph(tmp_path / f"graph.{suffix}")
        with gs.simulate(gs.role(TimedWave, root=labels[0]), copy, latency=latency) as cluster:
            cluster.wait_settled_sync()
            assert dict(cluster.graph().nodes(data="reached_s")) == pytest.approx(expected_s, abs=1e-4), suffix
        found = gs.explore(gs.role(Wave, root=labels[0]), copy, channels="reliable", always=has_one_copy, simulations=0)
        assert found.outcome == ("holds" if nx.is_tree(graph) else "violated"), suffix


@pytest.mark.parametrize(
    "header",
    ["node1,node2,from,to", "caller,callee,start,end", "id,neighbor,port1,port2", "country,peer,source,target"],
)
def test_later_columns_do_not_silently_win_over_two_that_may_be_the_nodes(tmp_path, header):
    text = f"{header}\nA,B,0,5\nB,C,10,15\nC,D,20,25\nD,A,30,35\n"
    with pytest.raises(BadRequest, match="pass --ends 1,2"):
        read(tmp_path, text)
    assert list(read(tmp_path, text, ends=["1", "2"])) == list("ABCD")


@pytest.mark.parametrize(
    "text",
    [
        "0 1\n1 2\n",
        "0,1,5\n1,2,7\n",
        "# a path\n0\t1\n1\t2\n",
        "id,source,target\n0,0,1\n1,1,2\n",
        "id,kind,source,target\n0,fibre,0,1\n1,radio,1,2\n",
        "weight,cost,source,target\n1,2,0,1\n2,1,1,2\n",
        "x,y,source,target\n0.5,2,0,1\n2,1,1,2\n",
        "label,kind,source,target\n,a,0,1\nb,b,1,2\n",
    ],
)
def test_a_file_with_one_plausible_reading_is_read(tmp_path, text):
    assert read(tmp_path, text, "edges.txt").edges == nx.path_graph(3).edges


@pytest.mark.parametrize("text", ["[0, 1]\n[1, 2]\n", "[[0, 1],\n[1, 2]]\n", "{0 1}\n{1 2}\n"])
def test_brackets_do_not_become_part_of_a_name(tmp_path, text):
    with pytest.raises(BadRequest, match="brackets"):
        read(tmp_path, text, has_header=False)


def test_a_missing_weight_leaves_the_others_numbers(tmp_path):
    text = "source,target,weight\na,b,1.5\nb,c,{}\nc,d,2\n"
    for missing in ("n/a", "-", "<NA>"):
        assert [weight for *_, weight in read(tmp_path, text.format(missing)).edges(data="weight")] == [1.5, None, 2]


@pytest.mark.parametrize("namespace", ["http://www.gexf.net/1.3", "http://gexf.net/1.3", "http://gexf.net/1.2", ""])
def test_gexf_is_read_in_every_namespace(tmp_path, namespace):
    text = f"""<gexf xmlns="{namespace}" xmlns:viz="{namespace or "http://gexf.net/1.3"}/viz"><graph><nodes>
        <node id="0" label="A"><viz:size value="4"/></node><node id="1" label="B"/></nodes>
        <edges><edge id="0" source="0" target="1" weight="2.5"/></edges></graph></gexf>"""
    graph = read(tmp_path, text, "a.gexf")
    assert (list(graph.edges(data="weight")), graph.nodes["A"]["viz"]) == ([("A", "B", 2.5)], {"size": 4})


@pytest.mark.parametrize(
    ("vertices", "labels"),
    [("3", [1, 2, 3]), ("3 1", [1, 2, 3]), ("3\n1\n2\n3", [1, 2, 3]), ('3\n2 "hub"', ["1", "hub", "3"])],
)
def test_a_pajek_vertex_without_a_name_is_called_by_its_number(tmp_path, vertices, labels):
    graph = read(tmp_path, f"*Vertices {vertices}\n*Edges\n1 2\n", "a.net")
    assert (list(graph), list(graph.edges)) == (labels, [tuple(labels[:2])])


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("a.net", "*Vertices 3\n*Edgeslist\n1 2 3\n"),
        ("a.net", "*Network star\n*Vertices 3\n*Arcs\n1 2\n*Arcslist\n1 3\n2\n*Edges\n"),
        ("a.net", '# a star\n*Vertices 3\n*Edges :1 "near"\n# from to\n1 2\n*Edges :2 "far"\n1 3\n'),
        ("a.md", "| from | to |\n|:---|---:|\n| 1 | 2 |\n| 1 | 3 |\n"),
        ("a.md", "| from | to |\n|-|-|\n| 1 | 2 |\n| 1 | 3 |\n"),
        ("a.txt", "+---+---+\n| u | v |\n+===+===+\n| 1 | 2 |\n| 1 | 3 |\n+---+---+\n"),
        ("a.txt", "from  to\n----  --\n1     2\n1     3\n"),
    ],
)
def test_lists_comments_and_horizontal_lines_change_no_edge(tmp_path, name, text):
    graph = read(tmp_path, text, name)
    assert (list(graph), list(graph.edges)) == ([1, 2, 3], [(1, 2), (1, 3)])


@pytest.mark.parametrize("name", ["a.lgl", "a.txt"])
def test_a_file_of_lgl_is_refused(tmp_path, name):
    with pytest.raises(BadRequest, match="LGL"):
        read(tmp_path, "# 1\n2 7\n# 2\n3 9\n", name)


@pytest.mark.parametrize("suffix", WRITERS)
def test_the_limit_of_nodes_is_exact_in_every_format(tmp_path, suffix):
    WRITERS[suffix](nx.path_graph(6), file := tmp_path / f"graph.{suffix}")
    assert len(read_graph(file, nodes_max=6)) == 6
    with pytest.raises(BadRequest, match="more than the 5 nodes"):
        read_graph(file, nodes_max=5)


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("a.txt", "".join(f"{node} {node + 1}\n" for node in range(2000)) + "unfinished"),
        ("a.gml", "graph [" + "node [ id 1 ]" * 17),
        ("a.graphml", "<graphml>" + "<node/>" * 17),
        ("a.net", "*Vertices 1000000000000"),
    ],
    ids=["edge list", "GML", "GraphML", "Pajek"],
)
def test_reading_stops_at_the_limit_of_nodes_before_a_later_defect(tmp_path, name, text):
    with pytest.raises(BadRequest, match="more than the 16 nodes"):
        read(tmp_path, text, name, nodes_max=16)


def test_many_rows_between_few_nodes_are_within_the_limit(tmp_path):
    rows = "".join(f"{row % 4},{row % 4},{(row + 1) % 4}\n" for row in range(1500))
    assert len(read(tmp_path, f"time,source,target\n{rows}", nodes_max=4)) == 4


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("a.gml", "graph [ node [ id 0 ] node [ id 1 " + "node [ x 1 ] " * 3 + "] ]"),
        ("a.graphml", '<graphml xmlns:o="urn:o"><graph><node id="0"/><node id="1"><o:node/></node></graph></graphml>'),
    ],
    ids=["GML", "GraphML"],
)
def test_data_that_is_called_node_does_not_count_toward_the_limit(tmp_path, name, text):
    assert list(read(tmp_path, text, name, nodes_max=2)) == [0, 1]


def test_a_bracket_outside_the_columns_of_the_nodes_is_text(tmp_path):
    graph = read(tmp_path, "[May 1] a b\n[May 2] b c\n", has_header=False, ends=["3", "4"])
    assert list(graph.edges) == [("a", "b"), ("b", "c")]


@pytest.mark.parametrize("node", ["na", "none"])
def test_a_node_is_not_taken_for_a_missing_number(tmp_path, node):
    assert read(tmp_path, f"hub,{node},5\n1,{node},3\n2,{node},3\n").degree[node] == 3


def test_parallel_edges_are_refused_only_if_their_attributes_differ(tmp_path):
    assert list(read(tmp_path, "0 1 5\n1 0 5\n1 2 7\n").edges(data="weight")) == [(0, 1, 5), (1, 2, 7)]
    with pytest.raises(gs.BadRequest, match="parallel edges between 0 and 1"):
        read(tmp_path, "0 1 5\n1 0 9\n1 2 7\n")
