"""Programming labs and their autograder.

``gs.lab("07")`` opens a lab. Each check is then a function: ``gs.lab("07").mutual_exclusion_holds(Turn)``.

A lab is a folder ``labs/NN_name`` with these files:

* ``README.md``: what to write, how long the reference solution is, and how the lab is graded.
* ``diagram.svg`` (optional): a picture that ``README.md`` shows.
* ``lab.toml``: the lab's settings; see :mod:`gostore.lab.labs`.
* ``NN_name.ipynb``: the notebook in which the student writes the class.
* ``checks.py``: the public checks, which are functions decorated with :func:`check`.
* ``reference.py`` and ``second.py``: two solutions with different designs.
* ``wrong.py``: common bugs that the checks must catch.
* ``hidden.py`` (optional): checks that students do not get.
* ``break_it.py`` (optional): a game in which students expose those bugs; see :mod:`gostore.lab.grading.break_it`.

The path of a grade
-------------------
A lab is a folder with a text, checks and solutions. ``lab/labs.py`` loads the folder, and finds a lab by its number,
its folder name or a standard name from ``lab.toml``. ``lab/proof.py`` validates a lab against its solutions and planted
bugs, and ``lab/search_bounds.py`` suggests bounds for its model-checking runs. Every injected fault passes
``lab/fault_gate.py``, which enforces the lab's fault model. ``lab/attacks/`` is the adversary that steers messages and
crashes. It records its actions as a schedule, and minimizes a failure by replaying parts of that.
``lab/student_wheel.py`` builds a wheel of GoStore without the solutions.

A submission runs in a sandboxed process, which returns only values and the actions of the core in ``protocol/node.py``.
The simulated cluster, the checks and the points stay in the grader's process. The sandboxed process sets up and tests
its restrictions before it receives the class, so any failure up to that point is a failure of the grader, not of the
submission. ``lab/grading/attribution.py`` attributes later failures.

If CPUs are free, further grader processes run the last checks in parallel (``lab/grading/parallel.py``). A browser has
no processes, so a student's class runs in the grader's interpreter there (``lab/sandbox/in_process.py``), and the score
is only feedback.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from gostore.core.usage_hints import suggests_keywords
from gostore.system.lazy import callable_package, lazy

if TYPE_CHECKING:
    from gostore.lab.checks import (
        Check,
        Inconclusive,
        Wrong,
        asked,
        check,
        last_fault,
        last_message,
        request_events,
        require,
        simplest,
    )
    from gostore.lab.errors import GraderError
    from gostore.lab.exam.practice import Practice, practice
    from gostore.lab.grading.grader import grade
    from gostore.lab.labs import Lab, find_labs, labs_folder, load_lab
    from gostore.lab.proof import prove
    from gostore.lab.results import Grade, GradedCheck
    from gostore.lab.submissions import read_submission
    from gostore.lab.ui.history_editor import bars
    from gostore.lab.ui.notebook_interface import OpenLab

__all__ = [
    "Check",
    "Grade",
    "GradedCheck",
    "GraderError",
    "Inconclusive",
    "Lab",
    "OpenLab",
    "Practice",
    "Wrong",
    "asked",
    "bars",
    "check",
    "find_labs",
    "grade",
    "labs_folder",
    "last_fault",
    "last_message",
    "load_lab",
    "practice",
    "prove",
    "read_submission",
    "request_events",
    "require",
    "simplest",
]  # fmt: skip

# Import lazily: the sandbox process also imports this package, and needs none of these names.
__getattr__, __dir__ = lazy(
    __name__,
    dict.fromkeys(
        (
            "Check",
            "Inconclusive",
            "Wrong",
            "asked",
            "check",
            "last_fault",
            "last_message",
            "request_events",
            "require",
            "simplest",
        ),
        "gostore.lab.checks",
    )
    | dict.fromkeys(("GradedCheck", "Grade"), "gostore.lab.results")
    | dict.fromkeys(("Lab", "find_labs", "labs_folder", "load_lab"), "gostore.lab.labs")
    | dict.fromkeys(("Practice", "practice"), "gostore.lab.exam.practice")
    | {
        "GraderError": "gostore.lab.errors",
        "OpenLab": "gostore.lab.ui.notebook_interface",
        "bars": "gostore.lab.ui.history_editor",
        "grade": "gostore.lab.grading.grader",
        "prove": "gostore.lab.proof",
        "read_submission": "gostore.lab.submissions",
    },
)


@suggests_keywords
def lab(name: str | int, folder: str | None = None) -> OpenLab:
    """Open a lab by its number or by a standard name: ``gs.lab("03")`` or ``gs.lab("vector clocks")``.

    Args:
        name: The number or the name of the lab.
        folder: The directory of the labs, if it is not found automatically.

    Returns:
        The lab, which a notebook displays. Its ``grade`` method checks your class.

    Raises:
        NotFound: There is no such lab.
    """
    from gostore.lab.labs import find_lab
    from gostore.lab.ui.notebook_interface import OpenLab

    return OpenLab(find_lab(folder, str(name)))


callable_package(__name__, lab)
