"""Records the failures of a cluster, and which of them its user has not inspected, so that none passes unnoticed.

A failure counts as seen when the user has asked for the cluster's failures, when a check has reported it, or when the
user has read the message of an exception that quotes it. Merely catching that exception is enough only if no fault was
injected, because a test with faults catches the errors of killed nodes as a matter of course.
"""

from __future__ import annotations

from gostore.common.system.lazy import OWN_MODULES

__lazy_modules__ = OWN_MODULES

import os
import sys
import traceback
import warnings
from collections.abc import Hashable
from typing import Final

from gostore.common.errors import NodeFailureWarning, ReadReceipt
from gostore.common.usercode.runtime.error_reports import describe_user_error, line_below, note_failure

LISTED_MAX: Final = 5
"""The most failures that one warning quotes."""

UNCAUGHT_MAX: Final = 100
"""Number of different unhandled exceptions that a cluster keeps."""


class FailureLog:
    """The exceptions of a cluster that no code has handled, and the reports of all failures that nobody has read."""

    def __init__(self) -> None:
        self.seed: int | str | None = None
        """The seed that a simulation's reports name."""
        self.uncaught: dict[str, None] = {}
        """An ordered set of the reports of unhandled exceptions."""
        self._reports: dict[str, ReadReceipt] = {}  # each report, with the receipt that says whether it was read
        self._receipts: dict[Hashable, ReadReceipt] = {}  # the present receipt of each cause, which its reports share

    @property
    def seed_suffix(self) -> str:
        """The text that names a simulation's seed in a report. It is empty for a real cluster."""
        return "" if self.seed is None else f" [seed {self.seed!r}]"

    def add_exception(self, where: str, error: BaseException) -> None:
        """Record an exception that no code has handled, with the line that raised it. ``where`` is usually a node."""
        source_line = ""
        if frames := traceback.extract_tb(error.__traceback__, limit=-1):
            innermost = frames[-1]
            source_line = line_below(f"{innermost.filename}:{innermost.lineno}", innermost.line or "")
        description = describe_user_error(error)
        self.add_uncaught(f"{where} has an unhandled exception{self.seed_suffix}: {description}{source_line}", where)

    def add_uncaught(self, report: str, cause: Hashable) -> bool:
        """Record the report of an unhandled exception. Beyond :data:`UNCAUGHT_MAX`, drop it and return False."""
        if len(self.uncaught) >= UNCAUGHT_MAX:
            return False
        self.uncaught[report] = None
        self.add(report, cause)
        return True

    def add(self, report: str, cause: Hashable = None) -> None:
        """Record a failure, unless a sweep or a grader collects it. Failures of one bug have the same ``cause``."""
        if note_failure(report):  # true if a sweep or a grader has taken it
            return
        if self.receipt(cause).is_read:
            del self._receipts[cause]  # having seen the earlier failures with this cause does not cover the new one
        self._reports[report] = self.receipt(cause)

    def receipt(self, cause: Hashable) -> ReadReceipt:
        """Return the receipt that marks the failures with this cause as seen."""
        return self._receipts.setdefault(cause, ReadReceipt())

    def take(self) -> list[str]:
        """Return the unseen reports, which then count as seen."""
        reports = self._reports
        self._reports = {}
        return [report for report, receipt in reports.items() if not receipt.is_read]

    def warn(self, cluster_name: str, error: BaseException | None = None) -> None:
        """Issue a :class:`NodeFailureWarning` for the reports, if there are any. In a pytest test, raise it.

        ``error`` is an exception that is ending the cluster's ``with`` block. The reports become its note instead.
        """
        __tracebackhide__ = True  # for pytest
        reports = self.take()
        if error is not None:  # omit the failures whose first line the exception quotes already
            reports = [report for report in reports if report.partition("\n")[0] not in str(error)]
        if not reports:
            return
        lines = reports[:LISTED_MAX]
        if len(reports) > LISTED_MAX:
            lines.append(f"... and {len(reports) - LISTED_MAX} more failures")
        listing = "\n".join(lines)
        if error is not None:
            error.add_note(listing)
            return
        if "pytest" in sys.modules and "PYTEST_CURRENT_TEST" in os.environ:
            # The filter comes last, so the test's own filters take precedence. pytest removes it after the test.
            warnings.filterwarnings("error", category=NodeFailureWarning, append=True)
        remedy = "If you expect this, call cluster.node_failures() before the cluster stops."
        # The warning names the cluster as its location, because no line of the caller's code has caused it.
        warnings.warn_explicit(f"{listing}\n{remedy}", NodeFailureWarning, f"<cluster {cluster_name}>", 1)
