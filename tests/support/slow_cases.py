"""A pytest plugin that gives the marker ``slow`` to some cases of a parametrized test.

``slow_for("Raft-5")`` marks the named cases, and ``slow_except("Paxos-3")`` all others. A case's name is the ID that
pytest prints in brackets. Unlike ``pytest.param``, these markers can name a combination of several parameters.
"""

import pytest


@pytest.hookimpl(wrapper=True)
def pytest_pycollect_makeitem():
    collected = yield
    if isinstance(collected, list) and collected:
        _mark_slow_cases(collected)
    return collected


def _mark_slow_cases(items):
    cases = {item.callspec.id: item for item in items if hasattr(item, "callspec")}
    for marker in items[0].iter_markers():
        if marker.name not in ("slow_for", "slow_except"):
            continue
        named = set(marker.args)
        if unknown := named - cases.keys():
            raise pytest.Collector.CollectError(
                f"{marker.name} names {sorted(unknown)}, but the cases of {items[0].originalname} are {list(cases)}"
            )
        slow = named if marker.name == "slow_for" else cases.keys() - named
        for name in slow:
            cases[name].add_marker(pytest.mark.slow)
