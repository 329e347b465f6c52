"""Validates the user-defined classes for the store's policy slots before any node is started."""

from __future__ import annotations

import importlib
from collections.abc import Mapping
from typing import Any

from gostore.core.policy_slots import PolicySource
from gostore.usercode.capture.from_object import policy_source
from gostore.usercode.runtime.loader import load_policy

SLOT_OWNERS = {
    "placement": "gostore.cluster.ring",
    "replication": "gostore.services.db.raft",
    "service": "gostore.services.user.decorators",
}
"""Maps each policy slot to the module that declares it. The modules are given by name so that a client imports node
code only when it needs to.
"""


def checked_policies(policies: Mapping[str, type]) -> dict[str, Any]:
    """Validate each slot's class and serialize it for a node's configuration. Raises like :func:`checked_policy`."""
    return {slot: checked_policy(slot, policy).to_wire() for slot, policy in policies.items()}


def checked_policy(slot: str, cls: type) -> PolicySource:
    """Return the source of a policy class, after checking that it compiles and conforms to the slot.

    Raises a :class:`PolicyError` that names the faulty line.
    """
    if slot.startswith("service:"):
        slot = "service"
    for owner in [SLOT_OWNERS[slot]] if slot in SLOT_OWNERS else SLOT_OWNERS.values():
        importlib.import_module(owner)
    source = policy_source(cls)
    load_policy(slot, source)
    return source
