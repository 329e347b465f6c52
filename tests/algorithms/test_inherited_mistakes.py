"""A user's subclass of an entry can inherit a classic mistake.

A search loads the module of such a class for each node. This module therefore holds no table of all entries.
"""

import pytest

import gostore as gs
from gostore.algorithms.mistakes import paxos


class Patient(gs.algorithms.Paxos):
    def __init__(self, me):
        super().__init__(me, timeout_s=2)


class PatientAndForgetful(paxos.NeverSaves, Patient):
    pass


@pytest.mark.slow
def test_a_subclass_can_inherit_a_mistake():
    assert gs.explore(PatientAndForgetful.example()).outcome == "violated"
