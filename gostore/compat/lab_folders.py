"""The folder names under which the built-in labs were first released.

Copies of the materials, nbgrader assignments and students' individual seeds still use them.
"""

from __future__ import annotations

from typing import Final

_RELEASED_AS: Final = {
    "01_consistent_hashing": "01_ring",
    "03_vector_clocks": "03_before",
    "04_gossip": "04_rumours",
    "05_failure_detectors": "05_alive",
    "06_chandy_lamport": "06_picture",
    "07_mutual_exclusion": "07_turns",
    "08_crdts": "08_carts",
    "09_abd_register": "09_register",
    "10_merkle_trees": "10_difference",
    "11_two_phase_commit": "11_all_or_nothing",
    "12_raft_election": "12_leader",
    "13_raft_replication": "13_log",
    "14_byzantine_broadcast": "14_liar",
    "15_raft_compaction": "15_snapshots",
}


def released_lab_name(name: str) -> str:
    """Return the name under which the lab ``name`` was first released. Any other name is returned unchanged."""
    return _RELEASED_AS.get(name, name)


def current_lab_name(name: str) -> str:
    """Return the present name of the lab that was released as ``name``. Any other name is returned unchanged."""
    return next((current for current, released in _RELEASED_AS.items() if released == name), name)
