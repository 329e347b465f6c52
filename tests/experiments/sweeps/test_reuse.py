"""A sweep's row is what the code computes: its identity, its starting state, and its repetition."""

import asyncio
import contextlib
import itertools
import json
import linecache
import os
import sqlite3
import subprocess
import sys
from pathlib import Path

import networkx as nx
import numpy as np
import pandas as pd
import pytest

import gostore as gs
from gostore.common.errors import BadRequest, ConfigError
from gostore.common.usercode.capture.value_identity import PortableIdentity, ValueIdentity
from gostore.experiments.sweeps import results_file, settings
from gostore.experiments.sweeps.plan import Plan
from gostore.experiments.sweeps.result_table import repeat_warnings
from gostore.experiments.sweeps.worker import to_json_row
from tests.support.dask_clusters import local_cluster

IMPORTS = """
import abc, argparse, array, collections, contextlib, dataclasses, enum, functools, math, operator, os, pathlib, random
import re, statistics, subprocess, sys, tempfile, types, typing
import networkx as nx, numpy as np, pandas as pd, gostore as gs
"""
CELLS = itertools.count()

CHANGES = [
    "X = $",
    "X = {'a': [$, {3, 4}]}",
    "X = np.array([$])",
    "X = types.SimpleNamespace(a=$)",
    "X = functools.partial(lambda a: a, $)",
    "@functools.cache\ndef X(): return math.sqrt($)",
    "from math import sqrt\ndef X(a=$): return sqrt(a)",
    "@dataclasses.dataclass\nclass C:\n    a: int\nX = C($)",
    "class X(enum.Enum):\n    A = $",
    "class X:\n    def on_request(self, request): return self.load + self.read_quorum + $",
    "X = range($)",
    "X = nx.path_graph($)",
    "X = nx.DiGraph([('a', 'b', {'weight': $})])",
    "X = argparse.Namespace(n=$)",
    "X = statistics.NormalDist($)",
    "X = collections.deque([$])",
    "X = collections.defaultdict(lambda: $)",
    "X = array.array('i', [$])",
    "X = bytearray($)",
    "X = re.compile('a$')",
    "X = random.Random($)",
    "X = operator.itemgetter($)",
    "X = [0, math.sin, math.cos][$]",
    "X = {'a': $}.get",
    "X = types.MappingProxyType({'a': $})",
    "X = pd.DataFrame({'a': [$], 'b': ['text']}), np.random.default_rng(1), range(1)",
    "class C:\n    a = $\nX = {'server': gs.role(C, 1)}",
    "class C:\n    def on_start(self): pass\nX = gs.Specification(C, 3, crashes=$)",
    "class C(int): pass\nX = C($)",
    "class X(typing.NamedTuple):\n    a: int = $",
    "class X:\n    @functools.cached_property\n    def a(self): return $",
    "class X(abc.ABC):\n    a = property(None, lambda self, value: $)",
    "class M(type):\n    a = $\nclass X(metaclass=M): pass",
    "def X(): pass\nX.a = $",
    "@contextlib.contextmanager\ndef X(): yield $",
    "@functools.singledispatch\ndef X(a): pass\nX.register(int, lambda a: $)",
    "def X(): return open('data$').read()",
    "def X(): return pd.read_csv('data$')",
    "def X(): return os.environ['A$']",
    "def X():\n    import mine$",
]


def cell(text):
    """Run ``text`` as a notebook's cell, and return its variables."""
    name, variables, text = f"<reuse cell {next(CELLS)}>", {"__name__": "__main__"}, f"{IMPORTS}{text}\n"
    linecache.cache[name] = (len(text), None, text.splitlines(keepends=True), name)
    exec(compile(text, name, "exec", dont_inherit=True), variables)
    return variables


def using(template, number):
    return cell(template.replace("$", str(number)) + "\ndef f(seed): return X")["f"]


