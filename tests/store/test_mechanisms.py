"""Users' classes in the slots ``detector``, ``gossip`` and ``repair``, and the parameters of all slots."""

import asyncio
import math
import random
import warnings
from contextlib import ExitStack

import pytest

import gostore as gs
from gostore.common.errors import PolicyError
from gostore.store.cls import MembershipService
from gostore.store.comm import Call, remote
from tests.support.dask_clusters import in_process_cluster
from tests.support.mechanisms import Circle, FixedTimeout, Flood, Hedged, Rotated, Throttled

SMALL = {"db": {"shards": 1}}


def first_s(cluster, kind, **fields):
    return min(event.time_s for event in cluster.events.of_kind(kind) if fields.items() <= event.data.items())


@pytest.mark.parametrize("timeout_s", [0.5, 3.0])
def test_a_detector_decides_when_a_crash_is_suspected(timeout_s):
    with gs.simulate(4, seed=1, policies={"detector": gs.role(FixedTimeout, timeout_s=timeout_s)}, **SMALL) as cluster:
        cluster.db.create_container_sync("t")
        cluster.sleep_sync(1)
        leader = cluster.locate_sync("k", container="t")["leader"]
        began_s = cluster.time_s
        cluster.faults.kill_sync(leader)
        cluster.wait_settled_sync()
        assert {event.data["member"] for event in cluster.events.of_kind("suspect")} == {leader}
        # The last heartbeat came up to one period of 0.2 s before the crash, and the class is asked every 0.05 s.
        assert timeout_s - 0.2 <= first_s(cluster, "suspect") - began_s <= timeout_s + 0.06
        assert first_s(cluster, "member", member=leader, state="offline") > first_s(cluster, "suspect")
        cluster.db.set_sync("t", "k", 1)
        cluster.faults.restart_sync(leader)
        cluster.wait_settled_sync()
        assert cluster.db.get_sync("t", "k", via=leader) == 1


def test_an_eager_detector_suspects_live_nodes_but_takes_none_offline():
    with gs.simulate(3, seed=1, policies={"detector": gs.role(FixedTimeout, timeout_s=0.1)}, **SMALL) as cluster:
        cluster.sleep_sync(2)
        assert cluster.events.of_kind("suspect")
        assert not [event for event in cluster.events.of_kind("member") if event.data["state"] == "offline"]


class RegularGaps(FixedTimeout):
    def on_heartbeat(self, peer, gap_s):
        assert 0 < gap_s < 1, gap_s


def test_a_node_does_not_blame_its_peers_for_its_own_pause():
    with gs.simulate(3, seed=1, policies={"detector": gs.role(FixedTimeout, timeout_s=0.6)}, **SMALL) as cluster:
        cluster.faults.pause_sync("n3")
        cluster.sleep_sync(0.7)
        cluster.faults.resume_sync("n3")
        cluster.sleep_sync(1)
        assert {event.data["member"] for event in cluster.events.of_kind("suspect")} == {"n3"}


def test_the_outage_of_a_restarted_peer_is_no_gap_between_heartbeats():
    with gs.simulate(3, seed=1, policies={"detector": gs.role(RegularGaps, timeout_s=0.5)}, **SMALL) as cluster:
        cluster.faults.kill_sync("n3")
        cluster.sleep_sync(3)
        cluster.faults.restart_sync("n3")
        cluster.sleep_sync(1)
        assert not cluster.events.of_kind("policy_failed")


def rumour_of_a_crash(gossip):
    """Return the messages that tell of the crash of one of 9 nodes, and the hops to each survivor."""
    with gs.simulate(9, seed=1, latency=0.005, policies={"gossip": gossip}, cls={"masters_max": 1}, **SMALL) as cluster:
        cluster.sleep_sync(1)
        before = cluster.totals_sync()["messages"]["cls.event"]["sent"]
        cluster.faults.kill_sync("n9")
        cluster.sleep_sync(4)
        paths = [event.data["path"] for event in cluster.events.of_kind("member") if event.data["state"] == "offline"]
        return cluster.totals_sync()["messages"]["cls.event"]["sent"] - before, sorted(len(path) - 1 for path in paths)


