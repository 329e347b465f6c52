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
submission. ``lab/grading/attribution.py`` attributes later failures. ``lab/grading/failed_runs.py`` withholds a hint
that presupposes something which the failed run lacks.

In a lab of the kind ``service``, the checks run fault searches on the store (``lab/service_under_test.py``).
``lab/sandbox/store_guest.py`` explains how the student's asyncio code calls that store from the sandbox.

If CPUs are free, further grader processes run the last checks in parallel (``lab/grading/parallel.py``). A browser has
no processes, so a student's class runs in the grader's interpreter there (``lab/sandbox/in_process.py``), and the score
is only feedback.

The top of this package is flat, because its folders all build on these modules, which define a lab and its checks.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from gostore.common.system.lazy import callable_package, lazy
from gostore.common.usage_hints import suggests_keywords

if TYPE_CHECKING:
    from gostore.check.broadcasts import BroadcastRun as BroadcastRun
    from gostore.check.broadcasts import Submission as Submission
    from gostore.lab.adversary import CLOCKS_S as CLOCKS_S
    from gostore.lab.adversary import LATE as LATE
    from gostore.lab.adversary import Adversary as Adversary
    from gostore.lab.adversary import DelayedLink as DelayedLink
    from gostore.lab.adversary import FaultModel as FaultModel
    from gostore.lab.adversary import SkewedClocks as SkewedClocks
    from gostore.lab.adversary import Target as Target
    from gostore.lab.adversary import attack as attack
    from gostore.lab.adversary import competing_candidates as competing_candidates
    from gostore.lab.adversary import crash_after_vote as crash_after_vote
    from gostore.lab.adversary import crash_in_round as crash_in_round
    from gostore.lab.adversary import hold_back_vote as hold_back_vote
    from gostore.lab.adversary import restart_around as restart_around
    from gostore.lab.attacks.scripted_timeouts import ScriptedTimeouts as ScriptedTimeouts
    from gostore.lab.attacks.search import ATTACK_HINTS as ATTACK_HINTS
    from gostore.lab.checks import Check as Check
    from gostore.lab.checks import Inconclusive as Inconclusive
    from gostore.lab.checks import Wrong as Wrong
    from gostore.lab.checks import asked as asked
    from gostore.lab.checks import check as check
    from gostore.lab.checks import last_fault as last_fault
    from gostore.lab.checks import last_message as last_message
    from gostore.lab.checks import request_events as request_events
    from gostore.lab.checks import require as require
    from gostore.lab.checks import simplest as simplest
    from gostore.lab.class_under_test import ClassSubject as ClassSubject
    from gostore.lab.class_under_test import ProtocolSubject as ProtocolSubject
    from gostore.lab.diagrams import draw_events as draw_events
    from gostore.lab.diagrams import outline as outline
    from gostore.lab.errors import GraderError as GraderError
    from gostore.lab.exam.practice import Practice as Practice
    from gostore.lab.exam.practice import practice as practice
    from gostore.lab.grading.endless_runs import describe_endless_run as describe_endless_run
    from gostore.lab.grading.grader import grade as grade
    from gostore.lab.handout import skeleton as skeleton
    from gostore.lab.hints import Hint as Hint
    from gostore.lab.labs import Lab as Lab
    from gostore.lab.labs import find_labs as find_labs
    from gostore.lab.labs import labs_folder as labs_folder
    from gostore.lab.labs import load_lab as load_lab
    from gostore.lab.labs import load_module as load_module
    from gostore.lab.proof import Mistake as Mistake
    from gostore.lab.proof import prove as prove
    from gostore.lab.reports import grade_files as grade_files
    from gostore.lab.results import Grade as Grade
    from gostore.lab.results import GradedCheck as GradedCheck
    from gostore.lab.sandbox.client import RemoteProgram as RemoteProgram
    from gostore.lab.scripted_network import ScriptedNetwork as ScriptedNetwork
    from gostore.lab.service_under_test import ServiceSubject as ServiceSubject
    from gostore.lab.submissions import read_submission as read_submission
    from gostore.lab.ui.history_editor import bars as bars
    from gostore.lab.ui.notebook_interface import OpenLab as OpenLab
    from gostore.protocol import prepare as prepare
    from gostore.protocol.node import CancelTimer as CancelTimer
    from gostore.protocol.node import Reply as Reply
    from gostore.protocol.node import Send as Send
    from gostore.protocol.node import SetTimer as SetTimer
    from gostore.protocol.node import Write as Write
    from gostore.protocol.values import map_scalars as map_scalars
    from gostore.protocol.values import pack as pack
    from gostore.protocol.values import unpack_foreign as unpack_foreign
    from gostore.sim.machines.errors import LimitError as LimitError
    from gostore.sim.machines.links import Link as Link

_NAMES = {
    "adversary": "Adversary FaultModel Target attack competing_candidates crash_after_vote crash_in_round "
    "hold_back_vote restart_around CLOCKS_S LATE DelayedLink SkewedClocks",
    "attacks.scripted_timeouts": "ScriptedTimeouts",
    "attacks.search": "ATTACK_HINTS",
    "checks": "Check Inconclusive Wrong asked check last_fault last_message request_events require simplest",
    "class_under_test": "ClassSubject ProtocolSubject",
    "diagrams": "draw_events outline",
    "errors": "GraderError",
    "exam.practice": "Practice practice",
    "grading.endless_runs": "describe_endless_run",
    "grading.grader": "grade",
    "handout": "skeleton",
    "hints": "Hint",
    "labs": "Lab find_labs labs_folder load_lab load_module",
    "proof": "Mistake prove",
    "reports": "grade_files",
    "results": "Grade GradedCheck",
    "sandbox.client": "RemoteProgram",
    "scripted_network": "ScriptedNetwork",
    "service_under_test": "ServiceSubject",
    "submissions": "read_submission",
    "ui.history_editor": "bars",
    "ui.notebook_interface": "OpenLab",
}
_BORROWED = {
    "gostore.check.broadcasts": "BroadcastRun Submission",
    "gostore.protocol": "prepare",
    "gostore.protocol.node": "CancelTimer Reply Send SetTimer Write",
    "gostore.protocol.values": "map_scalars pack unpack_foreign",
    "gostore.sim.machines.errors": "LimitError",
    "gostore.sim.machines.links": "Link",
}
"""The names of other packages that a lab's files need. Labs import them from here, so their modules may move."""

_MODULES = {f"{__name__}.{module}": names for module, names in _NAMES.items()} | _BORROWED
_HOMES = {name: module for module, names in _MODULES.items() for name in names.split()}

__all__ = sorted(_HOMES)  # noqa: PLE0605 - type checkers read the imports above

# Import lazily: the sandbox process also imports this package, and needs none of these names.
__getattr__, __dir__ = lazy(__name__, _HOMES)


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


callable_package(__name__)
