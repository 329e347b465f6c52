"""Exams with a different, equally hard set of questions for each student; see ``docs/teaching/exams.md``.

A *form* (:mod:`~gostore.lab.exam.questions`) draws questions of one size from a random generator. An exam gives every
student the same forms, drawn with a generator of the student's own. No key is written by hand: it comes from a checker,
from a run of the library's algorithm, or from the model checker's state graph.
"""