def test_a_gossip_class_decides_the_path_of_a_rumour():
    assert rumour_of_a_crash(Circle) == (8, list(range(8)))


def test_all_targets_of_a_round_get_the_rumour():
    assert rumour_of_a_crash(Flood)[1] == [0, *[1] * 7]


def copies_after_two_crashes(repair):
    """Return, for each node, the time of each copy that it has made, and whether its chunk had only one copy left."""
    settings = {"ring": {"replicas": 5}, "fs": {"chunk_size_bytes": 4096}, **SMALL}
    with gs.simulate(6, seed=1, policies={"repair": repair}, **settings) as cluster:
        data = random.Random(1).randbytes(40 * 4096)
        cluster.fs.write_sync("/f", data, replicas=3)
        cluster.wait_settled_sync()
        rare = {one["chunk"] for one in cluster.locate_file_sync("/f")["chunks"] if {"n2", "n5"} <= set(one["held"])}
        cluster.faults.kill_sync(["n2", "n5"])
        cluster.wait_settled_sync()
        assert cluster.fs.read_sync("/f") == data
        offline_s = max(first_s(cluster, "member", member=name, state="offline") for name in ("n2", "n5"))
        copies = {}
        for event in cluster.events.of_kind("chunk_copied"):
            if event.time_s > offline_s + 0.1:
                copies.setdefault(event.data["source"], []).append((event.time_s, event.data["chunk"] in rare))
        return list(copies.values())


@pytest.mark.parametrize("rarest_first", [True, False])
def test_a_repair_class_decides_the_order_and_the_rate_of_copies(rarest_first):
    copies = copies_after_two_crashes(gs.role(Throttled, bytes_per_s=4 * 4096, rarest_first=rarest_first))
    assert any(len({is_rare for _, is_rare in own}) == 2 for own in copies)
    for own in copies:
        times, order = zip(*own, strict=True)
        assert list(order) == sorted(order, reverse=rarest_first)
        assert times[-1] - times[0] == pytest.approx(0.25 * (len(own) - 1), abs=0.05)


class Raises:
    def suspects(self, peer, silent_s):
        return silent_s > 1 and 1 / 0


class Loops:
    def suspects(self, peer, silent_s):
        while silent_s > 1:
            pass
        return False


class ForgetsToReturn:
    def suspects(self, peer, silent_s):
        return False if silent_s < 1 else None


class TellsTheDead:
    def __init__(self, me):
        self.everyone = set()

    def targets(self, peers):
        self.everyone.update(peers)
        return self.everyone


class PausesForNan:
    def pause_s(self, copy):
        return math.nan


@pytest.mark.parametrize(
    ("slot", "cls", "text"),
    [
        ("detector", Raises, rf"(?s)Raises, line {Raises.__firstlineno__ + 2}: ZeroDivisionError.*and 1 / 0"),
        ("detector", Loops, r"Loops, line \d+"),
        ("detector", ForgetsToReturn, "suspects returned None; expected True or False"),
        ("gossip", TellsTheDead, "expected a list of some of the names"),
        ("repair", PausesForNan, "pause_s returned nan; expected a number of seconds"),
    ],
)
def test_an_error_in_a_class_stops_its_node_and_reaches_the_user(slot, cls, text):
    with warnings.catch_warnings(action="ignore"), gs.simulate(4, seed=1, policies={slot: cls}, **SMALL) as cluster:
        for number in range(4):
            cluster.fs.write_sync(f"/{number}", bytes([number]) * 100_000)
        cluster.faults.kill_sync("n4")
        with pytest.raises(gs.GoStoreError, match=text):
            cluster.wait_settled_sync(10)
        failure = cluster.events.of_kind("policy_failed")[0]
        assert (failure.data["slot"], cluster.state_of(failure.node)) == (slot, "crashed")


