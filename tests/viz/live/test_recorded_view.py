"""What a notebook stores of its views, and what becomes of a view whose cell runs again."""

import base64
import gc
import re
import sys
import threading
from xml.etree import ElementTree

import nbformat
import networkx as nx
import pytest
from IPython.core.interactiveshell import InteractiveShell
from nbclient import NotebookClient

import gostore as gs
from gostore.clusters import last_looks
from gostore.viz.live.control import refresher, simulated_moments
from gostore.viz.live.recorded_view import LATER

WIDGET = "application/vnd.jupyter.widget-view+json"
FOLLOW = "view = cluster.view(); view.follow('bob')\n"


class Notebook:
    """Runs cells, and keeps their outputs. Like nbconvert, it ignores the updates that other threads send.

    It also leaves out the outputs of ipywidgets' own widgets.
    """

    def __init__(self, shell):
        self.shell = shell
        self._outputs = {}
        shell.display_pub.publish = self._publish

    def _publish(self, data, transient=None, **_):
        if threading.current_thread() is threading.main_thread() and (transient or WIDGET not in data):
            key = (transient or {}).get("display_id") or object()
            if set(data) == {"image/svg+xml"}:  # The copy for an export counts as a part of the output before it.
                self._outputs[key.removesuffix("-copy")] |= data
            else:
                self._outputs[key] = data

    @property
    def outputs(self):
        return list(self._outputs.values())

    def run(self, *cells):
        for source in cells:
            self.shell.run_cell(source, store_history=True, cell_id=source).raise_error()


class Counter:
    def on_start(self):
        self.count = 7001

    def on_request(self, request):
        self.count += 1
        return True


def words(svg):
    return " ".join(ElementTree.fromstring(svg).itertext())


def images(output):
    return [base64.b64decode(one).decode() for one in re.findall(r'base64,([^"]+)', output["text/html"])]


def parts(output):
    """The words of an output's moment, and those of its later film."""
    assert images(output)[0] in output["image/svg+xml"], "HTML and PDF get the same picture"
    moment, _, later = words(images(output)[0]).partition(LATER)
    return moment.strip(), later


def write(value):
    return f"cluster.db.set_sync('bank', 'bob', {value});\n"


def open_account(cluster):
    cluster.db.create_container_sync("bank")
    cluster.db.set_sync("bank", "bob", 7001)


def values(view):
    lines = view.picture["table"]["rows"]["database"]["lines"]
    return [value for line in lines if line["kind"] == "value" for value in line["cells"].values()]


@pytest.fixture
def cluster():
    with gs.simulate(3, seed=1, db={"shards": 1}) as cluster:
        open_account(cluster)
        yield cluster


@pytest.fixture
def notebook(cluster, tmp_path, monkeypatch):
    monkeypatch.setitem(sys.modules, "__main__", sys.modules["__main__"])
    monkeypatch.setattr(last_looks, "WAIT_S", 300)
    variables = {"cluster": cluster, "gs": gs, "nx": nx, "Counter": Counter}
    shell = InteractiveShell.instance(ipython_dir=str(tmp_path), user_ns=variables)
    yield Notebook(shell)
    shell.restore_sys_module_state()
    InteractiveShell.clear_instance()


def test_each_output_keeps_its_moment_and_only_the_newest_has_the_later_film(notebook):
    notebook.run(FOLLOW + "view", write(7002))
    moment, later = parts(notebook.outputs[0])
    assert ("7001" in moment, "7002" in moment, "7002" in later) == (True, False, True)
    notebook.run(write(7003) + "view", write(7004), "cluster.stop_sync()")
    first, second = notebook.outputs
    assert parts(first) == (moment, "")
    moment, later = parts(second)
    assert ("7003" in moment, "7004" in moment, "7004" in later) == (True, False, True)
    assert set(first) == set(second) == {"text/plain", "text/html", "image/svg+xml"}
    assert first["text/plain"] == "<ClusterView of 3 nodes>"


