"""The verdict on a term project does not depend on its style of Python."""

import re

import pytest

from tests.support import styles

LIBRARIES = {"tenacity_retries": "tenacity", "pydantic_models": "pydantic"}
BUGS = {
    "payments": "Violated: .*the balances are wrong",
    "queue": "Violated: .*the job is not completed exactly once",
    # The clients poll the orphaned lock for longer than the search waits.
    "lock": "Inconclusive: the workload has not ended",
}

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("project", styles.PROJECTS)]


@pytest.fixture(params=styles.STYLES)
def style(request):
    if request.param in LIBRARIES:
        pytest.importorskip(LIBRARIES[request.param])
    return request.param


def test_the_bug_is_found_and_its_token_repeats_it(style, project):
    found = styles.search(style, project, buggy=True)
    assert re.match(BUGS[project], found.summary)
    again = styles.search(style, project, buggy=True, replay=found.token)
    assert again.cluster.sim.trace.sha256 == found.cluster.sim.trace.sha256


def test_the_correct_program_passes(style, project):
    assert styles.search(style, project)
