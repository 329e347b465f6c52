"""The variables of a study: the ring's seed, the failure detector, gossip, racks, and faults that add up."""

import statistics
import warnings
from pathlib import Path
from typing import Any

import pytest

import gostore as gs
from gostore.cluster import RingSpec
from gostore.config import read_settings
from gostore.core.errors import ConfigError, GoStoreError, PolicyError

SMALL: dict[str, Any] = {"seed": 1, "db": {"shards": 1}}


class Racks:
    def __init__(self, nodes: Any, replicas: int, tokens_per_node: int) -> None:
        racks = {"n1": "a", "n2": "a", "n3": "b", "n4": "c"}
        first = {racks[node]: node for node in sorted(nodes)}
        self.order = tuple(dict.fromkeys([*first.values(), *sorted(nodes)]))[:replicas]

    def owners(self, key: bytes) -> tuple[str, ...]:
        return self.order


def test_a_ninth_node_takes_a_ninth_on_average() -> None:
    nodes = {f"n{number}": 1.0 for number in range(1, 10)}
    rings = [gs.HashRing(nodes, 1, 1, seed=seed) for seed in range(1, 41)]
    shares = [sum(arc.share for arc in ring.arcs() if arc.owners == ("n9",)) for ring in rings]
    assert abs(statistics.mean(shares) - 1 / 9) < 2.02 * statistics.stdev(shares) / 40**0.5


def test_only_a_seeded_ring_has_a_third_field() -> None:
    assert RingSpec(3, 32).to_wire() == [3, 32]
    assert RingSpec(3, 32, 0).to_wire() == [3, 32, 0]
    assert RingSpec.from_wire([3, 32, 0]) == RingSpec(3, 32, 0)
    assert read_settings(["ring.seed=7", "cls.suspicion_s=2"]) == {"ring": {"seed": 7}, "cls": {"suspicion_s": 2.0}}


def test_the_seed_belongs_to_the_cluster_and_excludes_a_placement() -> None:
    with pytest.raises(ConfigError, match=r"ring\.seed"):
        gs.simulate(3, ring={"seed": 0}, placement=Racks)
    with gs.simulate(3, ring={"seed": 0}, **SMALL) as cluster:
        cluster.add_node_sync(ring={"seed": None})
        expected = gs.HashRing(dict.fromkeys(cluster.nodes, 1.0), 3, 32, seed=0)
        cluster.wait_settled_sync()
        assert cluster.running()["n4"].cls.view.ring().arcs() == expected.arcs()
        with pytest.raises(PolicyError, match=r"ring\.seed"):
            cluster.install_sync("placement", Racks)
        with pytest.raises(GoStoreError, match="cannot change"):
            cluster.add_node_sync(ring={"seed": 1})


@pytest.mark.slow
def test_a_stored_cluster_keeps_its_seed(tmp_path: Path) -> None:
    with gs.launch(2, path=tmp_path, ring={"seed": 5}, db={"shards": 1}) as cluster:
        arcs = cluster.snapshot_sync()["arcs"]
    with pytest.raises(ConfigError, match="created with 5"):
        gs.launch(path=tmp_path, ring={"seed": 6})
    with gs.launch(path=tmp_path) as cluster:
        assert cluster.snapshot_sync()["arcs"] == arcs


def test_a_table_of_racks_is_checked_with_the_clusters_names() -> None:
    with pytest.raises(PolicyError, match="n5"):
        gs.simulate(5, placement=Racks)
    with gs.simulate(4, **SMALL) as cluster:
        cluster.install_sync("placement", Racks)
        for fault in (cluster.faults.kill_sync, cluster.faults.restart_sync):
            for name in cluster.nodes:
                fault(name)
        cluster.wait_settled_sync()
        assert cluster.locate_sync("key")["owners"] == ["n2", "n3", "n4"]


def test_the_detectors_settings_take_effect() -> None:
    settings = {"probe_period_s": 0.5, "indirect_probes": 0, "suspicion_s": 6, "gossip_fanout": 1}
    with gs.simulate(5, cls=settings, **SMALL) as cluster:
        cluster.sleep_sync(10)
        assert cluster.totals_sync()["cls"]["swim_probes"] == pytest.approx(5 * cluster.time_s / 0.5, rel=0.1)
        killed_s = cluster.time_s
        cluster.faults.kill_sync("n5")
        cluster.wait_state_sync("n5", "offline")
        assert cluster.time_s - killed_s > 6
        assert cluster.totals_sync()["cls"]["swim_indirect"] == 0
        assert cluster.running()["n1"].cls._detection.gossip.tunables.fanout == 1


@pytest.mark.parametrize("kind", ["loss", "delay", "duplicate", "reorder"])
def test_a_zero_warns_only_on_top_of_an_active_fault(kind: str) -> None:
    with gs.simulate(2, **SMALL) as cluster, warnings.catch_warnings(action="error"):
        inject = getattr(cluster.faults, f"{kind}_sync")
        inject(0)
        fault = inject(0.1, source="n1")
        inject(0, source="n2")
        with pytest.warns(RuntimeWarning, match=r"heal\(fault\)"):
            inject(0)
        cluster.faults.heal_sync(fault)
        inject(0)
