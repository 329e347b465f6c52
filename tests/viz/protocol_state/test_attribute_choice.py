"""The attributes that the live view chooses for classes that it knows nothing about."""

import enum
from types import SimpleNamespace

import pytest

from gostore.protocol.state_outline import fields_in
from gostore.viz.protocol_state.attribute_choice import AttributeChooser

NODES = ("n1", "n2")
Phase = enum.Enum("Phase", "IDLE VOTING")


def choice_after(*states, show=None):
    """Return the choice for n1, which has gone through these states."""
    chooser, before = AttributeChooser(show), ()
    for state in states:
        fields = fields_in(SimpleNamespace(**state), NODES)
        chooser.learn(before, fields)
        before = fields
    return chooser.choose("n1", before)


@pytest.mark.parametrize(
    ("states", "role"),
    [
        ([{"role": "candidate", "leader": "n1"}], "candidate"),
        ([{"x": Phase.VOTING}], "VOTING"),
        ([{"zustand": "wach"}, {"zustand": "schlafend"}], ""),
        ([{"currentLeader": "n1"}], "leader"),
        ([{"leader": "n2", "calm": False}, {"leader": "n2", "calm": True}], ""),
        ([{"voted_for": "n1", "leader": None}], ""),
        ([{"boss": None}, {"boss": "n1"}], ""),
        ([{"my_name": "n1"}], ""),
        ([{"is_leader": True}], "leader"),
        ([{"has_token": True}], "has token"),
        ([{"heard": None}, {"heard": 0.25}], ""),
        ([{"parent": None}, {"parent": "n2"}], ""),
        ([{"parent": None}, {"parent": "n1"}], ""),
        ([{"next_leader": "n1"}], ""),
        ([{"token_at": "n2"}], ""),
        ([{"value": "apple"}, {"value": "pear"}], ""),
        ([{"decided": [1, 2]}], ""),
        ([{"peer_status": "dead"}], ""),
        ([{"last_vote": Phase.VOTING}], ""),
        ([{"watched": SimpleNamespace(name="n2", status="dead")}], ""),
        ([{"raft": SimpleNamespace(name="n1", leader="n2", role="follower")}], "follower"),
    ],
)
def test_the_role_comes_from_an_enumeration_a_reference_or_a_flag(states, role):
    assert choice_after(*states).role == role


def test_a_term_and_changing_attributes_beat_constants():
    constants = {"timeout_s": 0.5, "majority": 3, "name": "n1", "a": 1, "b": 1, "c": 1, "d": 1}
    choice = choice_after(constants | {"zork": 0, "currentTerm": 0}, constants | {"zork": 1, "currentTerm": 0})
    assert [one.path for one in choice.labels][:2] == ["currentTerm", "zork"]
    assert not {"timeout_s", "majority", "name"} & {one.path for one in choice.labels}


def test_a_list_that_only_grows_is_a_log_and_a_queue_is_not():
    choice = choice_after(
        {"queue": [1, 2, 3], "seen": [], "commit_index": 0}, {"queue": [2, 3], "seen": [1, 2, 3], "commit_index": 2}
    )
    assert [one.path for one in choice.logs] == ["seen"]
    assert choice.commit.text == "2"


@pytest.mark.parametrize("start", [{"first": 5}, {"snapshot_term": 2, "last_included_index": 4}])
def test_a_compacted_log_keeps_its_positions(start):
    (log,) = choice_after(start | {"log": [[2, "a"], [2, "b"]]}).logs
    assert [position for position, _, _ in log.cells] == [5, 6]


def test_the_offset_of_a_clock_does_not_renumber_a_history():
    (log,) = choice_after({"offset": 40, "history": [7, 8]}).logs
    assert [position for position, _, _ in log.cells] == [1, 2]


def test_show_replaces_the_choice():
    state = {"term": 1, "role": "leader", "timeout_s": 0.5, "queue": [1], "empty": None}
    choice = choice_after(state, show=["timeout_s", "queue", "empty"])
    assert choice.role == ""
    assert [one.path for one in choice.labels] == ["timeout_s", "empty"]
    assert [one.path for one in choice.logs] == ["queue"]