def test_a_fault_between_two_outputs_stays_in_the_film_of_the_second(notebook):
    notebook.run(FOLLOW + "view", "cluster.faults.kill_sync('n2')", "cluster.nodes['n2'].restart_sync(); view")
    assert ["n2 was killed" in words(images(output)[-1]) for output in notebook.outputs] == [False, True]


def test_the_last_display_of_a_cell_shows_the_end_of_the_cell(notebook, monkeypatch):
    monkeypatch.setattr(last_looks, "WAIT_S", 0.0)
    monkeypatch.setattr(simulated_moments, "TOKENS_MAX", 0)
    notebook.run(FOLLOW + "display(view)\n" + write(7002) + "display(view)\n" + write(7003))
    (first, _), (second, later) = map(parts, notebook.outputs)
    assert ("7002" in first, "7003" in second, later) == (False, True, "")


def test_a_still_folds_the_film_and_neither_discards_nor_ends_it(notebook):
    notebook.run(FOLLOW + "view", write(7002), "view.still()", "view.follow('eve')")
    assert parts(notebook.outputs[0])[1] == ""
    later = words(images(notebook.outputs[0])[-1])
    assert "7002" in later
    assert "eve" in later


def test_idle_time_and_a_stop_add_no_film(notebook):
    notebook.run("cluster.sleep_sync(10)", FOLLOW + "view", "cluster.sleep_sync(3)", "cluster.stop_sync()")
    assert parts(notebook.outputs[0])[1] == ""


@pytest.mark.parametrize(
    ("opening", "change"),
    [
        ("view = gs.GraphView(nx.path_graph([7001]))", "view.graph = nx.path_graph([7002])"),
        ("names = [7001]; view = cluster.view(lambda _: nx.path_graph(names))", "names = [7002]"),
        ("own = gs.simulate(Counter, 2).start_sync(); view = own.view(label='count')", "own.ask_sync('n1', 'add')"),
    ],
    ids=["graph", "live graph", "protocol"],
)
def test_every_kind_of_view_keeps_its_moment_and_what_precedes_its_closing(notebook, opening, change):
    notebook.run(f"{opening}; view", f"{change}; view.close()")
    moment, later = (part.replace(",", "") for part in parts(notebook.outputs[0]))
    assert ("7001" in moment, "7002" in moment, "7002" in later) == (True, False, True)


@pytest.mark.slow
def test_a_long_run_has_a_short_film_with_its_fault_and_its_end(notebook):
    writes = f"for value in range(7100, 7160): {write('value').strip()} view.step(0.1)"
    fault = "cluster.faults.kill_sync('n2'); view.step(0.1); cluster.nodes['n2'].restart_sync()"
    notebook.run(FOLLOW + "view", f"{writes}\n{fault}\n{writes}\n{write(9000)}")
    _, later = parts(notebook.outputs[0])
    assert "n2 was killed" in later
    assert "9000" in later
    assert images(notebook.outputs[0])[0].count("<animate ") <= 10


def test_recording_does_not_change_a_simulated_run(notebook):
    ends = []
    for view in ("", FOLLOW + "view"):
        notebook.run("cluster = gs.simulate(3, seed=1, db={'shards': 1}).start_sync()")
        own = notebook.shell.user_ns["cluster"]
        open_account(own)
        notebook.run(view, write(7002), "cluster.stop_sync()")
        ends.append((own.sim.now, own.sim.callbacks))
    assert ends[0] == ends[1]


@pytest.mark.slow
def test_an_executed_notebook_shows_the_kill_of_its_last_cell():
    cells = [
        "import gostore as gs\ncluster = await gs.launch(3, db={'shards': 1})\ncluster.view(dock=True)",
        "await cluster.nodes['n2'].kill()",
    ]
    saved = nbformat.v4.new_notebook(cells=list(map(nbformat.v4.new_code_cell, cells)))
    NotebookClient(saved, timeout=300).execute()
    *_, output, copy = saved.cells[0].outputs
    assert ["n2 is down" in part for part in parts(output.data | copy.data)] == [False, True]


# stop()


