"""The behaviour table: what each public call of fs, db and cls does under each replication policy, and in outages.

``table/POLICY-SITUATION.txt`` has a row for each call: its result or error, the change of the stored data once all
faults have ended, and its cost. ``trips`` is the duration in round trips between nodes, ``s`` the same in seconds, and
``kB`` the nodes' traffic until the cluster has settled.

``pytest tests/behaviour --rewrite`` stores the present behaviour. ``-k raft-healthy`` selects files, the environment
variable ``CALLS`` selects rows by a regular expression, and ``SEED`` sets another seed.
"""

import os
import re
import subprocess
import sys
from itertools import product
from pathlib import Path
from typing import NamedTuple

import pytest

from gostore.clusters.membership import ClsHandle
from gostore.store.client.files import FsHandle
from gostore.store.client.objects import DbHandle
from tests.behaviour.calls import CALLS
from tests.behaviour.situations import POLICIES, SITUATIONS, calls_of

ROOT = Path(__file__).parents[2]
TABLE = Path(__file__).parent / "table"
PARTS = list(product(POLICIES, SITUATIONS))
CASES = [
    pytest.param(*part, tier, marks=[pytest.mark.slow] if tier == "slow" else [])
    for part in PARTS
    for tier, names in calls_of(*part).items()
    if names
]

RELATIVE_TOLERANCE = dict.fromkeys(POLICIES, 0.3) | {"own_log": 0.55}
"""Shares of the larger figure. The seed chooses the leaders of Multi-Paxos, which may add a hop to each request."""
ABSOLUTE_TOLERANCE = {"trips": 0, "kB": 3, "aborts": 0, "s": 2}

UNANSWERED = {"Timeout, indefinite", "Unavailable, indefinite"}
LAST_NODE_DECIDES = {("primary_backup", "db.run"), ("primary_backup", "fs.delete")}
"""These calls raise the error of their last attempt, and the seed decides which node gets that."""


class Row(NamedTuple):
    call: str
    outcome: str
    state: str
    cost: str

    def __str__(self):
        return f"{self.call:26} | {self.outcome:32} | {self.state:24} | {self.cost}"

    def matches(self, other, policy):
        states = {self.state, other.state}
        if self.outcome in UNANSWERED and len(states) > 1:
            # The election after the outage decides whether the whole call takes effect, or none of it.
            has_same_state = states == {"unchanged", stored_rows(policy, "healthy")[self.call].state}
        else:
            has_same_state = len(states) == 1
        outcomes = {self.outcome, other.outcome}
        has_same_outcome = len(outcomes) == 1 or (outcomes == UNANSWERED and (policy, self.call) in LAST_NODE_DECIDES)
        return has_same_outcome and has_same_state and are_close(policy, self.cost, other.cost)


def are_close(policy, *costs):
    share = RELATIVE_TOLERANCE[policy]
    first, second = ({unit: int(number) for unit, number in re.findall(r"(\w+)=(\d+)", cost)} for cost in costs)
    return first.keys() == second.keys() and all(
        abs(number - second[unit]) <= ABSOLUTE_TOLERANCE[unit] + share * max(number, second[unit])
        for unit, number in first.items()
    )


def parse(text):
    rows = [Row(*map(str.strip, line.split(" | "))) for line in text.splitlines() if not line.startswith("#")]
    return {row.call: row for row in rows}


def stored_rows(policy, situation):
    file = TABLE / f"{policy}-{situation}.txt"
    return parse(file.read_text()) if file.exists() else {}


def measure(policy, situation, names):
    """Measure in another process, because the threads of this one make forking unsafe."""
    command = [sys.executable, "-m", "tests.behaviour.rows", policy, situation, os.environ.get("SEED", "1"), *names]
    rows = parse(subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True).stdout)
    assert list(rows) == names
    return rows


@pytest.mark.skipif(not hasattr(os, "fork"), reason="each row needs a fork")
@pytest.mark.parametrize(("policy", "situation", "tier"), CASES)
def test_the_store_behaves_as_the_table_says(policy, situation, tier, request):
    names = calls_of(policy, situation)[tier]
    selected = [name for name in names if re.search(os.environ.get("CALLS", ""), name)]
    if not selected:
        pytest.skip("CALLS selects none of these rows")
    stored = stored_rows(policy, situation)
    measured = measure(policy, situation, selected)
    changed = {
        name: row for name, row in measured.items() if name not in stored or not row.matches(stored[name], policy)
    }
    if request.config.getoption("--rewrite"):
        rows = stored | changed
        lines = [f"# {SITUATIONS[situation]}", *(str(rows[name]) for name in CALLS if name in rows)]
        (TABLE / f"{policy}-{situation}.txt").write_text("\n".join(lines) + "\n")
    elif changed:
        difference = "".join(f"\n- {stored.get(name)}\n+ {row}" for name, row in changed.items())
        pytest.fail(f"the behaviour has changed; use --rewrite if that is intended{difference}", pytrace=False)


@pytest.mark.parametrize("policy", POLICIES)
def test_every_public_call_has_a_row(policy):
    public = {
        f"{service}.{name.removesuffix('_sync')}"
        for service, handle in {"db": DbHandle, "fs": FsHandle, "cls": ClsHandle}.items()
        for name in dir(handle)
        if not name.startswith("_")
    }
    assert public == {name.partition(":")[0] for name in stored_rows(policy, "healthy")}


def test_no_definite_error_has_an_effect():
    rows = [(part, row) for part in PARTS for row in stored_rows(*part).values() if row.outcome.endswith(", definite")]
    assert rows
    assert [(part, row) for part, row in rows if row.state != "unchanged"] == []


def test_exactly_the_definite_timeouts_have_a_second_class():
    outcomes = {row.outcome for part in PARTS for row in stored_rows(*part).values() if "Timeout" in row.outcome}
    assert outcomes == {"Timeout, indefinite", "Timeout+Unavailable, definite", "Timeout+Unreachable, definite"}


def test_an_acknowledged_call_has_the_effect_that_it_has_in_a_healthy_cluster_under_raft():
    expected = stored_rows("raft", "healthy")
    for part in PARTS:
        for row in stored_rows(*part).values():
            if not row.outcome.endswith("definite"):
                assert not expected[row.call].outcome.endswith("definite"), (part, row)
                assert row.state == expected[row.call].state, (part, row)


def test_the_manual_lists_the_calls_that_a_policy_does_not_support():
    page = (ROOT / "docs/applications/policies.md").read_text()
    section = page.partition("### Supported calls")[2].partition("\n#")[0]
    listed = {policy: set() for policy in POLICIES}
    for line in section.splitlines():
        if line.startswith("| `"):
            calls, *answers = map(str.strip, line.strip("|").split("|"))
            for policy, answer in zip(POLICIES, answers, strict=True):
                listed[policy].update(re.findall("`(.+?)`", calls) if answer == "no" else ())
    for policy in POLICIES:
        refused = [row for row in stored_rows(policy, "healthy").values() if row.outcome.startswith("NotSupported")]
        # That row is refused when it creates the lease to find. The row db.find_lease:ended has the call's own error.
        assert listed[policy] == {row.call.partition(":")[0] for row in refused} - {"db.find_lease"}
