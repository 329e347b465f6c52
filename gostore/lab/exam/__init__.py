"""Exams with a different, equally hard set of questions for each student; see ``docs/teaching/exams.md``.

A *form* (:mod:`~gostore.lab.exam.questions`) draws questions of one size from a random generator. An exam gives every
student the same forms, drawn with a generator of the student's own. A key comes from a checker, from a run of the
library's algorithm, from the model checker's state graph (``outcomes/``), or from the rule for which its case was
constructed (``cases/``). The tests solve every form again from its text.

The forms are listed in ``lab/exam/catalog.py``, and the generators are seeded from the lecturer's secret. An execution
that a student writes is marked by following it in the state graph. A page has no Python, so it composes a table of
single nodes' transitions (``lab/exam/step_tables.py``), which is built without the property.
"""
