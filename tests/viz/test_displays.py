"""Every object that displays itself in a notebook passes nbval, and keeps its user's text away from MathJax."""

import ast
from pathlib import Path

import nbformat
import pytest

import gostore as gs
from docs.pictures.notebooks import store_outputs
from gostore.common.notebook_markup import without_formulas
from tests.support.kernel_sockets import run_nbval

SETUP = """
import networkx as nx
import gostore as gs
from gostore.check import History
from gostore.experiments.lessons import find
from gostore.experiments.replay import Token
from gostore.experiments.simulation import run_seed
from gostore.faults import Step

class Bank:
    balance = 100

    def on_request(self, request):
        self.balance -= 10
        self.me.send(self.me.peers[0], "US$ 5 to $6")
        return self.balance

    def on_message(self, sender, message):
        self.last = message

def is_kept(nodes):
    if nodes["n1"].balance != 100:
        return f"the bank holds ${nodes['n1'].balance} instead of $100"

class Turn:
    def on_request(self, request):
        return True

def double(seed):
    return 2 * seed

async def store(fs, files, budget):
    await fs.write("/$1 or $2", b"")

async def report(fs):
    return {}

async def salvage(fs, path):
    return []

async def overdraw(cluster):
    raise AssertionError("the bank holds $90 instead of $100")

found = gs.explore(Bank, 2, ask={"n1": ["pay"]}, always=is_kept, limit_s=200)
cluster = await gs.simulate(Bank, 2, seed=1)
await cluster.ask("n1", "pay")
simulated = await gs.simulate(2, seed=1, db={"shards": 1})
lesson = find([Step(1.0, 5.5, "partition", {"group": ["n1"]})], replication="primary_backup", say=len)
skew = History("transactions")
ada, bea = skew.invoke("Ada", "txn"), skew.invoke("Bea", "txn")
skew.ok(ada, {"reads": [["y", 1]], "writes": [["x", 2]]})
skew.ok(bea, {"reads": [["x", 1]], "writes": [["y", 2]]})
real = await gs.launch(Bank, 2)
await real.watch("message")
await real.ask("n1", "pay")
"""

DISPLAYS = {
    "Cluster": "display(cluster, real)",
    "ClusterView": "view = cluster.view()\ndisplay(view, real.view())\nview.step(1)",
    "Still": "view.still()",
    "FilmPlayer": "film = view.film()\ndisplay(film)\nfilm.caption('$1 or $2')",
    "Recording": "simulated.events.play()",
    "GraphView": "graph = gs.GraphView(nx.path_graph(3))\ndisplay(graph)\ngraph.graph = nx.path_graph(4)",
    "HashRing": "gs.HashRing({'$1': 1, '$2': 2}, 2, 4)",
    "SpaceTime": "display(cluster.space_time(), real.space_time())",
    "MessageDiagram": "cluster.message_diagram()",
    "Demonstration": "gs.demo(gs.algorithms.ChangRoberts)",
    "Rules": "gs.rules(gs.algorithms.ChangRoberts)",
    "Run": "gs.run(gs.algorithms.Echo, nx.path_graph(['$1', '$2']), seed=1)",
    "Debugger": "cluster.space_time().debugger()",
    "Steps": "cluster.events.play()",
    "Exploration": "found",
    "CounterexampleReplay": "found.replay()",
    "StoreSearchResult": "gs.search_faults(2, overdraw, db={'shards': 1}, seeds=1)",
    "TurningPoint": "found.turning_point()",
    "Witness": "gs.explore(Bank, 2, ask={'n1': ['pay']}, sometimes=lambda n: n['n1'].balance < 100).witness",
    "RecordingReplay": "gs.replay(await cluster.recording(), Bank)",
    "Player": "gs.play(Bank, 2, ask={'n1': ['pay']})",
    "Situations SituationTable": "found.coverage()",
    "Prediction": "gs.predict('$1 or $2?', ['$1', '$2'], lambda: 1)",
    "Practice Feedback": "drawn = gs.lab.practice(kind='history', seed=1)\ndisplay(drawn, drawn.solution(1))",
    "Bars": "gs.lab.bars([('Ann', 'write', 1, 1, 9)])",
    "HistoryDiagram": "gs.check(skew).diagram()",
    "Mistake": "lesson.stale_read_diagram()",
    "Moment": "gs.replay(str(Token.of(run_seed(1, seconds=0.5, faults='none'), drawn=True))).at(50)",
    "Classroom": "room = gs.classroom()\ndisplay(room)\nroom.stop_sync()",
    "NotebookGrade Table": "gs.lab('07').grade(Turn, seeds=1)",
    "GradeWatcher": "gs.lab('07').watch(Turn)",
    "ServiceRun": "gs.lab('23').show(store, 'critical_files_survive')",
    "NotebookAxes": "cluster.plot()",
    "NotebookFigure": "cluster.plot().figure",
    "StatusLine": "table = gs.sweep(double, seeds=2, jobs=1)",
}
"""A cell for each class that displays itself."""