def digests():
    return [ValueIdentity(using(template, 1)).digest for template in CHANGES]


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delattr(sys.modules["__main__"], "__file__", raising=False)  # as in a notebook
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setenv("PYTHONDONTWRITEBYTECODE", "1")
    yield
    sys.modules.pop("mine", None)
    for name in [name for name in linecache.cache if name.startswith("<reuse")]:
        del linecache.cache[name]


def resume(function, seeds=1, **options):
    return gs.sweep(function, seeds=seeds, jobs=1, file="rows.jsonl", **options)


@pytest.mark.slow_except(
    "class C:\\n    def on_start(self): pass\\nX = gs.Specification(C, 3, crashes=$)-ValueIdentity"
)
@pytest.mark.parametrize("kind", [ValueIdentity, PortableIdentity])
@pytest.mark.parametrize("template", CHANGES)
def test_the_identity_changes_exactly_when_a_value_does(template, kind):
    first, same, other = (kind(using(template, number)) for number in (1, 1, 2))
    assert first.digest == same.digest != other.digest
    assert not first.unknown


@pytest.mark.parametrize("template", CHANGES)
def test_planning_a_sweep_does_not_change_the_identity(template):
    function = using(template, 1)
    assert Plan(function, {}, [1]).keys == Plan(function, {}, [1]).keys


@pytest.mark.slow
def test_the_identity_is_the_same_in_another_process():
    code = "from tests.experiments.sweeps.test_reuse import digests; print(*digests())"
    root, environment = Path(__file__).parents[3], os.environ | {"PYTHONHASHSEED": "7"}
    assert (
        subprocess.check_output([sys.executable, "-c", code], cwd=root, env=environment, text=True).split() == digests()
    )


def test_reading_a_graph_or_assigning_an_unused_variable_keeps_the_identity():
    variables = cell("G = nx.karate_club_graph()\ndef f(seed): return len(G.nodes)")
    before = ValueIdentity(variables["f"]).digest
    variables["nodes"] = nx.diameter(variables["G"]), dict(variables["G"].degree)
    assert ValueIdentity(variables["f"]).digest == before


@pytest.mark.slow_except("pathlib.Path('new').read_text()-new", "pathlib.Path('new').exists()-new")
@pytest.mark.parametrize(
    ("expression", "file"),
    [
        ("pathlib.Path('data').read_text()", "data"),
        pytest.param("pd.read_csv('data').columns[0]", "data", marks=pytest.mark.slow),
        ("__import__('mine').A", "mine.py"),
        ("pathlib.Path('new').read_text()", "new"),
        ("pathlib.Path('new').exists()", "new"),
        ("len(list(pathlib.Path().glob('*.csv')))", "new.csv"),
        ("os.getenv('SWEPT')", "unrelated"),
    ],
)
def test_a_row_is_computed_again_after_an_external_input_changed(expression, file, monkeypatch, capsys):
    for name in ("data", "mine.py"):
        Path(name).write_text("A = 1")
    function = cell(f"def f(seed): return {expression}")["f"]
    before = resume(function, 2)
    Path(file).write_text("A = 22")
    monkeypatch.setenv("SWEPT", "1")
    after = resume(function, 2)
    assert list(after["value"]) == [function(1)] * 2 != list(before.get("value", ()))
    [(reason, count)] = after.attrs["recomputed"].items()
    assert (after.attrs["reused"], count) == (0, 2)
    assert reason in capsys.readouterr().err
    assert resume(function, 2).attrs["reused"] == 2


def test_a_row_that_starts_a_process_is_not_reused():
    function = cell("def f(seed): return subprocess.call([sys.executable, '-S', '-c', ''])")["f"]
    resume(function)
    assert resume(function).attrs["reused"] == 0


