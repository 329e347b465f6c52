"""``gostore sim --apps`` finds planted bugs of clients that lose the members, on seeds that pass without them."""

from __future__ import annotations

import asyncio
from contextlib import contextmanager
from unittest.mock import patch

import pytest

import gostore as gs
from gostore.experiments.soak import SoakPlan, run_one
from gostore.store.admin import known_clients
from gostore.store.client.connection import Connection
from gostore.store.client.membership_follower import MembershipFollower
from gostore.store.client.watching.hub import WatchHub

PLAN = SoakPlan(3, 4.0, "full", shards=2, apps=True)
SEEDS = range(1, 31)


def no_node_contacts_an_app():
    return patch.object(known_clients, "introduce", lambda *_, is_member: asyncio.sleep(0))


def no_client_reads_its_directory_again():
    original = Connection.refresh

    def refresh(self, *args):
        self.read_directory = dict
        return original(self, *args)

    return patch.object(Connection, "refresh", refresh)


@contextmanager
def members_are_learned_only_after_a_failure():
    """Only the launching client, which the run needs, follows the membership. A watch ignores an unknown leader."""
    look, choose = MembershipFollower._look, WatchHub._next_candidate

    def look_if_launching(self):
        return look(self) if self._connection.processes else asyncio.sleep(0)

    def choose_known(self, tried, error):
        owner = error.details.get("owner")
        return choose(self, tried if owner is None or owner in self._connection.members else [*tried, owner], error)

    with (
        patch.object(MembershipFollower, "_look", look_if_launching),
        patch.object(WatchHub, "_next_candidate", choose_known),
        no_node_contacts_an_app(),
        no_client_reads_its_directory_again(),
    ):
        yield


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "victims"),
    [
        (no_node_contacts_an_app, ("busy", "idle")),
        (no_client_reads_its_directory_again, ("connected",)),
        (members_are_learned_only_after_a_failure, ("",)),
    ],
)
def test_the_soak_finds_the_bug(bug, victims):
    findings = tuple(f"watch progress: {victim}" for victim in victims)
    with bug():
        rows = (run_one(seed, PLAN) for seed in SEEDS)
        row = next((row for row in rows if any(text.startswith(findings) for text in row["violations"])), None)
        assert row is not None
        with gs.replay(row["token"]) as replayed:
            assert replayed.run.violations == row["violations"]
    print(f"{bug.__name__}: seed {row['seed']}")
    assert run_one(row["seed"], PLAN)["violations"] == []


def test_the_workload_exercises_the_tenants():
    row = run_one(1, SoakPlan(3, 2.0, "none", shards=2, apps=True), hashed=False)
    assert row["violations"] == []
    assert all(row["coverage"][name] for name in ("tenant_faults", "tenant_acquisitions", "replaced_nodes"))
    assert row["coverage"]["tenant_deliveries"] == 5 * 2 * 2  # tenants, shards and rounds


@pytest.mark.slow
def test_five_tenants_that_take_turns_on_a_slow_network_make_progress():
    row = run_one(1, SoakPlan(3, 2.0, "none", shards=2, apps=True, latency_s=0.2), hashed=False)
    assert row["violations"] == []
