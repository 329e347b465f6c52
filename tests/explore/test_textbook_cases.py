"""Right and wrong textbook protocols get their verdicts, after the remedies that the verdicts print."""

import pytest

from tests.explore import textbook_cases as cases
from tests.explore.timing.textbook import after_remedies

pytestmark = pytest.mark.slow

UNMODELLED_LINES = {cases.TimestampedFlood: "key not in self.seen", cases.StoredTimeout: "self.timeout ="}


@pytest.mark.parametrize("protocol", cases.CASES)
def test_a_wrong_protocol_is_violated(protocol):
    assert after_remedies(cases.specification(protocol, bug=True)).replay().reproduced


# The search of the right echo broadcast has millions of states.
@pytest.mark.parametrize("protocol", [one for one in cases.CASES if one is not cases.EchoBroadcast])
def test_a_right_protocol_holds_or_has_a_line_that_is_not_modelled(protocol):
    result = after_remedies(cases.specification(protocol, bug=False), limit_s=600)
    assert result.outcome == ("inconclusive" if protocol in UNMODELLED_LINES else "holds")
    assert UNMODELLED_LINES.get(protocol, "") in result.reason
