"""Layers: ``me.use`` in a simulation, on real processes, in a search, in a replay and in the grader's sandbox."""

import asyncio
import json
import random
from contextlib import closing
from pathlib import Path

import msgpack
import networkx as nx
import pytest

import gostore as gs
from gostore.common.errors import BadRequest, PolicyError
from gostore.lab.sandbox.client import RemoteProgram, SandboxProcess
from gostore.lab.sandbox.node_proxy import source_for_nodes
from gostore.lab.submissions import extract_class_source
from gostore.protocol import layers, prepare
from gostore.protocol.assumptions import AssumptionWarning
from gostore.protocol.durable_state import readable_form
from gostore.protocol.layer_views import HiddenLayers
from gostore.protocol.node import Failed, Send
from gostore.protocol.recordings.checkpoints import ModuleVariables, checkpoint_app, restore_app
from gostore.viz.cluster.networkx_graph import ClusterGraph
from gostore.viz.cluster.view_model import cluster_picture
from gostore.viz.live.protocol.service_watch import watch_of
from tests.support import stacks
from tests.support.stacks import BestEffort, Counter, Counters, Data, EagerSlots, Fifo, FlatFifo, Reliable, Slots

TWO_BROADCASTS = {"n1": [("broadcast", "a"), ("broadcast", "b")]}


def new_core(cls, name="n1", peers=("n2",)):
    return prepare(cls).core(name, peers, life=1, rng=random.Random(1), clock=float, saved=None, note=print)


def started(cls, name="n1", peers=("n2",)):
    core = new_core(cls, name, peers)
    core.start()
    return core


def error_at_start(cls):
    (failed,) = [action for action in new_core(cls).start() if type(action) is Failed]
    return failed.error


def submission(name):
    return extract_class_source(Path(stacks.__file__).read_text(encoding="utf-8"), name)


def exercise_counters(cluster):
    assert cluster.ask_sync("n1", "add", "tens") == {"n1": 10, "n2": 0}
    assert cluster.ask_sync("n2", "add", "hundreds") == {"n1": 0, "n2": 100}
    assert cluster.ask_sync("n1", "add", "own") == {"n1": 1, "n2": 0}
    cluster.wait_settled_sync(timers=True)
    assert cluster.ask_sync("n2", "read", "tens") == [0, None, [("tell", 10)]]
    assert cluster.ask_sync("n2", "read", "own") == [0, None, [("tell", 1)]]
    cluster.faults.kill_sync("n1")
    cluster.faults.restart_sync("n1")
    saved = [cluster.ask_sync("n1", "read", counter)[:2] for counter in ("own", "tens", "hundreds")]
    assert saved == [[1, 1], [10, 10], [0, None]]


# what a layer has of its own


def test_each_layer_has_its_own_messages_calls_timers_and_disk():
    with gs.simulate(Counters, 2) as cluster:
        exercise_counters(cluster)


def test_layers_run_on_real_processes_and_in_their_replay():
    with gs.launch(Counters, 2) as cluster:
        exercise_counters(cluster)
        assert cluster.graph(edges=lambda node: None).nodes["n2"]["hundreds.count"] == 100
        assert "tens.count" not in cluster.graph(edges=lambda node: None, hide=Counter).nodes["n2"]
        recording = cluster.recording_sync()
    assert gs.replay(recording, Counters).reproduced


def test_layers_run_in_the_sandbox():
    student = SandboxProcess(submission("Counters"), protocol=True)
    with closing(student), gs.simulate(RemoteProgram(student), 2) as cluster:
        exercise_counters(cluster)
    with closing(SandboxProcess(submission("Fifo"), protocol=True)) as student:
        assert gs.explore(RemoteProgram(student), 2, ask=TWO_BROADCASTS, check="fifo").outcome == "holds"


WATCHERS = """
class Watcher:
    def on_request(self, request):
        self.me.watch("n2")
        request.reply()

class Owner:
    def on_request(self, request):
        self.me.use(Watcher).on_request(request)
"""


