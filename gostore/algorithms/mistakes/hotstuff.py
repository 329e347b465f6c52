"""The rules of :class:`HotStuff`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.hotstuff import HotStuff, QuorumCertificate

RULES: Final = (
    "The leader of a view proposes a block that extends the block of its highest quorum certificate (QC), and "
    "includes that QC.",
    "A replica verifies the signatures of every QC that it receives.",
    "A replica votes at most once in each view, and only for a block that extends its locked block or has a later QC "
    "than that.",
    "Votes go only to the next leader, which combines those of 2f + 1 of the 3f + 1 replicas into a QC.",
    "A replica locks a block when it sees a chain of two QCs above it.",
    "A replica commits a block, with its ancestors, when that block begins a chain of three certified blocks of "
    "consecutive views.",
    "A replica that waits too long asks for the next leader's view, and reports its highest QC. It enters that view "
    "together with a quorum.",
)


class TrustsCertificates(HotStuff):
    """A replica does not verify the leader's certificate.

    A Byzantine leader builds two chains with certificates of too few votes, and correct replicas commit different
    blocks.
    """

    broken_rule = 2

    def is_certificate(self, certificate: object) -> bool:
        return isinstance(certificate, QuorumCertificate)


class SmallQuorums(HotStuff):
    """Quorums have f + 1 replicas.

    Two quorums may share only the Byzantine leader, which gets certificates for two conflicting chains.
    """

    broken_rule = 4

    def quorum_size(self) -> int:
        return self.f + 1


MISTAKES: Final = (TrustsCertificates, SmallQuorums)
