"""Open a student's class, or the failure of a check, as a game in which the student acts as the network.

The game has the nodes, requests, fault budget and property of the lab's ``SPECIFICATION``. A failure opens in one of
three ways. A counterexample from model checking opens with its steps. A run that depends only on its
messages opens with the few messages that suffice. Any other run opens as a step-by-step recording, at the first of the
conflicting facts.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import fields
from typing import TYPE_CHECKING, Any, Final

from gostore.check.specification import Specification
from gostore.core.errors import BadRequest, ConfigError, PolicyError
from gostore.lab.checks import Draws, Wrong
from gostore.lab.labs import Lab
from gostore.play import play
from gostore.play.player import CRASHES, TIMERS
from gostore.viz.spacetime.step_player import Steps
from gostore.viz.spacetime.violation import events_of

if TYPE_CHECKING:
    from gostore.core.policy_slots import PolicySource

Search = tuple[int | Specification, dict[str, Any]]
"""The arguments of a model-checking run: the number of nodes or a specification, and the options."""

UNDECLARED: Final = "what this lab requires, because its checks.py declares no SPECIFICATION"
BEYOND_PROPERTY: Final = "what the lab's graded checks require beyond that"


class _SearchCaptured(Exception):
    """Raised to abort a lab's check at its call of the model checker (``explore``); it carries the arguments."""


class _SearchRecorder:
    """A stub for the student's class that captures the arguments with which a check calls ``explore``."""

    def explore(self, nodes: int | Specification = 3, **options: Any) -> None:
        raise _SearchCaptured(nodes, options)


def find_search_arguments(lab: Lab) -> Search | None:
    """Return the arguments of the lab's model-checking run, which include its property, or None if it has none."""
    for check in lab.checks:
        if "explore" in check.function.__code__.co_names:
            with suppress(Exception):  # this check needs more than `explore`
                try:
                    check.function(_SearchRecorder(), Draws(1))
                except _SearchCaptured as heard:
                    nodes, options = heard.args
                    return nodes, options
    return None


def begin(lab: Lab, source: PolicySource) -> Any:
    """Return an interactive game in which the student acts as the network for their class.

    The game uses the lab's specification.

    If the lab declares no specification, the game uses the scenario and property of its first model-checking run. If
    there is none either, the game tells the student so.
    """
    if lab.specification is not None:
        return play(lab.specification.replace(protocol=source), not_checked=_not_checked(lab))
    search = find_search_arguments(lab)
    if search is None:
        return play(source, not_checked=UNDECLARED)
    spec = _specification_of(search).replace(protocol=source)
    return play(spec, timers=TIMERS, crashes=CRASHES, not_checked=BEYOND_PROPERTY)


def open_run(
    lab: Lab, source: PolicySource, wrong: Wrong | None, cluster: Any, found: tuple[Specification | Search, str] | None
) -> Any:
    """Open a check's failure as an interactive game in which the student acts as the network, or as a recording.

    If the check passed (``wrong`` is None), a new game starts. ``found`` holds the specification of the search and the
    counterexample's replay token, if model checking found the failure.
    """
    if wrong is None:
        return begin(lab, source)
    declared = lab.specification
    timers, crashes = (TIMERS, CRASHES) if declared is None else (declared.timer_budget, declared.crashes)
    with suppress(PolicyError):  # the class cannot be copied, which model checking requires
        if found is not None:
            spec = _specification_of(found[0]).replace(protocol=source)
            return play(spec, token=found[1], timers=timers, crashes=crashes, not_checked=_not_checked(lab))
    with suppress(BadRequest, ConfigError, PolicyError):  # the run depends on more than its messages, or is too large
        # A lab's own model or invariant may rely on the declared nodes and requests, which this run does not have.
        builtin: dict[str, Any] = {}
        if declared is not None and isinstance(declared.check, str):
            builtin = {"check": declared.check, "initial": declared.initial, "kinds": declared.kinds}
        return play(source, run=cluster, timers=timers, crashes=crashes, not_checked=BEYOND_PROPERTY, **builtin)
    return Steps(cluster.events, title=wrong.text, about=events_of(cluster, wrong.about))


def _not_checked(lab: Lab) -> str:
    return lab.not_specified or BEYOND_PROPERTY


def _specification_of(search: Specification | Search) -> Specification:
    """Convert the arguments with which a lab's check calls the model checker to a :class:`Specification`."""
    if isinstance(search, Specification):
        return search
    given, options = search
    spec = given if isinstance(given, Specification) else Specification(nodes=given)
    return spec.replace(**{item.name: options[item.name] for item in fields(spec) if item.name in options})