@pytest.mark.parametrize("name", ["Watcher", "Owner"])
def test_the_sandbox_refuses_the_oracle_to_a_class_and_to_its_layer(name):
    with closing(SandboxProcess(extract_class_source(WATCHERS, name), protocol=True)) as student:
        with pytest.raises(gs.GoStoreError, match="HeartbeatDetector"), gs.simulate(RemoteProgram(student), 2) as run:
            run.ask_sync("n1", "watch")
        found = gs.explore(RemoteProgram(student), 2, ask={"n1": ["watch"]}, always=lambda nodes: nodes is not None)
        assert found.kind == "exception"
        assert "HeartbeatDetector" in found.violation


@pytest.mark.slow
def test_layers_run_in_sandboxes_on_real_processes():
    with gs.launch(source_for_nodes(submission("Counters")), 2) as cluster:
        exercise_counters(cluster)


def test_a_save_of_a_layer_holds_back_the_messages_of_its_owner():
    class Saving:
        def keep(self):
            self.me.save(1)
            self.me.deliver("kept")

    class Owner:
        def on_request(self, request):
            self.me.use(Saving, on_deliver=lambda value: self.me.send("n2", value)).keep()

    core = started(Owner)
    assert not [action for action in core.request(1, "go", ()) if type(action) is Send]
    assert [action.label for action in core.written() if type(action) is Send] == ["kept"]


def test_a_save_of_a_layer_does_not_split_the_changes_of_its_owner():
    class Term:
        def advance(self):
            self.me.save(1)

    class Accounts:
        def on_request(self, request):
            self.me.storage["ann"] = -5
            self.me.use(Term).advance()
            self.me.storage["bo"] = 5

    (write,) = started(Accounts).request(1, "transfer", ())
    assert readable_form(write.data) == {"ann": -5, "bo": 5}


def test_layers_start_before_their_owner_and_deliver_copies():
    class Lower:
        def on_start(self):
            self.items = ["lower"]
            self.me.deliver(self.items)
            self.items.append("changed")

    class Owner:
        def __init__(self, me):
            self.me = me
            me.use(Lower, on_deliver=self.take)
            self.order = []

        async def take(self, value):
            self.order.append(value)

        def on_start(self):
            self.order.append("owner")
            self.order.append(self.me.use(Lower).items)

    assert started(Owner).app.order == [["lower"], "owner", ["lower", "changed"]]


def test_a_class_needs_no_callback_of_its_own_if_it_has_layers():
    with gs.simulate(Reliable, 2) as cluster:
        assert cluster.attributes_sync()["n1"] == {"seen": "set()"}


def test_named_layers_of_different_classes_talk_to_each_other():
    class Asker:
        async def on_request(self, request):
            return await self.me.call("server", 1)

    class Client:
        def __init__(self, me):
            self.asker = me.use(Asker, name="numbers")

        def on_request(self, request):
            return self.asker.on_request(request)

    class Server:
        def __init__(self, me, answerer):
            me.use(answerer, name="numbers")

    with gs.simulate({"client": Client, "server": gs.role(Server, answerer=gs.role(Counter, step=3))}) as cluster:
        assert cluster.ask_sync("client", "go") == 0


class Flooding:
    def __init__(self, me, word):
        self.me = me
        self.word = word
        self.inboxes = []
        self.links = []

    def on_start(self):
        for peer in self.me.peers:
            self.me.send(peer, self.word)

    def on_round(self, inbox):
        self.inboxes.append(inbox)

    def on_link(self, peer, is_up):
        self.links.append((peer, is_up))


class Awaiting:
    async def on_start(self):
        self.me.send(self.me.peers[0], "awaited")
        self.inbox = await self.me.round()


class InRounds(Flooding):
    def __init__(self, me):
        super().__init__(me, "own")
        self.below = me.use(Flooding, word="below")
        self.awaiting = me.use(Awaiting)