BASES = {"FallbackWidget", "PictureView", "RecordedView", "DebuggerWidget"}
INVISIBLE = {"_PrintedResult", "DebuggerPage"}
DISPLAY_METHODS = {"_repr_html_", "_repr_png_", "_repr_svg_", "_repr_mimebundle_", "_ipython_display_"}


def source_classes():
    for file in Path(gs.__file__).parent.rglob("*.py"):
        text = file.read_text(encoding="utf-8")
        if "_repr_" in text or "display" in text or "Widget" in text or "Debugger" in text:
            yield from (node for node in ast.walk(ast.parse(text)) if isinstance(node, ast.ClassDef))


def methods_of(cls):
    return {node.name: node for node in cls.body if isinstance(node, ast.FunctionDef)}


@pytest.mark.slow
def test_every_class_that_displays_itself_has_a_cell_and_protects_its_text():
    covered = BASES | INVISIBLE | {name for names in DISPLAYS for name in names.split()}
    missing = []
    for cls in source_classes():
        methods = methods_of(cls)
        is_widget = any(ast.unparse(base) in {*BASES, "Debugger", "FilmPlayer"} for base in cls.bases)
        if (is_widget or DISPLAY_METHODS & methods.keys()) and cls.name not in covered:
            missing.append(cls.name)
        if "_repr_html_" in methods:
            assert "html_output" in map(ast.unparse, methods["_repr_html_"].decorator_list), cls.name
    assert missing == []


@pytest.mark.parametrize("text", ["$1 and $2", r"\(a\)", r"\[a\]", r"\begin{x}"])
def test_text_that_looks_like_a_formula_is_hidden_from_mathjax(text):
    assert "mathjax_ignore" in without_formulas(f"<p>{text}</p>")


@pytest.mark.slow
@pytest.mark.processes
def test_a_notebook_with_every_display_passes_plain_nbval(tmp_path):
    cells = [SETUP, *DISPLAYS.values(), "await real.stop()"]
    path = tmp_path / "displays.ipynb"
    nbformat.write(nbformat.v4.new_notebook(cells=list(map(nbformat.v4.new_code_cell, cells))), path)
    store_outputs(path)
    book = nbformat.read(path, as_version=4)
    for output in (output for cell in book.cells for output in cell.outputs):
        html = output.get("data", {}).get("text/html", "")
        assert "$" not in html.partition("mathjax_ignore")[0]
    # JupyterLab saves the empty output of a progress line.
    erased = {"text/html": "", "text/plain": "<IPython.core.display.HTML object>"}
    book.cells[-2].outputs.append(nbformat.v4.new_output("display_data", erased))
    nbformat.write(book, path)
    result = run_nbval(path)
    assert result.returncode == 0, result.stdout[-6_000:]
