"""``gostore lab``: the commands that list, open, create, validate, hand out and grade labs."""

from __future__ import annotations

import bisect
import re
import sys
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final, NoReturn

import click

from gostore.cli.common import (
    FILE,
    FOLDER,
    INPUT_FILE,
    INTERRUPTED,
    checking_command,
    command,
    print_json,
    say,
    seed_option,
    wants_json,
)
from gostore.core.errors import BadRequest, GoStoreError, NotFound, NotSupported
from gostore.system.extras import how_to_install
from gostore.system.process.command_line import quote_argument, split_command

NAMES_MAX: Final = 10
"""The maximum number of ungraded files that the warning lists by name."""


@click.group()
def lab() -> None:
    """List labs, open one in JupyterLab, or grade submissions."""


labs_option = click.option("--labs", "folder", help="The folder of the labs.")
seeds_option = click.option(
    "--seeds", type=click.IntRange(1, 1_000_000), help="Number of seeds, from --seed on.  [default: set by the lab]"
)


secret_option = click.option(
    "--secret", metavar="FILE", type=INPUT_FILE,
    help="A file with your secret: each student is graded with different seeds.",
)  # fmt: skip


@lab.command("list")
@labs_option
@command
def lab_list(folder: str | None) -> None:
    """List the labs with their points and titles."""
    from gostore.lab import find_labs, labs_folder

    labs = find_labs(labs_folder(folder))
    for entry in labs:
        click.echo(f"{entry.name:<22} {entry.points_max:>3} points   {entry.title}")
    rows = [
        {"name": e.name, "title": e.title, "names": list(e.names), "slot": e.slot, "points_max": e.points_max}
        | {"hours": e.hours, "requires": list(e.requires)}
        for e in labs
    ]
    print_json({"labs": rows})


@lab.command("run")
@click.argument("name")
@labs_option
@command
def lab_run(name: str, folder: str | None) -> None:
    """Open a lab's notebook in JupyterLab."""
    import os
    import subprocess
    from importlib.util import find_spec

    from gostore.lab.labs import find_lab
    from gostore.materials import copy

    if find_spec("jupyterlab") is None:
        raise NotSupported(f"JupyterLab is missing here; it comes with gostore[notebook]: {how_to_install('notebook')}")

    entry = find_lab(folder, name)
    # It is in the installed package, where an upgrade would delete the student's work.
    if "_materials" in entry.folder.parts:
        local_copy = Path("gostore-materials")
        copy(local_copy)
        entry = find_lab(local_copy / "labs", entry.name)
        say(f"This is your own copy: {entry.folder}")
    notebook = entry.folder / f"{entry.name}.ipynb"
    print_json({"lab": entry.name, "notebook": str(notebook)})
    # Without this option, JupyterLab refuses to run as root, for example in a container.
    root = ["--allow-root"] if hasattr(os, "geteuid") and os.geteuid() == 0 else []
    sys.exit(subprocess.run([sys.executable, "-P", "-m", "jupyterlab", *root, str(notebook)], check=False).returncode)


