"""``gostore lab prove`` suggests search bounds; each suggestion is tried, and must catch the planted bug."""

import re

import pytest

from gostore.lab import load_lab, prove
from gostore.lab.handout import skeleton
from gostore.lab.proof import report
from gostore.lab.search_bounds import limit_for

REFERENCE = """
class Ticket:
    def __init__(self, me):
        self.me, self.last = me, me.saved or 0
        me.timer("tidy", 1.0)

    def on_timer(self, name):
        pass

    def on_message(self, sender, message):
        pass

    def on_request(self, request):
        self.last += 1
        self.me.save(self.last)
        self.me.send(self.me.peers[0], self.last)
        request.reply((self.me.name, self.last))
"""
CHECKS = """
import gostore as gs
from gostore.lab import check


class Unique:
    initial = ()

    def step(self, state, operation):
        if not operation.known:
            return state
        return gs.check.REFUSED if tuple(operation.result) in state else (*state, tuple(operation.result))


@check(points=1, hint="Twice.", once=True)
def unique(ticket, rng):
    ticket.explore(2, ask={{"n1": ["take"] * 4, "n2": ["take"] * 2}}, check=Unique, **{bounds})
"""
BOUNDS = {"timers": 0, "crashes": 0, "max_states": 5_000}


def proved(folder, change, bounds):
    lab = folder / "30_tickets"
    if not lab.exists():
        skeleton(lab, protocol=True, class_name="Ticket")
    for name in ("reference.py", "second.py"):
        (lab / name).write_text(REFERENCE)
    (lab / "checks.py").write_text(CHECKS.format(bounds=bounds))
    (lab / "wrong.py").write_text(
        f"from gostore.lab.proof import Mistake\nMISTAKES = [Mistake('bug', 'unique', 'Twice.', {change!r})]"
    )
    return prove(load_lab(folder, "30"), seeds=1)


@pytest.mark.slow_except("states")
@pytest.mark.parametrize(
    ("change", "first", "wider"),
    [
        (("me.saved or 0", "0"), {}, {"crashes": 1}),
        (("name):\n        pass", "name):\n        self.last = 0"), {}, {"timers": 1}),
        (("self.last += 1", "self.last = self.last % 3 + 1"), {"max_states": 6}, {}),
    ],
    ids=["crash", "timer", "states"],
)
def test_the_suggested_bounds_catch_the_bug(tmp_path, change, first, wider):
    missed = proved(tmp_path, change, BOUNDS | first)
    assert not missed.fine
    [line] = [line for line in report(missed) if "; use " in line]
    suggested = {name: int(value) for name, value in re.findall(r"(\w+)=([\d_]+)", line)}
    assert suggested == wider | {"max_states": 1_000}
    caught = proved(tmp_path, change, BOUNDS | suggested)
    assert caught.fine
    assert re.fullmatch(r"unique: its searches find 1 planted bug within \d+ states; .*=1_000 .*", caught.bounds[0])


def test_no_bounds_are_suggested_for_a_change_that_is_no_bug(tmp_path):
    [mistake] = proved(tmp_path, ("self.last += 1", "self.last += 2"), BOUNDS).mistakes
    assert "do not find the bug" in mistake.suggestion


@pytest.mark.parametrize(("states", "limit"), [(0, 1_000), (501, 2_000), (12_345, 30_000), (500_000, 1_000_000)])
def test_a_limit_is_round_and_has_headroom(states, limit):
    assert limit_for(states) == limit
