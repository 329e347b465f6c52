"""Every class of the library meets the matrix of inputs in ``input_matrix.py``.

``GOSTORE_SCALE=10 pytest tests/algorithms/test_input_matrix.py -k GHS`` tries a larger hub and a larger burst.
"""

import pytest

import gostore as gs
from tests.algorithms.input_matrix import CASES, judge

NAMES = [name for name in gs.algorithms.__all__ if isinstance(getattr(gs.algorithms, name), type)]


@pytest.mark.slow_except("Safra", "ChangRoberts")
@pytest.mark.parametrize("name", NAMES)
def test_each_input_is_solved_refused_or_warned_about(name):
    cls = getattr(gs.algorithms, name)
    outcomes = {case: run(cls) for case, run in CASES.items()}
    flaws = [f"{case}: {one.kind}: {one.detail}" for case, one in outcomes.items() if not one.is_acceptable]
    assert not flaws, "\n".join(flaws)


class ComparesNames(gs.algorithms.ChangRoberts):
    """Takes a node's name for its label."""

    def on_start(self):
        self.me.deliver(max(self.me.nodes()))


@gs.assumes(faults="crash-recovery")
class ClaimsToRecover(gs.algorithms.BestEffortBroadcast):
    """Declares a model that its links do not have."""


class ReadsTheSecondPeer(gs.algorithms.Echo):
    def on_start(self):
        self.second = self.me.peers[1]


@pytest.mark.parametrize(
    ("cls", "case", "kind"),
    [
        (ComparesNames, "numbers", "wrong"),
        (ClaimsToRecover, "restart", "warned"),
        (ReadsTheSecondPeer, "hub", "crashed"),
    ],
)
def test_the_matrix_rejects_a_wrong_result_a_needless_warning_and_a_crash(cls, case, kind):
    outcome = CASES[case](cls)
    assert (outcome.kind, outcome.is_acceptable) == (kind, False)


@pytest.mark.parametrize(
    ("text", "kind"),
    [
        ("n1 failed in __init__: ValueError: no ring\n    line 7: raise ValueError('no ring')", "refused"),
        ("n1 is flooding the network; if that is intended, raise the limit", "crashed"),
    ],
)
def test_only_an_entrys_own_raise_statement_is_a_refusal(text, kind):
    def simulate():
        raise gs.GoStoreError(text)

    assert judge(simulate, is_within_model=False).kind == kind
