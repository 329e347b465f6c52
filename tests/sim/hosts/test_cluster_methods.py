"""Every public method of a cluster of hosts works, or refuses with a message that is true for hosts."""

import asyncio
import inspect
from random import Random

import pytest

import gostore as gs
from gostore.clusters.graph_cluster import GraphCluster
from gostore.clusters.protocol_cluster import ProtocolCluster
from gostore.common.errors import NotSupported, Unavailable
from gostore.sim.hosts.cluster import SimHostCluster


async def idle():
    await asyncio.sleep(1000)


def plot(cluster):
    from matplotlib.figure import Figure

    cluster.plot(ax=Figure().subplots())


def film(cluster):
    cluster.sleep_sync(1)
    cluster.faults.kill_sync("a")
    cluster.sleep_sync(1)
    cluster.film()  # would warn if it had only one frame


WORKING = {
    "add_node": lambda cluster: cluster.add_node_sync("c", program=idle),
    "attribute_hint": lambda cluster: cluster.attribute_hint("a", "term"),
    "attributes": lambda cluster: cluster.attributes_sync(),
    "check_fault": lambda cluster: cluster.check_fault("kill", "a"),
    "check_running": lambda cluster: cluster.check_running(),
    "churn": lambda cluster: cluster.churn_sync(1, 1, fault="lose_disk"),
    "clock_reading": lambda cluster: cluster.clock_reading(),
    "copy_of": lambda cluster: cluster.copy_of("a", idle),
    "coverage": lambda cluster: cluster.coverage(),
    "delivered": lambda cluster: cluster.delivered("a"),
    "draw_faults": lambda cluster: cluster.draw_faults(Random(0), 1, "network", None, ()),
    "enter_next_graph": lambda cluster: cluster.run(cluster.enter_next_graph(None)),
    "eventually": lambda cluster: cluster.eventually_sync(lambda given: given is cluster),
    "explain": lambda cluster: cluster.explain("a title"),
    "film": film,
    "flush_events": lambda cluster: cluster.flush_events_sync(),
    "graph": lambda cluster: cluster.graph(),
    "has_effect": lambda cluster: cluster.has_effect([], ()),
    "hidden_layers": lambda cluster: cluster.hidden_layers(None),
    "limits_for": lambda cluster: cluster.limits_for(None),
    "log_of": lambda cluster: cluster.log_of("a", 1),
    "network_model": lambda cluster: cluster.network_model(),
    "new_rng": lambda cluster: cluster.new_rng("test"),
    "node_code": lambda cluster: cluster.node_code(),
    "node_failures": lambda cluster: cluster.node_failures(),
    "node_groups": lambda cluster: cluster.node_groups(),
    "note_round": lambda cluster: cluster.note_round(has_ended=True),
    "on_stop": lambda cluster: cluster.on_stop(lambda: None),
    "original_programs": lambda cluster: cluster.original_programs(),
    "perform": lambda cluster: cluster.perform_sync([(0.1, "kill", "a")]),
    "pid_of": lambda cluster: cluster.pid_of("a"),
    "pids": lambda cluster: cluster.pids(),
    "plot": plot,
    "process_state": lambda cluster: cluster.process_state("a"),
    "publish_fault": lambda cluster: cluster.publish_fault("kill", {"node": "a"}),
    "random_faults": lambda cluster: cluster.random_faults_sync(10, "network"),
    "remove_node": lambda cluster: cluster.remove_node_sync("a"),
    "rest_url_of": lambda cluster: cluster.rest_url_of("a"),
    "role_of": lambda cluster: cluster.role_of("a"),
    "run": lambda cluster: cluster.run(asyncio.sleep(1)),
    "run_observation": lambda cluster: cluster.run_observation(cluster.snapshot()),
    "show_copies": lambda cluster: cluster.show_copies(cluster.copy_watch.watch([])),
    "show_copies_after_steps": lambda cluster: cluster.show_copies_after_steps(cluster.copy_watch.watch([])),
    "sleep": lambda cluster: cluster.sleep_sync(1),
    "snapshot": lambda cluster: cluster.snapshot_sync(),
    "space_time": lambda cluster: cluster.space_time(),
    "start": lambda cluster: cluster.start_sync(),
    "state_of": lambda cluster: cluster.state_of("a"),
    "statistics": lambda cluster: cluster.statistics_sync(),
    "stop": lambda cluster: cluster.stop_sync(),
    "submissions": lambda cluster: cluster.submissions(),
    "totals": lambda cluster: cluster.totals_sync(),
    "view": lambda cluster: cluster.view().close(),
    "wait_ready": lambda cluster: cluster.wait_ready_sync(),
    "wait_until": lambda cluster: cluster.wait_until_sync(lambda statuses: [], "nothing is missing", 1),
    "watch": lambda cluster: cluster.watch_sync("message"),
    "why_ended": lambda cluster: cluster.why_ended("a"),
}