@pytest.mark.slow_except("body1")
@pytest.mark.parametrize(
    "body",
    [
        "with gs.simulate(Echo, 2) as c: return c.ask_sync('n1', 'get')",
        "with tempfile.TemporaryDirectory() as d: p = pathlib.Path(d, 'a'); p.touch(); return 1 + len(p.read_text())",
        pytest.param("with gs.launch(Echo, 1) as c: return c.ask_sync('n1', 'get')", marks=pytest.mark.slow),
        pytest.param("with gs.simulate(3) as c: return 1", marks=pytest.mark.slow),
        pytest.param(
            "return int(bool(gs.explore(Echo, 1, ask={'n1': ['a']}, always=lambda n: n is not None)))",
            marks=pytest.mark.slow,
        ),
    ],
)
def test_clusters_and_temporary_files_are_not_inputs(body):
    function = cell(f"class Echo:\n    def on_request(self, request): return 1\ndef f(seed):\n    {body}")["f"]
    assert list(resume(function)["value"]) == [1]
    assert {name.partition(":")[0] for name in json.loads(Path("rows.jsonl").read_text())["inputs"]} == {"package"}
    assert gs.rerun(function, resume(function).loc[0]) == function(1)
    assert resume(function).attrs["reused"] == 1


MUTATING = """
import functools
SEEN = []
class Counter:
    pass
@functools.cache
def cached():
    return []
def f(seed, given, default=[]):
    Counter.added = getattr(Counter, "added", 0) + 1
    lists = [SEEN, given, default, cached()]
    for each in lists:
        each.append(seed)
    return [Counter.added, *map(len, lists)]
"""


@pytest.mark.slow_for("text0", "from mine import f")
@pytest.mark.parametrize("text", [MUTATING, "from mine import f", "import mine\nf = lambda **given: mine.f(**given)"])
def test_every_row_starts_from_the_same_state(text):
    Path("mine.py").write_text(MUTATING)
    assert list(resume(cell(text)["f"], 4, given=[[]])["value"]) == [[1] * 5] * 4


def test_rerun_starts_from_that_state_and_leaves_it():
    function = cell(MUTATING)["f"]
    row = resume(function, given=[[]]).loc[0]
    assert gs.rerun(function, row) == gs.rerun(function, row) == function(1, []) == [1] * 5


@pytest.mark.parametrize(
    "change", ["mine.configure()", "mine.TABLE['a'] = 2", "mine.GRAPH.add_edge(7, 8)", "mine.OPTIONS.n = 5"]
)
@pytest.mark.parametrize("function", ["mine.f", "lambda seed: mine.f(seed)"])
@pytest.mark.slow
def test_rows_follow_changes_to_a_module(change, function):
    Path("mine.py").write_text(
        "import argparse, networkx\nRATE = int('1')\nTABLE = dict(a=1)\nGRAPH = networkx.path_graph(2)\n"
        "OPTIONS = argparse.Namespace(n=1)\ndef configure():\n    global RATE\n    RATE = 2\n"
        "def f(seed):\n    return RATE + TABLE['a'] + len(GRAPH) + OPTIONS.n\n"
    )
    swept = cell(f"import mine\nf = {function}")["f"]
    assert list(resume(swept)["value"]) == [5]
    cell(f"import mine\n{change}")
    assert list(resume(swept)["value"]) == [swept(1)] != [5]


def test_settings_share_global_variables_with_the_function_and_imported_generators_are_seeded():
    variables = cell(
        "from random import random\nfrom numpy.random import rand\nRATE = 0\ndef read(): return RATE\n"
        "def f(seed, reader):\n    global RATE\n    RATE = seed\n    return dict(rate=reader(), a=random(), b=rand())"
    )
    table = resume(variables["f"], 3, reader=variables["read"])
    assert list(table["rate"]) == [1, 2, 3]
    assert table["a"].nunique() == table["b"].nunique() == 3


