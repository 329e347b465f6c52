"""A simulated store with zones, compared with its disks and with the faults that it claims to survive."""

import asyncio
import random
from collections import Counter

import pytest

import gostore as gs
from gostore.common.errors import BadRequest, ConfigError
from gostore.common.system.notices import NOTICE_MARK
from gostore.store.client.status import health
from gostore.store.ring import SpreadRing
from tests.support.store_oracle import POLICIES, TABLE, Oracle

ONE_SHARD = {"db": {"shards": 1}}


def assert_spread(oracle, copies_by_zone=(1, 1, 1)):
    """Every chunk on any disk, and every shard's data, has this many copies in different zones."""
    zones = oracle.cluster.zones
    disks = {name: oracle.disk(name) for name in oracle.up()}
    chunks = set(oracle.chunk_of.values()).union(*disks.values())
    places = [[name for name in disks if chunk in disks[name]] for chunk in sorted(chunks)]
    places += [oracle.keepers(shard) & oracle.loggers(shard) for shard in oracle.key_of]
    for nodes in places:
        assert tuple(sorted(Counter(zones[name] for name in nodes).values())) == copies_by_zone, nodes


def masters_of(cluster):
    return [node["name"] for node in cluster.snapshot_sync()["nodes"] if node["roles"]]


class Writer:
    """Writes new objects and files until it is stopped, and remembers those that were acknowledged."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.objects = []
        self.files = {}
        self.is_stopped = False

    async def run(self):
        await asyncio.gather(self._repeat(self._set, 0.05), self._repeat(self._write, 0.25))

    async def _repeat(self, write, pause_s):
        number = 0
        while not self.is_stopped:
            number += 1
            try:
                await write(number)
            except gs.Unavailable, gs.Timeout:
                pass
            await asyncio.sleep(pause_s)

    async def _set(self, number):
        await self.cluster.db.set(TABLE, f"load {number}", number)
        self.objects.append(number)

    async def _write(self, number):
        content = random.Random(-number).randbytes(9001)
        await self.cluster.fs.write(f"/d0/load{number}", content)
        self.files[f"/d0/load{number}"] = content

    async def find_lost(self):
        lost = [n for n in self.objects if await self.cluster.db.get(TABLE, f"load {n}", default=None) != n]
        for path, content in self.files.items():
            if not await self.cluster.fs.exists(path) or await self.cluster.fs.read(path) != content:
                lost.append(path)
        return lost


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "zones"), [(6, 3), (9, 3), (10, 5)])
@pytest.mark.parametrize("policy", POLICIES)
def test_each_zone_in_turn_loses_its_disks_under_load(policy, nodes, zones):
    with gs.simulate(nodes, seed=nodes, hashed=False, zones=zones, db={"shards": 2, "replication": policy}) as cluster:
        cluster.wait_settled_sync()
        oracle = Oracle(cluster, files=12)
        assert_spread(oracle)
        writer = Writer(cluster)

        async def lose_each_zone():
            for zone in dict.fromkeys(cluster.zones.values()):
                victims = cluster.nodes_in(zone)
                await cluster.sleep(0.3)
                await cluster.faults.lose_disk(victims)
                assert not any(map(oracle.disk, victims))
                for name in victims:
                    await cluster.wait_state(name, "offline")
                acknowledged = len(writer.objects), len(writer.files)
                await cluster.sleep(3)
                assert len(writer.objects) > acknowledged[0]
                assert len(writer.files) > acknowledged[1]
                await cluster.faults.restart(victims)
                await cluster.wait_settled()
            writer.is_stopped = True

        async def scenario():
            await asyncio.gather(writer.run(), lose_each_zone())

        cluster.run(scenario())
        cluster.wait_settled_sync()
        assert cluster.run(writer.find_lost()) == []
        assert {path: cluster.fs.read_sync(path) for path in oracle.contents} == oracle.contents
        summary = cluster.snapshot_sync()["health"]
        assert (summary["state"], summary["vital_zones"]) == ("healthy", {})
        assert_spread(oracle)


def test_the_other_zones_restore_the_copies_which_move_back_later():
    with gs.simulate(6, seed=1, hashed=False, zones=3, **ONE_SHARD) as cluster:
        oracle = Oracle(cluster, files=12)
        before = oracle.holders(cluster.nodes)
        cluster.faults.kill_sync(cluster.nodes_in("z1"))
        cluster.wait_settled_sync()
        assert_spread(oracle, (1, 2))
        cluster.faults.restart_sync(cluster.nodes_in("z1"))
        cluster.wait_settled_sync()
        assert oracle.holders(cluster.nodes) == before


@pytest.mark.slow_except("raft")
@pytest.mark.parametrize("policy", POLICIES)
def test_removed_nodes_hand_their_data_over_by_the_same_rule(policy):
    with gs.simulate(6, seed=2, hashed=False, zones=3, db={"shards": 1, "replication": policy}) as cluster:
        oracle = Oracle(cluster, files=12)
        cluster.remove_node_sync("n1")
        cluster.wait_settled_sync()
        assert_spread(oracle)
        cluster.faults.kill_sync("n4")  # the last node of its zone
        cluster.wait_settled_sync()
        cluster.remove_node_sync("n4")
        cluster.wait_settled_sync()
        assert_spread(oracle, (1, 2))
        cluster.add_node_sync("n1", zone="z4")
        cluster.wait_settled_sync()
        assert_spread(oracle)
        assert sorted(cluster.zones[name] for name in masters_of(cluster)) == ["z2", "z2", "z3", "z3", "z4"]


def test_there_are_three_masters_if_five_would_put_a_majority_into_one_zone(capsys):
    with gs.simulate(5, seed=1, zones=["a", "a", "a", "b", "c"], **ONE_SHARD) as cluster:
        cluster.wait_settled_sync()
        assert sorted(cluster.zones[name] for name in masters_of(cluster)) == ["a", "b", "c"]
    assert capsys.readouterr().err.count(f"{NOTICE_MARK}the zones are very unequal: a has 3 nodes, and b has 1") == 1


def stopped_without(cluster, zone):
    """Kill a zone, and find out by trying whether the membership and the only shard stop."""
    victims = [name for name in cluster.nodes_in(zone) if cluster.process_state(name).alive]
    cluster.faults.kill_sync(victims)
    cluster.sleep_sync(6)
    views = [node.cls.view for node in cluster.running().values()]
    stopped = {"masters": all(view.members[victims[0]].online for view in views), "shards": []}
    try:
        cluster.run(asyncio.wait_for(cluster.db.set(TABLE, "key", 1), 3))
    except TimeoutError, gs.GoStoreError:
        stopped["shards"].append(0)
    return stopped


@pytest.mark.slow_except("ab-none")
@pytest.mark.parametrize(("zones", "down"), [("ab", "none"), ("abc", "none"), ("abc", "c"), ("aab", "none")])
def test_health_names_exactly_the_zones_whose_loss_stops_the_store(zones, down):
    for zone in sorted(set(zones) - {down}):
        with gs.simulate(6, seed=3, hashed=False, zones=list(zones), **ONE_SHARD) as cluster:
            cluster.db.create_container_sync(TABLE)
            cluster.wait_settled_sync()
            if down != "none":
                cluster.faults.kill_sync(cluster.nodes_in(down))
                cluster.wait_settled_sync()
            vital = cluster.snapshot_sync()["health"]["vital_zones"]
            notes = health.notes({name: cluster.reports.statuses[name] for name in cluster.running()})
            assert any(f"the loss of zone {zone} would stop" in note for note in notes) == (zone in vital)
            assert vital.get(zone, {"masters": False, "shards": []}) == stopped_without(cluster, zone)


def test_a_cluster_without_zones_reports_none():
    with gs.simulate(2, seed=1, **ONE_SHARD) as cluster:
        snapshot = cluster.snapshot_sync()
        assert cluster.zones == {}
        assert "vital_zones" not in snapshot["health"]
        assert not any("zone" in node for node in snapshot["nodes"])
        with pytest.raises(BadRequest, match="zones="):
            cluster.nodes_in("z1")
        with pytest.raises(ConfigError, match="created without zones"):
            cluster.add_node_sync(zone="z1")
        assert list(cluster.nodes) == ["n1", "n2"]


@pytest.mark.parametrize(
    ("zones", "zone", "is_erased", "words"),
    [
        (3, "", True, "has the zones z1, z2, z3: start n3 with --zone"),
        (None, "z1", True, "created without zones"),
        (3, "z1", False, "cannot change its zone"),
        (3, "", False, "cannot change its zone"),
        (None, "z1", False, "created without zones"),
    ],
)
def test_a_node_with_a_wrong_zone_is_refused_and_replaces_no_member(zones, zone, is_erased, words):
    with gs.simulate(3, seed=1, zones=zones, **ONE_SHARD) as cluster:
        cluster.wait_settled_sync()
        machine = cluster._machines["n3"]
        right = machine.settings
        (cluster.faults.lose_disk_sync if is_erased else cluster.faults.kill_sync)("n3")
        cluster.wait_state_sync("n3", "offline")
        before = cluster.running()["n1"].cls.view.members["n3"]
        machine.settings = {"zone": zone}
        if is_erased:
            cluster.faults.restart_sync("n3")
            cluster.sleep_sync(3)
            assert words in " ".join(cluster.log_of("n3", 5))
        else:
            with pytest.raises(ConfigError, match=words):
                cluster.faults.restart_sync("n3")
        assert cluster.running()["n1"].cls.view.members["n3"] == before
        machine.settings = right
        cluster.faults.restart_sync("n3")
        cluster.wait_state_sync("n3", "online")


def test_zones_are_refused_as_a_setting_of_all_nodes_and_for_a_protocol():
    with pytest.raises(ConfigError, match="pass zones="):
        gs.simulate(3, zone="a")
    with pytest.raises(ConfigError, match=r"gs.role\(TheClass, zones="):
        gs.simulate(gs.algorithms.ABD, 3, zones=3)


class FirstNodes:
    def __init__(self, nodes, replicas, tokens_per_node):
        self.chosen = tuple(sorted(nodes)[:replicas])

    def owners(self, key):
        return self.chosen


def test_a_placement_that_confines_chunks_to_one_zone_gets_a_notice(capsys):
    with gs.simulate(6, seed=1, zones=["a", "a", "a", "b", "b", "b"], **ONE_SHARD) as cluster:
        assert capsys.readouterr().err == ""
        cluster.install_sync("placement", FirstNodes)
        assert "FirstNodes keeps all copies of some chunks in one zone (a)" in capsys.readouterr().err


class ReversedKeys(gs.HashRing):
    def owners(self, key):
        return super().owners(key[::-1])


def test_several_nodes_in_the_wrong_form_are_refused_with_a_remedy():
    with gs.simulate(2, seed=1, **ONE_SHARD) as cluster:
        for nodes in (("n1", "n2"), {"n1", "n2"}):
            with pytest.raises(BadRequest, match="pass a list"):
                cluster.faults.kill_sync(nodes)
        with pytest.raises(BadRequest, match="use partition"):
            cluster.faults.isolate_sync(["n1", "n2"])


@pytest.mark.parametrize("placement", [SpreadRing, gs.HashRing, ReversedKeys])
def test_the_built_in_placement_classes_use_the_zones(placement):
    with gs.simulate(6, seed=1, hashed=False, zones=3, placement=placement, **ONE_SHARD) as cluster:
        oracle = Oracle(cluster, files=12)
        assert_spread(oracle)
        cluster.install_sync("placement", placement)
        cluster.wait_settled_sync()
        assert_spread(oracle)
