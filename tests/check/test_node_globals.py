"""A property that reads a variable of which only the nodes change their copies has tested nothing, in every engine."""

import asyncio
import functools
import io
import logging
import pprint
import re
import subprocess
import sys
from fractions import Fraction

import networkx as nx
import numpy as np
import pytest

import gostore as gs
from gostore.common.errors import ConfigError
from gostore.experiments.sweeps.worker import compute

inside = []
entries = 0
doubles = []
LIMITS = {"holders": 1, "requests": 0}
KEY = "holders"
NESTED = {"door": {"holders": 1, "requests": 0}}
PEERS = ["n1", "n2"]
stats = {}
owners = {}
log = logging.getLogger(__name__)


class Monitor:
    def __init__(self):
        self.count = 0

    def enter(self):
        self.count += 1

    def is_calm(self, nodes):
        return self.count <= 1

    __call__ = is_calm


monitor = Monitor()
grid = np.zeros((2, 2))
transcript = io.StringIO()
tree = nx.Graph()


class Door:
    """Admits everyone, and records that outside its object."""

    visitors = set()  # noqa: RUF012

    async def on_request(self, request):
        global entries  # noqa: PLW0603
        entries += 1
        monitor.enter()
        grid[1, 1] += 1
        transcript.write("entered")
        tree.add_edge("door", self.me.name)
        self.visitors.add(self.me.name)
        inside.append(self.me.name)
        await self.me.sleep(0.1)
        inside.remove(self.me.name)
        return True


def reads_a_list(nodes):
    return len(inside) <= 1


def reads_a_number(nodes):
    return entries <= 1


def reads_an_object(nodes):
    return monitor.count <= 1


def reads_a_class_attribute(nodes):
    return len(Door.visitors) <= 1


def takes_an_item(nodes):
    return inside.pop() if inside else None


def empties_a_list(nodes):
    found = inside[:]
    del inside[:]
    return found


def compares_a_text(nodes):
    text = f"{entries} entries"
    return text != "2 entries"


def loops_over_classes(nodes):
    return all(len(cls.visitors) <= 1 for cls in (Door,))


def renames_a_class(nodes):
    door = Door
    return len(door.visitors) <= 1


def visitors_of(cls):
    return cls.visitors


CLASSES = [Door]
INDIRECT = [
    loops_over_classes,
    renames_a_class,
    lambda nodes: len(visitors_of(Door)) <= 1,
    lambda nodes: len(getattr(Door, "visitors")) <= 1,  # noqa: B009
    lambda nodes: all(len(cls.visitors) <= 1 for cls in CLASSES),
    lambda nodes, *, cls=Door: len(cls.visitors) <= 1,
    functools.partial(lambda cls, nodes: len(cls.visitors) <= 1, Door),
]
UNSEEN = {
    takes_an_item: "inside",
    empties_a_list: "inside",
    compares_a_text: "entries",
    monitor.is_calm: "monitor",
    monitor: "monitor",
    lambda nodes: bool(grid.sum() <= 1): "grid",
    lambda nodes: not transcript.getvalue(): "transcript",
    lambda nodes: not nx.cycle_basis(tree): "tree",
    reads_a_list: "inside",
    reads_a_number: "entries",
    reads_an_object: "monitor",
    reads_a_class_attribute: "Door.visitors",
}
ASK = {"n1": ["enter"], "n2": ["enter"]}
ENGINES = {
    "explore": gs.explore,
    "without simulations": lambda spec: gs.explore(spec, simulations=0),
    "find_bugs": lambda spec: gs.find_bugs(spec, runs=5, jobs=1),
    "search_faults": lambda spec: gs.search_faults(spec, seeds=1),
}


@pytest.mark.parametrize("engine", ENGINES)
@pytest.mark.parametrize("invariant", UNSEEN)
def test_a_search_is_inconclusive_and_names_the_variable(engine, invariant):
    found = ENGINES[engine](gs.Specification(Door, 2, ask=ASK, always=invariant))
    assert found.outcome == "inconclusive"
    assert f"the test reads {UNSEEN[invariant]}, but" in found.reason