def test_each_layer_has_its_own_rounds_and_learns_of_links():
    with gs.simulate(InRounds, nx.path_graph(2), channels="synchronous") as cluster:
        cluster.wait_settled_sync()
        cluster.fail_link_sync(0, 1)
        cluster.wait_settled_sync()
        node = cluster.graph().nodes[0]
    assert (node["inboxes"][0], node["below.inboxes"][0]) == ([(1, "own")], [(1, "below")])
    assert node["awaiting.inbox"] == [(1, "awaited")]
    assert node["links"] == node["below.links"] == [(1, False)]


def test_a_search_gives_each_layer_its_own_rounds():
    def has_heard(nodes):
        return all(node.below.inboxes[:1] == [[(node.me.peers[0], "below")]] for node in nodes.values())

    assert gs.explore(InRounds, 2, channels="synchronous", eventually=has_heard).outcome == "holds"


# layers that are created while a node runs


def test_early_messages_and_calls_wait_for_their_layer():
    def is_call_waiting(node):
        stack = node.me._core.layers
        return stack is not None and stack.has_early_calls()

    async def call_early():
        call = asyncio.ensure_future(cluster.ask("n1", "call", 9))
        await cluster.eventually(lambda nodes: is_call_waiting(nodes["n2"]))
        assert await cluster.ask("n2", "read") == []
        for slot in (9, 8.0, ("term", 7)):
            await cluster.ask("n2", "open", slot)
        return await call

    with gs.simulate(Slots, 2, channels="fifo") as cluster:
        cluster.ask_sync("n1", "send", ("term", 7), "a", "b", "b")
        cluster.ask_sync("n1", "send", 8, "c")
        assert cluster.run(call_early()) == 2
        assert cluster.ask_sync("n2", "read") == [(8, "c"), *((("term", 7), value) for value in "abb")]


def test_an_owner_can_create_a_layer_when_its_first_message_arrives():
    with gs.simulate(EagerSlots, 2) as cluster:
        cluster.ask_sync("n1", "send", 7, "a")
        assert cluster.ask_sync("n1", "call", 8) == 2
        assert cluster.ask_sync("n2", "read") == [(7, "a")]
        assert set(cluster.totals_sync()["messages"]) == {"Slot/BestEffort/a", "Slot/int", "Slot/int reply"}


def test_early_messages_keep_their_order_through_two_missing_layers():
    class Streams:
        def on_unknown_layer(self, name):
            self.stream = self.me.use(BestEffort, name=name, on_deliver=self.me.deliver)

    class Late:
        def on_request(self, request):
            self.streams = self.me.use(Streams, on_deliver=self.me.deliver)
            if request.kind == "send":
                self.streams.on_unknown_layer("news")
                for number in range(3):
                    self.streams.stream.me.send("n2", number)
            request.reply()

    with gs.simulate(Late, 2, channels="fifo") as cluster:
        cluster.ask_sync("n1", "send")
        cluster.wait_settled_sync()
        cluster.ask_sync("n2", "open")
        assert cluster.delivered("n2") == [0, 1, 2]


def test_a_search_loses_no_early_message():
    def has_all(nodes):
        return nodes["n2"].got == [(7, "a"), (7, "b")]

    ask = {"n1": [("send", 7, "a", "b")], "n2": [("open", 7)]}
    assert gs.explore(Slots, 2, ask=ask, channels="fifo", eventually=has_all).outcome == "holds"
    assert gs.explore(Slots, 2, ask=ask, channels="reliable", eventually=has_all).outcome == "violated"


def test_too_many_early_messages_end_the_node_with_a_remedy(monkeypatch):
    monkeypatch.setattr(layers, "EARLY_MESSAGES_MAX", 2)
    sent = started(Slots).request(1, "send", (7, "a"))
    (data,) = [action.data for action in sent if type(action) is Send and action.to == "n2"]
    receiver = started(Slots, "n2", ("n1",))
    assert receiver.message("n1", data) == receiver.message("n1", data) == []
    (failed,) = receiver.message("n1", data)
    assert "Slot/BestEffort/a from n1; create the same layers on all nodes" in str(failed.error)