@pytest.mark.parametrize("create", [gs.simulate, pytest.param(gs.launch, marks=pytest.mark.slow)])
def test_the_last_picture_has_a_write_that_directly_precedes_the_stop(create, monkeypatch):
    monkeypatch.setattr(simulated_moments, "TOKENS_MAX", 0)  # as after a long run
    monkeypatch.setattr(last_looks, "WAIT_S", 300)
    with create(3, db={"shards": 1}) as cluster:
        open_account(cluster)
        cluster.fs.write_sync("/note", "hello")
        view, files = cluster.view(), cluster.view()
        view.follow("bob")
        files.follow("/note")
        cluster.db.set_sync("bank", "bob", 7002)
    view.follow("bob")
    files.follow("/note")
    assert view.picture["story"]["head"] == "The cluster has stopped."
    assert "This is its last state" in view.picture["story"]["more"]
    assert "7002" in values(view)
    assert any(line["kind"] == "request" for line in view.picture["table"]["rows"]["database"]["lines"])
    assert any("held" in line.get("cells", {}).values() for line in files.picture["table"]["rows"]["files"]["lines"])


def test_a_view_that_could_not_look_before_the_stop_does_not_claim_the_last_state(cluster):
    view = cluster.view()
    view.follow("bob")
    cluster.run(cluster.stop())
    view.follow("bob")
    assert "7001" in values(view)
    assert "may have changed since" in view.picture["story"]["more"]


def test_views_look_at_the_same_time_and_a_stuck_one_is_left_behind(monkeypatch):
    monkeypatch.setattr(last_looks, "WAIT_S", 0.05)
    everyone = threading.Barrier(4, timeout=60)
    last_looks.look_together([everyone.wait] * 3)
    everyone.wait()
    assert not everyone.broken


# a cell that runs again, or for long


def view_threads():
    return {thread for thread in threading.enumerate() if thread.name.startswith("gostore-view")}


@pytest.mark.parametrize(
    "cell", ["cluster.view()", "cluster.view('ring')", "view = cluster.view(); view", "own.view()"]
)
def test_a_replaced_view_rests_until_it_is_used(notebook, cluster, cell):
    notebook.run("own = gs.simulate(Counter, 3).start_sync()")
    before = view_threads()
    notebook.run(cell, cell, cell)
    assert len(view_threads() - before) == 2
    old = next(iter(notebook.shell.user_ns["Out"].values()))
    picture = old.picture
    notebook.run("cluster.faults.kill_sync('n2'); own.faults.kill_sync('n2')")
    assert old.picture is picture
    assert old.live
    assert "down" in words(old.svg())
    assert len(view_threads() - before) == 4
    notebook.run("own.stop_sync()")


@pytest.mark.parametrize(
    "holder",
    ["_", "[[_]]", "HBox([_])", "{'a': {'b': _}}", "SimpleNamespace(view=_)", "(lambda view: lambda: view)(_)"],
)
def test_a_replaced_view_that_the_program_holds_goes_on(notebook, holder):
    notebook.run("from ipywidgets import HBox; from types import SimpleNamespace")
    notebook.run("cluster.view()", f"kept = {holder}", "cluster.view()", "cluster.faults.kill_sync('n2')")
    old = next(iter(notebook.shell.user_ns["Out"].values()))
    assert "n2 is down" in old.picture["story"]["head"]


def test_a_suspended_view_ends_with_its_cluster(notebook):
    before = view_threads()
    notebook.run("cluster.view()", "cluster.view()", "cluster.stop_sync()")
    for thread in view_threads() - before:
        thread.join(60)
    old = notebook.shell.user_ns["Out"][1]
    assert old.picture["status"] == "stopped"
    assert old._controller.refresher.cells._end not in notebook.shell.events.callbacks["post_run_cell"]


