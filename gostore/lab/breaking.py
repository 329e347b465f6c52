"""Break it: a node with a planted mistake, and the schedule that exposes it.

A lab's ``break_it.py`` names mistakes of its ``wrong.py``, says what the nodes promise, and judges a run. The student
writes a schedule, which is a list of steps and no program::

    [(0.0, "ask", "n1", "enter"), (0.5, "delay", 5.0, {"source": "n1"}), (1.0, "ask", "n2", "enter")]

A student reads only the lines in which any of the lab's mistakes lies: all classes together are no solution.

A schedule has exposed a node when the promise is broken in it, and the solutions of the lab keep it there. Every run
has the same seed: a schedule that works always works.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from difflib import SequenceMatcher
from typing import Any, Final

from gostore.check.answer import Lines
from gostore.core.errors import BadRequest, GoStoreError, NotFound
from gostore.core.slots import PolicySource
from gostore.faults import WORDS
from gostore.faults.schedule import POLL_S, PlannedStep, Schedule, perform, read_schedule
from gostore.lab.checks import Check, Wrong
from gostore.lab.labs import SCHEDULES, Lab, load_module
from gostore.lab.mistakes import Mistake, mistakes_of, solutions_of
from gostore.lab.results import quiet
from gostore.lab.subject import ClassSubject, ProtocolSubject, Subject
from gostore.lab.submissions import Submission, needed
from gostore.usercode.written import Cell, source_in_text

FILE: Final = "break_it"
POINTS: Final = 2
SEED: Final = 1

CONTEXT: Final = 1
"""Lines that are shown before and after a planted mistake."""


@dataclass(frozen=True, slots=True, repr=False)
class Finding:
    """What became of a schedule. True when it has exposed the node."""

    exposed: bool
    sentence: str
    cluster: Any
    time_s: float | None = None
    about: tuple[Any, ...] = ()

    def __bool__(self) -> bool:
        return self.exposed

    def __repr__(self) -> str:
        return self.sentence

    def space_time(self, **options: Any) -> Any:
        """The run as a diagram; of a broken promise, what led to it."""
        if self.time_s is None:
            return self.cluster.space_time(**options)
        return self.cluster.explain(self.sentence, self.time_s, about=self.about, **options)


@dataclass(frozen=True, slots=True)
class Game:
    """A lab's ``break_it.py``, read. ``planted``: the mistakes, each with a schedule that exposes it."""

    lab: Lab
    nodes: int
    promise: str
    planted: tuple[tuple[Mistake, Schedule], ...]
    judge: Callable[[Any], None]
    poll: str
    """A request that every node is asked all the time, if the promise is about its answers."""

    def rules(self) -> Lines:
        """What a student has to know."""
        return Lines(
            f"{len(self.planted)} classes for lab {self.lab.number}, each with one mistake. What they promise:\n"
            f"  {self.promise}\n"
            f'Read one:     gs.lab("{self.lab.number}").break_it(1)\n'
            f'Expose it:    gs.lab("{self.lab.number}").break_it(1, SCHEDULE_1)\n'
            f'A schedule:   SCHEDULE_1 = [(0.0, "ask", "n1", ...), (0.5, "delay", 5.0, {{"source": "n1"}}), ...]\n'
            f'  (seconds, "ask", node, request, arguments...) or (seconds, fault, arguments..., {{options}})\n'
            f"  faults: {', '.join(WORDS)}\n"
            f'  All faults end {POLL_S:g} s after the last step. To make one last, add a step: (3.0, "heal")'
        )

    def excerpt(self, number: int) -> Lines:
        """What a student reads of the planted node ``number``: the same parts of each. Raises ``NotFound``."""
        wrong, right = self.source(number), self._text(self.lab.reference.read_text(encoding="utf-8"))
        others = [self.source(other) for other in range(1, len(self.planted) + 1)]
        shown = {line for other in others for line in _around_changes(right, other)}
        return Lines(_abridged(right.splitlines(), wrong.splitlines(), shown))

    def source(self, number: int) -> Lines:
        """Of the planted node ``number``, from 1 on. Raises ``NotFound``."""
        if not 1 <= number <= len(self.planted):
            raise NotFound(f"there is no node {number}; lab {self.lab.name} has nodes 1 to {len(self.planted)}")
        mistake, _ = self.planted[number - 1]
        return self._text(mistake.applied_to(self.lab.reference.read_text(encoding="utf-8")))

    @staticmethod
    def _text(text: str) -> Lines:
        first = ast.parse(text).body[0]
        about = first.end_lineno or 0 if isinstance(first, ast.Expr) else 0  # says that it is a solution
        return Lines("\n".join(text.splitlines()[about:]).strip("\n") + "\n")

    def run(self, number: int, schedule: Schedule) -> Finding:
        """Try a schedule on the planted node, then on all solutions. Raises :class:`BadRequest` for what is none."""
        steps = read_schedule(schedule)
        wrong, cluster = self._play(self.source(number), steps)
        if wrong is None:
            return Finding(False, f"node {number} kept its promise in this schedule. {self.promise}", cluster)
        for solution in solutions_of(self.lab).values():
            fault, correct = self._play(solution, steps)
            if fault is not None:
                text = (
                    f"a correct solution fails in this schedule, too: {fault.text}. It asks for more than the lab does."
                )
                return Finding(False, text, correct, fault.time_s, fault.about)
        when = f"{wrong.time_s:.3f} s: " if wrong.time_s is not None else ""
        return Finding(True, f"exposed. {when}{wrong.text}", cluster, wrong.time_s, wrong.about)

    def _play(self, source: str | Submission, steps: Sequence[PlannedStep]) -> tuple[Wrong | None, Any]:
        subject = ProtocolSubject(needed(source, self.lab.class_name))
        subject.shown = True
        try:
            with quiet(), subject.simulate(self.nodes, SEED) as cluster:
                try:
                    cluster.run(perform(cluster, steps, self.poll))
                except BaseExceptionGroup as errors:  # of its task group; the first says what is wrong
                    raise errors.exceptions[0] from None
            try:
                self.judge(cluster)
            except AssertionError as error:
                return error if isinstance(error, Wrong) else Wrong(str(error)), cluster
            return subject.trouble(), cluster
        finally:
            subject.close()


