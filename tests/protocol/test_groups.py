"""Groups of roles and of layers, in every engine."""

import asyncio
import random
from contextlib import closing

import msgpack
import networkx as nx
import pytest

import gostore as gs
from gostore import algorithms
from gostore.algorithms import ABD, PBFT, Raft
from gostore.algorithms.raft import RequestVote
from gostore.common.errors import ConfigError
from gostore.lab.sandbox.client import RemoteProgram, SandboxProcess
from gostore.lab.sandbox.node_proxy import source_for_nodes
from gostore.lab.submissions import extract_class_source
from gostore.problems.declaration import problem_of
from gostore.protocol import prepare, prepare_nodes
from gostore.protocol.assumptions import AssumptionWarning, assumptions_of
from gostore.protocol.groups import groups_of
from gostore.protocol.recordings.checkpoints import ModuleVariables, checkpoint_app, restore_app
from gostore.viz.cluster.networkx_graph import ClusterGraph
from gostore.viz.cluster.view_model import cluster_picture
from gostore.viz.live.protocol.service_watch import watch_of
from tests.support.group_members import Bystander, Census, Nested, Owner, Tolerant

CLASSES = {name: cls for name in algorithms.__all__ if isinstance(cls := getattr(algorithms, name), type)}
STORES = gs.problems.Register | gs.problems.Transactions | gs.problems.CausalStore
REGISTERS = [name for name, cls in CLASSES.items() if isinstance(problem_of(cls), STORES)]
"""The entries that serve ``write(value)`` and ``read()``."""

SMALLEST_GROUPS = {"Dynamo": 3, "PrimaryBackup": 3}


def in_roles(cls, count=3):
    return {"a": gs.role(cls, count, group="a"), "b": gs.role(cls, count, group="b"), "client": Bystander}


def in_layers(cls, count=3):
    return {"a": gs.role(Owner, count, layer=cls), "b": gs.role(Owner, count, layer=cls), "client": Bystander}


EVERY_REGISTER = pytest.mark.parametrize(
    "name", [name if name == "Raft" else pytest.param(name, marks=pytest.mark.slow) for name in REGISTERS]
)
BOTH_WAYS = pytest.mark.parametrize("grouped", [in_roles, in_layers])


def first_value(cluster, node, reads):
    values = (cluster.ask_sync(node, "read", timeout_s=120) for _ in range(reads))
    return next(filter(None, values), None)


def use_two_registers(cluster, is_causal=False):
    """The reads go to other nodes than the writes. With causal consistency, they may have to be repeated."""
    reads = 10_000 if is_causal else 1
    cluster.ask_sync("a1", "write", 1, timeout_s=120)
    cluster.ask_sync("b1", "write", 2, timeout_s=120)
    assert first_value(cluster, "a2", reads) == 1
    for node in cluster.nodes:
        if node.startswith("a"):
            cluster.faults.kill_sync(node)
    assert first_value(cluster, "b2", reads) == 2


def count_members(cluster):
    assert cluster.ask_sync("a2", "view") == [("a1", "a2"), ("a1",), ("a1",)]
    assert cluster.ask_sync("b1", "count") == ["b1", "b2"]


@pytest.mark.slow_for("Raft-in_roles")
@BOTH_WAYS
@EVERY_REGISTER
@pytest.mark.filterwarnings("ignore::gostore.protocol.assumptions.AssumptionWarning")
def test_a_register_runs_in_two_groups_of_which_one_crashes(name, grouped):
    with gs.simulate(grouped(getattr(algorithms, name), 4), channels="fifo", seed=1) as cluster:
        use_two_registers(cluster, is_causal=name == "COPS")
        assert cluster.instances()["client"].heard == []
        assert len(cluster.ask_sync("client", "nodes")) == 9


@pytest.mark.slow_except("simulate")
@pytest.mark.parametrize("engine", [gs.simulate, gs.launch])
def test_two_groups_of_paxos_decide_on_their_own_values(engine):
    with engine(in_roles(algorithms.Paxos, 2)) as cluster:
        assert [cluster.ask_sync(f"{group}1", "propose", group, timeout_s=60) for group in "ab"] == ["a", "b"]
        assert cluster.ask_sync("b2", "propose", "late", timeout_s=60) == "b"


@pytest.mark.slow
@EVERY_REGISTER
@pytest.mark.filterwarnings("ignore::gostore.protocol.assumptions.AssumptionWarning")
def test_two_groups_run_on_real_processes_and_in_their_replay(name):
    cls = getattr(algorithms, name)
    count = max(SMALLEST_GROUPS.get(name, 2), 4 if assumptions_of(cls).faults == "byzantine" else 2)
    roles = {"a": gs.role(cls, count), "b": gs.role(Owner, count, layer=cls), "client": Bystander}
    with gs.launch(roles, channels="fifo") as cluster:
        use_two_registers(cluster, is_causal=name == "COPS")
        recording = cluster.recording_sync()
    assert gs.replay(recording, roles).reproduced


