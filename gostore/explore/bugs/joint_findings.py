"""Combines the findings of instances without a violation, of which a search has thousands."""

from __future__ import annotations

from collections.abc import Sequence

from gostore.explore.diagnosis.untried import Tried
from gostore.explore.findings import Findings
from gostore.explore.model.approximations import Approximation, Cause


def joint_findings(sampled: Sequence[Findings]) -> Findings:
    """Return what the random runs behind ``sampled`` have covered together. Any of these may be joint already."""
    return Findings(
        properties=tuple(dict.fromkeys(name for findings in sampled for name in findings.properties)),
        states=sum(findings.states for findings in sampled),
        seen={
            "executions": sum(findings.seen["executions"] for findings in sampled),
            "instances": sum(findings.seen.get("instances", 1) for findings in sampled),
        },
        uses_timers=any(findings.uses_timers for findings in sampled),
        approximations=_gaps_of(sampled),
        tried=Tried.together(findings.tried for findings in sampled if findings.tried),
    )


def _gaps_of(sampled: Sequence[Findings]) -> tuple[Approximation, ...]:
    """Return the approximations of the random runs. A property is unevaluated only if it is so in every instance."""
    entries = dict.fromkeys(entry for findings in sampled for entry in findings.approximations)
    gaps = tuple(entry for entry in entries if entry.cause not in (Cause.SAMPLING, Cause.VACUOUS))
    if not all(any(entry.cause is Cause.VACUOUS for entry in findings.approximations) for findings in sampled):
        return gaps
    vacuous = [entry for entry in entries if entry.cause is Cause.VACUOUS]
    everywhere = [entry for entry in vacuous if all(entry in findings.approximations for findings in sampled)]
    return *gaps, *(everywhere or vacuous)
