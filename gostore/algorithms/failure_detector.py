"""The interface that failure detectors share."""

from __future__ import annotations

from collections.abc import Iterable

import gostore as gs


class FailureDetector:
    """A layer that tells its owner which peers it suspects of having crashed.

    At each change it delivers the frozenset of all suspected peers, which is also its attribute ``suspected``. An
    algorithm takes the class of its detector as the parameter ``detector``.
    """

    def __init__(self, me: gs.Me) -> None:
        self.me = me
        self.suspected: frozenset[str] = frozenset()

    def suspect(self, peers: Iterable[str]) -> None:
        """Replace the set of suspected peers, and deliver it if it has changed."""
        suspected = frozenset(peers)
        if suspected != self.suspected:
            self.suspected = suspected
            self.me.deliver(suspected)

    def on_request(self, request: gs.Request) -> None:
        if request.kind == "suspected":
            request.reply(sorted(self.suspected))
        else:
            request.fail("expected suspected")
