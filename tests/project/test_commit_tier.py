"""What users rely on has a test at every commit: each lab, each stored format, and each tutorial of the store."""

import subprocess
import sys
from pathlib import Path

import pytest

from docs.course import read_course
from gostore.lab import find_labs

ROOT = Path(__file__).parents[2]

SAMPLE_READERS = {
    "backup_v2": "formats/test_leased_backup.py",
    "classes_v1": "formats/test_stored_classes.py",
    "exam_edition_2.json": "formats/test_exam_files.py",
    "exam_v1": "formats/test_exam_files.py",
    "exam_v2": "formats/test_exam_files.py",
    "file_attributes_v1.json": "store/client/tree/test_saved_attributes.py",
    "file_replicas_v3": "formats/test_file_replicas.py",
    "graphs_v2": "formats/test_graph_formats.py",
    "graphs_v3": "formats/test_graph_formats.py",
    "hashes_v1.json": "formats/test_stored_classes.py",
    "header_with_file_id": "formats/test_headers.py",
    "imports_v1": "formats/test_stored_imports.py",
    "library_v1": "formats/test_library.py",
    "library_v2": "formats/test_library.py",
    "library_v3.json": "formats/test_library.py",
    "library_v4": "formats/test_restored_programs.py",
    "liveness_tokens.json": "formats/test_liveness_tokens.py",
    "log_v1": "formats/test_log_entries.py",
    "peer_logs_v1": "store/raft/test_log_witness.py",
    "random_tokens.json": "formats/test_random_tokens.py",
    "ranked_id_token.json": "formats/test_ranked_id_token.py",
    "retries_token.json": "formats/test_retries_token.py",
    "mechanisms_v1": "formats/test_stored_mechanisms.py",
    "scrub_v1.json": "store/fs/maintenance/test_scrubber.py",
    "sealed_log": "formats/test_sealed_log.py",
    "seeded_ring_v1": "formats/test_seeded_ring.py",
    "storage_v2": "protocol/test_storage.py",
    "sweep": "formats/test_sweeps.py",
    "timed_tokens.json": "formats/test_timed_tokens.py",
    "tokens_v1.json": "formats/test_tokens.py",
    "v1": "formats/test_formats.py",
    "v1_1": "formats/test_headers.py",
    "v1_2": "store/recovery/test_former.py",
    "v1_3": "formats/test_recording.py",
    "v1_4": "formats/test_optional_fields.py",
    "workers_v1": "formats/test_worker_store.py",
    "zones_v2": "formats/test_zones.py",
}
"""Each sample of ``tests/formats``, and the tests that open it."""

FULL_MARKS = "lab/test_full_marks.py"
WHOLE_WORKFLOWS = ("formats/test_rolling_upgrade.py", "browser/test_board_in_use.py", "browser/test_a_lab_is_solved.py")
STORE_PARTS = ("The store", "Programs on the store")


@pytest.fixture(scope="module")
def at_every_commit():
    """The IDs of those cases of the files above that are not slow."""
    files = {FULL_MARKS, *WHOLE_WORKFLOWS, *SAMPLE_READERS.values()}
    command = [sys.executable, "-m", "pytest", "-p", "no:nbval", "--collect-only", "-q", "-m", "not slow"]
    paths = [f"tests/{file}" for file in sorted(files)]
    run = subprocess.run([*command, *paths], cwd=ROOT, capture_output=True, text=True, check=False)
    assert run.returncode == 0, run.stdout + run.stderr
    return [line.removeprefix("tests/") for line in run.stdout.splitlines() if "::" in line]


def test_every_lab_is_graded(at_every_commit):
    graded = [name.partition("[")[2].removesuffix("]") for name in at_every_commit if name.startswith(FULL_MARKS)]
    assert graded == [lab.name for lab in find_labs(ROOT / "labs")]
    assert graded == sorted(folder.name for folder in (ROOT / "labs").glob("[0-9]*"))


def test_every_stored_sample_is_opened(at_every_commit):
    entries = (ROOT / "tests" / "formats").iterdir()
    samples = {entry.name for entry in entries if entry.suffix != ".py" and entry.name != "__pycache__"}
    assert samples == SAMPLE_READERS.keys(), "name the test that opens each sample in SAMPLE_READERS"
    assert set(SAMPLE_READERS.values()) <= {name.partition("::")[0] for name in at_every_commit}


def test_a_rolling_upgrade_the_board_and_a_lab_in_the_browser_run(at_every_commit):
    subjects = ("nodes_are_upgraded_and_downgraded", "the_board_follows_an_outage", "a_lab_is_solved")
    for file, subject in zip(WHOLE_WORKFLOWS, subjects, strict=True):
        assert any(name.startswith(f"{file}::test_{subject}") for name in at_every_commit), file


@pytest.mark.skipif(sys.platform != "linux", reason="CI runs on Linux")
def test_every_tutorial_of_the_store_runs():
    commands = subprocess.run(["make", "--dry-run", "test-rest"], cwd=ROOT, capture_output=True, text=True, check=True)
    course = read_course()
    parts = [part for part in course.parts if part.title in STORE_PARTS]
    assert len(parts) == len(STORE_PARTS)
    units = {unit for part in parts for unit in part.units} | {unit for unit in course.units.values() if unit.guide}
    tutorials = {unit.file.relative_to(ROOT).as_posix() for unit in units if not unit.is_lab}
    assert tutorials - set(commands.stdout.split()) == set(), "add them to STORE_TUTORIALS in the Makefile"