@lab.command("grade")
@click.argument("name")
@click.argument("files", type=click.Path(path_type=Path), nargs=-1)
@click.option("--reference", is_flag=True, help="Grade the reference solution.")
@click.option("--program", metavar="COMMAND", help="Grade a program in any language (docs/protocols/languages.md).")
@click.option("--break-it", "schedules", is_flag=True, help="Grade the student's schedules that expose planted bugs.")
@click.option(
    "--jobs",
    default=0,
    type=click.IntRange(0, 256),
    help="Number of processes; 0: one per CPU core, or per idle core for a single submission.",
)
@click.option("--csv", "table", type=FILE, help="Write a table with the points of each student's best file.")
@click.option("--per-file", is_flag=True, help="Count every file, also in the table.")
@click.option("--gradescope", type=FILE, help="Write Gradescope's results.json.")
@click.option("--junit", type=FILE, help="Write JUnit XML, which every CI reads.")
@click.option(
    "--moodle", metavar="SHEET", type=INPUT_FILE,
    help="Fill in the grading worksheet that was downloaded from Moodle.",
)  # fmt: skip
@click.option(
    "--gradebook", metavar="FILE", type=INPUT_FILE,
    help="Replace the automatic grades in nbgrader's gradebook.db, after `nbgrader autograde`.",
)  # fmt: skip
@secret_option
@click.option("--student", metavar="NAME", help="The student's name, from which --secret derives the seeds.")
@labs_option
@seed_option
@seeds_option
@checking_command
def lab_grade(
    name: str, files: tuple[Path, ...], reference: bool, program: str | None, schedules: bool, jobs: int,
    table: Path | None, gradescope: Path | None, junit: Path | None, moodle: Path | None, gradebook: Path | None,
    secret: Path | None, student: str | None, folder: str | None, seed: int, seeds: int | None, per_file: bool,
) -> None:  # fmt: skip
    """Grade FILES: notebooks, Python files, or folders of them.

    The exit status is 0 if all get full marks, 1 if not, and 2 for a usage error or a failure of the grader. After such
    a failure or Ctrl-C, the output files contain only the submissions that were graded.
    """
    from gostore.lab import reports
    from gostore.lab.grading.break_it import schedules_lab
    from gostore.lab.labs import find_lab
    from gostore.lab.lms.moodle import read_moodle
    from gostore.lab.lms.nbgrader_gradebook import open_gradebook
    from gostore.lab.lms.submission_folders import left_out, submissions_in
    from gostore.lab.lms.submitter_identity import read_secret, seed_of, student_of, submitter_key

    entry = find_lab(folder, name)
    if schedules:
        entry = schedules_lab(entry)
    _check_one(files, reference, program)
    if program is not None:
        _grade_program(entry, program, seed, seeds)
    submissions = [_reference_of(entry)] if reference else submissions_in(files, entry.name)
    _warn_not_graded(left_out(files, submissions))
    if (len(submissions) > 1 and (gradescope or student)) or (student and not secret):
        raise BadRequest("--gradescope and --student are for one FILE only, and --student needs --secret")
    sheet = read_moodle(moodle) if moodle is not None else None
    book = open_gradebook(gradebook) if gradebook is not None else None
    _prepare_reports(table, gradescope, junit)
    student_seeds = None
    students = {str(file): student or student_of(file, files) for file in submissions}
    if secret is not None:
        secret_value = read_secret(secret)
        student_seeds = [seed_of(secret_value, students[str(file)], entry.name) for file in submissions]
    submitters = {str(file): str(file) if per_file else submitter_key(file, files) for file in submissions}
    progress = _Progress(students, submitters, table)
    try:
        rows = reports.grade_files(
            entry,
            submissions,
            seed=seed,
            seeds=seeds,
            jobs=jobs,
            done=progress.done,
            own=student_seeds,
            told=_print_first_failure,
        )
    except KeyboardInterrupt:
        rows = progress.stopped()
    except GoStoreError as error:
        say(f"stopped: {len(progress.rows)} of {len(submissions)} submissions are graded")
        _write_reports(progress.rows, gradescope, junit, error.message)
        _fill(progress.settled(), sheet, book)
        raise
    if len(submissions) == 1:
        _show(rows[0], reports)
    _write_reports(rows, gradescope, junit)
    _fill(progress.settled(), sheet, book)
    _conclude(rows, students, submitters)


def _conclude(rows: Sequence[Any], students: Mapping[str, str], submitters: Mapping[str, str]) -> None:
    """Print the result for ``--json``, and exit with an error status unless every student has full marks."""
    from gostore.lab import reports

    points, points_max = sum(row.grade.points for row in rows), sum(row.grade.points_max for row in rows)
    groups = reports.rows_by_student(rows, submitters)
    _warn_not_counted(groups)
    counted = {best.file for best, *_ in groups}
    has_lost_points = any(best.grade.points < best.grade.points_max for best, *_ in groups)
    status = INTERRUPTED if len(rows) < len(students) else int(has_lost_points)
    if len(students) == 1:
        print_json(reports.as_figures(rows[0]))
    else:
        details = [
            {"file": row.file, "error": row.error, "student": students[row.file], "counts": row.file in counted}
            | reports.as_figures(row)
            for row in rows
        ]
        print_json({"points": points, "points_max": points_max, "checks": [], "submissions": details})
    if status:
        sys.exit(status)


def _reference_of(entry: Any) -> Path:
    from gostore.lab.labs import NO_SOLUTIONS

    file: Path = entry.reference
    if not file.is_file():
        raise NotFound(f"lab {entry.name} has no reference.py. {NO_SOLUTIONS}")
    return file


def _prepare_reports(table: Path | None, gradescope: Path | None, junit: Path | None) -> None:
    """Create the folders of the reports and refuse files of another kind, so that grading fails before it starts."""
    from gostore.lab.reports import GRADE_TABLE, GRADESCOPE_RESULTS, JUNIT_REPORT
    from gostore.system.files.output_files import check_kind

    for file, kind in ((table, GRADE_TABLE), (gradescope, GRADESCOPE_RESULTS), (junit, JUNIT_REPORT)):
        if file is not None:
            file.parent.mkdir(parents=True, exist_ok=True)
            check_kind(file, kind)


