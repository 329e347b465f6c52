"""A launch after most masters have lost their data directories names the cause, and any other launch starts."""

import shlex
import shutil

import pytest
from click.testing import CliRunner

import gostore as gs
from gostore.cli import main

pytestmark = pytest.mark.processes


def make_cluster(path, nodes, lost, **settings):
    with gs.launch(nodes, path=path, db={"shards": 1}, ring={"replicas": nodes}, **settings) as cluster:
        cluster.db.create_container_sync("table")
        cluster.db.set_sync("table", "key", "value")
        cluster.wait_settled_sync()
    for name in lost:
        shutil.move(path / name, path.parent / name)


def refusal_of_launch(path):
    with pytest.raises(gs.Timeout, match="missing or empty") as raised, gs.launch(path=path):
        pass
    return raised.value.message


def test_the_error_names_the_lost_nodes_each_time_and_its_command_recovers_the_cluster(tmp_path):
    path = tmp_path / "my store"
    make_cluster(path, 3, ["n1", "n3"])
    message = refusal_of_launch(path)
    assert "n1, n3 are missing" in message
    assert refusal_of_launch(path) == message
    arguments = shlex.split(message.partition(": gostore ")[2])
    result = CliRunner().invoke(main, [*arguments, "--unsafe-accept-lost-writes"])
    assert result.exit_code == 0, result.output
    with gs.launch(path=path) as cluster:
        assert cluster.db.get_sync("table", "key") == "value"


def test_a_single_node_without_its_directory_serves_no_empty_store(tmp_path):
    path = tmp_path / "store"
    make_cluster(path, 1, ["n1"])
    with pytest.raises(gs.ConfigError, match="missing or empty"):
        gs.launch(path=path)
    shutil.move(tmp_path / "n1", path / "n1")
    with gs.launch(path=path) as cluster:
        assert cluster.db.get_sync("table", "key") == "value"


@pytest.mark.slow
def test_the_cluster_starts_once_the_directories_are_back(tmp_path):
    path = tmp_path / "store"
    make_cluster(path, 3, ["n1", "n2"])
    refusal_of_launch(path)
    for name in ("n1", "n2"):
        shutil.rmtree(path / name)
        shutil.move(tmp_path / name, path / name)
    with gs.launch(path=path) as cluster:
        assert cluster.db.get_sync("table", "key") == "value"


@pytest.mark.slow
def test_without_any_directory_the_remedy_starts_a_new_cluster(tmp_path):
    path = tmp_path / "store"
    make_cluster(path, 3, ["n1", "n2", "n3"])
    assert "delete these and cluster.json" in refusal_of_launch(path)
    for name in ("n1", "n2", "n3"):
        shutil.rmtree(path / name)
    (path / "cluster.json").unlink()
    with gs.launch(3, path=path) as cluster:
        assert cluster.db.containers_sync() == {}


@pytest.mark.slow
def test_the_loss_of_the_only_master_is_named_although_most_nodes_remain(tmp_path):
    make_cluster(tmp_path / "store", 3, ["n1"], cls={"masters_max": 1})
    assert refusal_of_launch(tmp_path / "store").endswith("--lost n1")


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "lost", "masters_max"), [(2, ["n2"], 5), (3, ["n2", "n3"], 1), (5, ["n1", "n2"], 5)])
def test_a_cluster_that_can_elect_a_master_starts(tmp_path, nodes, lost, masters_max):
    make_cluster(tmp_path / "store", nodes, lost, cls={"masters_max": masters_max})
    with gs.launch(path=tmp_path / "store") as cluster:
        assert [node.state for node in cluster.nodes.values()] == ["online"] * nodes