@pytest.mark.parametrize("invariant", INDIRECT)
def test_a_class_attribute_counts_under_any_name_of_its_class(invariant):
    assert "reads Door.visitors, but" in gs.explore(Door, 2, ask=ASK, always=invariant).reason


def test_a_class_may_select_the_nodes_whose_own_attribute_is_read():
    def most_visitors(nodes, cls):
        return max(len(node.visitors) for node in nodes.values() if isinstance(node, cls))

    assert gs.explore(Door, 2, ask=ASK, always=lambda nodes: most_visitors(nodes, Door) <= 1)


def test_a_class_also_selects_the_copies_that_a_search_loads_later():
    def has_no_visitors(nodes):
        return not any(node.visitors for node in nodes.values() if isinstance(node, Door))

    assert gs.explore(Door, 2, ask=ASK, always=has_no_visitors, simulations=0).outcome == "violated"


@pytest.mark.parametrize("field", ["eventually", "sometimes"])
def test_a_goal_that_cannot_see_the_nodes_changes_blames_no_program(field):
    found = gs.explore(Door, 2, ask=ASK, **{field: lambda nodes: entries == 2})
    assert (found.outcome, "reads entries" in found.reason) == ("inconclusive", True)


def test_a_check_of_replies_counts_too():
    found = gs.explore(Door, 2, ask=ASK, check=gs.check.replied(lambda history: entries <= 1))
    assert "reads entries" in found.reason


@pytest.mark.parametrize("invariant", UNSEEN)
def test_always_raises(invariant):
    with gs.simulate(Door, 2) as cluster:
        cluster.always(invariant)
        with pytest.raises(ConfigError, match=f"reads {UNSEEN[invariant]}"):
            cluster.ask_sync("n1", "enter")


@pytest.mark.parametrize("invariant", [reads_a_number, reads_an_object, reads_a_class_attribute])
def test_a_check_of_the_present_state_is_inconclusive(invariant):
    with gs.simulate(Door, 2) as cluster:
        cluster.ask_sync("n1", "enter")
        assert f"reads {UNSEEN[invariant]}" in gs.check(cluster, invariant).reason


@pytest.mark.parametrize("engine", [gs.simulate, pytest.param(gs.launch, marks=pytest.mark.processes)])
def test_a_wait_for_such_a_variable_is_inconclusive(engine):
    with engine(Door, 1) as cluster:
        cluster.ask_sync("n1", "enter")
        assert "reads entries" in cluster.eventually_sync(reads_a_number).reason
        assert "reads Door.visitors" in cluster.eventually_sync(reads_a_class_attribute).reason
        with pytest.raises(gs.Timeout, match="reads entries"):
            cluster.eventually_sync(lambda nodes: entries == 1, within_s=0.1)


@pytest.mark.processes
def test_a_wait_on_real_processes_may_read_constants():
    with gs.launch(Guarded, 1) as cluster:
        cluster.ask_sync("n1", "enter")
        assert cluster.eventually_sync(reads_constants)


def test_a_change_in_one_rare_branch_of_a_search_counts():
    class Receiver:
        count = 0

        def on_request(self, request):
            self.me.send("n2", "hello")
            return True

        def on_message(self, sender, message):
            if self.count == 1:
                doubles.append(message)
            self.count = min(self.count + 1, 2)

    found = gs.explore(Receiver, 2, ask={"n1": ["go"]}, always=lambda nodes: not doubles, simulations=0)
    assert "reads doubles" in found.reason


class Reporter:
    def __init__(self, me, report):
        self.report = report

    def on_request(self, request):
        self.report(1) if callable(self.report) else self.report.append(1)
        return True


def report_double(value):
    doubles.append(value)


@pytest.mark.parametrize("engine", ENGINES)
@pytest.mark.parametrize("report", [doubles, doubles.append, report_double])
def test_a_parameter_of_a_role_is_copied_like_a_global_variable(engine, report):
    spec = gs.Specification(gs.role(Reporter, report=report), 2, ask=ASK, always=lambda nodes: not doubles)
    assert "never sees the nodes' changes" in ENGINES[engine](spec).reason


