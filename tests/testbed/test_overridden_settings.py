"""A setting of ``add_node`` takes effect, or a notice says that it does not."""

import os
import subprocess
import sys

import pytest

import gostore as gs
from gostore.client import read_connection
from gostore.system.notices import NOTICE_MARK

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


def notices_of(cluster, capsys, /, **settings):
    capsys.readouterr()
    cluster.add_node_sync(**settings)
    return [line for line in capsys.readouterr().err.splitlines() if line.startswith(NOTICE_MARK)]


@pytest.mark.parametrize("name", OVERRIDDEN)
def test_an_overridden_setting_gets_one_notice(capsys, name):
    with gs.simulate(1, seed=1, db={"shards": 1}) as cluster:
        (notice,) = notices_of(cluster, capsys, **OVERRIDDEN[name])
    assert f"the setting {name} of n2" in notice
    assert "another secret" not in notice


def test_the_notice_about_tokens_is_true(capsys):
    with gs.simulate(1, seed=1, db={"shards": 1}, ring={"tokens_per_node": 8}) as cluster:
        assert notices_of(cluster, capsys, ring={"tokens_per_node": 32})
        assert sum(owner == "n2" for _, owner in cluster.graph("ring").nodes(data="node")) == 8


def test_a_setting_that_takes_effect_or_equals_the_clusters_gets_none(capsys):
    with gs.simulate(1, seed=1, db={"shards": 1}, ring={"tokens_per_node": 8}) as cluster:
        assert notices_of(cluster, capsys, ring={"tokens_per_node": 8, "replicas": 3}, cls={"gossip_fanout": 5}) == []


@pytest.mark.processes
def test_real_processes_compare_with_the_tokens_that_the_cluster_was_created_with(capsys, tmp_path):
    with gs.launch(1, path=tmp_path, db={"shards": 1}):
        pass
    with gs.launch(path=tmp_path, ring={"tokens_per_node": 128}) as cluster:
        assert "ring.tokens_per_node = 128 has no effect" in capsys.readouterr().err
        notices = notices_of(cluster, capsys, ring={"tokens_per_node": 128}, tcp_port=1, host="127.0.0.1")
    assert [notice.split()[5] for notice in notices] == ["ring.tokens_per_node", "tcp_port"]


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
        address = cluster._processes["n1"].address
        node = ["node", "--name", "c", "--join", str(address)]
        variables = {"GOSTORE_SECRET": target.secret, "GOSTORE_DB__SHARDS": "1", "GOSTORE_RING__TOKENS_PER_NODE": "32"}
        assert notices_of_command(cluster, "c", node, **variables) == [notice]
