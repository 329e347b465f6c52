"""Diagnoses why an unmodified protocol class diverges when its recorded run is replayed.

The hash of a string differs between processes, and with it the order in which a library iterates over a set. The
recording contains the nodes' seed, so this cause can be tested: a subprocess with the same seed replays the run, and
either reproduces the recording or does not.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from gostore.common.policy_slots import PolicySource
from gostore.common.system import interpreter
from gostore.explore.library_releases import describe_corrections, is_same_program
from gostore.protocol.byzantine import is_byzantine, is_byzantine_source
from gostore.protocol.class_loading import Runnable
from gostore.protocol.recordings.recording import Recording

LIMIT_S: Final = 60.0

_CODE: Final = "import sys; from gostore.explore.replay.divergence import main; main(sys.argv[1])"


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
    seed = facts.get("hash_seed", "")
    if facts["hash"] != hash("gostore") and seed and _same_with(recording, seed):
        return (
            "The class has not changed, but it depends on hash() or on the order in a set of strings, which differ in "
            f"every process. Python repeats this run if it is started with PYTHONHASHSEED={seed}."
        )
    return "The class is unchanged, so it must be nondeterministic: it reads an input that was not recorded."


def has_run(recording: Recording, node: str, program: Runnable) -> bool:
    """Return whether a recorded node has run ``program``, apart from the text of an entry of the library."""
    recorded = PolicySource(*recording.sources.get(node, ("", "")))
    present = program.source
    if recorded.name != present.name:
        return False
    return recorded.source == present.source or is_same_program(recorded.source, present.source)


def _same_with(recording: Recording, seed: str) -> bool:
    """Return whether the recording replays without divergence in a subprocess with the hash seed ``seed``."""
    with tempfile.TemporaryDirectory() as folder:
        path = recording.save(Path(folder) / "run.gsrec")
        try:
            process = subprocess.run(
                interpreter.command(_CODE, str(path)), env={**os.environ, "PYTHONHASHSEED": seed}, capture_output=True,
                timeout=LIMIT_S, check=False,
            )  # fmt: skip
        except subprocess.TimeoutExpired, OSError:  # OSError: a browser cannot start processes
            return False
    return process.returncode == 0


def main(path: str) -> None:
    """Replay the recording at ``path`` with the classes stored in it, and exit with status 1 if it diverges.

    Running that source is safe, because it is the same as that of the program that started this process.
    """
    from gostore.explore.replay.recording_replay import replay_recording
    from gostore.protocol import prepare

    recording = Recording.load(path)
    classes = {node: prepare(PolicySource(*source)) for node, source in recording.sources.items()}
    again = replay_recording(recording, next(iter(classes.values())), others=classes)
    sys.exit(0 if again.diverged_at is None else 1)