def test_a_checkpoint_has_the_layers_and_their_early_messages():
    class Imported(Slots):
        pass

    sender, receiver = started(Imported), started(Imported, "n2", ("n1",))
    variables = ModuleVariables(type(receiver.app))
    sent = [*sender.request(1, "send", (7, Data("n1", 1, "a"))), *sender.request(2, "send", (8, "b"))]
    early, late = (action.data for action in sent if type(action) is Send and action.to == "n2")
    receiver.request(1, "open", (8,))
    receiver.message("n1", early)
    packed = msgpack.unpackb(msgpack.packb(checkpoint_app(receiver, variables)), strict_map_key=False)

    resumed = new_core(Imported, "n2", ("n1",))
    resumed.resume(lambda cls: restore_app(packed, resumed, ModuleVariables(cls), int), False, ())
    resumed.message("n1", late)
    resumed.request(2, "open", (7,))
    assert resumed.app.got == [(8, "b"), (7, Data("n1", 1, "a"))]


# the model checker


@pytest.mark.parametrize(
    "options", [{}, pytest.param({"channels": "fifo"}, marks=pytest.mark.slow), {"symmetric": ["n2", "n3"]}]
)
def test_a_stack_has_the_states_of_the_flat_class(options):
    flat, stack = (gs.explore(cls, 3, ask=TWO_BROADCASTS, check="fifo", **options) for cls in (FlatFifo, Fifo))
    assert flat.outcome == stack.outcome == "holds"
    assert flat.states == stack.states


def test_a_counterexample_in_a_stack_is_replayed():
    class Unordered(Fifo):
        def hold(self, data):
            self.me.deliver(data.payload)

    found = gs.explore(Unordered, 2, ask=TWO_BROADCASTS, check="fifo")
    assert found.outcome == "violated"
    assert "BestEffort: Data(origin=n1, number=2, payload=b)" in str(found)
    assert gs.replay(found.token, Unordered).outcome == "violated"


def test_a_search_sees_the_state_of_a_layer_that_its_owner_does_not_keep():
    class Once:
        def on_start(self):
            self.count = 0
            self.me.send(self.me.peers[0], "ping")

        def on_message(self, sender, message):
            self.count += 1
            assert self.count == 1

    class Owner:
        def __init__(self, me):
            me.use(Once)

    assert gs.explore(Owner, 2, always=lambda nodes: nodes is not None).outcome == "violated"
    assert gs.explore(Owner, 2, always=lambda nodes: nodes is not None, channels="reliable").outcome == "holds"


def test_the_order_of_a_set_in_a_layer_makes_a_search_inconclusive():
    class Picking:
        def on_start(self):
            self.members = {"a", "b", "c"}
            self.me.timer("pick", 1)

        def on_timer(self, name):
            self.picked = self.members.pop()

    class Owner:
        def __init__(self, me):
            me.use(Picking)

    assert gs.explore(Owner, 1, always=lambda nodes: nodes is not None).outcome == "inconclusive"


def test_a_search_crashes_nodes_with_layers_and_continues_a_simulation():
    def is_saved(nodes):
        return all(node.tens.count == (node.tens.me.saved or 0) for node in nodes.values())

    ask = {"n1": [("add", "tens")]}
    assert gs.explore(Counters, 1, ask=ask, always=is_saved, crashes=1).outcome == "holds"
    with gs.simulate(Counters, 1) as cluster:
        cluster.ask_sync("n1", "add", "tens")
        found = gs.explore(Counters, 1, start=cluster, ask=ask, always=lambda nodes: nodes["n1"].tens.count < 20)
    assert found.outcome == "violated"


