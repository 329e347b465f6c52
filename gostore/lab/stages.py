"""Tell a student how far they are in a lab whose checks belong to stages."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from gostore.lab.checks import Check
from gostore.lab.results import GradedCheck


def describe_next_stage(checks: Sequence[Check], results: Sequence[GradedCheck]) -> Iterator[str]:
    """Yield a remark that names the complete stages and the first incomplete one, if there is an incomplete one.

    ``results`` has one result for each check. Stages are numbered in the order of their first checks.
    """
    stages = list(dict.fromkeys(check.stage for check in checks if check.stage))
    incomplete = {check.stage for check, result in zip(checks, results, strict=True) if result.missing}
    complete = [str(number) for number, stage in enumerate(stages, 1) if stage not in incomplete]
    for number, stage in enumerate(stages, 1):
        if stage in incomplete:
            yield f"complete stages: {', '.join(complete) or 'none'}; next is stage {number} of {len(stages)}, {stage}"
            return
