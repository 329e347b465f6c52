"""A generated class has the same state in the simulator, in a replay and on real processes."""

import enum
import importlib
import random
import threading
from collections import deque
from collections.abc import Mapping

import networkx as nx
import pytest

import gostore as gs
from gostore.protocol.attribute_values import pack_attributes, unpack_attributes
from gostore.protocol.value_classes import NO_CLASSES

PRELUDE = """
import enum
from collections import Counter, OrderedDict, defaultdict, deque, namedtuple
from dataclasses import dataclass, field

Pair = namedtuple("Pair", "left right")

class Mode(enum.Enum):
    IDLE = 0
    BUSY = 1

@dataclass(frozen=True)
class Vote:
    term: int

@dataclass
class Box:
    votes: Counter = field(default_factory=Counter)

class Slotted:
    __slots__ = ("items",)

    def __init__(self):
        self.items = deque()

class Log(list):
    pass

class Inner:
    def __init__(self, me):
        self.me = me
        self.seen = deque()
"""

ATTRIBUTES = [
    ("0", "self.A += x"),
    ("None", "self.A = (x, sender)"),
    ("[]", "self.A.append(x)"),
    ("set()", "self.A.add(x)"),
    ("{}", "self.A[sender, x] = [x]"),
    ("deque(maxlen=2)", "self.A.append(x)"),
    ("{'backup': deque()}", "self.A['backup'].append(x)"),
    ("Counter()", "self.A[sender] += x"),
    ("defaultdict(list)", "self.A[sender].append(x)"),
    ("defaultdict(lambda: defaultdict(int))", "self.A[sender][x] += 1"),
    ("OrderedDict()", "self.A[x] = sender"),
    ("Mode.IDLE", "self.A = Mode(x % 2)"),
    ("frozenset()", "self.A |= {Vote(x)}"),
    ("Box()", "self.A.votes[x] += 1"),
    ("[Slotted()]", "self.A[0].items.append(x)"),
    ("Pair(0, deque())", "self.A.right.append(Pair(x, sender))"),
    ("Log()", "self.A.append(Box())"),
    ("1.5", "self.A *= x"),
    ("b''", "self.A += bytes([x])"),
]
"""The first value of an attribute, and a statement that changes it."""


def class_source(number):
    rng = random.Random(number)
    in_class, at_start, changes = [], ["self.me = me"], []
    for index, (first, change) in enumerate(rng.sample(ATTRIBUTES, 5)):
        if rng.random() < 0.4:
            in_class.append(f"a{index} = {first}")
        else:
            at_start.append(f"self.a{index} = {first}")
        changes.append(change.replace("self.A", f"self.a{index}"))
    if rng.random() < 0.5:
        at_start.append("self.layer = me.use(Inner)")
        changes.append("self.layer.seen.append(x)")
    lines = [
        *in_class,
        "def __init__(self, me):",
        *(f"    {line}" for line in at_start),
        "def on_request(self, request):",
        "    self.waiting = request",
        "    self.me.send('n1', request.args[0])",
        "def on_message(self, sender, x):",
        *(f"    {line}" for line in changes),
        "    self.waiting.reply() if self.me.name == 'n0' else self.me.send(sender, x + 1)",
    ]
    return "\n".join([PRELUDE, "class Generated:", *(f"    {line}" for line in lines), ""])


@pytest.fixture
def generated(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)

    def load(number):
        name = f"generated_{tmp_path.name}_{number}"
        (tmp_path / f"{name}.py").write_text(class_source(number), "utf-8")
        importlib.invalidate_caches()
        return importlib.import_module(name).Generated

    return load


def described(value):
    """Return the types and contents of a value, without GoStore's own reader. Each node has private classes."""
    parts = value
    if isinstance(value, Mapping):
        parts = [(described(key), described(item)) for key, item in value.items()]
    elif isinstance(value, set | frozenset):
        parts = sorted(map(described, value))
    elif isinstance(value, list | tuple | deque):
        parts = [*map(described, value), getattr(value, "maxlen", None)]
    elif isinstance(value, enum.Enum):
        parts = value.name
    elif type(value).__name__ == "Request":
        return "Request", value.kind, tuple(value.args), value.answered
    elif not isinstance(value, int | float | str | bytes | None):
        names = [name for name in ("term", "votes", "items", "seen") if hasattr(value, name)]
        parts = [(name, described(getattr(value, name))) for name in names]
    return type(value).__name__, parts