NEEDING_A_PROTOCOL = {
    "add_link": lambda cluster: cluster.add_link_sync("a", "b"),
    "always": lambda cluster: cluster.always(lambda nodes: nodes is not None),
    "ask": lambda cluster: cluster.ask_sync("a", "read"),
    "copied_objects": lambda cluster: cluster.copied_objects(),
    "fail_link": lambda cluster: cluster.fail_link_sync("a", "b"),
    "instances": lambda cluster: cluster.instances(),
    "load": lambda cluster: cluster.load_sync(None, "read", clients=1, count=1),
    "message_diagram": lambda cluster: cluster.message_diagram(),
    "messages_in_flight": lambda cluster: cluster.messages_in_flight(),
    "recording": lambda cluster: cluster.recording_sync(),
    "restore_link": lambda cluster: cluster.restore_link_sync("a", "b"),
    "sample": lambda cluster: cluster.sample_sync(len, seconds=1),
    "set_graph": lambda cluster: cluster.set_graph_sync(lambda number: None),
    "take_over": lambda cluster: cluster.take_over(1),
    "turning_point": lambda cluster: cluster.turning_point(),
    "wait_rounds": lambda cluster: cluster.wait_rounds_sync(),
    "wait_settled": lambda cluster: cluster.wait_settled_sync(),
}


def two_hosts():
    return gs.simulate_hosts({"a": idle, "b": idle}, seed=0)


def test_every_public_method_is_tried():
    names = [name for name in dir(SimHostCluster) if not name.startswith("_") and not name.endswith("_sync")]
    methods = {name for name in names if inspect.isfunction(inspect.getattr_static(SimHostCluster, name))}
    assert methods == {*WORKING, *NEEDING_A_PROTOCOL, "call", "checked_connection"}


def test_hosts_have_every_public_member_of_a_protocol_cluster_without_being_one():
    for_its_parts = {"after_callbacks", "join_as_successor", "sandboxed_nodes", "unanswered_operations"}
    public = [name for name in dir(ProtocolCluster) if not name.startswith("_") and name not in for_its_parts]
    with two_hosts() as cluster:
        assert not isinstance(cluster, GraphCluster)
        assert [name for name in public if not hasattr(cluster, name)] == []


def test_the_results_of_a_protocol_are_empty():
    with two_hosts() as cluster:
        cluster.faults.kill_sync("a")
        cluster.faults.restart_sync("a")
        assert cluster.deliveries == []
        assert cluster.deliveries.run is cluster
        assert cluster.submissions() == ([], [])
        assert cluster.late_nodes == set()
        assert cluster.topology is None
        assert cluster.rounds == 0


@pytest.mark.slow_except(
    "attribute_hint", "delivered", "enter_next_graph", "film", "log_of", "node_groups", "remove_node", "rest_url_of"
)
@pytest.mark.parametrize("method", WORKING)
def test_a_method_works(method):
    with two_hosts() as cluster:
        WORKING[method](cluster)


@pytest.mark.parametrize("method", NEEDING_A_PROTOCOL)
def test_a_method_says_that_it_needs_a_protocol_class(method):
    with two_hosts() as cluster, pytest.raises(NotSupported, match="needs a protocol class"):
        NEEDING_A_PROTOCOL[method](cluster)


def test_a_call_says_not_running_only_if_that_is_true():
    with two_hosts() as cluster:
        host = cluster.nodes["a"]
        for call in (lambda: cluster.call_sync("a", "admin", "status"), host.status_sync, host.statistics_sync):
            with pytest.raises(Unavailable, match="hosts have no remote functions"):
                call()
    with pytest.raises(Unavailable, match="not running"):
        cluster.call_sync("a", "admin", "status")


def test_a_graph_of_the_objects_is_refused():
    with two_hosts() as cluster, pytest.raises(NotSupported, match="a graph of the nodes' objects needs a protocol"):
        cluster.graph(edges="parent")


def test_churn_refuses_to_replace_hosts_before_it_removes_one():
    with two_hosts() as cluster:
        with pytest.raises(NotSupported, match="cannot replace a host"):
            cluster.churn_sync(1, 1, fault="replace")
        cluster.sleep_sync(10)
        assert list(cluster.nodes) == ["a", "b"]
