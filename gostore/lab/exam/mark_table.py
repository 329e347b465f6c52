"""The marks of a class, and their table, which has the columns that ``gostore lab total`` needs."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from gostore.lab.exam.answer_files import Answers
from gostore.lab.exam.marking import mark_part
from gostore.lab.exam.sheets import ExamKeys, SheetKey, labelled_parts
from gostore.lab.gradebook.roster import Student


class StudentMark(NamedTuple):
    """A student's points, in total and for each question. Each of the ``remarks`` begins with the label of a part."""

    roster_id: str
    name: str
    points: int
    points_max: int
    questions: list[int]
    source: str
    remarks: list[str]


def class_marks(exam: ExamKeys, answers: Mapping[Student, Answers]) -> list[StudentMark]:
    """Mark the students who have answers, in the order of the roster."""
    return [_mark_sheet(sheet, answers[sheet.student]) for sheet in exam.sheets if sheet.student in answers]


def _mark_sheet(sheet: SheetKey, answers: Answers) -> StudentMark:
    points = []
    remarks = []
    for number, parts in enumerate(sheet.questions, 1):
        labelled = labelled_parts(number, parts)
        marks = {label: mark_part(part, answers.by_label.get(label, "")) for label, part in labelled.items()}
        points.append(sum(mark.points for mark in marks.values()))
        remarks += [f"{label}: {mark.remark}" for label, mark in marks.items() if mark.remark]
    points_max = sum(part.points for parts in sheet.questions for part in parts)
    return StudentMark(sheet.student.id, sheet.student.name, sum(points), points_max, points, answers.source, remarks)


def table_rows(exam: ExamKeys, marks: Sequence[StudentMark]) -> list[list[str]]:
    """Return a header and a row for each mark. A student without a mark has no row, which the total then reports."""
    questions = [f"question {number}" for number, _ in enumerate(exam.sheets[0].questions, 1)]
    rows = [["roster_id", "name", "points", "points_max", *questions, "source", "remarks"]]
    for mark in marks:
        numbers = map(str, [mark.points, mark.points_max, *mark.questions])
        rows.append([mark.roster_id, mark.name, *numbers, mark.source, " | ".join(mark.remarks)])
    return rows