def test_an_invariant_gets_the_messages_of_layers_without_their_envelope():
    def are_data(nodes, in_flight):
        return all(isinstance(message.value, Data) for message in in_flight)

    assert gs.explore(Fifo, 2, ask={"n1": [("broadcast", "a")]}, always=are_data).outcome == "holds"


# faults


def test_twins_equivocate_through_their_layers():
    def agree(nodes):
        return len({data.payload for name in ("n2", "n3") for data in nodes[name].below.seen}) < 2

    options = {"ask": TWO_BROADCASTS, "byzantine": {"n1": "twins"}, "channels": "fifo"}
    found = gs.explore(Fifo, 3, always=agree, **options)
    assert found.outcome == "violated"
    assert "number=1, payload=b" in str(found)


def test_the_layers_of_twins_have_calls_timers_and_rounds():
    with gs.simulate(Counters, 2, byzantine={"n2": "twins"}) as cluster:
        for _ in range(2):
            cluster.ask_sync("n2", "add", "tens")
        assert cluster.ask_sync("n1", "add", "tens") == {"n1": 10, "n2": 10}
        cluster.sleep_sync(1)
        assert cluster.ask_sync("n1", "read", "tens")[2] == [("tell", 10)]
    with gs.simulate(InRounds, 2, byzantine={"n2": "twins"}, channels="synchronous") as cluster:
        cluster.wait_settled_sync()
        copies = cluster.running_instances()["n2"].copies
        assert sorted(copy.below.inboxes[0] for copy in copies) == [[], [("n1", "below")]]
        assert sorted(copy.awaiting.inbox for copy in copies) == [[], [("n1", "awaited")]]


def test_a_fault_alters_a_message_but_not_its_address():
    with gs.simulate(EagerSlots, 2) as cluster:
        cluster.faults.alter_sync(1.0, source="n1", target="n2")
        cluster.ask_sync("n1", "send", ("term", 7), *range(20))
        cluster.sleep_sync(1)
        got = cluster.ask_sync("n2", "read")
    assert [slot for slot, _ in got] == [("term", 7)] * 20
    assert sorted(value for _, value in got) != list(range(20))


# mistakes


@pytest.mark.parametrize(
    ("arguments", "error", "remedy"),
    [
        ({"cls": "BestEffort"}, TypeError, "expected a protocol class"),
        ({"cls": gs.role(BestEffort, 3)}, TypeError, "without a count"),
        ({"cls": BestEffort, "size": 3}, TypeError, "def __init__(self, me, size)"),
        ({"cls": Counter, "stop": 3}, TypeError, "'stop'"),
        ({"cls": BestEffort, "on_deliver": 3}, TypeError, "on_deliver=self.show"),
        ({"cls": BestEffort, "name": [1]}, TypeError, "a string, a finite number or a tuple"),
        ({"cls": BestEffort, "name": 1}, ValueError, "already has a layer of that name"),
    ],
)
def test_wrong_arguments_are_refused_with_a_remedy(arguments, error, remedy):
    class Owner:
        def __init__(self, me, cls, **options):
            for _ in range(2):
                me.use(cls, **options)

    raised = error_at_start(gs.role(Owner, **arguments))
    assert type(raised) is error
    assert remedy in str(raised)


def test_the_callbacks_of_a_layer_are_validated_when_it_is_created():
    class Typo:
        def on_mesage(self, sender, message):
            self.me.deliver(message)

    class Owner:
        def __init__(self, me, links=Typo):
            me.use(links)

    with pytest.raises(PolicyError, match=r"Typo\.on_mesage would never be called"):
        gs.simulate(Owner, 1).start_sync()

    class Lazy(Slots):
        def on_unkown_layer(self, name):
            self.open(name)

    with pytest.raises(PolicyError, match="did you mean on_unknown_layer"):
        prepare(Lazy)