def test_a_parameter_with_content_is_an_initial_value_that_a_property_may_read():
    def begins_alike(nodes):
        return all(node.report[:2] == PEERS for node in nodes.values())

    assert gs.explore(gs.role(Reporter, report=PEERS), 2, ask=ASK, always=begins_alike)


def owner_of(key):
    if key not in owners:
        owners[key] = PEERS[len(key) % 2]
    return owners[key]


class Guarded:
    """Only one node admits a client. It reads constants, counts for debugging, and fills a cache."""

    is_inside = False

    def on_request(self, request):
        LIMITS["requests"] += 1
        NESTED["door"]["requests"] += 1
        stats[request.kind] = stats.get(request.kind, 0) + 1
        self.is_inside = self.me.name == owner_of("door") and LIMITS["holders"] > 0
        if self.is_inside and self.me.name not in PEERS:
            doubles.append(self.me.name)
        return self.is_inside


def reads_constants(nodes):
    return sum(nodes[name].is_inside for name in PEERS if name in nodes) <= LIMITS["holders"]


def counts_its_calls(nodes):
    stats["checks"] = stats.get("checks", 0) + 1
    return nodes is not None


def displays_a_counter(nodes):
    log.debug("so far: %s", stats)
    assert len(nodes) <= 2, f"after {stats}"
    return f"too many after {LIMITS['requests']}" if len(nodes) > 2 else None


def shares_a_cache(nodes):
    return all(name == owner_of("door") for name, node in nodes.items() if node.is_inside)


def reads_what_no_node_has_changed(nodes):
    return not doubles


def reads_constants_indirectly(nodes):
    door = NESTED["door"]
    return "holders" in LIMITS and LIMITS[KEY] == door["holders"]


def builds_messages_with_a_counter(nodes):
    problems = [f"{name} after {stats}" for name in nodes if name not in PEERS]
    if len(nodes) > 2:
        problems.append("too many after %s" % stats)  # noqa: UP031
        text = "too many after " + str(stats)
        return text + "after {}".format(stats)  # noqa: UP032
    return problems or gs.check.none_of(f"{name} after {stats}" for name in nodes if name not in PEERS)


def prints_if_a_counter_is_high(nodes):
    if LIMITS["requests"] > 100:
        pprint.pprint(stats)
        sys.stderr.write(str(stats))
    return nodes is not None


HARMLESS = [reads_constants_indirectly, builds_messages_with_a_counter, prints_if_a_counter_is_high]
HARMLESS += [reads_constants, counts_its_calls, displays_a_counter, shares_a_cache, reads_what_no_node_has_changed]


@pytest.mark.parametrize("invariant", HARMLESS)
def test_constants_counters_and_caches_keep_the_verdict(invariant):
    spec = gs.Specification(Guarded, 2, ask=ASK, always=invariant)
    assert gs.explore(spec)
    assert gs.search_faults(spec, seeds=1)
    with gs.simulate(Guarded, 2) as cluster:
        cluster.always(invariant)
        cluster.ask_sync("n1", "enter")
        assert gs.check(cluster, invariant)


def test_a_workload_may_reset_and_print_the_nodes_counters():
    async def workload(cluster):
        stats.clear()
        await asyncio.gather(cluster.ask("n1", "enter"), return_exceptions=True)
        print(stats, LIMITS)

    assert gs.search_faults(Guarded, workload, always=reads_constants, nodes=2, seeds=1)


def test_a_violation_of_another_property_stands():
    found = gs.explore(Door, 2, ask=ASK, check="lock", always=reads_a_list)
    assert found.outcome == "violated"


def test_a_sample_of_such_a_variable_is_refused():
    with gs.simulate(Door, 1) as cluster:
        cluster.ask_sync("n1", "enter")
        with pytest.raises(ConfigError, match="reads entries"):
            cluster.sample_sync(lambda nodes: entries, seconds=1)