def test_a_view_goes_on_while_another_output_or_a_page_shows_it(notebook):
    before = view_threads()
    once = "if 'done' not in globals(): done = display(Out[1])"
    notebook.run("cluster.view()", once, "cluster.view()")
    assert len(view_threads() - before) == 4
    notebook.run(once)
    assert len(view_threads() - before) == 2
    for seen, threads in ((True, 4), (False, 2)):
        notebook.shell.user_ns["Out"][1].receive({"type": "sight", "view": "page", "seen": seen})
        assert len(view_threads() - before) == threads


def test_a_view_counts_as_seen_for_as_long_as_the_cell_that_opened_it_runs(notebook, monkeypatch):
    monkeypatch.setattr(refresher, "SIGHT_S", 0.0)
    notebook.run("view = cluster.view(); assert view.seen")
    assert not notebook.shell.user_ns["view"].seen


def test_a_graph_out_of_sight_records_each_cell_and_updates_during_a_long_one(notebook, monkeypatch):
    notebook.run("names = [7001]; view = cluster.view(lambda _: nx.path_graph(names)); view")
    notebook.shell.user_ns["view"].receive({"type": "sight", "view": "page", "seen": False})
    monkeypatch.setattr(refresher, "LONG_CELL_S", 600.0)
    notebook.run("names = [7002]; assert not view.seen")
    assert "7002" in parts(notebook.outputs[0])[1]
    monkeypatch.setattr(refresher, "LONG_CELL_S", -1.0)
    notebook.run("assert view.seen")


# cells within a cell


@pytest.mark.parametrize(
    "cell",
    [
        "%run $folder/nothing.ipy\ndisplay(view)\n",
        "display(view)\n%run $folder/nothing.ipy\n",
        "%run $folder/display.ipy\n",
        "display(view)\nget_ipython().run_cell('pass', cell_id='inner')\n",
    ],
)
def test_a_cell_that_runs_other_cells_keeps_the_moment_of_its_own_end(notebook, tmp_path, cell):
    (tmp_path / "nothing.ipy").write_text("names = []")
    (tmp_path / "display.ipy").write_text("display(view)")
    notebook.run(f"folder = {tmp_path.as_posix()!r}\n{FOLLOW}", cell + write(7002), write(7003))
    moment, later = parts(notebook.outputs[0])
    assert ("7002" in moment, "7003" in moment, "7003" in later) == (True, False, True)


# views within other widgets


@pytest.mark.parametrize(
    "cell",
    [
        "display(HBox([view, graph]))",
        "display(Tab([VBox([Label(), view]), graph, view]))",
        "box = HBox([view]); display(box); box.children += (graph,)",
    ],
)
def test_views_in_a_container_keep_their_moments_in_outputs_that_nbval_ignores(notebook, cell):
    notebook.run("from ipywidgets import *", FOLLOW + "graph = gs.GraphView(nx.path_graph(['ann']))")
    notebook.run(f"{cell}\n{write(7002)}", write(7003))
    (moment, later), (graph, _) = map(parts, notebook.outputs)
    assert ("7002" in moment, "7003" in moment, "7003" in later, "ann" in graph) == (True, False, True, True)
    for content in (content for output in notebook.outputs for content in output.values()):
        assert re.sub(r"(?s)<!--gostore-volatile-->.*?<!--/gostore-volatile-->", "", content) == ""


def test_a_container_keeps_its_own_output(notebook):
    notebook.run("from ipywidgets import *; box = HBox([Label()]); gs.GraphView(nx.Graph());")
    box = notebook.shell.user_ns["box"]
    assert notebook.shell.display_formatter.format(box)[0] == box._repr_mimebundle_()
    assert notebook.outputs == []


def test_a_view_that_an_output_widget_has_captured_leaves_its_picture_in_the_cell(notebook):
    notebook.run("from ipywidgets import Output; out = Output()", FOLLOW)
    notebook.run(f"out.msg_id = 'as in a kernel'; display(view); out.msg_id = ''\n{write(7002)}")
    _, stand_in = notebook.outputs
    assert "7002" in parts(stand_in)[0]
    assert "text/plain" not in stand_in


# views that only give a picture