class FailsAtOneNode:
    def suspects(self, peer, silent_s):
        return silent_s > 0.5 and (self.me.name != "n2" or 1 / 0)


def test_a_node_that_its_class_has_stopped_is_reported_although_the_cluster_settles():
    with gs.simulate(5, seed=1, policies={"detector": FailsAtOneNode}, **SMALL) as cluster:
        cluster.faults.kill_sync("n5")
        cluster.wait_settled_sync()
        with pytest.warns(gs.NodeFailureWarning, match=r"n2 failed in FailsAtOneNode.*ZeroDivisionError"):
            cluster.stop_sync()


def test_the_later_crash_of_a_restarted_node_is_not_blamed_on_the_class():
    with gs.simulate(5, seed=1, policies={"detector": FailsAtOneNode}, **SMALL) as cluster:
        cluster.faults.kill_sync("n5")
        cluster.wait_settled_sync()
        assert len(cluster.node_failures()) == 1
        cluster.faults.restart_sync("n2")
        cluster.wait_settled_sync()
        cluster.faults.fail_syncs_sync("n2")
        cluster.faults.restart_sync("n5")  # The new membership makes n2 sync its log.
        cluster.sleep_sync(3)
        assert cluster.state_of("n2") == "crashed"
        assert "ZeroDivisionError" not in cluster._trouble()
        cluster.node_failures()


class WrongField:
    def priority(self, copy):
        return copy.size


def test_a_failed_wait_names_the_class_and_not_the_shard_that_the_stopped_nodes_have_held():
    with gs.simulate(4, seed=1, policies={"repair": WrongField}, **SMALL) as cluster:
        cluster.fs.write_many_sync({f"/f{number}": bytes([number]) * 10_000 for number in range(4)})
        cluster.faults.kill_sync("n3")
        with pytest.raises(gs.Timeout, match=r"after 10 s: n\d has stopped: slot 'repair': WrongField, line"):
            cluster.wait_settled_sync(10)
        assert len(cluster.node_failures()) == len(cluster.events.of_kind("policy_failed"))


class Misspelled(FixedTimeout):
    def on_heart_beat(self, peer, gap_s): ...


class Asynchronous:
    async def suspects(self, peer, silent_s): ...


class TooFewArguments:
    def suspects(self, peer): ...


@pytest.mark.parametrize(
    ("policies", "text"),
    [
        ({"detector": gs.role(Misspelled, timeout_s=1)}, "did you mean on_heartbeat"),
        ({"detector": Asynchronous}, "cannot be `async def`"),
        ({"detector": TooFewArguments}, r"called as suspects\(self, peer, silent_s\)"),
        ({"detector": FixedTimeout}, r"gs.role\(FixedTimeout, name=value\)"),
        ({"detector": gs.role(FixedTimeout, timeout=1)}, "does not take the role's parameters.*timeout"),
        ({"detector": gs.role(FixedTimeout, 3, timeout_s=1)}, "a policy runs on all nodes"),
        ({"detector": Circle}, r"define suspects\(self, peer, silent_s\)"),
        ({"repair": Circle}, r"define priority\(self, copy\) or pause_s"),
        ({"gossip": gs.role(Circle, fanout=2)}, "has no __init__"),
        ({"gossip": Circle()}, "is not a class"),
        ({"detecter": None}, "the slots are detector"),
    ],
)
def test_an_unfit_class_is_refused_before_a_node_starts(policies, text):
    with pytest.raises(PolicyError, match=text):
        gs.simulate(3, policies=policies)


def test_none_is_the_default():
    def trace(policies):
        with gs.simulate(2, policies=policies, **SMALL) as cluster:
            return cluster.sim.trace.sha256

    assert trace(dict.fromkeys(["detector", "gossip", "repair", "placement", "replication"])) == trace({})


