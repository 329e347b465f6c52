"""``gostore sim --trees`` finds planted bugs of calls on trees within 30 seeds, on seeds that pass without them."""

import asyncio
from unittest.mock import patch

import pytest

from gostore.experiments.soak import SoakPlan, run_one
from gostore.store.client.file_operations import FileOperations
from gostore.store.client.tree import steps, sync, validated_listing

PLAN = SoakPlan(3, 8.0, "full", shards=2, trees=True)


def step_accepts_any_file():
    return patch.object(steps, "check_reached_file", lambda *arguments: asyncio.sleep(0))


def listing_is_not_validated():
    return patch.object(validated_listing, "_is_confirmed", lambda *arguments: asyncio.sleep(0, True))


def pages_are_not_validated():
    ask = FileOperations._ask

    def confirm_all(fs, function, *args, **options):
        return asyncio.sleep(0, True) if function == "unchanged" else ask(fs, function, *args, **options)

    return patch.object(FileOperations, "_ask", confirm_all)


def sync_trusts_size_and_time():
    same = sync._same

    def trust(local, entry):
        return (local.status.st_size, local.status.st_mtime_ns) == (entry.size, entry.modified_ns) or same(local, entry)

    return patch.object(sync, "_same", trust)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "call"),
    [
        (step_accepts_any_file, "copy"),
        (step_accepts_any_file, "update"),
        (listing_is_not_validated, "size"),
        (pages_are_not_validated, "list"),
        (sync_trusts_size_and_time, "sync_down"),
    ],
)
def test_the_soak_finds_the_bug(bug, call):
    with bug():
        rows = (run_one(seed, PLAN, hashed=False) for seed in range(1, 31))
        row = next((row for row in rows if any(text.startswith(f"trees: {call}") for text in row["violations"])), None)
    assert row is not None
    print(f"{bug.__name__}, {call}: seed {row['seed']}")
    assert run_one(row["seed"], PLAN, hashed=False)["violations"] == []


def test_the_workload_moves_files_during_its_calls_and_repeats_exactly():
    plan = SoakPlan(3, 2.0, "none", shards=2, trees=True, latency_s=0.001)
    row, again = run_one(1, plan), run_one(1, plan)
    assert row["violations"] == []
    assert row["coverage"]["tree_moves"] > row["coverage"]["tree_calls"] > 2
    assert row["trace_sha256"] == again["trace_sha256"]
    assert SoakPlan.of(row) == plan
    assert {"--trees", "--latency"} <= {*row["replay"].split()}
