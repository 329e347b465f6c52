"""State outside a node's object never leaks between the branches of a search.

Each case keeps a list of messages somewhere else than in the object. The search must give the result that it gives for
the same list in an attribute: the same verdict, the same counterexample, and the same number of states.
"""

import importlib
import sys
import textwrap

import pytest

import gostore as gs
from gostore.common.errors import PolicyError
from gostore.common.policy_slots import PolicySource

NODE = """
{before}

class Node:
    {body}

    def on_start(self):
        {start}

    def on_request(self, request):
        self.me.send("n2", request.args[0])
        return True

    def on_message(self, sender, message):
        if message not in self.log():
            {append}

    def log(self{parameters}):
        {read}
"""
DEFAULTS = {
    "before": "", "body": "", "start": "pass", "parameters": "", "append": "self.log().append(message)",
}  # fmt: skip

HELPERS = """
LOG = []
FROZEN = ()

class Box:
    items = []

def log():
    return LOG

def extend(message):
    global FROZEN
    FROZEN += (message,)
"""

ENUM = "import enum\nclass Box(enum.Enum):\n    A = 1\n    def __init__(self, _): self.items = "
IN_OBJECT = {"start": "self.items = []", "read": "return self.items"}
PLACES = {
    "global": {"before": "LOG = []", "read": "return LOG"},
    "assigned global": {"before": "LOG = ()", "read": "return LOG", "append": "global LOG; LOG += (message,)"},
    "new global": {"read": "return globals().get('LOG', ())", "append": "globals()['LOG'] = (*self.log(), message)"},
    "class attribute": {"body": "items = []", "read": "return self.items"},
    "new class attribute": {
        "read": "return Node.items if hasattr(Node, 'items') else ()", "append": "Node.items = (*self.log(), message)",
    },
    "nested class": {"body": "class Inner: items = []", "read": "return self.Inner.items"},
    "default argument": {"parameters": ", items=[]", "read": "return items"},
    "keyword default": {"parameters": ", *, items=[]", "read": "return items"},
    "function attribute": {"before": "def f(): pass\nf.items = []", "read": "return f.items"},
    "closure": {"before": "def make():\n    items = []\n    return lambda: items\nf = make()", "read": "return f()"},
    "nonlocal": {
        "before": "def make():\n    items = ()\n    def add(*more):\n        nonlocal items\n        items += more\n"
        "        return items\n    return add\nadd = make()",
        "read": "return add()", "append": "add(message)",
    },
    "assigned function": {
        "before": "get = lambda: ()", "read": "return get()",
        "append": "global get; get = lambda items=(*get(), message): items",
    },
    "partial": {"before": "import functools\nget = functools.partial(lambda x: x, [])", "read": "return get()"},
    "simple namespace": {"before": "import types\nBOX = types.SimpleNamespace(items=[])", "read": "return BOX.items"},
    **{
        f"subclass of {base}": {
            "before": f"class Box({base}): pass\nBOX = Box('1')\nBOX.items = []", "read": "return BOX.items",
        }
        for base in ("str", "int", "tuple")
    },
    "member of an enum": {
        "before": f"{ENUM}[]",
        "read": "return Box.A.items",
    },
    "alias of a member": {
        "before": f"{ENUM}[]\nA = Box.A",
        "read": "return A.items",
    },
    "assigned in a member": {
        "before": f"{ENUM}()",
        "read": "return Box.A.items", "append": "Box.A.items += (message,)",
    },
    "value of a member": {"before": "import enum\nclass Box(enum.Enum): A = []", "read": "return Box.A.value"},
    "default of a lambda": {"start": "self.get = lambda items=[]: items", "read": "return self.get()"},
    "bound method": {
        "start": "self.items = []; self.add = self.items.append", "read": "return self.items",
        "append": "self.add(message)",
    },
    "module variable": {"before": "import leaky", "read": "return leaky.LOG"},
    "module function": {"before": "from leaky import log", "read": "return log()"},
    "assigned by a module": {
        "before": "import leaky", "read": "return leaky.FROZEN", "append": "leaky.extend(message)",
    },
    "class of a module": {"before": "from leaky import Box", "read": "return Box.items"},
    "module by getattr": {"before": "import leaky", "read": "return getattr(leaky, 'LOG')"},
    "late import": {"read": "import leaky; return leaky.LOG"},
}  # fmt: skip
ASK = {"n1": [("append", 1), ("append", 2), ("append", 3)]}


