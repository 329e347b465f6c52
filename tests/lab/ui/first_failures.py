"""Measures how often the diagram of a class's first failing check contains its first faulty step.

``python -m tests.lab.ui.first_failures [--every N] [LAB ...]`` plants each bug of the protocol labs' ``wrong.py``. It
runs the first check that fails on the reference too, with the same seed. The first step in which a node's actions or
state differ is the faulty one. A failure that the adversary or the model checker has found is left to
``tests.lab.attacks.shown_runs``, because the reference does not run the same schedule there.
"""

import argparse

from gostore.lab import load_lab
from gostore.lab.class_under_test import ProtocolSubject
from gostore.lab.grading.grader import run_check
from gostore.lab.known_bugs import mistakes_of
from gostore.lab.submissions import extract_class_source
from gostore.lab.ui.failure_diagram import draw_failure
from gostore.lab.ui.notebook_interface import _keep_states
from gostore.usercode.runtime.error_reports import quiet
from tests.lab.attacks.rule_bugs import LABS
from tests.lab.attacks.shown_runs import first_difference


def run_shown(lab, source, check):
    subject = ProtocolSubject(extract_class_source(source, lab.class_name), trusted=True)
    subject.shown = True
    with quiet():
        wrong, _ = run_check(check, subject, 1)
    return wrong, subject


def measure(lab, mistake):
    """Return whether the faulty step is drawn, or None if it cannot be told, and a description."""
    reference = lab.reference.read_text(encoding="utf-8")
    for check in lab.checks:
        wrong, faulty = run_shown(lab, mistake.applied_to(reference), check)
        if wrong is not None:
            break
    else:
        return None, "no check fails with this seed"
    if not faulty.clusters or "attack" in check.name or getattr(faulty, "searched", None) is not None:
        return None, f"{check.name} is not scripted"
    cluster = next((one for one in faulty.clusters if one.failures), faulty.clusters[-1])
    _, original = run_shown(lab, reference, check)
    correct = original.clusters[faulty.clusters.index(cluster)]
    for one in (cluster, correct):
        _keep_states(one.events, is_minimized=False)
    diagram = draw_failure(cluster, wrong)
    run = diagram.whole_run()
    step = first_difference(run, correct.space_time().whole_run())
    if step is None:
        return None, f"no step of {check.name} differs"
    drawn = {*diagram.steps(), *(run.rows[index].step for index in run.silent_rows)}
    return step in drawn, f"{check.name}, step {step}, {len(diagram.rows)} rows: {diagram.note}"


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("labs", nargs="*", default=sorted(folder.name[:2] for folder in LABS.glob("[0-9][0-9]_*")))
    parser.add_argument("--every", type=int, default=1, help="plant only every N-th bug of a lab")
    arguments = parser.parse_args()
    outcomes = []
    for number in arguments.labs:
        lab = load_lab(LABS, number)
        for mistake in mistakes_of(lab)[:: arguments.every] if lab.kind == "protocol" else ():
            is_drawn, words = measure(lab, mistake)
            outcomes.append(is_drawn)
            print(f"{is_drawn}: lab {number}, {mistake.name}: {words}", flush=True)
    measured = [outcome for outcome in outcomes if outcome is not None]
    print(f"the faulty step is drawn for {sum(measured)} of {len(measured)} bugs; {outcomes.count(None)} not measured")
