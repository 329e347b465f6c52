"""Diagnoses why an unmodified protocol class diverges when its recorded run is replayed."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from typing import Any

from gostore.common.policy_slots import PolicySource
from gostore.explore.library_releases import describe_corrections, is_same_program
from gostore.protocol.byzantine import is_byzantine, is_byzantine_source
from gostore.protocol.class_loading import Runnable
from gostore.protocol.recordings.recording import Recording


def explain_divergence(recording: Recording, programs: Mapping[str, Runnable], facts: Mapping[str, Any]) -> str:
    """Return the likely reason why a replay diverged, or "" if a class has changed, which explains it already.

    ``facts`` describes the process in which the nodes ran.
    """
    byzantine = [node for node, source in recording.sources.items() if is_byzantine_source(PolicySource(*source))]
    if missing := [node for node in byzantine if node in programs and not is_byzantine(programs[node])]:
        return f"In the recorded run, {missing[0]} was Byzantine; give gs.replay the same byzantine= as the cluster."
    if not all(has_run(recording, node, program) for node, program in programs.items()):
        return ""
    if corrections := describe_corrections(programs.values(), "recording", str(recording.made_with.get("gostore", ""))):
        return f"The class has not changed, but {corrections}."
    here = sys.version.split()[0]
    if facts["python"] != here:
        return f"The class has not changed, but it ran with Python {facts['python']}, and this is {here}."
    cause = "The class is unchanged, so it must be nondeterministic: it reads an input that was not recorded."
    if facts["hash"] != hash("gostore") and (seed := facts.get("hash_seed")):
        cause += (
            " That may be hash() or the order in a set of strings, which differ in every process. Python repeats them "
            f"if it is started with PYTHONHASHSEED={seed}."
        )
    return cause


def has_run(recording: Recording, node: str, program: Runnable) -> bool:
    """Return whether a recorded node has run ``program``, apart from the text of an entry of the library."""
    recorded = PolicySource(*recording.sources.get(node, ("", "")))
    present = program.source
    if recorded.name != present.name:
        return False
    return recorded.source == present.source or is_same_program(recorded.source, present.source)