def _write_reports(rows: Sequence[Any], gradescope: Path | None, junit: Path | None, failure: str = "") -> None:
    """Write the files for Gradescope and for CI, if these were given. ``failure`` says why the grader has stopped."""
    from gostore.lab import reports

    if gradescope is not None and failure:
        reports.write_gradescope_failure(failure, gradescope)
    elif gradescope is not None:
        reports.write_gradescope(rows[0], gradescope)
    if junit is not None:
        reports.write_junit(rows, junit, failure)


def _fill(rows: Sequence[Any], sheet: Any, book: Any) -> None:
    """Write the grades into Moodle's worksheet and nbgrader's database, if these were given."""
    from gostore.lab.lms.moodle import fill_moodle
    from gostore.lab.lms.nbgrader_gradebook import fill_gradebook

    if sheet is not None and rows:
        filled = fill_moodle(rows, sheet)
        summary = f"{filled.people} of {len(sheet.people)} people in {sheet.file} have a grade from this run"
        say("\n".join([summary, *filled.lost, *filled.upload]))
    if book is not None:
        say("\n".join(fill_gradebook(rows, book)))


def _warn_not_graded(files: Sequence[Path]) -> None:
    if files:
        names = ", ".join(map(str, files[:NAMES_MAX])) + (", ..." if len(files) > NAMES_MAX else "")
        say(f"not graded: {names}; expected a notebook, a Python file, or a zip archive with one of these")


def _warn_not_counted(groups: Sequence[Sequence[Any]]) -> None:
    """Name the solutions that a better one has replaced, since a folder may hold the work of several students."""
    for best, *others in groups:
        if names := ", ".join(row.file for row in others if not row.error):
            say(f"{best.file} counts instead of {names}; if these are from different students, use --per-file")


class _Progress:
    """Prints the grading progress, and saves the CSV table of grades after each submission, in case of an interrupt."""

    def __init__(self, students: Mapping[str, str], submitters: Mapping[str, str], table: Path | None) -> None:
        self.rows: list[Any] = []
        self._students = students
        self._submitters = submitters
        self._position = {file: number for number, file in enumerate(students)}
        self._table = table
        self._began_s = time.monotonic()

    def stopped(self) -> list[Any]:
        """Report an interrupt and return the rows graded so far. Exits the program if there are none."""
        say(f"stopped: {len(self.rows)} of {len(self._position)} submissions are graded")
        return self.rows or sys.exit(INTERRUPTED)

    def settled(self) -> list[Any]:
        """Return the grading results of the students whose files have all been graded.

        A student's best file counts, so the grade is not final while another of their files is waiting.
        """
        graded = {row.file for row in self.rows}
        waiting = {student for file, student in self._students.items() if file not in graded}
        return [row for row in self.rows if self._students[row.file] not in waiting]

    def done(self, row: Any) -> None:
        from gostore.lab.reports import rows_by_student, write_csv

        bisect.insort(self.rows, row, key=lambda row: self._position[row.file])
        if self._table is not None:
            graded = {row.file for row in self.rows}
            waiting = {submitter for file, submitter in self._submitters.items() if file not in graded}
            final = [row for row in self.rows if self._submitters[row.file] not in waiting]
            if groups := rows_by_student(final, self._submitters):
                write_csv([best for best, *_ in groups], self._students, self._table)
        count, done = len(self._position), len(self.rows)
        if count == 1:
            return
        left_s = (time.monotonic() - self._began_s) / done * (count - done)
        left = f", {left_s / 60:.0f} min left" if left_s >= 60 else ""
        points = f"{row.grade.points:>3} of {row.grade.points_max}"
        say(f"[{done}/{count}{left}] {points}  {row.file}  {row.error}".rstrip())


def _print_first_failure(failed: Any) -> None:
    """Print a submission's first failed check while the other checks are still running."""
    say(f"{failed.title}: {failed.told[0]}\nRunning the remaining checks.")


def _check_one(files: tuple[Path, ...], reference: bool, program: str | None) -> None:
    if [bool(files), reference, program is not None].count(True) != 1:
        raise BadRequest("name a FILE to grade, or pass --reference or --program")