@pytest.mark.parametrize("cls", [Census, Nested])
@BOTH_WAYS
def test_a_member_sees_and_calls_only_its_group(grouped, cls):
    with gs.simulate(grouped(cls, 2)) as cluster:
        count_members(cluster)


def test_the_roles_of_one_entry_form_a_group_with_their_variants():
    class Variant(Raft):
        pass

    roles = {"old": gs.role(Raft, 2), "client": Bystander, "new": Variant, "abd": gs.role(ABD, 1)}
    names = ("old1", "old2", "client", "new", "abd1")
    found = {group.name: group.nodes for group in groups_of(roles, names)}
    assert found == {"Raft": ("old1", "old2", "new"), "ABD": ("abd1",), "": ("client",)}
    with gs.simulate(roles, others={"old2": Census}) as cluster:
        assert cluster.ask_sync("old2", "view")[0] == found["Raft"]


def test_a_group_of_all_roles_leaves_the_source_as_it_is():
    def source(**group):
        return prepare_nodes({"a": gs.role(Census, 2, **group)}, None, "lossy").program.source

    assert source(group="all") == source()


def test_a_new_node_joins_the_group_of_its_role():
    with gs.simulate(in_roles(Census, 2)) as cluster:
        cluster.add_node_sync(role="b")
        assert cluster.ask_sync("b1", "count") == ["b1", "b2", "b3"]
        assert cluster.ask_sync("a1", "count") == ["a1", "a2"]


@pytest.mark.slow
@BOTH_WAYS
def test_each_group_tolerates_its_own_twins(grouped):
    with gs.simulate(grouped(PBFT, 4), byzantine={"a4": "twins", "b3": "twins"}, channels="fifo", seed=1) as cluster:
        cluster.ask_sync("a1", "write", 1, timeout_s=30)
        cluster.ask_sync("b1", "write", 2, timeout_s=30)
        assert [cluster.ask_sync(node, "read", timeout_s=30) for node in ("a2", "b2")] == [1, 2]
        assert not cluster.broken_assumptions
        twin = cluster.instances()["b3"].copies[0]
        assert getattr(twin, "layer", twin).me.nodes() == ("b1", "b2", "b3", "b4")


@BOTH_WAYS
def test_on_a_graph_a_member_has_only_the_links_within_its_group(grouped):
    graph = nx.path_graph(["a1", "a2", "b1", "b2", "client"])
    nx.set_node_attributes(graph, {node: node.rstrip("12") for node in graph}, "role")
    with gs.simulate(grouped(Census, 2), graph) as cluster:
        count_members(cluster)
        cluster.set_graph_sync(nx.create_empty_copy(graph))
        node = cluster.instances()["a2"]
        assert getattr(node, "layer", node).links == ["a1"]


def test_a_layer_ignores_the_messages_and_calls_of_other_nodes():
    class Probe(Bystander):
        def on_call(self, sender, message):
            self.heard.append(sender)

        async def on_request(self, request):
            self.me.send("a1", "hello")
            try:
                await self.me.call("a1", "hello", timeout_s=1)
            except TimeoutError:
                return False
            return True

    with gs.simulate(in_layers(Probe, 2)) as cluster:
        assert [cluster.ask_sync(node, "probe") for node in ("a2", "b1")] == [True, False]
        assert cluster.instances()["a1"].layer.heard == ["a2", "a2"]


class Intruder:
    """Sends a message of Raft to a1, and two of its own."""

    def __init__(self, me):
        self.me = me
        self.links = me.use(algorithms.DirectLinks)

    def on_request(self, request):
        self.me.send("a1", RequestVote(99, 0, 0))
        self.me.send("a1", "hello")
        self.links.send("a1", "linked")
        return True


class Server(Raft):
    def __init__(self, me):
        super().__init__(me)
        self.heard = []
        self.links = me.use(algorithms.DirectLinks, on_deliver=self.heard.append)

    def on_message(self, sender, message):
        if isinstance(message, str):
            self.heard.append((sender, message))
        else:
            super().on_message(sender, message)


class Unchanged(Raft):
    pass


@pytest.mark.parametrize("cls", [Raft, Unchanged, Server])
def test_an_entry_ignores_other_roles_but_the_callbacks_of_a_subclass_hear_them(cls):
    roles = {"a": gs.role(cls, 3), "intruder": Intruder}
    with pytest.warns(RuntimeWarning, match="of intruder"), gs.simulate(roles, channels="fifo", seed=1) as cluster:  # noqa: PT031
        cluster.ask_sync("intruder", "send")
        cluster.ask_sync("a1", "write", 1)
        node = cluster.instances()["a1"]
        assert node.term < 99
        if cls is Server:
            assert node.heard == [("intruder", "hello"), ("intruder", "linked")]


