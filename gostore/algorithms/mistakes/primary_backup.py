"""The rules of :class:`PrimaryBackup`, and its classic mistakes."""

from __future__ import annotations

from typing import Any, Final

import gostore as gs
from gostore.algorithms.primary_backup import PrimaryBackup
from gostore.algorithms.state_machines import Command
from gostore.algorithms.view_service import ViewService

RULES: Final = (
    "A view service decides a sequence of views, each with a primary and a backup. Every server pings it.",
    "The primary forwards each command to its backup, and executes and answers it only when the backup has stored it.",
    "Reads also go through the backup, because only its reply shows that the primary has not been replaced.",
    "A backup accepts commands only from the primary of its present view.",
    "A new backup discards its uncommitted commands, and gets the primary's log. The primary then acknowledges the "
    "view.",
    "The view service replaces a silent primary only by its backup, and only if the view is acknowledged.",
    "The view service replaces a silent backup by an idle server.",
)


class PrimaryReadsAlone(PrimaryBackup):
    """The primary answers a read without its backup.

    After a false suspicion, its successor commits a write, and the old primary still returns the previous value.
    """

    broken_rule = 3
    handles_batches = False

    def on_command(self, command: Command) -> None:
        if self.is_query(command):
            self.me.explain("answers {} without asking its backup", command)
            self.send_result(command.origin, self.query(command))
        else:
            super().on_command(command)


class HastyViewService(ViewService):
    """A view service that does not wait for the primary's acknowledgement."""

    def may_promote(self) -> bool:
        return self.view.backup not in self.silent


class PromotesEarly(PrimaryBackup):
    """The view service promotes a backup that has not caught up.

    The new primary lacks committed commands, so an acknowledged write is lost.
    """

    broken_rule = 6
    view_service = HastyViewService

    @classmethod
    def example(cls) -> gs.Specification:
        """Return four nodes, of which the view service may replace first the backup and then the primary."""
        ask: dict[str, list[Any]] = {"ann": [("n2", "write", 1), ("n4", "read")]}
        return gs.problems.specify(cls, 4, ask=ask, timers={"n1": 2}, progress=None)


MISTAKES: Final = (PrimaryReadsAlone, PromotesEarly)
