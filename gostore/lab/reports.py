"""Grades of one or three hundred submissions, and the files in which learning platforms want them."""

from __future__ import annotations

import csv
import io
import json
import os
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Final
from xml.etree import ElementTree

from gostore.core.errors import GoStoreError, NotSupported
from gostore.core.glossary import pointer
from gostore.lab.grader import grade, nothing
from gostore.lab.labs import SCHEDULES, Lab, load_lab
from gostore.lab.mistakes import equal_solution
from gostore.lab.results import CheckResult, Grade
from gostore.lab.submissions import needed, read_submission
from gostore.system.pool import Lost, Pool
from gostore.system.processes import processors

_NO_XML: Final = re.compile("[^\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")


_Numbers = tuple[int, int | None, int | None]
"""The first seed, how many, and the student's own first one."""


@dataclass(frozen=True, slots=True)
class Row:
    """One submission. ``error``: why it could not be graded at all; its points are then 0."""

    file: str
    grade: Grade
    error: str = ""


def grade_file(
    lab: Lab, file: Path, seed: int, seeds: int | None, own: int | None = None,
    told: Callable[[CheckResult], None] | None = None, jobs: int = 1,
) -> Row:  # fmt: skip
    """A file that cannot be read, or breaks the grader, is a row like others. The arguments: see :func:`grade`."""
    try:
        submission = read_submission(file)
        found = grade(lab, submission, seed=seed, seeds=seeds, own=own, told=told, jobs=jobs)
        if file != lab.reference and (name := equal_solution(lab, submission)):
            found = replace(found, remarks=(*found.remarks, f"the class is that of the lab's own {name}.py"))
        return Row(str(file), found, found.reason)
    except GoStoreError as error:
        reason = error.message
    except Exception as error:
        reason = f"the grader failed: {type(error).__name__}: {error}"
    return Row(str(file), nothing(lab, seed, reason), reason)


def grade_files(
    lab: Lab, files: Sequence[Path], *, seed: int, seeds: int | None, jobs: int, done: Callable[[Row], None],
    own: Sequence[int] | None = None, told: Callable[[CheckResult], None] | None = None,
) -> list[Row]:  # fmt: skip
    """All of them, in their order; ``done`` gets each as soon as it is graded. ``own``: each student's own first seed.
    ``told``: gets the first failure of a single file before that.

    After ``KeyboardInterrupt`` those under way are finished, and ``done`` has got them before it is raised. Raises
    ``NotSupported`` before any is graded, if this installation cannot read one of them.
    """
    _check_readers(files, lab.class_name)
    first: list[_Numbers] = [(seed, seeds, own[place] if own else None) for place in range(len(files))]
    if jobs == 1 or len(files) == 1:
        rows = []
        for file, numbers in zip(files, first, strict=True):
            rows.append(grade_file(lab, file, *numbers, told if len(files) == 1 else None, jobs))
            done(rows[-1])
        return rows
    found: dict[int, Row] = {}

    def collect(pool: Pool[int, Row]) -> None:
        for number, row in pool:
            if not isinstance(row, Lost):
                found[number] = row
                done(row)

    grading = partial(_grading, str(lab.folder), lab.kind, files, first)
    # A submission whose process died gets another try, alone: another one may have used up the memory.
    for workers in (jobs or processors(), 1):
        with Pool(grading, [number for number in range(len(files)) if number not in found], workers) as pool:
            try:
                collect(pool)
            except KeyboardInterrupt:
                pool.begin_no_more()
                collect(pool)
                raise
    for number in range(len(files)):
        if number not in found:
            reason = "the grader's process ended while it read this submission"
            found[number] = Row(str(files[number]), nothing(lab, seed, reason), reason)
            done(found[number])
    return [found[number] for number in range(len(files))]


def _check_readers(files: Sequence[Path], class_name: str) -> None:
    """Without IPython, a notebook with magics would get no points although its class is right."""
    if find_spec("IPython") is not None:
        return
    for file in files:
        try:
            needed(read_submission(file), class_name)
        except NotSupported as error:
            raise NotSupported(f"{file}: {error.message}. No submission was graded") from None
        except GoStoreError:
            pass  # a row like others