def test_a_row_of_a_sweep_has_an_error_instead_of_the_untouched_value():
    def trial(seed):
        with gs.simulate(Door, 1) as cluster:
            cluster.ask_sync("n1", "enter")
        return {"entries": entries}

    assert "reads entries" in str(compute(trial, {}, 0))


results = []
SETTINGS = {"rate": 1}


def collects(seed):
    SETTINGS["rate"] = seed
    results.append(seed)
    return seed


def test_a_sweep_is_refused_if_its_caller_goes_on_to_read_what_the_rows_collect():
    def judges_the_list():
        gs.sweep(collects, seeds=1)
        assert all(result < 0 for result in results)

    with pytest.raises(ConfigError, match=r"reads results, but never sees the rows' changes.*in the table"):
        judges_the_list()


def test_the_caller_of_a_sweep_may_read_a_setting_and_what_it_collects_itself():
    def reads_a_setting():
        table = gs.sweep(collects, seeds=[2], jobs=1)
        return table.value[0] * SETTINGS["rate"]

    def calls_the_function():
        gs.sweep(collects, seeds=1, jobs=1)
        collects(1)
        return results.pop()

    assert (reads_a_setting(), calls_the_function()) == (2, 1)


SWEEP_CELL = """
import gostore as gs
results = []
def trial(seed):
    results.append(seed)
    return seed
table = gs.sweep(trial, seeds=1)
"""


@pytest.mark.slow
def test_a_later_cell_that_reads_what_the_rows_collect_is_refused_before_it_runs():
    script = (
        "import sys, IPython\n"
        "for cell in sys.argv[1:]:\n"
        "    result = IPython.InteractiveShell.instance().run_cell(cell, store_history=True)\n"
        "    print(type(result.error_in_exec).__name__, 'end of cell', file=sys.stderr)"
    )
    cells = {
        SWEEP_CELL: "", "len(table)": "", "total = sum(results)": "ConfigError", "total": "NameError",
        "print(results)": "notice", "results = []": "", "len(results) + 1": "notice",
        "results = list(table.value)": "", "max(results)": "",
    }  # fmt: skip
    ran = subprocess.run([sys.executable, "-c", script, *cells], text=True, capture_output=True, check=True)
    outcomes = ["".join(re.findall(r"\w+Error|notice", one)) for one in ran.stderr.split("end of cell")]
    assert outcomes == [*cells.values(), ""]


JOBS = ["a", "b"]


class Master:
    def on_start(self):
        self.waiting, self.done = JOBS, []
        while self.waiting:
            self.done.append(self.waiting.pop())


@pytest.mark.parametrize(("arrange", "outcome"), [(sorted, "holds"), (list, "violated")])
def test_a_goal_may_compare_the_nodes_with_an_initial_value(arrange, outcome):
    assert gs.explore(Master, 1, eventually=lambda nodes: arrange(nodes["n1"].done) == JOBS).outcome == outcome


def test_an_initial_value_may_be_an_argument_of_a_partial():
    def did_all(jobs, nodes):
        return sorted(nodes["n1"].done) == jobs

    assert gs.explore(Master, 1, eventually=functools.partial(did_all, JOBS))


COUNTING_CELL = """
import gostore as gs
study = {"nodes": 2, "starts": 0}
class Counted:
    def on_start(self):
        study["starts"] += 1
"""
TIMED_CELL = """%%time
def all_run(nodes):
    return len(nodes) == study["nodes"]
print(gs.explore(Counted, 2, eventually=all_run).outcome)
"""


@pytest.mark.slow
def test_timing_a_cell_does_not_change_its_verdict():
    script = (
        "import sys, IPython\n"
        "for cell in sys.argv[1:]: IPython.InteractiveShell.instance().run_cell(cell, store_history=True)"
    )
    printed = subprocess.check_output([sys.executable, "-c", script, COUNTING_CELL, TIMED_CELL], text=True)
    assert printed.startswith("holds")


BALANCES = {"n1": 10, "n2": 10}


class Overdraws:
    is_open = True

    def on_start(self):
        BALANCES[self.me.name] -= 50


