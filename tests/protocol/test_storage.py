"""``me.storage`` in every engine, against a dictionary."""

import random
from pathlib import Path

import pytest

import gostore as gs
from gostore.protocol.durable_state import coalesce, pack_changes, state_after, unpack_changes
from gostore.protocol.values import pack

KEYS = [0, 1, 10, -3, "a", "b", b"a", ("log", 2), ("log", 10), ("log", "x"), ()]
SAMPLE = Path(__file__).parents[1] / "formats" / "storage_v2" / "saved"


class Table:
    def __init__(self, me):
        self.me = me
        self.table = me.storage

    def on_request(self, request):
        for operation, *arguments in request.args:
            if operation == "set":
                self.table[arguments[0]] = arguments[1]
            elif operation == "delete":
                self.table.pop(arguments[0], None)
            elif operation == "clear":
                self.table.clear()
            elif operation == "save":
                self.me.save(arguments[0])
        request.reply((dict(self.table), self.me.saved) if request.kind == "show" else None)


def random_operation(rng):
    operation = rng.choice(["set"] * 6 + ["delete"] * 3 + ["save"] * 2 + ["clear"])
    if operation == "save":
        return operation, rng.random()
    return operation, rng.choice(KEYS), rng.choice([None, 1, [2], "x" * 40_000])


def compare_with_dictionary(cluster, seed, requests):
    rng = random.Random(seed)
    expected, saved = {}, None
    for _ in range(requests):
        operations = [random_operation(rng) for _ in range(rng.randint(1, 4))]
        cluster.ask_sync("n1", "do", *operations)
        for operation, *arguments in operations:
            if operation == "set":
                expected[arguments[0]] = arguments[1]
            elif operation == "delete":
                expected.pop(arguments[0], None)
            elif operation == "clear":
                expected.clear()
            else:
                saved = arguments[0]
        if rng.random() < 0.15:
            fault = cluster.faults.power_cut_sync if cluster.backend == "simulation" else cluster.faults.kill_sync
            fault("n1")
            cluster.faults.restart_sync("n1")
        assert cluster.ask_sync("n1", "show") == (expected, saved)


@pytest.mark.slow_except("0", "1")
@pytest.mark.parametrize("seed", range(4))
def test_storage_equals_a_dictionary_across_power_cuts_and_replays(seed):
    with gs.simulate(Table, 1, seed=seed) as cluster:
        compare_with_dictionary(cluster, seed, 50)
        recording = cluster.recording_sync()
    assert gs.replay(recording, Table).diverged_at is None


@pytest.mark.slow
@pytest.mark.processes
def test_storage_equals_a_dictionary_on_real_processes():
    with gs.launch(Table, 1) as cluster:
        compare_with_dictionary(cluster, 7, 25)


def test_keys_are_iterated_in_sorted_order():
    with gs.simulate(Table, 1) as cluster:
        table, _ = cluster.ask_sync("n1", "show", *[("set", key, 0) for key in KEYS])
    assert list(table) == [-3, 0, 1, 10, "a", "b", b"a", (), ("log", 2), ("log", 10), ("log", "x")]


@pytest.mark.parametrize("key", [None, True, 1.0, ("log", [1])])
def test_other_keys_are_refused(key):
    with gs.simulate(Table, 1) as cluster, pytest.raises(gs.GoStoreError, match="use integers, strings, bytes and"):
        cluster.ask_sync("n1", "do", ("set", key, 0))


def test_storage_cannot_be_changed_from_outside():
    with gs.simulate(Table, 1) as cluster, pytest.raises(RuntimeError, match="only be changed in a callback"):
        cluster.instances()["n1"].table["a"] = 1


def test_a_change_writes_only_its_entry_and_the_whole_may_exceed_a_message():
    with gs.simulate(Table, 1) as cluster:
        for index in range(300):
            cluster.ask_sync("n1", "do", ("set", index, "x" * 5_000))
        assert cluster.totals_sync()["saved_bytes"] < 300 * 5_100
        cluster.faults.power_cut_sync("n1")
        cluster.faults.restart_sync("n1")
        assert len(cluster.instances()["n1"].table) == 300


@pytest.mark.parametrize("seed", range(20))
def test_coalesced_writes_have_the_effect_of_the_single_ones(seed):
    rng = random.Random(seed)
    addresses = [(pack(scope), pack(key)) for scope in ((), ("layer",)) for key in (None, 1, "a")]
    writes = [
        pack_changes({address: rng.choice([None, pack(rng.random())]) for address in rng.sample(addresses, size)})
        for size in rng.choices([1, 1, 2, 4], k=6)
    ]
    state = None
    for data in writes:
        assert pack_changes(unpack_changes(data)) == data
        state = state_after(state, data)
    assert state_after(writes[0], coalesce(writes[1:])) == state


class Pair:
    """Stores two entries that must always be equal, and tells its peer."""

    def __init__(self, me):
        self.me = me
        self.left = me.storage.get("left", 0)
        self.right = me.storage.get("right", 0)
        self.heard = 0

    def on_request(self, request):
        self.left = self.right = self.left + 1
        self.persist_and_tell()
        request.reply()

    def persist_and_tell(self):
        self.me.storage["left"] = self.left
        self.me.send("n2", self.left)
        self.me.storage["right"] = self.right

    def on_message(self, sender, message):
        self.heard = max(self.heard, message)


class TellsFirst(Pair):
    def persist_and_tell(self):
        self.me.send("n2", self.left)
        self.me.storage.update(left=self.left, right=self.right)


def is_consistent(nodes):
    if "n1" not in nodes or "n2" not in nodes:
        return True
    return nodes["n2"].heard <= nodes["n1"].left == nodes["n1"].right


def test_a_search_finds_a_message_that_precedes_its_change_and_no_torn_write():
    bounds = {"ask": {"n1": ["add", "add"]}, "always": is_consistent, "crashes": 1}
    assert gs.explore(Pair, 2, **bounds).outcome == "holds"
    found = gs.explore(TellsFirst, 2, **bounds)
    assert found.outcome == "violated"
    assert gs.replay(found.token, TellsFirst, always=is_consistent).outcome == "violated"


def test_a_search_restores_storage_that_is_kept_in_an_attribute():
    def is_complete(nodes):
        return all(set(node.table) in (set(), {1, 2}) for node in nodes.values())

    ask = {"n1": [("do", ("set", 1, 0), ("set", 2, 0)), ("do", ("clear",))]}
    assert gs.explore(Table, 1, ask=ask, always=is_complete, crashes=1).outcome == "holds"
    assert (
        gs.explore(Table, 1, ask=ask, always=lambda nodes: not any(n.table for n in nodes.values())).outcome
        == "violated"
    )


def test_a_file_of_version_2_opens():
    with gs.simulate(Table, 1) as cluster:
        cluster.faults.kill_sync("n1")
        file = cluster.sim.node("n1").disk.open("saved", create=True)
        cluster.sim.run(file.write([SAMPLE.read_bytes()], sync=True))
        cluster.faults.restart_sync("n1")
        assert cluster.ask_sync("n1", "show") == ({"term": 3, ("log", 1): "b"}, "value")
