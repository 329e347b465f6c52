"""Following a path, a key, a node, a transaction and a repair in the store's table, also through the view's traits."""

import json
from contextlib import closing
from xml.etree import ElementTree

import ipywidgets
import pytest

import gostore as gs
from gostore.common.errors import BadRequest, Conflict, NotFound, NotSupported
from gostore.viz.live.event_ticker import mark_of


@pytest.fixture
def view():
    with gs.simulate(5, seed=1, db={"shards": 4}) as cluster:
        cluster.db.create_container_sync("bank")
        cluster.fs.write_sync("/a", b"a" * 20_000)
        with closing(cluster.view()) as view:
            yield view


def lines(shown, kind):
    table = shown["table"]
    return [line for line in table["rows"][table["open"]]["lines"] if line["kind"] == kind]


def nodes_with(line, *states):
    return {node for node, state in line["cells"].items() if state in states}


async def transfer(cluster, *, disturbed=None):
    async with cluster.db.transaction() as transaction:
        for key in ("alice", "bob"):
            await transaction.get("bank", key, default=0)
            transaction.set("bank", key, 10)
        if disturbed:
            await cluster.db.set("bank", disturbed, 0)


def test_a_lookup_takes_no_time_and_sends_nothing(view):
    cluster = view.cluster
    cluster.run(transfer(cluster))
    before = cluster.sim.now, len(cluster.events)
    for target, row in {"/a": "files", "bob": "database", "n2": "members", "/no": "files", "no": "database"}.items():
        view.follow(target)
        assert (view.selection, view.open_row) == (target, row)
    view.follow_transaction()
    assert (cluster.sim.now, len(cluster.events)) == before


def test_a_followed_key_is_found_once_it_is_written(view):
    view.follow("n1", container="bank")
    assert lines(view.picture, "heading")[0]["note"] == "no such key in container bank"
    view.cluster.db.set_sync("bank", "n1", 1)
    view.step(0.2)
    place = view.cluster.locate_sync("n1", container="bank")
    shard = lines(view.picture, "shard")[0]
    assert lines(view.picture, "heading")[0]["note"] == "in container bank"
    assert (shard["id"], nodes_with(shard, "leader")) == (f"shard {place['shard']}", {place["leader"]})
    assert nodes_with(shard, "held", "leader") == set(place["holders"])


def test_a_key_may_look_like_a_path(view):
    for key, row in {"/config/port": "database", "/a": "files"}.items():
        view.cluster.db.set_sync("bank", key, 1)
        view.follow(key)
        assert view.open_row == row


def test_a_key_is_not_called_absent_while_its_holders_are_down(view):
    view.cluster.db.set_sync("bank", "bob", 1)
    for node in view.cluster.nodes:
        view.cluster.faults.kill_sync(node)
    view.follow("bob")
    assert lines(view.picture, "heading")[0]["note"] == "shards do not answer"


def test_a_transaction_is_replayed_from_its_locks_to_its_commit(view):
    view.cluster.run(transfer(view.cluster))
    view.step(0.2)
    assert view.open_row == "database"
    view.follow_transaction("bob")
    alice, bob = (view.cluster.locate_sync(key, container="bank")["leader"] for key in ("alice", "bob"))
    decision = view.walkthrough["steps"][2]
    cells = [line["cells"] for line in lines(decision, "step")]
    assert cells == [{alice: "locked"}, {bob: "locked"}, {alice: "commit"}, {bob: "next"}]
    assert "bob stays locked" in decision["caption"]
    assert "Replay. The transaction has committed." in "".join(ElementTree.fromstring(view.svg()).itertext())


@pytest.mark.parametrize("key", ["alice", "bob"])
def test_an_abort_names_the_key_that_has_changed(view, key):
    view.cluster.run(transfer(view.cluster))
    with pytest.raises(Conflict):
        view.cluster.run(transfer(view.cluster, disturbed=key))
    view.step(0.2)
    view.follow_transaction("alice", "bob")
    last = view.walkthrough["steps"][-1]
    assert last["head"] == "The transaction has aborted."
    assert f"refused: {key} " in last["caption"]