@pytest.mark.slow
def test_an_entry_ignores_other_roles_in_a_search():
    def has_first_term(nodes):
        return nodes["a1"].term < 99

    def outcome(group):
        roles = {"a": gs.role(Raft, 2, group="a"), "intruder": gs.role(Intruder, group=group)}
        return gs.explore(roles, ask={"intruder": ["send"]}, always=has_first_term, timers=0).outcome

    assert [outcome("b"), outcome("a")] == ["holds", "violated"]


@pytest.mark.parametrize("is_layer", [False, True])
def test_the_layers_of_an_entry_ignore_other_groups(is_layer):
    class Loud(algorithms.BestEffortBroadcast):
        def on_start(self):
            for node in self.me.nodes("a"):
                self.links.send(node, self.me.name)

    class User:
        def __init__(self, me):
            self.me = me
            self.below = me.use(algorithms.BestEffortBroadcast, on_deliver=me.deliver)

        def on_start(self):
            for node in self.me.nodes("a"):
                self.below.links.send(node, self.me.name)

    a, b = (User, User) if is_layer else (algorithms.BestEffortBroadcast, Loud)
    roles = {"a": gs.role(a, 1, group="a"), "member": gs.role(b, group="a"), "stranger": gs.role(b, group="b")}
    with gs.simulate(roles) as cluster:
        cluster.sleep_sync(1)
        assert {sender for sender, _ in cluster.delivered("a1")} - {"a1"} == {"member"}


def test_an_entry_answers_no_call_from_another_role_but_a_subclass_gets_replies():
    class Caller(Census):
        async def on_request(self, request):
            try:
                return await self.me.call("a1", "ping", timeout_s=1)
            except TimeoutError:
                return "lost"

    class Asking(ABD):
        async def on_request(self, request):
            return await self.me.call("caller", "name")

    with gs.simulate({"a": gs.role(ABD, 1), "asking": Asking, "caller": Caller}) as cluster:
        assert [cluster.ask_sync(node, "call") for node in ("caller", "asking")] == ["lost", "caller"]


def test_a_class_keeps_its_own_parameters_nodes_and_group():
    class Named(Census):
        def __init__(self, me, nodes=None, group=None):
            super().__init__(me)
            self.given = nodes, group

    class Derived(Named):
        def __init__(self, me, **parameters):
            super().__init__(me, **parameters)

    class User:
        def __init__(self, me):
            self.everywhere = me.use(Derived, nodes=7)
            self.alone = me.use(gs.role(Derived).in_group([me.name]), nodes=8)

    with gs.simulate({"user": User, "own": gs.role(Derived, 1, group=9).in_group("x")}) as cluster:
        nodes = cluster.instances()
        objects = nodes["user"].everywhere, nodes["user"].alone, nodes["own1"]
        assert [each.given for each in objects] == [(7, None), (8, None), (None, 9)]
        assert [each.me.nodes() for each in objects] == [("user", "own1"), ("user",), ("own1",)]


@pytest.mark.parametrize(
    ("nodes", "text"), [("n1", "expected a list"), (["n1", "n9"], "no node 'n9'"), (["n2"], "n1 is not in that group")]
)
def test_a_wrong_group_of_a_layer_is_refused(nodes, text):
    class Wrong:
        def __init__(self, me, members):
            me.use(Census, nodes=members)

    with pytest.raises(gs.GoStoreError, match=text), gs.simulate(gs.role(Wrong, members=nodes), 2):
        pass


def test_a_wrong_group_of_a_role_is_refused():
    with pytest.raises(ConfigError, match="expected a name"):
        gs.role(Census, 2, group=1)
    with pytest.raises(ConfigError, match="only a layer takes a list"):
        gs.simulate({"a": gs.role(Census, 2, group=["a1"])})
    with pytest.raises(ConfigError, match="mapping of roles"):
        gs.simulate(gs.role(Census, group="a"), 2)
    with pytest.raises(ConfigError, match="group of its role"):
        gs.simulate(in_roles(Census), others={"a1": gs.role(Census, group="b")})


# faults


def most_down(schedule, prefix):
    def down_at(time_s):
        begun = [step for step in schedule if step.at_s <= time_s and step.keeps_node_down(time_s)]
        return sum(step.arguments["node"].startswith(prefix) for step in begun)

    return max(down_at(step.at_s) for step in schedule)


