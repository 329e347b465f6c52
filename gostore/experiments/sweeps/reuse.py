"""Decides which rows of a results file a sweep reuses, and says why it computes the others again."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable
from typing import Final

from gostore.experiments.resumable import Row
from gostore.experiments.sweeps.external_inputs import PACKAGE, Inputs, find_change, is_observed, without_outputs
from gostore.experiments.sweeps.named_files import NamedFiles
from gostore.experiments.sweeps.plan import Plan, PlannedRow
from gostore.experiments.sweeps.results_file import key_of, release_of

CHANGED: Final = "the function, a setting, or code or a value that they use has changed"
REASONS_MAX: Final = 5


class Reuse:
    """The stored rows that are still valid for a plan.

    ``rows`` has them by their number in the plan, and ``reasons`` counts the others that are stored. ``read_states``
    returns the present states of external inputs, and ``named`` has the files that the sweep names. The rows of
    other releases of GoStore or Python are valid only with ``other_releases``.
    """

    def __init__(
        self,
        plan: Plan,
        stored: Iterable[Row],
        read_states: Callable[[Collection[str]], Inputs],
        named: NamedFiles,
        *,
        other_releases: bool,
    ) -> None:
        self._plan = plan
        self._named = named
        self._accepts_other_releases = other_releases
        self._release = release_of(plan.version)
        self.rows: dict[int, Row] = {}
        self.reasons: Counter[str] = Counter()
        candidates: dict[tuple[str, int], list[Row]] = defaultdict(list)
        for row in sorted(stored, key=lambda row: not self.other_release(row)):  # The last valid candidate is taken.
            candidates[key_of(row["settings"], row["seed"], row["source"])[:2]].append(row)
        wanted = {number: candidates[key[:2]] for number, key in enumerate(plan.keys) if key[:2] in candidates}
        names = {name: None for rows in wanted.values() for row in rows for name in row.get("inputs", ())}
        self._present = read_states(list(filter(is_observed, names))) if names else {}
        for number, rows in wanted.items():
            objections = [self._objection(plan.rows[number], row) for row in reversed(rows)]
            if "" in objections:
                self.rows[number] = rows[-1 - objections.index("")]
            else:
                self.reasons[objections[0]] += 1

    def __str__(self) -> str:
        total = len(self._plan.rows)
        parts = [f"reused {len(self.rows):,} of {total:,} rows"]
        if new := total - len(self.rows) - self.reasons.total():
            parts.append(f"{new:,} not stored yet")
        shown = dict(self.reasons.most_common(REASONS_MAX))
        parts += [f"{count:,} computed again because {reason}" for reason, count in shown.items()]
        if others := self.reasons.total() - sum(shown.values()):
            parts.append(f"{others:,} for other reasons")
        return "; ".join(parts)

    def other_release(self, row: Row) -> str:
        """Return the release that has computed a row, or an empty string if it is this one."""
        release = release_of(row["version"])
        return "" if release == self._release else release

    def _objection(self, planned: PlannedRow, row: Row) -> str:
        """Return why a stored row with the planned settings and seed cannot be reused, or an empty string."""
        other = self.other_release(row)
        if "inputs" not in row:
            return f"{other or 'their release'} has not recorded their inputs (gs.read_sweep reads them)"
        if row["source"] != planned.variant.source and not (
            other and row.get("text") == self._plan.portable_source(planned.variant)
        ):
            return CHANGED
        # Another release comes with other versions of its dependencies.
        inputs = {name: state for name, state in row["inputs"].items() if not (other and name.startswith(PACKAGE))}
        if change := find_change(inputs, self._present, has_declared_inputs=self._named.has_declared_inputs):
            return change
        for name in without_outputs(self._named.of(planned), row["inputs"]) | self._named.declared:
            if name not in row["inputs"]:
                return f"{name.partition(':')[2]} was not among their inputs"
        if other and not self._accepts_other_releases:
            return f"they are from {other} (reuse_other_releases=True accepts them)"
        return ""
