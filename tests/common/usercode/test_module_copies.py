"""Each node's copy of a user's module is the module as the program had it when the cluster started."""

import contextlib
import importlib
import sys
from textwrap import dedent

import pytest

import gostore as gs

ENGINES = ["simulate", pytest.param("launch", marks=[pytest.mark.processes, pytest.mark.slow])]

NODE = """
import {0}

class Node:
    def on_request(self, request):
        return {0}.answer()
"""


@pytest.fixture
def write(tmp_path, monkeypatch):
    """Return a function that writes a module, and imports or reloads it."""
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)

    def write(name, text):
        (tmp_path / f"{name}.py").write_text(dedent(text), encoding="utf-8")
        importlib.invalidate_caches()
        return importlib.reload(sys.modules[name]) if name in sys.modules else importlib.import_module(name)

    yield write
    for file in tmp_path.glob("*.py"):
        sys.modules.pop(file.stem, None)


def answers(write, module, engine="simulate", **options):
    protocol = write("the_node", NODE.format(module.__name__)).Node
    with getattr(gs, engine)(protocol, 2, **options) as cluster:
        return [cluster.ask_sync(node, "answer") for node in cluster.nodes]


@pytest.mark.parametrize(
    ("statement", "call"),
    [
        ("lazy import tally", "tally.bump()"),
        ("lazy from tally import bump", "bump()"),
        ("__lazy_modules__ = ['tally']\nfrom tally import bump", "bump()"),
    ],
)
def test_a_lazily_imported_module_is_copied(write, statement, call):
    tally = write("tally", "seen = []\ndef bump():\n    seen.append(1)\n    return len(seen)\n")
    user = write("tally_user", f"{statement}\ndef answer():\n    return {call}\n")
    assert answers(write, user) == [1, 1]
    assert tally.seen == []


def test_a_lazily_imported_function_draws_from_the_node(write):
    module = write("dice", "lazy from random import random\ndef answer():\n    return random()\n")
    assert answers(write, module, seed=1) == answers(write, module, seed=1) != answers(write, module, seed=2)


def test_lazy_imports_may_form_a_cycle(write, tmp_path):
    (tmp_path / "second.py").write_text("from first import ONE\nTWO = [ONE + 1]\n", encoding="utf-8")
    first = write("first", "lazy from second import TWO\nONE = 1\ndef answer():\n    return TWO.pop()\n")
    assert answers(write, first) == [2, 2]


@pytest.mark.parametrize("maker", ["object()", "sentinel('OPEN')"])
def test_an_invariant_recognizes_a_sentinel(write, maker):
    voting = write(
        "voting",
        f"""
        OPEN = {maker}
        class Voter:
            decision = None
            def on_request(self, request):
                self.decision = OPEN
                return "done"
        """,
    )

    def is_decided(nodes):
        return "undecided" if any(node.decision is voting.OPEN for node in nodes.values()) else None

    assert gs.explore(voting.Voter, 2, ask={"n1": ["decide"]}, always=is_decided).outcome == "violated"


SETTINGS = """
import collections, random, threading, time

class Ring:
    def __init__(self):
        self.names = ["n1"]
        self.lock = threading.Lock()
        self.made_s = time.monotonic()
        self.salt = random.random()

RING = Ring()
RINGS = {"a": RING.names, "b": Ring}
RECENT = collections.deque(maxlen=2)
LIMITS = frozendict(retries=1)

def answer():
    return len(RING.names), RINGS["a"] is RING.names, list(RECENT), LIMITS["retries"], RING.made_s, RING.salt
"""


@pytest.mark.parametrize("engine", ENGINES)
def test_nodes_see_changed_and_assigned_objects(write, engine):
    settings = write("ring_settings", SETTINGS)
    names = settings.RING.names
    names.append("n2")
    settings.RECENT.extend([1, 2, 3])
    write("assigning", "import ring_settings\nring_settings.LIMITS = frozendict(retries=7)\n")
    first, second = answers(write, settings, engine)
    assert first[:4] == second[:4] == (2, True, [2, 3], 7)
    assert first[5] != second[5]
    assert settings.RING.names is names


def test_an_unchanged_part_reads_the_clock_of_its_node(write):
    settings = write("ring_settings", SETTINGS)
    settings.RING.names.append("n2")
    assert [answer[4] for answer in answers(write, settings)] == [0, 0]


LOCKED = """
import threading, time
class Counter:
    __slots__ = ("lock", "count")
COUNTER = Counter()
COUNTER.lock, COUNTER.count = threading.Lock(), 0
FACTS = [{{"made_s": time.time()}}, Counter]
def answer():
    return {}
"""


def test_a_change_beside_a_clock_reading_arrives(write):
    facts = write("facts", LOCKED.format("FACTS[0]['zone']"))
    facts.FACTS[0]["zone"] = "a"
    assert answers(write, facts) == ["a", "a"]


def test_a_change_that_cannot_be_sent_is_refused_only_if_nodes_can_see_it(write):
    for name, answer in (("unused", "1"), ("used", "COUNTER.count")):
        write(name, LOCKED.format(answer)).COUNTER.count += 1
    assert answers(write, sys.modules["unused"]) == [1, 1]
    with pytest.raises(gs.PolicyError, match=r"used\.COUNTER has changed .* inside the module"):
        answers(write, sys.modules["used"])