@pytest.mark.slow
@BOTH_WAYS
def test_random_faults_leave_each_group_its_majority(grouped):
    with gs.simulate(grouped(Tolerant), seed=1) as cluster:
        schedule = cluster.random_faults_sync(300, "crash")
    assert [most_down(schedule, prefix) for prefix in ("a", "b", ("a", "b"))] == [1, 1, 2]


@pytest.mark.slow
@BOTH_WAYS
def test_a_fault_search_leaves_each_group_its_majority(grouped):
    async def workload(cluster):
        for _ in range(40):
            await asyncio.sleep(0.5)
            running = [name[0] for name in cluster.instances()]
            assert min(running.count("a"), running.count("b")) >= 2

    assert gs.search_faults(grouped(Tolerant), workload, faults="crash", seeds=2)
    assert gs.search_faults(grouped(Tolerant), workload, faults="crash", max_down=6, seeds=2).outcome == "violated"


def test_an_explicit_max_down_may_break_the_assumption_of_a_group():
    with gs.simulate(in_roles(Tolerant)) as cluster, pytest.warns(AssumptionWarning, match="1 faulty node in a group"):
        cluster.random_faults_sync(30, "crash", max_down=2)


# the model checker, checkpoints and the grader


@pytest.mark.slow
@BOTH_WAYS
def test_a_group_has_the_states_of_a_cluster_of_its_size(grouped):
    def states(protocol, writer):
        # Crashes of the other group's nodes would add states.
        found = gs.explore(protocol, ask={writer: [("write", 1), "read"]}, check="register", timers=0, crashes=0)
        assert found.outcome == "holds"
        return found.states

    alone = {"a": grouped(ABD, 2)["a"]}
    assert states(grouped(ABD, 2), "a1") == states(grouped(ABD, 2), "b1") == states(alone, "a1")


@pytest.mark.slow_for("in_roles")
@BOTH_WAYS
def test_a_search_finds_that_two_groups_are_not_one_register(grouped):
    ask = {"ann": [("a1", "write", 1), ("b1", "read")]}
    found = gs.explore(grouped(ABD, 2), ask=ask, check="register", timers=0)
    assert found.outcome == "violated"
    assert gs.replay(found.token, grouped(ABD, 2)).violation


def test_a_checkpoint_has_the_groups_of_the_layers():
    def new_core():
        program = prepare(gs.role(Owner, layer=Nested))
        return program.core("a1", ("a2", "b1"), life=1, rng=random.Random(1), clock=float, saved=None, note=print)

    core = new_core()
    core.start()
    packed = msgpack.packb(checkpoint_app(core, ModuleVariables(type(core.app))))
    checkpoint = msgpack.unpackb(packed, strict_map_key=False)
    resumed = new_core()
    resumed.resume(lambda cls: restore_app(checkpoint, resumed, ModuleVariables(cls), int), False, ())
    assert resumed.app.layer.below.me.peers == ("a2",)


SUBMISSION = """
import gostore as gs

class Shard:
    def __init__(self, me):
        self.log = me.use(gs.algorithms.Raft, nodes=me.nodes()[:2])

    def on_request(self, request):
        return self.log.on_request(request)
"""


def submitted_in_groups(program):
    return {name: gs.role(program, 2).in_group(name) for name in "ab"}


@pytest.mark.slow
def test_groups_run_in_the_sandbox():
    with closing(SandboxProcess(extract_class_source(SUBMISSION, "Shard"), protocol=True)) as student:
        roles = submitted_in_groups(RemoteProgram(student))
        with gs.simulate(roles, seed=1) as cluster:
            use_two_registers(cluster)
        assert gs.explore(roles, ask={"b1": [("write", 1)]}, check="register", timers={"b1": 1}).outcome == "holds"


@pytest.mark.slow
def test_groups_run_in_sandboxes_on_real_processes():
    with gs.launch(submitted_in_groups(source_for_nodes(extract_class_source(SUBMISSION, "Shard")))) as cluster:
        use_two_registers(cluster)


@pytest.mark.slow_except("in_roles")
@BOTH_WAYS
def test_a_view_compares_the_logs_within_each_group(grouped):
    with gs.simulate(grouped(Raft, 2), seed=1) as cluster:
        cluster.ask_sync("a1", "write", 1)
        cluster.ask_sync("b1", "write", 2)
        assert cluster.node_groups() == [{"a1", "a2"}, {"b1", "b2"}]
        watch = watch_of(cluster, {"log": "log" if grouped is in_roles else "layer.log"})
        watch.catch_up()
        snapshot = watch.snapshot()
        picture = cluster_picture(ClusterGraph(snapshot))
        watch.decorate(picture, snapshot)
    assert [[node for node, _ in table["rows"]] for table in picture["logs"]] == [["a1", "a2"], ["b1", "b2"]]
    assert [table["conflicts"] for table in picture["logs"]] == [[], []]
