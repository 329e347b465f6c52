"""The membership service: admits nodes, detects failures, and agrees on one membership view per epoch.

It is called ``cls`` on the wire, in settings and in events. :mod:`gostore.services.cls.service` connects its parts: the
SWIM failure detector (:mod:`gostore.services.cls.swim`), the rules for membership changes, which a Raft group commits
(:mod:`gostore.services.cls.masters`), and their dissemination (:mod:`gostore.services.cls.gossip`).
"""

from gostore.services.cls.admission import JoinTimeouts
from gostore.services.cls.history import next_incarnation
from gostore.services.cls.service import MembershipService

__all__ = ["JoinTimeouts", "MembershipService", "next_incarnation"]
