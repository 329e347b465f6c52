"""Creates exams and answers them, for the tests of the commands."""

import csv
import json
import re

from click.testing import CliRunner

from gostore.cli import main
from gostore.lab.exam.sheets import labelled_parts, read_exam

SECRET = "9d1f27c4b0e85a63d7f2"
ROSTER = "id,name,email\n007,Ada Lovelace,ada@example.org\n1012,Zoë Müller,zoe@example.org\n1013,Bo Li,bo@example.org\n"


def run(*words, status=0):
    result = CliRunner().invoke(main, ["lab", *map(str, words)], catch_exceptions=False)
    assert result.exit_code == status, result.output
    return result


def create(place, *options, roster=ROSTER, title="Midterm", secret=SECRET, status=0):
    """Create the exam ``place/exam``, and return its folder, or the output if the command is to fail."""
    place.mkdir(exist_ok=True)
    (place / "roster.csv").write_text(roster, encoding="utf-8")
    (place / "secret").write_text(secret)
    files = ["--roster", place / "roster.csv", "--secret", place / "secret", "--to", place / "exam"]
    result = run("exam", "create", title, *files, *options, status=status)
    return result.output if status else place / "exam"


def parts_of(sheet):
    numbered = enumerate(sheet.questions, 1)
    return {label: part for number, parts in numbered for label, part in labelled_parts(number, parts).items()}


def answer_file(exam, index, /, **changes):
    """Return the text of a file with all right answers of a student, unless ``changes`` replace its fields."""
    sheet = read_exam(exam).sheets[index]
    fields = {"format": "gostore-exam-answers", "version": 1, "exam": "Midterm", "student": sheet.student.id}
    answers = {label: part.key for label, part in parts_of(sheet).items()}
    return json.dumps(fields | {"sheet": sheet.code, "saved_ms": 1000, "answers": answers} | changes)


def mark(exam, *words, status=0):
    """Return the result of ``--json``, with ``shares``: each student's share of the points."""
    result = run("exam", "mark", exam, *words, "--json", status=status)
    figures = json.loads(result.stdout.splitlines()[-1])
    shares = {one["roster_id"]: one["points"] / one["points_max"] for one in figures["students"]}
    return figures | {"shares": shares, "messages": result.stderr}


def rows_of(table):
    with table.open(encoding="utf-8-sig", newline="") as lines:
        return list(csv.DictReader(lines))


def question_texts(html):
    """Return each sheet's questions in a document, without what names the student."""
    sheets = html.read_text(encoding="utf-8").split("<article>")[1:]
    return [tuple(re.findall(r"<h2>.*?</section>", sheet, re.DOTALL)) for sheet in sheets]