def _changes(right: list[str], wrong: list[str]) -> Sequence[tuple[str, int, int, int, int]]:
    return SequenceMatcher(None, right, wrong, autojunk=False).get_opcodes()


def _around_changes(right: str, wrong: str) -> Iterator[int]:
    """The lines of ``right`` that differ, with those beside them, and the headers of what they stand in."""
    lines = right.splitlines()
    for kind, first, last, _, _ in _changes(lines, wrong.splitlines()):
        if kind == "equal":
            continue
        for line in range(max(first - CONTEXT, 0), min(last + CONTEXT, len(lines))):
            yield line
            depth = _depth(lines[line])
            for above in range(line - 1, -1, -1):
                if lines[above].strip() and _depth(lines[above]) < depth:
                    depth = _depth(lines[above])
                    yield above


def _depth(line: str) -> int:
    return len(line) - len(line.lstrip())


def _abridged(right: list[str], wrong: list[str], shown: set[int]) -> str:
    """``wrong``, with ``...`` in place of what is not ``shown`` of ``right``, and of a line that was left out."""
    out: list[str] = []
    for kind, first, last, begin, end in _changes(right, wrong):
        if kind != "equal":
            out += [line.replace("pass", "...") if line.strip() == "pass" else line for line in wrong[begin:end]]
            continue
        for line in range(first, last):
            if line in shown:
                out.append(right[line])
            elif right[line].strip() and not (out and out[-1].strip() == "..."):
                out.append(" " * _depth(right[line]) + "...")
    return "\n".join(out) + "\n"


def game_of(lab: Lab) -> Game:
    """Raises ``NotFound`` for a lab without ``break_it.py``, and :class:`BadRequest` for one that cannot be right."""
    file = lab.of_teacher(f"{FILE}.py")
    if not file.is_file():
        raise NotFound(f"lab {lab.name} has no nodes to break: it has no {FILE}.py")
    module: Any = load_module(file.parent, FILE)
    known = {mistake.name: mistake for mistake in mistakes_of(lab)}
    missing = [name for name in module.PLANTED if name not in known]
    if missing:
        raise BadRequest(f"{file}: wrong.py has no mistake {missing[0]!r}")
    planted = tuple((known[name], schedule) for name, schedule in module.PLANTED.items())
    return Game(lab, module.NODES, module.PROMISE, planted, module.judge, getattr(module, "POLL", ""))


# grading


def schedules_lab(lab: Lab) -> Lab:
    """The same lab, whose submissions define ``SCHEDULE_1 = [...]`` and so on: a check for each planted node."""
    game = game_of(lab)

    def check(number: int, mistake: Mistake) -> Check:
        def exposes(subject: ScheduleSubject, _: Any) -> None:
            finding = game.run(number, subject.schedule(f"SCHEDULE_{number}"))
            if not finding:
                raise Wrong(finding.sentence, time_s=finding.time_s)

        return Check(f"node_{number}_is_exposed", POINTS, mistake.hint, exposes, once=True)

    checks = tuple(check(number, mistake) for number, (mistake, _) in enumerate(game.planted, 1))
    return replace(lab, kind=SCHEDULES, checks=checks, seeds=1)


class ScheduleSubject(Subject):
    """A submission whose schedules the checks ask for."""

    def __init__(self, submission: Submission) -> None:
        super().__init__(PolicySource("", ""))
        self._cells = submission

    def schedule(self, name: str) -> Any:
        """What a name holds in the end. It may be computed: what it needs runs as a student's class does, in a confined
        process. Raises :class:`Wrong` without such a name, and :class:`BadRequest` for an error in it.
        """
        if not any(re.search(rf"^\s*{name}\s*[:=]", cell.text, re.MULTILINE) for cell in self._cells):
            raise Wrong(f"the submission has no {name} = [...]")
        asked = Cell(self._cells[-1].number, f"class Written:\n    def value(self):\n        return {name}")
        try:
            source_in_text(self._cells, name)  # raises for a syntax error in it
            subject = ClassSubject(needed([*self._cells, asked], "Written"))
            try:
                return subject().value()
            finally:
                subject.close()
        except GoStoreError as error:
            raise BadRequest(f"{name}: {error.message.replace(f'class {name}', name)}") from None


def unsound(lab: Lab) -> list[str]:
    """Planted nodes that the lab's own schedules do not expose."""
    game = game_of(lab)
    found = [game.run(number, schedule) for number, (_, schedule) in enumerate(game.planted, 1)]
    return [f"{FILE}.py, node {number}: {finding}" for number, finding in enumerate(found, 1) if not finding]