LITERALS = [(1, 2), {1: (2,)}, np.array([[3, 4]], "int8"), "<b>", b"a", {5}, [(6,)], 1j]
OBJECTS = [nx.path_graph(4), nx.star_graph(3), pd.DataFrame({"a": [1]}), pd.DataFrame({"a": [2]}), range(3)]
DESCRIBE = "async def f(seed, x): return repr(getattr(x, 'edges', x))"


@pytest.mark.slow
def test_sweep_and_rerun_pass_the_original_values(monkeypatch):
    function, values = cell(DESCRIBE)["f"], LITERALS + OBJECTS
    expected = [asyncio.run(function(1, value)) for value in values]
    table = resume(function, x=values)
    assert list(table["value"]) == [gs.rerun(function, token) for token in table["token"]] == expected
    assert resume(function, x=values).attrs["reused"] == len(values)

    async def in_notebook():
        return [await gs.rerun(function, token) for token in table["token"][: len(LITERALS)]]

    monkeypatch.setattr(settings, "_kept", {})  # as in another process
    assert asyncio.run(in_notebook()) == expected[: len(LITERALS)]
    with pytest.raises(BadRequest):
        gs.rerun(function, table.iloc[-1])


@pytest.mark.slow
def test_dask_takes_the_same_values_and_checks_its_own_files():
    import distributed

    function, values = cell(DESCRIBE + " + open('data').read()")["f"], LITERALS + OBJECTS
    with local_cluster(1) as cluster, distributed.Client(cluster) as client:
        for text, reused in (("a", 0), ("a", len(values)), ("b", 0)):
            Path("data").write_text(text)
            table = resume(function, x=values, client=client)
            assert list(table["value"]) == [repr(getattr(x, "edges", x)) + text for x in values]
            assert table.attrs["reused"] == reused


@pytest.mark.parametrize(
    ("result", "columns"),
    [
        ("collections.namedtuple('R', 'a b')(1, 2)", {"a": 1, "b": 2}),
        ("dataclasses.make_dataclass('R', 'ab')(1, [2])", {"a": 1, "b": [2]}),
        ("pd.Series({'a': 1, 'b': pd.NA})", {"a": 1, "b": None}),
        ("pd.Series([1, 2])", {"value": [1, 2]}),
        ("pd.DataFrame({'a': [1, 2], 'b': [3, 4]}).set_index('a')", {"a": [1, 2], "b": [3, 4]}),
        ("np.array([(1, 2)], [('a', int), ('b', int)])", {"a": [1], "b": [2]}),
    ],
)
def test_named_results_become_columns(result, columns):
    assert to_json_row(cell(f"R = {result}")["R"]) == columns


@pytest.mark.parametrize(
    "grid",
    [{"a": range(10**30)}, {"a": np.broadcast_to(0, 10**12)}, {"seeds": range(10**12)}, {"seeds": "9" * 30}],
)
def test_an_oversized_grid_is_refused_before_it_is_built(grid):
    with pytest.raises((BadRequest, ConfigError), match="10,000,000"):
        gs.sweep(lambda seed, a=0: a, **grid)


@pytest.mark.slow
def test_rows_follow_a_file_that_a_compiled_library_reads(tmp_path):
    def total(seed, path):
        import pyarrow.csv

        return pyarrow.csv.read_csv(path)["x"][0].as_py()

    for value in (1, 2):
        (data := tmp_path / "data.csv").write_text(f"x\n{value}\n")
        assert gs.sweep(total, path=str(data), seeds=1, file=tmp_path / "rows.jsonl").value[0] == value


@pytest.mark.slow
def test_rows_follow_the_write_ahead_log_of_a_database(tmp_path):
    def version(seed, uri):
        return sqlite3.connect(uri, uri=True).execute("pragma user_version").fetchone()[0]

    uri = (tmp_path / "my data.db").as_uri()
    with contextlib.closing(sqlite3.connect(uri, uri=True)) as writer:
        writer.execute("pragma journal_mode=wal")
        for value in (1, 2):
            writer.execute(f"pragma user_version={value}")
            assert gs.sweep(version, uri=uri, seeds=1, file=tmp_path / "rows.jsonl").value[0] == value


