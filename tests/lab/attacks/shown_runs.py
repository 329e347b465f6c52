"""Measures the diagrams that students get for the bugs of ``rule_bugs.py``.

``python -m tests.lab.attacks.shown_runs [N]`` takes every N-th bug. It replays each minimized schedule on the correct
original, which must pass, and looks for the first event in which the two runs differ.
"""

import sys
from statistics import median
from typing import NamedTuple
from unittest.mock import patch

from gostore.lab import Check, load_lab
from gostore.lab.attacks import search
from gostore.lab.class_under_test import ProtocolSubject
from gostore.lab.grading.grader import run_check
from gostore.lab.labs import load_module
from gostore.lab.submissions import extract_class_source
from gostore.lab.ui.failure_diagram import draw_failure
from gostore.usercode.runtime.error_reports import quiet
from tests.lab.attacks.rule_bugs import BUGS, LABS, MISSED, planted


class ShownRun(NamedTuple):
    steps: int
    rows: int
    shows_difference: bool
    original_passes: bool


def behaviour(event):
    return (
        event.node,
        event.kind,
        round(event.time_s, 4),
        [event.data.get(key) for key in ("content", "bytes", "value")],
    )


def measure(number, bug):
    lab = load_lab(LABS, number)
    faulty, original = (
        ProtocolSubject(extract_class_source(source, lab.class_name), trusted=True)
        for source in (planted(number, bug), lab.reference)
    )
    faulty.minimizes, minimizers, create = True, [], search.ScheduleMinimizer

    def remember(failed, replay):
        minimizers.append((create(failed, replay), replay))
        return minimizers[-1][0]

    with quiet(), patch.object(search, "ScheduleMinimizer", remember):
        wrong, _ = run_check(Check("attack", 1, "", load_module(lab.folder, "checks").adversary_attacks), faulty, 1)
        [(minimizer, replay)] = minimizers
        correct = replay.func(original, *replay.args[1:], minimizer.best.schedule)
    wrong.is_minimized = True
    diagram = draw_failure(faulty.minimized, wrong)
    pairs = zip(faulty.minimized.events, correct.cluster.events, strict=False)
    first = next((event for event, other in pairs if behaviour(event) != behaviour(other)), None)
    is_shown = first is not None and (first.node, first.time_s) in {
        (r.event.node, r.event.time_s) for r in diagram.rows
    }
    return ShownRun(max(filter(None, diagram.steps())), len(diagram.rows), is_shown, correct.symptom is None), diagram


if __name__ == "__main__":
    bugs = [(number, bug) for number in BUGS for bug in BUGS[number] if bug not in MISSED[number]]
    runs = []
    for number, bug in bugs[:: int(sys.argv[1]) if sys.argv[1:] else 1]:
        runs.append(measure(number, bug)[0])
        print(f"lab {number}, {bug}: {runs[-1]}", flush=True)
    shown = sum(run.shows_difference for run in runs)
    print(f"median: {median(run.steps for run in runs)} steps; first difference shown in {shown} of {len(runs)}")
