"""The implementation of ``gostore sim``: runs a range of seeds, explains the first failure, and replays tokens."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from textwrap import indent
from typing import TYPE_CHECKING, Any, Final, Unpack

from gostore.common.errors import BadRequest
from gostore.common.plural import plural
from gostore.common.verdict import HOLDS, CheckCoverage, CheckOutcome, Verdict, outcome_of, verdict_line
from gostore.experiments.failure_report import Explanation, explain
from gostore.experiments.replay import Replay, Token, replay_simulation
from gostore.experiments.resumable import total_of
from gostore.experiments.simulation import coverage_of_runs
from gostore.experiments.soak import SoakPlan, soak, tallies

if TYPE_CHECKING:
    from gostore.public_types import Diagram, DiagramOptions

VIOLATIONS_SHOWN_MAX: Final = 10

Say = Callable[[str], None]


@dataclass(frozen=True, slots=True, repr=False)
class SeedsVerdict(Verdict):
    """The result of :func:`gostore.check_store`: the combined outcome of the runs of several seeds."""

    outcome: CheckOutcome
    checked: CheckCoverage
    reason: str
    violation: str = ""
    token: str = ""
    """The text with which ``gs.replay`` repeats the first run that did not hold, or "" if all runs held."""
    story: str = ""
    """The faults of that run, and what went wrong."""
    _options: Mapping[str, Any] = field(default_factory=dict)

    @property
    def summary(self) -> str:
        """The verdict in one line."""
        if self.outcome == HOLDS:
            return verdict_line(HOLDS, self.checked.properties, f"({plural(self.checked.bounds['seeds'], 'seed')})")
        return verdict_line(self.outcome, "the guarantees of the store", self.violation or self.reason)

    def __repr__(self) -> str:
        return f"{self.summary}\n{self.story}".rstrip()

    def replay(self) -> Replay:
        """Return the first run that did not hold, whose ``events`` and states ``at`` any step can be inspected.

        Raises:
            BadRequest: All runs held.
        """
        if not self.token:
            raise BadRequest("no run failed, so there is none to show; simulate one seed with gs.simulate to see a run")
        return replay_simulation(self.token, **self._options)

    def space_time(self, **options: Unpack[DiagramOptions]) -> Diagram:
        """Replay the first run that did not hold, and draw the causes of its violation.

        Args:
            **options: Options of the diagram, which :func:`gostore.viz.space_time` describes.

        Raises:
            BadRequest: All runs held.
        """
        with self.replay() as again:
            return again.space_time(**options)


def verdict_of(rows: Sequence[dict[str, Any]], plan: SoakPlan) -> SeedsVerdict:
    """Combine the results of the runs: a violation in any of them takes precedence over an inconclusive check."""
    checked = coverage_of_runs(
        total_of(row["coverage"] for row in rows), sum(row["events"] for row in rows), seeds=len(rows),
        nodes=plan.nodes, seconds=plan.seconds, faults=plan.profile,
    )  # fmt: skip
    row = next((row for kind in ("violations", "unknown") for row in rows if row[kind]), None)
    if row is None:
        reason = "" if checked.seen["operations"] else "no operation completed"
        return SeedsVerdict(outcome_of("", reason), checked, reason)
    findings = [*row["violations"], *row["unknown"]]
    first = f"seed {row['seed']}: {findings[0]}"
    violation, reason = (first, "") if row["violations"] else ("", first)
    story = _story_of(row["schedule"], findings)
    return SeedsVerdict(outcome_of(violation, reason), checked, reason, violation, row["token"], story, plan.options)


def _story_of(schedule: Sequence[str], findings: Sequence[str]) -> str:
    shown = list(findings[:VIOLATIONS_SHOWN_MAX])
    if len(findings) > len(shown):
        shown.append(f"and {len(findings) - len(shown):,} more")
    parts = {"Faults, timed from the start of the load:": schedule or ["none"], "Findings:": shown}
    return "\n".join(f"{title}\n{indent('\n'.join(lines), '    ')}" for title, lines in parts.items())


def run_seeds(
    seeds: Sequence[int],
    plan: SoakPlan,
    jobs: int,
    tally: Path | None,
    tries: int,
    save: Path | None,
    say: Say,
    *,
    hashed: bool = True,
) -> dict[str, Any]:
    """Simulate the seeds, print their results, and explain the first failure. Return the summary of ``gostore sim``.

    ``hashed`` says whether the summary includes the hashes of the runs' traces. The result file ``tally``, which lets
    an interrupted command resume, always records them.
    """
    rows = soak(seeds, plan, jobs=jobs, file=tally, hashed=hashed, progress=lambda row: _print_result(row, say))
    failed = next((row for row in rows if row["violations"]), None)
    explanation = None
    if failed is not None and (tries or save is not None):
        if tries:
            say(f"seed {failed['seed']}: shrinking the fault schedule")
        explanation = explain(Token.parse(failed["token"]), tries_max=tries, progress=say)
        _show(explanation, save, say)
    elif failed is not None:
        say(_how_to_replay(failed["token"]))
    if tally is not None:
        for summary in tallies(rows):
            say(summary.text())
    verdict = verdict_of(rows, plan)
    say(verdict.summary)
    statistics: dict[str, Any] = {
        "seeds": len(rows), "virtual_s": round(sum(r["virtual_s"] for r in rows), 3),
        "wall_s": round(sum(r["wall_s"] for r in rows), 3), "events": sum(r["events"] for r in rows),
        "trace_sha256": combined_sha256([r["trace_sha256"] for r in rows]) if hashed else "with --json",
        "violations": sum(bool(r["violations"]) for r in rows), "unknown": sum(bool(r["unknown"]) for r in rows),
        "coverage": total_of(r["coverage"] for r in rows),
        "runs": rows if len(rows) == 1 else [r for r in rows if r["violations"]],
        **verdict.verdict_fields(),
    }  # fmt: skip
    if explanation is not None:
        statistics["replay"] = explanation.to_dict()
    return statistics


def replay_run(token: str, moment: int | None, save: Path | None, say: Say) -> dict[str, Any]:
    """Reproduce a simulated run from its replay token, and return the command's summary statistics.

    It prints an explanation of the whole run or, with ``moment``, the cluster's state at the simulator step with that
    number.
    """
    again = replay_simulation(token)
    for difference in again.differences:
        say(f"warning: {difference}; the replay may diverge")
    if moment is not None:
        with again:
            say(again.at(moment).text())
    if moment is None or save is not None:
        _show(explain(again.token, tries_max=0, progress=say), save, say)
    run = again.run
    same = "the replay reproduced the original run" if again.reproduced else "the replay diverged from the original run"
    say(f"seed {run.seed}: {same}, {run.virtual_s:.1f} virtual s, {run.events:,} events")
    return {
        "seeds": 1, "virtual_s": round(run.virtual_s, 3), "wall_s": round(run.wall_s, 3), "events": run.events,
        "trace_sha256": run.trace_sha256, "same": again.reproduced, "violations": int(bool(run.violations)),
        "unknown": int(bool(run.unknown)), "runs": [run.to_dict()], **again.verdict_fields(),
    }  # fmt: skip


def _print_result(row: dict[str, Any], say: Say) -> None:
    verdict = outcome_of(row["violations"], "".join(row["unknown"]))
    say(f"seed {row['seed']}: {verdict}, {row['virtual_s']:.1f} virtual s, {row['events']:,} events, {row['wall_s']} s")
    for text in [*row["violations"], *row["unknown"]][:VIOLATIONS_SHOWN_MAX]:
        say(f"    {text}")


def _show(explanation: Explanation, save: Path | None, say: Say) -> None:
    say(explanation.text())
    say(_how_to_replay(str(explanation.token)))
    if save is not None:
        for file in explanation.save(save):
            say(f"written: {file}")


def _how_to_replay(token: str) -> str:
    return (
        f"replay:           gostore sim --replay {token}\n"
        f'in a notebook:    import gostore as gs; run = gs.replay("{token}"); run.space_time()'
    )


def combined_sha256(digests: Sequence[str]) -> str:
    """Combine the trace hashes of several runs into one hash. The hash of a single run is returned unchanged."""
    return digests[0] if len(digests) == 1 else hashlib.sha256("".join(digests).encode()).hexdigest()