def test_a_table_gets_a_replacement_that_has_the_name_of_its_own_function(write):
    text = """
        def pick(): return 1
        STEPS = {"unnamed": lambda: 1, "named": pick, "kept": lambda: 1}
        def answer():
            return [step() for step in STEPS.values()]
    """
    steps = write("steps", text)
    better = write("better", "unnamed = lambda: 2\ndef pick(): return 3\n")
    steps.STEPS.update(unnamed=better.unnamed, named=better.pick)
    assert answers(write, steps) == [[2, 3, 1]] * 2


def test_a_table_of_functions_keeps_its_own_when_the_program_adds_one(write):
    text = """
        seen = []
        STEPS = [lambda: seen.append(1)]
        NAMED = {"count": lambda: len(seen)}
        def answer():
            return [step() for step in (*STEPS, *NAMED.values())], len(seen)
    """
    steps = write("steps", text)
    steps.STEPS.extend([lambda: 7, lambda: 8])
    steps.NAMED["nine"] = lambda: 9
    assert answers(write, steps) == [([None, 7, 8, 1, 9], 1)] * 2


def test_a_replaced_lambda_or_closure_arrives_and_the_others_stay(write, tmp_path):
    text = """
        seen = []
        def make(number):
            return lambda: number
        TABLE = {"a": lambda: 1, "b": lambda: 2, "c": make(3), "d": lambda: (seen.append(1)), "e": lambda: (4)}
        def answer():
            return [step() for step in TABLE.values()], len(seen)
    """
    table = write("table", text)
    (tmp_path / "table.py").write_text(f"# This moves the lines.\n{dedent(text)}", encoding="utf-8")
    table.TABLE.update(a=table.TABLE["b"], c=table.make(5))
    assert answers(write, table) == [([2, 2, 5, None, 4], 1)] * 2


def test_a_token_does_not_replay_after_an_object_has_changed(write):
    queue = write("waiting", "import collections\nITEMS = collections.deque()\ndef answer():\n    return len(ITEMS)\n")
    text = "import waiting\nclass Node:\n    def on_start(self):\n        self.count = waiting.answer()\n"
    protocol = write("the_node", text).Node

    def has_items(nodes):
        return all(node.count for node in nodes.values())

    token = gs.explore(protocol, 1, always=has_items).token
    queue.ITEMS.append(1)
    with pytest.raises(gs.BadRequest, match="made for another Node"):
        gs.replay(token, protocol, always=has_items)


def test_what_an_import_registers_is_registered_once(write):
    write("registry", "import collections\nNAMES = collections.deque()\n")
    plugin = write("plugin", "import registry\nregistry.NAMES.append(1)\ndef answer():\n    return [*registry.NAMES]\n")
    assert answers(write, plugin) == [[1], [1]]


def test_a_cached_helper_reads_the_global_that_its_class_assigns(write):
    module = write(
        "latest",
        """
        import functools
        LATEST = None
        @functools.cache
        def cached():
            return LATEST
        class Node:
            def on_request(self, request):
                global LATEST
                LATEST = 5
                return cached()
        """,
    )
    with gs.simulate(module.Node, 1) as cluster:
        assert cluster.ask_sync("n1", "read") == 5


@pytest.mark.processes
@pytest.mark.slow
def test_a_recording_replays_after_a_list_has_changed(write, tmp_path):
    backoff = write("backoff", "import random\nMOST = [1]\ndef answer():\n    return random.uniform(0, MOST[-1])\n")
    backoff.MOST.append(2)
    protocol = write("the_node", NODE.format("backoff")).Node
    with gs.launch(protocol, 1) as cluster:
        cluster.ask_sync("n1", "pause")
        cluster.recording_sync().save(tmp_path / "run.gsrec")
    assert gs.replay(tmp_path / "run.gsrec", protocol).reproduced


SERVICE = """
import gostore as gs, rules

@gs.service("worker")
class Worker:
    @gs.remote
    async def version(self):
        return rules.answer()
"""


@pytest.mark.parametrize("kind", ["protocol", "app"])
def test_a_restart_after_a_reload_keeps_the_code_of_the_start(write, kind):
    write("rules", "VERSION = 'old'\ndef answer():\n    return VERSION, 1\n")
    with contextlib.ExitStack() as stack:
        if kind == "app":
            apps = {"worker": gs.role(write("the_app", SERVICE).Worker, 1)}
            cluster = stack.enter_context(gs.simulate(1, apps=apps, db={"shards": 1}))
            node, read = "worker1", lambda: cluster.call_sync("worker1", "worker", "version")
        else:
            cluster = stack.enter_context(gs.simulate(write("the_node", NODE.format("rules")).Node, 1))
            node, read = "n1", lambda: cluster.ask_sync("n1", "version")
        write("rules", "VERSION = 'edited'\ndef answer():\n    return VERSION, 2\n")
        cluster.faults.restart_sync(node)
        assert tuple(read()) == ("old", 1)
