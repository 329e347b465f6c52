"""The membership service: admits nodes, detects failures, and agrees on one membership view per epoch.

It is called ``cls`` on the wire, in settings and in events. :mod:`gostore.services.membership.service` connects its
parts: the SWIM failure detector (:mod:`gostore.services.membership.swim`), the rules for membership changes, which a
Raft group commits (:mod:`gostore.services.membership.decision_rules`), and their dissemination
(:mod:`gostore.services.membership.gossip`).
"""

from gostore.services.membership.join import JoinTimeouts
from gostore.services.membership.persistence import next_incarnation
from gostore.services.membership.service import MembershipService

__all__ = ["JoinTimeouts", "MembershipService", "next_incarnation"]