def test_a_placement_takes_parameters_at_the_start_and_when_it_is_installed():
    with gs.simulate(4, placement=gs.role(Rotated, first=2), **SMALL) as cluster:
        assert cluster.locate_sync("k")["owners"] == ["n3", "n4", "n1"]
        cluster.install_sync("placement", gs.role(Rotated, first=1))
        assert cluster.locate_sync("k")["owners"] == ["n2", "n3", "n4"]
        cluster.install_sync("placement", gs.role(gs.HashRing, seed=5))
        ring = gs.HashRing(dict.fromkeys(cluster.nodes, 1.0), 3, gs.store.config.RingConfig.tokens_per_node, seed=5)
        assert all(cluster.locate_sync(key)["owners"] == list(ring.owners(key.encode())) for key in "abcdef")


class ByRank:
    def __init__(self, nodes, replicas, tokens_per_node, members):
        start = len(members) % max(1, len(nodes))
        self.chosen = tuple((2 * sorted(nodes))[start : start + min(replicas, len(nodes))])

    def owners(self, key):
        return self.chosen


def test_a_placement_that_asks_for_the_members_gets_the_offline_ones_too():
    with gs.simulate(4, placement=ByRank, **SMALL) as cluster:
        cluster.faults.kill_sync("n4")
        cluster.wait_settled_sync()
        assert cluster.locate_sync("k")["owners"] == ["n2", "n3", "n1"]
        cluster.remove_node_sync("n4")
        assert cluster.locate_sync("k")["owners"] == ["n1", "n2", "n3"]


@pytest.mark.parametrize("placement", [gs.role(Rotated, first=1), ByRank])
def test_the_master_refuses_a_placement_whose_parameters_a_member_would_ignore(placement, monkeypatch):
    @remote
    async def passes_parameters(service, call: Call) -> None:
        if service.name == "n2":
            raise gs.UnknownFunction("as a node of the last release answers")

    monkeypatch.setattr(MembershipService, "passes_parameters", passes_parameters)
    with gs.simulate(2, **SMALL) as cluster:
        with pytest.raises(gs.PolicyError, match="n2 runs a release that would ignore"):
            cluster.install_sync("placement", placement)
        assert cluster.snapshot_sync()["placement"] == "HashRing"
        cluster.install_sync("placement", Sorted)


class Sorted:
    def __init__(self, members, replicas, tokens_per_node):
        self.chosen = tuple(sorted(members)[:replicas])

    def owners(self, key):
        return self.chosen


def test_the_first_parameter_of_a_placement_may_be_named_members():
    with gs.simulate(1, placement=Sorted, **SMALL) as cluster:
        assert cluster.locate_sync("k")["owners"] == ["n1"]


class SlowReads(gs.RaftReplication):
    is_linearizable = True

    def __init__(self, group, wait_s):
        super().__init__(group)
        self.wait_s = wait_s

    async def read_barrier(self, deadline_s):
        await asyncio.sleep(self.wait_s)
        await super().read_barrier(deadline_s)


@gs.service("greeter")
class Greeter:
    def __init__(self, node, greetings):
        self.greetings = greetings
        greetings.append(node.name)

    @gs.remote
    async def greet(self):
        return self.greetings


def test_a_replication_class_and_a_service_take_parameters():
    policies = {"replication": gs.role(SlowReads, wait_s=0.3)}
    with gs.simulate(2, policies=policies, services=[gs.role(Greeter, greetings=["hi"])], **SMALL) as cluster:
        assert cluster.call_sync("n2", "greeter", "greet") == ["hi", "n2"]
        cluster.db.create_container_sync("t")
        cluster.db.set_sync("t", "k", 1)
        began_s = cluster.time_s
        cluster.db.get_sync("t", "k")
        assert cluster.time_s - began_s > 0.3


def detection_s(seed, detector):
    with gs.simulate(3, seed=seed, policies={"detector": detector}, **SMALL) as cluster:
        began_s = cluster.time_s
        cluster.faults.kill_sync("n3")
        cluster.wait_settled_sync()
        return first_s(cluster, "member", state="offline") - began_s


