"""Measures the diagrams that students get for the bugs of ``rule_bugs.py``.

``python -m tests.lab.attacks.shown_runs [N]`` takes every N-th bug. It replays each minimized schedule on the correct
original, which must pass, and looks for the first event in which the two runs differ.
"""

import sys
from dataclasses import replace
from functools import partial
from itertools import zip_longest
from statistics import median
from typing import NamedTuple
from unittest.mock import patch

from gostore.lab import Check, load_lab
from gostore.lab.attacks.case_runner import CaseRunner
from gostore.lab.attacks.minimizer import JudgedRun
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


def first_difference(faulty, correct):
    """Return the faulty run's first event that the correct one lacks, or that after which a node omits something."""
    found = []
    for node in faulty.nodes:
        runs = (
            [e for e in run.events if e.node == node and e.kind not in ("drop", "node_stopped")]
            for run in (faulty, correct)
        )
        previous = None
        for event, other in zip_longest(*runs):
            if event is None or (other is not None and other.time_s < event.time_s - 1e-4):
                found.append((other.time_s, previous))
                break
            if other is None or behaviour(event) != behaviour(other):
                found.append((event.time_s, event))
                break
            previous = event
    return min(found, key=lambda pair: pair[0])[1] if found else None


def judged(result):
    return result if isinstance(result, JudgedRun) else result[0]


def measure(number, bug):
    lab = load_lab(LABS, number)
    faulty, original = (
        ProtocolSubject(extract_class_source(source, lab.class_name), trusted=True)
        for source in (planted(number, bug), lab.reference)
    )
    faulty.minimizes, repeats = True, {}

    def remembering(method):
        def run(runner, *arguments):
            result = method(runner, *arguments)
            repeats[id(judged(result).cluster)] = partial(method, replace(runner, protocol=original), *arguments)
            return result

        return run

    with quiet(), patch.multiple(CaseRunner, run=remembering(CaseRunner.run), replay=remembering(CaseRunner.replay)):
        wrong, _ = run_check(Check("attack", 1, "", load_module(lab.folder, "checks").adversary_attacks), faulty, 1)
        if wrong is None:
            return None
        correct = judged(repeats[id(faulty.minimized)]())
    wrong.is_minimized = True
    diagram = draw_failure(faulty.minimized, wrong)
    first = first_difference(faulty.minimized, correct.cluster)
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