def test_a_kill_opens_the_files_and_its_repair_is_replayed(view):
    cluster = view.cluster
    cluster.db.set_sync("bank", "bob", 1)
    view.step(0.2)
    victim, *survivors = cluster.locate_file_sync("/a")["chunks"][0]["held"]
    cluster.faults.kill_sync(victim)
    view.step(0.2)
    assert nodes_with(lines(view.picture, "chunk")[0], "down") == {victim}
    cluster.wait_settled_sync()
    view.follow_repair()
    (copy,) = cluster.events.of_kind("chunk_copied")
    before, after = (lines(step, "chunk")[0] for step in view.walkthrough["steps"])
    assert (nodes_with(before, "held"), nodes_with(before, "missing")) == (set(survivors), {copy.node})
    assert nodes_with(after, "held") == {*survivors, copy.node}

    view.receive({"type": "replay_row", "what": "rumour"})
    informed = [nodes_with(lines(step, "belief")[0], "down") for step in view.walkthrough["steps"]]
    assert list(map(len, informed)) == [1, 2, 3, 4]


def test_the_traits_can_be_set_linked_and_observed(view):
    rows = ipywidgets.Dropdown(options=["files", "database", "members"])
    field = ipywidgets.Text()
    ipywidgets.link((view, "open_row"), (rows, "value"))
    ipywidgets.link((view, "selection"), (field, "value"))
    seen = []
    view.observe(lambda change: seen.append(change.new), "open_row")
    view.cluster.db.set_sync("bank", "bob", 1)
    view.step(0.2)
    assert rows.value == "database"
    view.open_row = "database"
    view.cluster.fs.write_sync("/b", b"b")
    view.step(0.2)
    rows.value = "members"
    assert view.picture["table"]["open"] == "members"
    for typed in ("/", "/a", "/a/"):
        field.value = typed
        assert field.value == view.selection == typed
    assert lines(view.picture, "chunk")
    view.receive({"type": "select", "text": "bob"})
    assert field.value == "bob"
    view.open_row = None
    assert seen == ["database", "members", "files", "database", "files"]


def test_bad_input_is_refused_and_changes_nothing(view):
    view.follow("/a")
    for trait, value in {"open_row": "fs", "selected_node": "n9", "selection": "x" * 5000}.items():
        with pytest.raises(BadRequest):
            setattr(view, trait, value)
    for call in (view.follow_transaction, view.follow_repair, lambda: view.follow("bob", container="none")):
        with pytest.raises(NotFound):
            call()
    for call in (view.follow, view.follow_transaction):
        with pytest.raises(BadRequest):
            call(["bob"])
    assert (view.selection, view.open_row, view.selected_node) == ("/a", "files", None)


def test_the_view_of_a_protocol_has_no_table():
    with gs.simulate(gs.algorithms.LamportClock, 2) as cluster, closing(cluster.view()) as view:
        view.selected_node = "n2"
        with pytest.raises(NotSupported):
            view.open_row = "files"
        assert "table" not in view.picture


@pytest.mark.slow
def test_a_large_cluster_has_columns_for_the_followed_file_and_one_for_the_rest():
    with gs.simulate(20, seed=1, db={"shards": 2}) as cluster, closing(cluster.view()) as view:
        for number in range(10):
            cluster.fs.write_sync(f"/{number}", bytes([number]) * 20_000)
        view.step(1)
        for path in ("/0", "/5"):
            view.follow(path)
            table = json.loads(json.dumps(view.picture["table"]))
            assert table["columns"][11:] == ["+9"]
            assert sum(cell["count"] for cell in table["rows"]["files"]["summary"].values()) == 30
            held = cluster.locate_file_sync(path)["chunks"][0]["held"]
            assert nodes_with(lines(view.picture, "chunk")[0], "held") == set(held)


def test_a_directory_is_not_called_absent(view):
    view.cluster.fs.mkdir_sync("/photos")
    for path in ("/", "/photos", "/photos/"):
        view.follow(path)
        assert lines(view.picture, "heading")[0]["note"].startswith("a directory")
    view.follow("/no/photos")
    assert lines(view.picture, "heading")[0]["note"] == "no such file"


def test_a_key_is_not_called_absent_after_the_cluster_has_stopped(view):
    view.cluster.db.set_sync("bank", "bob", 1)
    view.cluster.stop_sync()
    view.follow("bob")
    assert lines(view.picture, "heading")[0]["note"] == "the cluster has stopped"


def test_a_lone_surrogate_is_refused(view):
    view.follow("/a")
    for target in ("\ud800", "/\udcff"):
        with pytest.raises(BadRequest, match="surrogate"):
            view.follow(target)
    assert view.selection == "/a"


def test_show_nothing_leaves_a_closed_view_unchanged(view):
    view.follow("/a")
    view.close()
    picture = view.picture
    view.show_nothing()
    assert view.picture is picture


