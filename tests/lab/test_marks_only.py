"""A run that only gives marks is the same run, without what pictures and replays need."""

from __future__ import annotations

import os
from contextlib import closing
from dataclasses import replace

import pytest

from gostore.lab import grade, labs_folder, load_lab
from gostore.lab.checks import Check
from gostore.lab.class_under_test import ProtocolSubject
from gostore.lab.submissions import extract_class_source
from gostore.lab.ui.notebook_interface import OpenLab

LAB = load_lab(labs_folder(), "07")
SOURCE = LAB.reference.read_text(encoding="utf-8")


def entered(subject, rng=1):
    with subject.simulate(3, rng) as cluster:
        cluster.ask_sync("n1", "enter")
    return cluster


def has_states(cluster) -> bool:
    """Return whether the debugger can show a change of a node's state."""
    history = cluster.events.play()._run.history
    history.advance(len(history.inputs))
    return any(change.splices for change in history.changes)


def test_notes_change_nothing_in_the_trace() -> None:
    with closing(ProtocolSubject(extract_class_source(SOURCE, LAB.class_name), trusted=True)) as subject:
        subject.hashed = True
        plain = entered(subject)
        subject.shown = True
        shown = entered(subject)
    assert plain.sim.trace.sha256 == shown.sim.trace.sha256 != ""
    assert not has_states(plain)
    assert has_states(shown)


def test_the_run_that_a_student_looks_at_has_its_notes() -> None:
    _, cluster, _ = OpenLab(LAB)._run(SOURCE, "mutual_exclusion_holds", 1)
    assert has_states(cluster)
    assert cluster.recording_sync().steps()


def test_a_check_that_asks_for_a_recording_gets_it() -> None:
    def steps(subject, rng):
        return len(subject.run(entered, rng).recording_sync().steps())

    (found,) = grade(replace(LAB, checks=(Check("steps", 1, "", steps),)), SOURCE, seeds=2).checks
    assert (found.points, found.message) == (1, "")
    assert found.value > 3


@pytest.mark.skipif(not hasattr(os, "sched_getaffinity"), reason="needs Linux")
def test_the_grader_stays_with_the_class_only_while_a_world_steps() -> None:
    before, within = os.sched_getaffinity(0), []

    async def look():
        within.extend([os.sched_getaffinity(0), os.sched_getaffinity(subject.student().pid)])

    with (
        closing(ProtocolSubject(extract_class_source(SOURCE, LAB.class_name))) as subject,
        subject.simulate(3, 1) as cluster,
    ):
        try:
            os.sched_setaffinity(subject.student().pid, before)
        except PermissionError:
            pytest.skip("in this container, root may not move the process of another user")
        cluster.run(look())
        assert os.sched_getaffinity(0) == before, "real nodes that a check starts now would inherit it"
    assert within[0] == within[1]
    assert len(within[0]) == 1