@pytest.fixture(autouse=True)
def helpers(tmp_path, monkeypatch):
    (tmp_path / "leaky.py").write_text(HELPERS)
    monkeypatch.syspath_prepend(tmp_path)
    importlib.import_module("leaky")
    yield
    del sys.modules["leaky"]


def node(**parts):
    return PolicySource("Node", NODE.format(**DEFAULTS | parts))


def forbids(log):
    return lambda nodes: "reached" if list(nodes["n2"].log()) == log else None


@pytest.mark.slow_except("class of a module", "module by getattr", "subclass of int", "member of an enum")
@pytest.mark.parametrize("place", PLACES)
def test_the_search_treats_every_place_like_an_attribute(place):
    for log in ([3, 1, 2], [2], [1, 1]):
        expected, result = (
            gs.explore(node(**parts), 2, ask=ASK, always=forbids(log)) for parts in (IN_OBJECT, PLACES[place])
        )
        assert (expected.found is None) == (log == [1, 1])
        assert (result.found, result.steps, result.complete) == (expected.found, expected.steps, expected.complete)
        if result.found is None and place != "late import":  # There, the search starts again once.
            assert result.states == expected.states


@pytest.mark.slow_except(
    "new class attribute", "nested class", "default argument", "default of a lambda", "bound method"
)
@pytest.mark.parametrize("place", PLACES)
def test_a_search_from_a_running_cluster_starts_with_its_variables_and_leaves_them_unchanged(place):
    source = node(**PLACES[place])
    with gs.simulate(2, protocol=source) as cluster:
        cluster.ask_sync("n1", "append", 7)
        cluster.sleep_sync(1)
        ask = {"n1": ASK["n1"][:2]}
        assert gs.explore(source, 2, ask=ask, always=forbids([7, 2, 1]), start=cluster).found == "reached"
        assert gs.explore(source, 2, ask=ask, always=forbids([2, 1]), start=cluster).found is None
        assert list(cluster.instances()["n2"].log()) == [7]


def test_a_constant_that_depends_on_the_disk_tells_incarnations_apart():
    source = textwrap.dedent("""
        RESTARTED = False

        class Node:
            def on_start(self):
                global RESTARTED
                RESTARTED = self.me.saved is not None
                self.me.save(1)

            def on_request(self, request):
                return RESTARTED
    """)
    restarted = lambda answers: "restarted" if True in answers.values() else None  # noqa: E731
    assert gs.explore(PolicySource("Node", source), 1, always=restarted, peek="?", crashes=1).found == "restarted"


def test_two_lambdas_on_one_line_are_different_states():
    parts = {
        "start": "self.get = lambda: []", "read": "return self.get()",
        "append": "self.get = (lambda: [1]) if message == 1 else (lambda: [2])",
    }  # fmt: skip
    for log in ([1], [2]):
        assert gs.explore(node(**parts), 2, ask=ASK, always=forbids(log)).found == "reached"


@pytest.mark.parametrize("value", ["memoryview(b'123')", "[memoryview(b'123')]"])
def test_a_variable_that_cannot_be_copied_is_refused_by_name(value):
    with pytest.raises(PolicyError, match=r"NUMBERS holds a \w+, which cannot be copied"):
        gs.explore(node(before=f"NUMBERS = {value}", read="return NUMBERS and []"), 2, ask=ASK, always=forbids([1]))


def test_a_counter_of_itertools_does_not_leak():
    parts = {
        "before": "import itertools\nIDS = itertools.count()", "start": "self.items = []", "read": "return self.items",
        "append": "self.items = [next(IDS)]",
    }  # fmt: skip
    try:
        result = gs.explore(node(**parts), 2, ask={"n1": ASK["n1"][:2]}, always=forbids([5]), channels="fifo")
    except PolicyError as error:  # Newer versions of Python cannot copy these iterators.
        result = None
        assert "IDS holds" in str(error)  # noqa: PT017
    assert result is None or (result.found, result.complete) == (None, True)
