"""The board names a user's mechanisms, and shows what they decide."""

import random
from contextlib import closing

import gostore as gs
from tests.support.mechanisms import Circle, FixedTimeout, Throttled
from tests.support.sketch_reader import Reading


def test_the_board_names_the_classes_and_numbers_the_repairs():
    policies = {
        "detector": gs.role(FixedTimeout, timeout_s=0.5),
        "gossip": Circle,
        "repair": gs.role(Throttled, bytes_per_s=50_000),
    }
    with gs.simulate(5, seed=1, policies=policies, db={"shards": 1}) as cluster:
        for number in range(6):
            cluster.fs.write_sync(f"/{number}", random.Random(number).randbytes(10_000 + number))
        cluster.wait_settled_sync()
        chunks = {cluster.locate_file_sync(f"/{number}")["chunks"][0]["chunk"]: f"/{number}" for number in range(6)}
        with closing(cluster.view(["replicas", "gossip"], update_s=3600)) as view:
            cluster.faults.kill_sync("n2")
            cluster.wait_settled_sync()
            view.refresh()
            reading = Reading(view)
        assert {"replicas · Throttled", "gossip · FixedTimeout, Circle"} <= set(reading.words)
        copies = [chunks[event.data["chunk"]] for event in cluster.events.of_kind("chunk_copied")]
        rows = {text.words: text.y for text in reading.texts if text.words in chunks.values()}
        numbers = {text.words: text.y for text in reading.texts if text.words.isdigit()}
        assert len(copies) > 2
        assert [numbers[str(number)] for number in range(1, len(copies) + 1)] == [rows[path] for path in copies]


def test_the_picture_of_the_gossip_says_whose_suspicions_it_shows():
    policies = {"detector": gs.role(FixedTimeout, timeout_s=0.01)}
    with gs.simulate(3, seed=1, policies=policies, db={"shards": 1}) as cluster:
        cluster.sleep_sync(1)
        with closing(cluster.view("gossip", update_s=3600)) as view:
            assert "suspects, as FixedTimeout decides" in Reading(view).words
            assert view.picture["story"]["more"].endswith("Your classes: FixedTimeout.")