def _grade_program(entry: Any, command: str, seed: int, seeds: int | None) -> NoReturn:
    """Grade an external program instead of a class, print the result, and exit with the usual status."""
    from gostore.lab import reports
    from gostore.lab.grading.grader import grade
    from gostore.programs.program import program

    row = reports.Row(
        command, grade(entry, program(split_command(command)), seed=seed, seeds=seeds, told=_print_first_failure)
    )
    _show(row, reports)
    print_json(reports.as_figures(row))
    sys.exit(int(row.grade.points < row.grade.points_max))


def _show(row: Any, reports: Any) -> None:
    for outcome in row.grade.checks:
        value = f"   ({outcome.value:g})" if outcome.value is not None else ""
        mark = "ok  " if outcome else "FAIL" if outcome.message else "part"
        click.echo(f"{mark} {outcome.points}/{outcome.points_max}  {outcome.title}{value}")
        if outcome.told:
            click.echo("\n".join(f"     {line}" for line in reports.feedback(outcome).splitlines()))
    for remark in row.grade.remarks:
        click.echo(f"note: {remark}")
    if not wants_json() and (line := reports.glossary_pointer(row.grade.checks)):
        click.echo(line)
    click.echo(f"{row.grade.points} of {row.grade.points_max} points")


@lab.command("prove")
@click.argument("name")
@click.option("--solutions", is_flag=True, help="Grade only the solutions, for example with many seeds.")
@click.option("--mutants", is_flag=True, help="Mutate the solutions, and list the mutants that no check catches.")
@labs_option
@seed_option
@seeds_option
@checking_command
def lab_prove(name: str, solutions: bool, mutants: bool, folder: str | None, seed: int, seeds: int | None) -> None:
    """Validate a lab: its solutions must pass, and each planted bug must fail the intended check.

    It also lists the checks that are inconclusive for a solution, such as a search that stops at its limit, and
    suggests bounds with which the lab's searches catch the wrong solutions. The exit status is 0 if the lab is valid, 1
    if not, and 2 for a usage error.
    """
    from dataclasses import asdict

    from gostore.lab import proof
    from gostore.lab.handout import check_handout, check_starter_notebook
    from gostore.lab.labs import find_lab

    entry = find_lab(folder, name)
    if mutants:
        _try_mutants(entry)
    result = proof.prove(entry, seed=seed, seeds=seeds, mistakes=not solutions, say=say)
    inconclusive = list(proof.inconclusive_checks(result))
    starter = [] if solutions else check_starter_notebook(entry) + check_handout(entry)
    for line in (*inconclusive, *result.bounds, *proof.report(result), *starter):
        click.echo(line)
    caught = sum(mistake.caught for mistake in result.mistakes)
    mistakes = "" if solutions else f"; {caught} of {len(result.mistakes)} planted bugs caught"
    full = f"{sum(result.solutions.values())} of {len(result.solutions)} solutions have full marks"
    partial = f"; inconclusive results: {len(inconclusive)}" if inconclusive else ""
    seeds_used = "1 seed" if result.seeds == 1 else f"{result.seeds} seeds"
    click.echo(f"{entry.name}: {seeds_used}; {full}{mistakes}{partial}")
    checks = {
        solution: [{"name": check.name, **check.verdict_fields()} for check in results]
        for solution, results in result.checks.items()
    }
    proof_summary = {**result.solutions, "seeds": result.seeds, "checks": checks, "bounds": list(result.bounds)}
    print_json(proof_summary | {"mistakes": [asdict(mistake) for mistake in result.mistakes]})
    if not result.fine:
        sys.exit(1)


def _try_mutants(entry: Any) -> NoReturn:
    """Run mutation testing on a lab's solutions, resuming an interrupted run, then print the result and exit."""
    from gostore.lab.mutants import try_mutants

    results = try_mutants(entry, say)
    for name in results.unexplained:
        click.echo(f"no check catches this mutant: {name}")
    count, survivors = len(results.caught) + len(results.survivors), len(results.survivors)
    click.echo(f"{entry.name}: {count} mutants, {len(results.caught)} caught, {survivors} survive")
    if results.unexplained:
        click.echo(
            f"{len(results.unexplained)} surviving mutants have no explanation yet: add one for each in {results.file}"
        )
    print_json({"mutants": count, "caught": len(results.caught), "survivors": results.survivors})
    sys.exit(int(bool(results.unexplained)))


@lab.command("handout")
@click.argument("name")
@click.option("--to", "target", required=True, type=FOLDER, help="A new folder.")
@labs_option
@command
def lab_handout(name: str, target: Path, folder: str | None) -> None:
    """Copy the files that students get: README, notebook and public checks, but no solutions."""
    from gostore.lab.handout import handout, omitted_files
    from gostore.lab.labs import find_lab

    entry = find_lab(folder, name)
    copied = handout(entry, target)
    for note in omitted_files(entry):
        say(note)
    click.echo(f"{target / entry.name}: {', '.join(copied)}")
    print_json({"folder": str(target), "files": copied})