def state_in(cluster):
    """Return the state as predicates and as the graph show it."""
    seen = {}

    def read(nodes):
        names = [*(f"a{index}" for index in range(5)), "layer", "waiting"]
        seen.update({node: [described(getattr(nodes[node], name, None)) for name in names] for node in nodes})
        return True

    if cluster.backend == "simulation":
        read(cluster.instances())
    else:
        cluster.eventually_sync(read)
    return seen, {
        label: {key: described(one) for key, one in data.items()} for label, data in cluster.graph().nodes.items()
    }


def run(engine, cls):
    with engine(cls, nx.path_graph(2), channels="fifo") as cluster:
        for value in (3, 7, 8):
            cluster.ask_sync("n0", "go", value)
        return state_in(cluster), cluster.recording_sync()


@pytest.mark.parametrize(
    "numbers", [range(5), *(pytest.param(range(n, n + 40), marks=pytest.mark.sweep) for n in range(0, 200, 40))]
)
def test_a_replay_has_the_state_of_its_simulation(generated, numbers):
    for number in numbers:
        cls = generated(number)
        state, recording = run(gs.simulate, cls)
        assert state_in(gs.replay(recording, cls).cluster) == state, class_source(number)


@pytest.mark.processes
@pytest.mark.parametrize("number", [0, *(pytest.param(n, marks=pytest.mark.sweep) for n in range(1, 20))])
def test_real_processes_have_the_state_of_a_simulation(generated, number):
    cls = generated(number)
    assert run(gs.launch, cls)[0] == run(gs.simulate, cls)[0], class_source(number)


@pytest.mark.slow
def test_the_copy_for_another_process_is_exact(generated):
    for number in range(20):
        cls = generated(number)
        with gs.simulate(cls, nx.path_graph(2)) as cluster:
            cluster.ask_sync("n0", "go", 3)
            node = cluster.instances()["n0"]
            copy = unpack_attributes(pack_attributes(node), cluster.classes, cls)
        for name in (*(f"a{index}" for index in range(5)), "layer", "waiting"):
            assert described(getattr(copy, name, None)) == described(getattr(node, name, None)), class_source(number)


class Tangled:
    lock = None

    def on_start(self):
        self.lock = [threading.Lock()]
        self.queue = self.alias = deque([self])
        self.color = "red"


def test_aliases_and_cycles_are_kept_and_an_uncopyable_attribute_is_reported():
    node = Tangled()
    node.on_start()
    copy = unpack_attributes(pack_attributes(node), NO_CLASSES, Tangled)
    assert copy.queue is copy.alias
    assert copy.queue[0] is copy
    with pytest.raises(AttributeError, match="lock cannot be copied.*holds a lock"):
        _ = copy.lock


class Painted:
    total = 7

    def on_start(self):
        self.color = "red"
        self.numbers = (number for number in range(3))


@pytest.mark.parametrize("plain", [False, True])
def test_a_graph_without_a_topology_has_the_state_and_reports_a_collision(plain):
    with gs.simulate(Painted, 2) as cluster, pytest.warns(RuntimeWarning, match="attribute color is hidden"):
        node = cluster.graph(plain=plain).nodes["n1"]
    assert (node["total"], node["color"][0]) == (7, "#")


@pytest.mark.processes
def test_a_graph_of_real_processes_reports_what_it_cannot_copy():
    with (
        gs.launch(Painted, nx.path_graph(1)) as cluster,
        pytest.warns(RuntimeWarning, match="numbers cannot be copied"),
    ):
        assert cluster.graph().nodes[0]["color"] == "red"


@pytest.mark.parametrize("nodes", [3, 150, nx.path_graph([1, 2, 3])], ids=["few", "many", "graph"])
def test_what_a_node_keeps_of_me_is_copied(nodes):
    class Keeper:
        def on_start(self):
            self.peers, self.storage = self.me.peers, self.me.storage
            self.storage["term"] = 3

    with gs.simulate(Keeper, nodes) as cluster:
        node = cluster.instances()["n2"]
        copy = unpack_attributes(pack_attributes(node), cluster.classes, Keeper)
        assert (list(copy.peers), copy.storage, copy.me.name) == (list(node.peers), {"term": 3}, "n2")
