"""The open row follows the latest activity without flickering, until the user chooses one."""

import random
from itertools import pairwise

from gostore.viz.store_table.open_row import HOLD_S, OpenRow
from gostore.viz.store_table.table import ROWS


def test_rows_change_rarely_and_end_at_the_latest_activity():
    rng = random.Random(1)
    row = OpenRow()
    now_s = 0.0
    changes = []
    for _ in range(1000):
        now_s += rng.expovariate(2)
        before, latest = row.name, rng.choice(list(ROWS))
        row.note_activity([latest], now_s)
        if row.name != before:
            changes.append(now_s)
    assert min(later - earlier for earlier, later in pairwise(changes)) >= HOLD_S
    row.note_activity([], now_s + HOLD_S)
    assert row.name == latest


def test_two_busy_services_leave_the_row_as_it_is():
    row = OpenRow()
    for second in range(60):
        row.note_activity(["database" if second % 2 else "files"], second)
        assert row.name == "files"


def test_a_choice_outlasts_activity_and_a_followed_item():
    row = OpenRow()
    row.choose("members")
    row.follow("files")
    row.note_activity(["database"], 100)
    assert row.name == "files"
    row.follow(None)
    assert row.name == "members"
    row.choose(None)
    assert row.name == "database"
