"""The membership service: admits nodes, detects failures, and agrees on one membership view per epoch.

It is called ``cls`` on the wire, in settings and in events. :mod:`gostore.store.cls.service` connects its
parts: the SWIM failure detector (:mod:`gostore.store.cls.swim`), the rules for membership changes, which a
Raft group commits (:mod:`gostore.store.cls.decision_rules`), and their dissemination
(:mod:`gostore.store.cls.gossip`). With a user's detector, :mod:`gostore.store.cls.heartbeats` replaces SWIM.
"""

from gostore.store.cls.join import JoinTimeouts
from gostore.store.cls.persistence import next_incarnation
from gostore.store.cls.service import MembershipService

__all__ = ["JoinTimeouts", "MembershipService", "next_incarnation"]