def in_a_loop_over_items(nodes):
    for name, node in nodes.items():
        assert node.is_open
        assert BALANCES[name] >= 0, node


@pytest.mark.parametrize(
    "invariant",
    [
        in_a_loop_over_items,
        lambda nodes: all(BALANCES[name] >= 0 for name in sorted(nodes)),
        lambda nodes: all(BALANCES[name] >= 0 for name in nodes.keys()),  # noqa: SIM118
        lambda nodes: nodes["n1"].is_open and sum(BALANCES.values()) == 20,
        lambda nodes, *, balances=BALANCES: min(balances.values()) >= 0,
        functools.partial(lambda balances, nodes: min(balances.values()) >= 0, BALANCES),
    ],
)
def test_a_value_that_meets_only_the_names_of_the_nodes_is_no_initial_value(invariant):
    assert "reads BALANCES" in gs.explore(Overdraws, 2, always=invariant).reason


def test_a_loop_over_items_may_compare_the_nodes_with_an_initial_value():
    def did_all_jobs(nodes):
        for name, node in nodes.items():
            done = sorted(node.done)
            assert done == JOBS, name

    with gs.simulate(Master, 1) as cluster:
        assert gs.check(cluster, did_all_jobs)


def test_a_helper_may_print_any_number_of_arguments():
    def trace(*values, **named):
        print(*values, named)

    def first(*values):
        return values[0]

    def traces(nodes):
        trace("now", inside, count=entries)
        return len(nodes) == 2

    assert gs.explore(Door, 2, ask=ASK, always=traces)
    assert "reads entries" in gs.explore(Door, 2, ask=ASK, always=lambda nodes: first(entries) <= 1).reason


@pytest.mark.parametrize("kind", [nx.Graph, nx.DiGraph, nx.MultiGraph])
def test_nodes_may_change_their_copies_of_a_graph_whose_structure_a_property_reads(kind):
    graph = nx.path_graph(2, kind)
    nx.set_node_attributes(graph, 0, "colour")
    assert graph.edges  # Each view is cached in the graph, and refers back to it.
    assert graph.degree

    class Colours:
        def on_start(self):
            self.colour = graph.nodes[len(graph) - 1]["colour"] = int(self.me.name[1:])
            self.me.deliver(self.colour)

    def search(invariant):
        return gs.explore(Colours, 2, always=invariant)

    assert search(lambda nodes: all(nodes[f"n{u + 1}"].colour != nodes[f"n{v + 1}"].colour for u, v, *_ in graph.edges))
    assert "reads graph" in search(lambda nodes: graph.nodes[1]["colour"] < nodes["n1"].colour).reason


class MarksItsData:
    def on_start(self):
        self.me.data["leader"] = True
        self.me.edge(self.me.peers[0])["used"] = True
        self.rank = self.me.data["rank"]
        self.me.deliver(self.rank)


def test_an_attribute_that_the_nodes_write_does_not_reach_the_graph():
    graph = nx.path_graph(2)
    nx.set_node_attributes(graph, {0: 1, 1: 2}, "rank")

    def search(invariant):
        return gs.explore(MarksItsData, graph, always=invariant)

    assert "'leader' of graph" in search(lambda nodes: len(nx.get_node_attributes(graph, "leader")) <= 1).reason
    assert "'used' of graph" in search(lambda nodes: not graph[0][1].get("used")).reason
    assert search(lambda nodes: all(nodes[one].rank == graph.nodes[one]["rank"] for one in graph))


balances = dict.fromkeys(range(2000), 0)
prices = {"tea": Fraction(1)}


class Bank:
    def on_request(self, request):
        balances[1999] -= 100
        prices["tea"] -= 2
        return True


@pytest.mark.parametrize(
    "is_sound", [lambda nodes: min(balances.values()) >= 0, lambda nodes: prices["tea"] >= 0], ids=["large", "fraction"]
)
def test_any_change_of_a_table_is_seen(is_sound):
    assert gs.explore(Bank, 1, ask={"n1": ["withdraw"]}, always=is_sound).outcome == "inconclusive"