def test_a_warning_names_a_layer_that_needs_stronger_channels():
    class Owner:
        def __init__(self, me):
            self.me = me
            self.echo = me.use(gs.algorithms.Echo)

    with pytest.warns(AssumptionWarning, match='Echo assumes reliable channels, but these are lossy.*Pass channels="'):
        gs.simulate(Owner, 2).start_sync().stop_sync()
    gs.simulate(Owner, 2, channels="fifo").start_sync().stop_sync()


def test_a_failure_in_an_imported_layer_names_its_line():
    class Owner:
        def __init__(self, me):
            self.counter = me.use(Counter)

        def on_start(self):
            self.counter.heard = None
            self.counter.me.send("n1", "hello")

    found = gs.explore(Owner, 1, always=lambda nodes: nodes is not None)
    assert "stacks.py, line" in str(found)
    assert "self.heard.append(message)" in str(found)


# views


def test_statistics_diagrams_and_graphs_show_and_hide_layers():
    with gs.simulate(Fifo, 3) as cluster:
        cluster.watch_sync("message")
        cluster.ask_sync("n1", "broadcast", "a")
        cluster.sleep_sync(1)
        assert cluster.totals_sync()["messages"]["Reliable/BestEffort/Data"]["sent"] == 12
        assert "BestEffort: Data(origin=n1" in cluster.space_time().text()
        assert list(cluster.attributes_sync()["n2"]) == ["sent", "counts", "held", "below.seen"]
        assert "below.seen" in dict(cluster.graph().nodes["n2"]["attributes"])
        for hide in (Reliable, "Reliable", [Counter, Reliable]):
            totals = cluster.totals_sync(hide=hide)
            assert (totals["messages"], totals["sent"], totals["delivered"]) == ({}, 0, 3)
            assert "Data" not in cluster.space_time(hide=hide).text()
            assert "below.seen" not in dict(cluster.graph(hide=hide).nodes["n2"]["attributes"])
        assert cluster.totals_sync(hide=Counter)["sent"] == 12
        for view in (cluster.totals_sync, cluster.space_time, cluster.graph):
            with pytest.raises(BadRequest, match="BestEffort"):
                view(hide="Relible")


def test_a_view_shows_and_hides_the_state_timers_and_messages_of_a_layer():
    def seen(**arguments):
        watch = watch_of(cluster, arguments)
        watch.catch_up()
        snapshot = watch.snapshot()
        picture = cluster_picture(ClusterGraph(snapshot))
        watch.decorate(picture, snapshot)
        return json.dumps([picture["nodes"], picture["types"], picture["menu"], watch.motion()])

    with gs.simulate(Counters, 2) as cluster:
        cluster.watch_sync("message")
        cluster.ask_sync("n1", "add", "tens")
        shown, hidden = seen(), seen(hide=Counter)
    for text in ("tens.count", "Counter/tell", "Counter/count?"):
        assert text in shown
        assert text not in hidden


def test_the_edges_of_a_graph_can_come_from_a_layer():
    class Overlay:
        def on_start(self):
            self.active = set(self.me.peers[:1])

    class Owner:
        def __init__(self, me):
            self.overlay = me.use(Overlay)
            self.by_slot = {7: me.use(Overlay, name=7)}

    with gs.simulate(Owner, nx.path_graph(3)) as cluster:
        assert sorted(cluster.graph(edges="overlay.active").edges) == [(0, 1), (1, 0), (2, 1)]
        assert sorted(cluster.graph(edges=lambda node: node.by_slot[7].active).edges) == [(0, 1), (1, 0), (2, 1)]
        assert cluster.graph().nodes[0]["by_slot"] == {7: {"active": {1}}}
        with pytest.raises(BadRequest, match=r"those of n\d are overlay\.active, by_slot"):
            cluster.graph(edges="overlay.passive")


def test_hiding_a_class_hides_the_layers_of_its_subclasses():
    class Base:
        pass

    class Derived(Base):
        pass

    assert HiddenLayers.of(Base, set).classes == {"Base", "Derived"}
    assert HiddenLayers.of(Derived, set).classes == {"Derived"}