@pytest.mark.parametrize("side", [["n5"], ["n4", "n5"]])
def test_a_cut_off_node_still_holds_its_shards(view, side):
    view.cluster.faults.partition_sync(side)
    view.step(5)
    held = sum(replica.replication.role != "idle" for replica in view.cluster.running()["n5"].db.replicas)
    assert view.picture["table"]["rows"]["database"]["summary"]["n5"]["count"] == held > 0


def test_the_time_bar_claims_only_that_chunks_were_copied(view):
    view.follow("/a")
    view.cluster.faults.kill_sync(min(nodes_with(lines(view.picture, "chunk")[0], "held")))
    view.cluster.wait_settled_sync()
    assert {mark_of(event) for event in view.cluster.events.of_kind("repair_done")} - {""} == {"chunks copied"}


def test_chunks_that_move_to_a_new_node_lack_no_copy(view):
    for number in range(8):
        view.cluster.fs.write_sync(f"/{number}", bytes([number]) * 20_000)
    view.cluster.add_node_sync()
    view.cluster.wait_settled_sync()
    view.follow_repair()
    first = view.walkthrough["steps"][0]
    assert "to an owner" in first["caption"]
    assert "alarm" not in first["table"]["rows"]["files"]["ring"]
    # A node that has yet to hear of the join may not be promised a read, but no file is short.
    troubled = [line for line in lines(first, "heading") if line.get("is_troubled")]
    assert all(line["note"].startswith("readable through") for line in troubled), troubled


def test_the_number_of_keys_is_not_stated_if_events_may_omit_some(view):
    async def write_all():
        async with view.cluster.db.transaction() as transaction:
            for number in range(100):
                transaction.set("bank", f"k{number}", number)

    view.cluster.run(write_all())
    view.step(0.2)
    assert lines(view.picture, "heading")[0]["label"].endswith("and more keys")


def test_a_followed_key_replays_no_write_of_another_container(view):
    view.cluster.run(transfer(view.cluster))
    view.cluster.db.create_container_sync("other")
    view.cluster.db.set_sync("other", "bob", 1)
    view.follow("bob", container="bank")
    view.receive({"type": "replay_row", "what": "transaction"})
    votes = view.walkthrough["steps"][:2]  # The shards vote concurrently.
    assert any("alice" in step["head"] for step in votes)


def test_nodes_behind_a_partition_have_not_heard_the_news(view):
    view.cluster.faults.partition_sync(["n4", "n5"])
    view.step(8)
    view.open_row = "members"
    assert nodes_with(lines(view.picture, "text")[0], "not yet") == {"n4", "n5"}


def test_the_files_stay_open_during_a_repair_that_follows_a_write(view):
    cluster = view.cluster
    cluster.wait_settled_sync()
    cluster.faults.kill_sync(cluster.locate_file_sync("/a")["chunks"][0]["held"][0])
    cluster.run(transfer(cluster))
    view.step(0.01)
    assert "alarm" in view.picture["table"]["rows"]["files"]["ring"]
    assert view.open_row == "files"


def test_a_write_within_one_shard_is_replayed_with_the_replicas_of_its_time(view):
    cluster = view.cluster
    cluster.wait_settled_sync()
    cluster.db.set_sync("bank", "bob", 1)
    place = cluster.locate_sync("bob", container="bank")
    cluster.faults.kill_sync(place["leader"])
    view.step(4)
    view.follow_transaction("bob")
    (shard,) = lines(view.walkthrough["steps"][0], "shard")
    assert shard["cells"] == dict.fromkeys(place["holders"], "held") | {place["leader"]: "leader"}


def test_a_transaction_that_only_reads_is_replayed_without_locks(view):
    async def read():
        async with view.cluster.db.transaction() as transaction:
            for key in ("alice", "bob"):
                await transaction.get("bank", key, default=0)

    view.cluster.run(read())
    view.follow_transaction("alice", "bob")
    *votes, decision = view.walkthrough["steps"]
    assert ["unchanged" in vote["head"] for vote in votes] == [True, True]
    assert "only read" in decision["caption"]
    assert {line["label"]: line["notes"] for line in lines(decision, "shard")} == {"alice": {}, "bob": {}}


def test_a_refused_reader_is_replayed_with_its_votes(view):
    view.cluster.run(transfer(view.cluster))
    reader = view.cluster.db.transaction()
    for key in ("alice", "bob"):
        reader.get_sync("bank", key)
    view.cluster.db.set_sync("bank", "bob", 0)
    with pytest.raises(Conflict):
        reader.commit_sync()
    view.follow_transaction("alice", "bob")
    *votes, decision = view.walkthrough["steps"]
    assert (len(votes), decision["head"]) == (2, "The transaction has aborted.")