def test_a_sweep_over_detectors_keeps_the_default_as_a_group():
    detectors = [gs.role(FixedTimeout, timeout_s=0.5), None, gs.role(FixedTimeout, timeout_s=5)]
    means = gs.sweep(detection_s, detector=detectors, seeds=1, jobs=1).groupby("detector").value.mean()
    assert list(means.sort_values().index) == [f"<{detectors[0]}>", "default", f"<{detectors[2]}>"]


def test_a_fixed_election_timeout_is_not_lengthened_by_a_slow_network():
    def timeout_s(**raft):
        with gs.simulate(3, latency=0.01, raft={"election_timeout_s": 0.06, **raft}, **SMALL) as cluster:
            cluster.sleep_sync(2)
            cluster.snapshot_sync()
            return cluster.running()["n1"].groups.tunables.election_timeout_s

    assert timeout_s(adaptive=False) == 0.06
    with pytest.warns(gs.MeasurementWarning, match="raft={'adaptive': False}"):
        assert timeout_s() > 0.06


async def wait_and_write(cluster):
    await cluster.sleep(2)
    await cluster.fs.write("/f", b"1")


class FailsLater:
    def suspects(self, peer, silent_s):
        return self.me.now > 1 and 1 / 0


@pytest.mark.parametrize(
    ("detector", "text"), [(gs.role(FixedTimeout, timeout_s=1), ""), (FailsLater, "FailsLater, line")]
)
def test_the_fault_search_runs_a_class_and_reports_its_error(detector, text):
    options = {"seeds": 1, "faults": "none", "policies": {"detector": detector}, **SMALL}
    result = gs.search_faults(3, wait_and_write, **options)
    assert (result.outcome == "violated", text in result.violation) == (bool(text), True)


async def copy_and_read(cluster):
    await cluster.db.create_container("t")
    await cluster.fs.write_many({f"/{number}": bytes([number]) * 10_000 for number in range(4)})
    await cluster.add_node()
    await cluster.wait_settled()
    await cluster.db.get("t", "k", default=None, consistency="one")


class FailsInAnySlot:
    def targets(self, peers):
        return peers if "n4" not in peers else 1 / 0

    def priority(self, copy):
        return 1 / 0

    def choose(self, replicas):
        return 1 / 0


@pytest.mark.parametrize("slot", ["gossip", "repair", "reads"])
def test_the_fault_search_reports_an_error_in_each_other_slot(slot):
    result = gs.search_faults(3, copy_and_read, seeds=1, faults="none", policies={slot: FailsInAnySlot}, **SMALL)
    assert f"slot '{slot}': FailsInAnySlot, line" in result.violation


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.parametrize("on_workers", [False, True], ids=["processes", "dask"])
def test_all_four_classes_work_on_real_processes(on_workers, tmp_path):
    policies = {
        "detector": gs.role(FixedTimeout, timeout_s=1),
        "gossip": Flood,
        "repair": gs.role(Throttled, bytes_per_s=1e6),
        "reads": gs.role(Hedged, after_s=0.003),
    }
    with ExitStack() as stack:
        options = {}
        if on_workers:
            workers = stack.enter_context(in_process_cluster(4, local_directory=tmp_path))
            options["on"] = stack.enter_context(workers.get_client())
        cluster = stack.enter_context(gs.launch(4, policies=policies, **options, **SMALL))
        cluster.fs.write_sync("/f", bytes(100_000))
        cluster.db.create_container_sync("t")
        cluster.db.set_sync("t", "k", 1, consistency="all")
        victim = cluster.locate_file_sync("/f")["chunks"][0]["held"][0]
        cluster.faults.kill_sync(victim)
        cluster.wait_settled_sync()
        assert len(set(cluster.locate_file_sync("/f")["chunks"][0]["held"]) - {victim}) == 3
        assert [cluster.db.get_sync("t", "k", consistency="one") for _ in range(5)] == [1] * 5
        assert cluster.snapshot_sync()["mechanisms"].keys() == policies.keys()
