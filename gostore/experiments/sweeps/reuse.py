"""Decides which rows of a results file a sweep reuses, and says why it computes the others again."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable
from typing import Final

from gostore.experiments.resumable import Row
from gostore.experiments.sweeps.code_inputs.named_files import NamedFiles
from gostore.experiments.sweeps.code_inputs.omitted_seeds import may_omit_seed
from gostore.experiments.sweeps.external_inputs import Inputs, find_change, without_outputs
from gostore.experiments.sweeps.fingerprint import ReleasedFingerprints
from gostore.experiments.sweeps.plan import Plan, PlannedRow, Variant
from gostore.experiments.sweeps.results_file import SEEDS_ENGINES, VERSION, key_of

CHANGED: Final = "the function, a setting, or code or a value that they use has changed"
REASONS_MAX: Final = 5


class Reuse:
    """The stored rows that are still valid for a plan.

    ``rows`` has them by their number in the plan, and ``reasons`` counts the others that are stored. ``read_states``
    returns the present states of external inputs, and ``named`` has the files that the sweep names.
    """

    def __init__(
        self,
        plan: Plan,
        stored: Iterable[Row],
        read_states: Callable[[Collection[str]], Inputs],
        named: NamedFiles | None = None,
    ) -> None:
        self._plan = plan
        self._named = named or NamedFiles(plan, None, None, read_states)
        self._omits_seed: dict[Variant, bool] = {}
        self.rows: dict[int, Row] = {}
        self.reasons: Counter[str] = Counter()
        self._released = ReleasedFingerprints(plan.function, plan.settings.values())
        self._latest: dict[str, str] = {}
        """The source of the latest row of each combination of settings that another version of Python computed."""
        candidates: dict[tuple[str, int], list[Row]] = defaultdict(list)
        for row in stored:
            settings, seed, source = key_of(row["settings"], row["seed"], row["source"])
            candidates[settings, seed].append(row)
            if _is_of_another_python(row):
                self._latest[settings] = source
        wanted = {number: candidates[key[:2]] for number, key in enumerate(plan.keys) if key[:2] in candidates}
        names = {name: None for rows in wanted.values() for row in rows for name in row.get("inputs", ())}
        self._present = read_states(list(names)) if names else {}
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
        libraries = sorted({name for row in self.rows.values() for name in row.get("libraries", ())})
        if self.rows:
            parts.append(
                f"files that {', '.join(libraries) or 'compiled code'} may have opened were checked only if a "
                "constant, a setting or inputs= names them"
            )
        return "; ".join(parts)

    def _objection(self, planned: PlannedRow, row: Row) -> str:
        """Return why a stored row with the planned settings and seed cannot be reused, or an empty string."""
        return self._find_change(planned, row) or self._find_new_input(planned, row)

    def _find_new_input(self, planned: PlannedRow, row: Row) -> str:
        """Name something that the row depends on today, but that it has not recorded."""
        if SEEDS_ENGINES not in row and self._may_omit_seed(planned.variant):
            return "an earlier release gave all rows the same default seed"
        recorded = row.get("inputs", {})
        for name in without_outputs(self._named.of(planned), recorded) | self._named.declared:
            if name not in recorded:
                return f"{name.partition(':')[2]} was not among their inputs"
        return ""

    def _may_omit_seed(self, variant: Variant) -> bool:
        if variant not in self._omits_seed:
            settings = variant.settings.values()
            identities = [self._plan.identity, *(setting.identity for setting in settings if setting.identity)]
            reached = [thing for identity in identities for thing in identity.reached]
            self._omits_seed[variant] = may_omit_seed([[setting.value for setting in settings], *reached])
        return self._omits_seed[variant]

    def _find_change(self, planned: PlannedRow, row: Row) -> str:
        if "inputs" not in row:
            return self._objection_to_released(planned, row)
        if row["source"] == planned.variant.source or (
            _is_of_another_python(row) and row.get("text") == self._plan.portable_source(planned.variant)
        ):
            return find_change(row["inputs"], self._present)
        return CHANGED

    def _objection_to_released(self, planned: PlannedRow, row: Row) -> str:
        values = [setting.value for setting in planned.variant.settings.values()]
        if gap := self._released.find_gap(values, row):
            return f"an earlier release did not record {gap}"
        if self._released.matches(values, row["source"]):
            return ""
        if not _is_of_another_python(row):
            return CHANGED
        if "text" in row:
            return "" if row["text"] == self._released.of(values).text else CHANGED
        # The oldest files have no hash that another Python can verify. The warning about versions names these rows.
        settings, _, source = key_of(row["settings"], row["seed"], row["source"])
        return "" if source == self._latest[settings] else CHANGED


def _is_of_another_python(row: Row) -> bool:
    return not str(row["version"]).endswith(VERSION)
