"""Resolves conflicting membership reports from nodes: the report with the highest epoch wins. Does no I/O."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

Status = Mapping[str, Any]


def newest_reporter(statuses: Mapping[str, Status]) -> str | None:
    """Return the node whose status report has the highest membership epoch, or None if there is no report.

    In a tie, the first such node is returned.
    """
    return max(statuses, key=lambda name: int(statuses[name]["epoch"]), default=None)


class MemberReports:
    """The latest reported membership state of each node, such as ``online``.

    A report with a lower membership epoch than the stored one is ignored.
    """

    def __init__(self) -> None:
        self._reports: dict[str, tuple[int, str]] = {}

    @property
    def epoch(self) -> int:
        """The highest membership epoch that any node has reported; 0 before the first report."""
        return max((epoch for epoch, _ in self._reports.values()), default=0)

    def hear(self, member: str, epoch: int, state: str) -> None:
        """Record a report that ``member`` is in ``state`` in the membership view with this epoch."""
        if epoch >= self._reports.get(member, (0, ""))[0]:
            self._reports[member] = (epoch, state)

    def hear_all(self, status: Status) -> None:
        """Record the membership states of all cluster members, as one node's status report lists them."""
        for member, facts in status["members"].items():
            self.hear(member, status["epoch"], facts["state"])

    def state_of(self, member: str) -> str:
        """Return a member's latest reported state, or ``joining`` if there is no report about it yet."""
        return self._reports.get(member, (0, "joining"))[1]