@pytest.mark.parametrize(
    "cell",
    [
        "cluster.view().still()",
        "cluster.view('ring').still()",
        "own.view().svg()",
        "own.ask_sync('n1', 'add'); own.view().film()",
        "def draw():\n    view = cluster.view()\n    view.follow('bob')\n    return view.still()\ndraw()",
    ],
)
def test_a_view_that_was_made_for_a_picture_leaves_no_thread(notebook, cell):
    notebook.run("own = gs.simulate(Counter, 3).start_sync()")
    before = view_threads()
    notebook.run(cell)
    assert view_threads() <= before
    notebook.run("own.stop_sync()")


IN_A_MODULE = "eval('lambda view: lambda: view.picture', {})(view)"


@pytest.mark.parametrize("holder", ["view", "[view]", "(lambda view: lambda: view)(view)", "[view.svg]", IN_A_MODULE])
def test_a_view_that_has_given_a_picture_goes_on_until_the_program_drops_it(notebook, holder):
    before = view_threads()
    notebook.run(f"{FOLLOW}view.still(); kept = {holder}; del view")
    assert len(view_threads() - before) == 2
    notebook.run("del kept")
    assert view_threads() <= before


def test_an_observer_keeps_a_view_running_after_its_picture(notebook):
    watch = "view = cluster.view('gossip'); view.observe(lambda change: sizes.append(len(change['new'])), 'graph')"
    notebook.run("sizes = []", f"{watch}; view.svg(); del view")
    notebook.run("cluster.add_node_sync(); cluster.wait_settled_sync()")
    assert 4 in notebook.shell.user_ns["sizes"]


def test_a_cell_that_runs_again_replaces_its_observed_view(notebook):
    before = view_threads()
    notebook.run(*["view = cluster.view('gossip'); view.observe(id, 'graph'); view"] * 3)
    assert len(view_threads() - before) == 2


def test_a_loop_of_stills_ends_its_earlier_views_but_none_that_a_function_has(cluster):
    gc.unfreeze()  # The suite hides its older objects from the collector.
    before = view_threads()
    local, enclosed, draw = cluster.view(), cluster.view(), cluster.view().still
    for take in (local.still, lambda: enclosed.still(), draw):  # noqa: PLW0108
        take()
    for _ in range(3):
        cluster.view().still()
    assert len(view_threads() - before) == 2 * len([local, enclosed, draw, "the latest"])
    cluster.faults.kill_sync("n2")
    assert "1 down" in repr(draw())


# VS Code


def test_in_vs_code_an_earlier_output_becomes_its_stored_picture(notebook, monkeypatch):
    monkeypatch.setenv("VSCODE_PID", "1")
    notebook.run(FOLLOW + "view", write(7002) + "view")
    assert [WIDGET in output for output in notebook.outputs] == [False, True]
    assert "7002" not in parts(notebook.outputs[0])[0]
    assert "7002" in words(notebook.outputs[1]["image/svg+xml"])


@pytest.mark.parametrize(
    ("widget", "content"), [("own.space_time()", "<img"), ("gs.predict('Who wins?', ['n1', 'n2'])", "Who wins?")]
)
def test_in_vs_code_every_widget_leaves_its_picture(notebook, monkeypatch, widget, content):
    monkeypatch.setenv("VSCODE_PID", "1")
    notebook.run("own = gs.simulate(Counter, 2).start_sync(); own.ask_sync('n1', 'add');", widget, "own.stop_sync()")
    (output,) = notebook.outputs
    assert WIDGET in output
    assert content in output["text/html"]


def test_without_jupyter_the_debugger_button_opens_no_widget_which_marimo_would_refuse(monkeypatch):
    with gs.simulate(Counter, 2) as own:
        view, sent = own.view(), []
        own.ask_sync("n1", "add")
        monkeypatch.setattr(view, "send", sent.append)
        monkeypatch.setattr("ipywidgets.Widget._widget_construction_callback", lambda _: pytest.fail("a new widget"))
        view.receive({"type": "debug", "time_s": None})
    assert any("showPage(" in message.get("html", "") for message in sent), sent