@lab.command("wheel")
@click.option("--to", "target", default="dist", show_default=True, type=FOLDER, help="The folder for the wheel.")
@click.option("--labs", "folder", help="A folder of your own labs, which are added to those of GoStore.")
@command
def lab_wheel(target: Path, folder: str | None) -> None:
    """Build a wheel of GoStore for students, without solutions, planted bugs and hidden checks."""
    from gostore import materials
    from gostore.lab.handout import omitted_files
    from gostore.lab.labs import find_labs, labs_folder
    from gostore.lab.student_wheel import write_student_wheel

    own = find_labs(labs_folder(folder)) if folder else []
    if folder and not own:
        raise BadRequest(f"{folder} has no labs; name the folder that contains the folders of your labs")
    labs = {entry.current_name: entry for entry in (*find_labs(materials.folder("labs")), *own)}
    written = write_student_wheel(labs.values(), target)
    for note in (note for entry in own for note in omitted_files(entry)):
        say(note)
    click.echo(f"{written}: {len(labs)} labs without solutions")
    say(f'Students install it with: pip install "{written.name}[notebook]"')
    print_json({"file": str(written), "size_bytes": written.stat().st_size, "labs": sorted(labs)})


@lab.command("export")
@click.argument("name")
@click.option("--gradescope", metavar="ZIP", type=FILE, help="Write a Gradescope autograder to this zip file.")
@click.option(
    "--nbgrader", metavar="COURSE", type=FOLDER, help="Write the assignment into this nbgrader course folder."
)
@secret_option
@labs_option
@command
def lab_export(
    name: str, gradescope: Path | None, nbgrader: Path | None, secret: Path | None, folder: str | None
) -> None:
    """Export a lab for a learning platform: Gradescope or nbgrader."""
    from gostore.lab.labs import find_lab

    entry = find_lab(folder, name)
    if (gradescope is None) == (nbgrader is None):
        raise BadRequest("name one platform: --gradescope ZIP or --nbgrader COURSE")
    if gradescope is not None:
        from gostore.lab.lms.gradescope import pack

        written, size = gradescope, pack(entry, gradescope, secret)
        say("Upload it as the autograder of a programming assignment in Gradescope")
    else:
        from gostore.lab.lms.nbgrader_export import write_assignment

        assert nbgrader is not None
        if secret is not None:
            raise BadRequest(
                "--secret: in nbgrader students see the seeds, so a secret has no use; use it with --gradescope"
            )
        written = write_assignment(entry, nbgrader)
        size = written.stat().st_size
        say(f"Next, in {nbgrader}: nbgrader generate_assignment {quote_argument(entry.name)}")
    click.echo(f"{written}: {size:,} bytes")
    print_json({"file": str(written), "size_bytes": size})


@lab.command("new")
@click.argument("name")
@click.argument("class_argument", metavar="[CLASS]", required=False)
@click.option(
    "--class", "--class-name", "class_name", metavar="CLASS", help="The class that students write (or pass CLASS)."
)
@click.option("--protocol", is_flag=True, help="Create a lab whose class runs on every node and sends messages.")
@labs_option
@command
def lab_new(name: str, class_argument: str | None, class_name: str | None, protocol: bool, folder: str | None) -> None:
    """Create the skeleton of a new lab, such as 30_my_lab, in which students write the class CLASS."""
    from gostore.lab.handout import skeleton
    from gostore.lab.labs import installed_lab

    if class_argument is not None and class_name not in (None, class_argument):
        raise BadRequest(f"the class is named both {class_argument} and {class_name}; give one name")
    class_name = class_name if class_argument is None else class_argument
    if not re.fullmatch(r"\w[^/\\\x00-\x1f]*", name) or name != name.strip():
        raise BadRequest(
            f"{name!r} cannot name a lab: give the name of one folder, such as 30_my_lab, and its parent with --labs"
        )
    if installed_lab(name) is not None:
        raise BadRequest(f"{name} is the name of a built-in lab, whose solutions yours would inherit; choose another")
    written = skeleton(Path(folder or "labs") / name, protocol=protocol, class_name=class_name)
    where = f" --labs {quote_argument(folder)}" if folder else ""
    click.echo(f"{written}: edit its files, then run `gostore lab prove {quote_argument(name)}{where}`")
    print_json({"folder": str(written)})
