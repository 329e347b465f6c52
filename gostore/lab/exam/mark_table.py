"""The marks of a class, and their table, which has the columns that ``gostore lab total`` needs."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from gostore.lab.exam.answer_files import Answers
from gostore.lab.exam.marking import PartMark, ProvisionalMark, mark_part
from gostore.lab.exam.questions import Part
from gostore.lab.exam.sheets import ExamKeys, SheetKey, labelled_parts
from gostore.lab.gradebook.roster import Student

LATE: Final = "the platform marks this file as late; no points were deducted for that"


class StudentMark(NamedTuple):
    """A student's points, in total and for each question. A remark on a part begins with its label."""

    roster_id: str
    name: str
    points: int
    points_max: int
    questions: list[int]
    source: str
    remarks: list[str]
    is_late: bool
    provisional: list[str]
    """The labels of the answers that could not be read with certainty."""


def class_marks(exam: ExamKeys, answers: Mapping[Student, Answers]) -> list[StudentMark]:
    """Mark the students who have answers, in the order of the roster."""
    return [_mark_sheet(sheet, answers[sheet.student]) for sheet in exam.sheets if sheet.student in answers]


def part_marks(sheet: SheetKey, answers: Answers) -> list[list[tuple[str, Part, PartMark]]]:
    """Return, for each question, the label of each part, the part and its mark."""
    questions = (labelled_parts(number, parts) for number, parts in enumerate(sheet.questions, 1))
    return [
        [(label, part, _mark_on(sheet, part, answers.by_label.get(label, ""))) for label, part in parts.items()]
        for parts in questions
    ]


def _mark_on(sheet: SheetKey, part: Part, answer: str) -> PartMark:
    mark = mark_part(part, answer)
    return mark if sheet.gives_partial_credit or mark.points == part.points else mark._replace(points=0)


def remark_of(mark: PartMark) -> str:
    """Return a mark's remark, which also says if its points are provisional or partial."""
    if isinstance(mark, ProvisionalMark):
        return f"{mark.remark} (provisional {mark.points})"
    return f"{mark.remark} ({mark.points} for the valid beginning)" if mark.remark and mark.points else mark.remark


def _mark_sheet(sheet: SheetKey, answers: Answers) -> StudentMark:
    questions = part_marks(sheet, answers)
    points = [sum(mark.points for _, _, mark in question) for question in questions]
    marks = {label: mark for question in questions for label, _, mark in question}
    remarks = [f"{label}: {remark_of(mark)}" for label, mark in marks.items() if mark.remark]
    if answers.is_late:
        remarks.append(LATE)
    provisional = [label for label, mark in marks.items() if isinstance(mark, ProvisionalMark)]
    points_max = sum(part.points for parts in sheet.questions for part in parts)
    student = sheet.student
    return StudentMark(
        student.id, student.name, sum(points), points_max, points, answers.source, remarks, answers.is_late, provisional
    )


def table_rows(exam: ExamKeys, marks: Sequence[StudentMark]) -> list[list[str]]:
    """Return a header and a row for each mark. A student without a mark has no row, which the total then reports."""
    questions = [f"question {number}" for number, _ in enumerate(exam.sheets[0].questions, 1)]
    rows = [["roster_id", "name", "points", "points_max", *questions, "source", "remarks", "late", "provisional"]]
    for mark in marks:
        numbers = map(str, [mark.points, mark.points_max, *mark.questions])
        notes = " | ".join(mark.remarks), "yes" if mark.is_late else "", " ".join(mark.provisional)
        rows.append([mark.roster_id, mark.name, *numbers, mark.source, *notes])
    return rows
