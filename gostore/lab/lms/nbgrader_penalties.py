"""Keeps nbgrader's penalty for a late submission consistent with a score that has changed.

nbgrader computes the penalty once, during ``nbgrader autograde``, and stores it as a number of points. With the policy
``zero``, that number is the score of that moment.

A penalty that does not match the configured policy stays unchanged, unless it cancelled the whole old score. It then
cancels the whole new score.
"""

from __future__ import annotations

import contextlib
import functools
import math
import sys
from pathlib import Path
from typing import Any, Final

CONFIG_FILE: Final = "nbgrader_config.py"


def update_penalty(notebook: Any, course: Path, score_before: float, automatic_before: float) -> str:
    """Adapt the penalty of a late ``SubmittedNotebook`` to its present score, and return what the teacher must know.

    ``score_before`` is its earlier score, and ``automatic_before`` the sum of its earlier automatic scores.
    """
    stored = notebook.late_submission_penalty
    score = notebook.score
    late_s = notebook.assignment.total_seconds_late
    if score == score_before or not (late_s > 0 or stored):
        return ""
    problem = ""
    try:
        policy = functools.partial(_penalty, _plugin(course), notebook.student.id, late_s)
        if _is_same(policy(score_before), stored):
            notebook.late_submission_penalty = penalty = policy(score)
            return f"the late penalty is now {penalty:g}, by the course's policy" if penalty is not None else ""
    except Exception as error:  # the teacher's configuration and plugin may raise anything
        problem = f" ({type(error).__name__}: {error})"
    if stored is None:
        return f"late, but the course's policy could not be applied{problem}; check the penalty" if problem else ""
    unknown = f"because {CONFIG_FILE} does not explain the earlier penalty of {stored:g}{problem}; please check it"
    if stored >= score_before or _is_same(stored, automatic_before):
        notebook.late_submission_penalty = penalty = min(score, max(0.0, stored + score - score_before))
        return f"the late penalty is now {penalty:g} and cancels the new points, {unknown}"
    notebook.late_submission_penalty = penalty = min(stored, score)
    return f"the late penalty is {penalty:g} and was not computed again, {unknown}"


def _is_same(one: float | None, other: float | None) -> bool:
    return one is other if one is None or other is None else math.isclose(one, other, abs_tol=1e-6)


def _penalty(plugin: Any, student: str, late_s: float, score: float) -> float | None:
    penalty = plugin.late_submission_penalty(student, score, late_s) if late_s > 0 else None
    return None if penalty is None else min(max(0.0, float(penalty)), score)


def _plugin(course: Path) -> Any:
    """Return the plugin for late submissions that ``nbgrader autograde`` uses in the folder ``course``."""
    from jupyter_core.paths import jupyter_config_path
    from nbgrader.preprocessors import AssignLatePenalties
    from traitlets.config import Config
    from traitlets.config.loader import PyFileConfigLoader

    config = Config()
    sys.path.insert(0, str(course))  # nbgrader imports a teacher's own plugin from there
    try:
        with contextlib.chdir(course):
            for folder in reversed([str(course), *jupyter_config_path()]):
                if Path(folder, CONFIG_FILE).is_file():
                    config.merge(PyFileConfigLoader(CONFIG_FILE, path=folder).load_config())
            preprocessor = AssignLatePenalties(config=config)
            preprocessor.init_plugin()
    finally:
        sys.path.remove(str(course))
    return preprocessor.plugin_inst