def with_pandas(seed):
    with gs.simulate(1, seed=seed, db={"shards": 1}):
        table = pd.DataFrame({"name": ["a", "b", "a"], "x": np.random.default_rng(seed).random(3)})
    return len(table.merge(table, on="name").groupby("name").mean()) + len(nx.path_graph(3))


def with_pyarrow_after_pandas(seed):
    size = pd.Series([seed]).size
    import pyarrow

    return len(pyarrow.array([size]))


def with_zmq(seed):
    return len(__import__("zmq").zmq_version_info())


@pytest.mark.parametrize(
    ("function", "reader"),
    [
        (with_zmq, "zmq"),
        pytest.param(with_pandas, "", marks=pytest.mark.slow),
        pytest.param(with_pyarrow_after_pandas, "pyarrow", marks=pytest.mark.slow),
    ],
)
def test_a_row_that_used_a_compiled_package_is_reused_only_with_declared_inputs(tmp_path, function, reader):
    _, again, declared = (
        gs.sweep(function, seeds=1, file=tmp_path / "rows.jsonl", **options) for options in ({}, {}, {"inputs": []})
    )
    assert [reason.split()[0] for reason in again.attrs["recomputed"]] == reader.split()
    assert declared.attrs["reused"] == 1


@pytest.mark.parametrize("has_metadata", [True, pytest.param(False, marks=pytest.mark.slow)])
def test_rows_follow_the_upgrade_of_a_package(tmp_path, monkeypatch, has_metadata):
    (packages := tmp_path / "site-packages").mkdir()
    monkeypatch.syspath_prepend(packages)
    found = []
    for version in (1, 1, 22):
        (packages / "queueing.py").write_text(f"WAIT = {version}\n")
        if has_metadata:
            (about := packages / "queue_models.dist-info").mkdir(exist_ok=True)
            (about / "METADATA").write_text(f"Name: queue-models\nVersion: {version}\n")
            (about / "RECORD").write_text("queueing.py,,\n")
        table = gs.sweep(lambda seed: __import__("queueing").WAIT, seeds=1, file=tmp_path / "rows.jsonl")
        found.append((table.value[0], list(table.attrs["recomputed"])))
    assert found == [(1, []), (1, []), (22, ["the package queueing has changed"])]


def test_each_edit_of_gostore_makes_another_release(tmp_path, monkeypatch):
    results_file.present_version()  # The commit stays the same.
    monkeypatch.setattr(gs, "__file__", str(tmp_path / "__init__.py"))
    releases = []
    for periods in (5, 15, 5):
        (tmp_path / "settings.py").write_text(f"PERIODS = {periods}")
        releases.append(results_file.release_of(Plan(with_zmq, {}, [1]).version))
    assert releases[0] == releases[2] != releases[1]


def test_warnings_that_differ_in_numbers_are_counted_together():
    rows = [{"warnings": [["UserWarning", f"waited {seconds} s"] for seconds in (row, 0.25)]} for row in range(6)]
    with pytest.warns(UserWarning, match="in 6 of 6 rows, with varying numbers: waited 0 s") as caught:
        repeat_warnings(rows)
    assert len(caught) == 1


def test_a_row_whose_task_group_failed_with_an_os_error_is_computed_again(tmp_path):
    async def measure(seed):
        async def write():
            raise OSError("the disk is full")

        async with asyncio.TaskGroup() as group:
            group.create_task(write())

    for _ in range(2):
        table = gs.sweep(measure, seeds=1, jobs=1, file=tmp_path / "rows.jsonl")
    assert table.error[0].startswith("OSError: the disk is full")
    assert "of write" in table.error[0]
    assert table.attrs["recomputed"] == {"the cause of their OSError may be gone": 1}
