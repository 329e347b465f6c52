"""The difference between two texts of a value names what has changed, however long the value is."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from gostore.protocol.abridged_values import EVERY_FIELD
from gostore.protocol.value_changes import ValueChange, changes_between, has_only_grown, summarize_changes

LOG = [[1, f"c{number}"] for number in range(50)]


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        (3, 4, ["x 3 → 4"]),
        (LOG, LOG[:-1], ["x loses [1, 'c49']"]),
        (LOG, [*LOG[:48], [2, "a, ]"]], ["x loses [1, 'c48'] and [1, 'c49'], gains [2, 'a, ]']"]),
        (LOG, [*LOG[30:], [2, None]], ["x loses 30 items, [1, 'c0'] to [1, 'c29'], gains [2, None]"]),
        (LOG[:9], LOG[1:10], ["x loses [1, 'c0'], gains [1, 'c9']"]),
        ([1, "n1", LOG], [2, "n1", LOG[:49]], ["x[0] 1 → 2", "x[2] loses [1, 'c49']"]),
        ({"a:b": 1, "gone": 2}, {"a:b": 5, "new": 0}, ["x loses 'gone'", "x['a:b'] 1 → 5", "x['new'] = 0"]),
        (set(), {"a long name of a node"}, ["x gains 'a long name of a node'"]),
    ],
)
def test_a_change_is_described_in_words(old, new, expected):
    assert [change.text for change in changes_between("x", repr(old), repr(new))] == expected


def test_a_falling_counter_and_a_truncation_are_losses_but_an_answered_request_is_none():
    pairs = [("10", "9"), ("9", "10"), (repr(LOG), repr(LOG[:3])), ("[<request add(ann, 1)>]", "[]")]
    assert [change.is_loss for pair in pairs for change in changes_between("x", *pair)] == [True, False, True, False]


def test_a_loss_comes_first_and_the_rest_is_counted():
    changes = [ValueChange("term 1 → 2"), ValueChange("vote 1 → 2"), ValueChange("log loses 7", is_loss=True)]
    assert summarize_changes(changes, 25) == "log loses 7; term 1 → 2; and 1 more"


@given(st.text("[]{}(),:='\"\\ a1", max_size=40), st.text("[]{}(),:='\"\\ a1", max_size=40))
def test_any_text_from_a_sandbox_is_accepted(old, new):
    assert all(change.text.startswith("x") for change in changes_between("x", f"[{old}]", f"[{new}]"))


@pytest.mark.parametrize(
    ("old", "new", "has_grown"),
    [
        ([1], [1, 2], True),
        ({"log": []}, {"log": [1]}, True),
        ([1, 2], [1, 3, 4], False),
        (1, 2, False),
        ({1}, set(), False),
    ],
)
def test_entries_that_come_back_are_told_from_a_loss(old, new, has_grown):
    assert has_only_grown(repr(old), repr(new)) == has_grown


def test_a_change_in_the_abridged_middle_of_a_value_stays_visible():
    old, new = (repr("x" * 500 + word + "x" * 500) for word in ("old", "new"))
    [change] = changes_between("text", old, new, EVERY_FIELD)
    assert "old" in change.text
    assert "new" in change.text