def _grading(folder: str, kind: str, files: Sequence[Path], first: Sequence[_Numbers]) -> Callable[[int], Row]:
    """In another process; checks are functions of a file and cannot travel."""
    lab = load_lab(Path(folder).parent, Path(folder).name)
    if kind == SCHEDULES:
        from gostore.lab.breaking import schedules_lab

        lab = schedules_lab(lab)
    return lambda number: grade_file(lab, files[number], *first[number])


# what platforms read


def as_figures(row: Row) -> dict[str, Any]:
    checks = [asdict(check) for check in row.grade.checks]
    return {"points": row.grade.points, "points_max": row.grade.points_max, "checks": checks,
            "remarks": list(row.grade.remarks)}  # fmt: skip


def write_csv(rows: Sequence[Row], students: Mapping[str, str], file: Path) -> None:
    """A line for each submission, a column for each check. ``students``: who handed in a file."""
    out = io.StringIO(newline="")
    table = csv.writer(out)
    names = [check.name for check in rows[0].grade.checks]
    table.writerow(["file", "points", "points_max", *names, "error", "student"])
    for row in rows:
        points = [check.points for check in row.grade.checks]
        table.writerow([row.file, row.grade.points, row.grade.points_max, *points, row.error, students[row.file]])
    replace_table(file, out.getvalue())


def replace_table(file: Path, text: str) -> None:
    """A table that is there stays whole until the new one is."""
    part = file.with_name(f"{file.name}.{os.getpid()}.part")
    part.write_text(text, encoding="utf-8-sig", errors="replace", newline="")  # with a mark, as Excel needs
    part.replace(file)


def write_gradescope(row: Row, file: Path, execution_time_s: float | None = None) -> None:
    """``/autograder/results/results.json`` (gradescope-autograders.readthedocs.io, "Output format")."""
    tests = [
        {
            "name": check.name.replace("_", " "), "score": check.points, "max_score": check.points_max,
            "status": "failed" if check.message else "passed", "output": feedback(check), "output_format": "text",
            "visibility": "after_published" if check.hidden else "visible",
        }
        for check in row.grade.checks
    ]  # fmt: skip
    ranking = [
        {"name": check.name.replace("_", " "), "value": check.value, "order": "asc"}
        for check in row.grade.checks
        if check.value is not None
    ]
    seen = words(check for check in row.grade.checks if not check.hidden)
    output = "\n".join([row.error, *row.grade.remarks, seen]).strip()
    results = {"tests": tests, "leaderboard": ranking, "output": output}
    if execution_time_s is not None:
        results["execution_time"] = round(execution_time_s)
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(json.dumps(results, indent=1), encoding="utf-8")


def write_junit(rows: Sequence[Row], file: Path) -> None:
    """The XML that every CI shows. GitLab knows a test by its two names, and drops others that have the same."""
    suites = ElementTree.Element("testsuites")
    for row in rows:
        failures = sum(bool(check.message) for check in row.grade.checks)
        suite = ElementTree.SubElement(
            suites, "testsuite", name=_plain(row.file), tests=str(len(row.grade.checks)), failures=str(failures)
        )
        owner = row.grade.lab if len(rows) == 1 else f"{row.grade.lab}: {row.file}"
        for check in row.grade.checks:
            case = ElementTree.SubElement(suite, "testcase", classname=_plain(owner), name=check.name)
            if check.message:
                ElementTree.SubElement(case, "failure", message=_plain(check.message)).text = _plain(feedback(check))
    ElementTree.ElementTree(suites).write(file, encoding="utf-8", xml_declaration=True)


def feedback(check: CheckResult) -> str:
    """What a check says to the student; empty when it passed."""
    return "\n".join(check.told)


def words(checks: Iterable[CheckResult]) -> str:
    """The line that leads from what all these checks say to the glossary; empty if no word needs it."""
    return pointer("\n".join(map(feedback, checks)))


def _plain(text: str) -> str:
    """XML has no control characters, and no halves of characters, as Python reads names in another encoding."""
    return _NO_XML.sub("?", text)
