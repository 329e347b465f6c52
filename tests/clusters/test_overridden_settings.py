"""A setting of ``add_node`` takes effect, or is refused."""

import os
import subprocess
import sys

import pytest

import gostore as gs
from gostore.common.system.notices import NOTICE_MARK
from gostore.store.client.cluster_location import read_connection

OVERRIDDEN = {
    "ring.tokens_per_node": {"ring": {"tokens_per_node": 128}},
    "ring.replicas": {"ring": {"replicas": 1}},
    "db.replication": {"db": {"replication": "primary_backup"}},
    "cls.masters_max": {"cls": {"masters_max": 1}},
    "cls.seat_timeout_s": {"cls": {"seat_timeout_s": 1}},
    "cls.expect": {"cls": {"expect": 7}},
    "cls.expect_timeout_s": {"cls": {"expect_timeout_s": 1}},
    "cluster": {"cluster": "another"},
    "secret": {"secret": "another secret of some length"},
    "data_dir": {"data_dir": "elsewhere"},
    "join": {"join": ["127.0.0.1:1"]},
    "tcp_port": {"tcp_port": 1},
    "udp_port": {"udp_port": 1},
}


@pytest.mark.parametrize("name", OVERRIDDEN)
def test_an_overridden_setting_is_refused(name):
    with gs.simulate(1, seed=1, db={"shards": 1}) as cluster:
        with pytest.raises(gs.ConfigError, match=f"the setting {name}") as caught:
            cluster.add_node_sync(**OVERRIDDEN[name])
        assert list(cluster.nodes) == ["n1"]
    assert "another secret" not in str(caught.value)


def test_a_setting_that_takes_effect_or_equals_the_clusters_is_accepted():
    with gs.simulate(1, seed=1, db={"shards": 1}, ring={"tokens_per_node": 8}) as cluster:
        assert cluster.add_node_sync(ring={"tokens_per_node": 8, "replicas": 3}, cls={"gossip_fanout": 5}).name == "n2"


@pytest.mark.processes
def test_real_processes_compare_with_the_tokens_that_the_cluster_was_created_with(tmp_path):
    with gs.launch(1, path=tmp_path, db={"shards": 1}, ring={"tokens_per_node": 8}):
        pass
    with pytest.raises(gs.ConfigError, match="created with 8"):
        gs.launch(path=tmp_path, ring={"tokens_per_node": 128})
    with gs.launch(path=tmp_path) as cluster, pytest.raises(gs.ConfigError, match=r"ring\.tokens_per_node"):
        cluster.add_node_sync(ring={"tokens_per_node": 32})


def notices_of_command(cluster, name, arguments, **variables):
    """Run a node from the command line until it is online, and return its notices."""
    command = [sys.executable, "-m", "gostore", *arguments, "--data-dir", str(cluster.path.parent / name)]
    with subprocess.Popen(command, env=os.environ | variables, stderr=subprocess.PIPE, text=True) as node:
        try:
            cluster.events.wait_for_sync(
                "member",
                where=lambda event: (event.data["member"], event.data["state"]) == (name, "online"),
                timeout_s=300,
            )
        finally:
            node.terminate()
        return [line.removeprefix(NOTICE_MARK) for line in node.stderr if line.startswith(NOTICE_MARK)]


@pytest.mark.slow
@pytest.mark.processes
def test_the_command_line_gives_a_notice_about_overridden_tokens(tmp_path):
    settings = {"db": {"shards": 1}, "ring": {"tokens_per_node": 8, "replicas": 1}, "cls": {"masters_max": 1}}
    notice = "ring.tokens_per_node = 32 has no effect: this cluster was created with 8\n"
    with gs.launch(1, path=tmp_path / "store", **settings) as cluster:
        add = ["add", "--at", str(cluster.path)]
        assert notices_of_command(cluster, "a", [*add, "a"]) == []
        assert notices_of_command(cluster, "b", [*add, "b", "--set", "ring.tokens_per_node=32"]) == [notice]
        target = read_connection(cluster.path)
        address = cluster.process_table["n1"].address
        node = ["node", "--name", "c", "--join", str(address)]
        variables = {"GOSTORE_SECRET": target.secret, "GOSTORE_DB__SHARDS": "1", "GOSTORE_RING__TOKENS_PER_NODE": "32"}
        assert notices_of_command(cluster, "c", node, **variables) == [notice]
