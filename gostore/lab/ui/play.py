"""Open a student's class, or the failure of a check, as a game in which the student acts as the network.

The game shows whether the property holds that the lab model-checks (``cls.explore(...)`` in ``checks.py``). A failure
opens in one of three ways. A counterexample from model checking opens with its steps. A run that depends only on its
messages opens with the few messages that suffice. Any other run opens as a step-by-step recording, at the first of the
conflicting facts.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Any

from gostore.check.specification import normalize_checks
from gostore.core.errors import BadRequest, PolicyError
from gostore.explore.counterexample_token import Token
from gostore.explore.search_config import Setup, setup
from gostore.lab.checks import Draws, Wrong
from gostore.lab.labs import Lab
from gostore.play import play
from gostore.play.player import make_player, open_failure
from gostore.viz.spacetime.step_player import Steps
from gostore.viz.spacetime.violation import events_of

if TYPE_CHECKING:
    from gostore.core.policy_slots import PolicySource

Search = tuple[int, dict[str, Any]]
"""The arguments of a model-checking run: the number of nodes, and the options."""


class _SearchCaptured(Exception):
    """Aborts a check and carries the arguments with which it called ``explore``."""


class _SearchRecorder:
    """A stub for the student's class that captures the arguments with which a check calls ``explore``."""

    def explore(self, nodes: int, **options: Any) -> None:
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
    """Start a new game with the student's class, using the lab's property if it has one."""
    search = find_search_arguments(lab)
    if search is None:
        return play(source)
    search_setup, always = _setup(source, search)
    return make_player(search_setup, always)


def open_run(
    lab: Lab, source: PolicySource, wrong: Wrong | None, cluster: Any, found: tuple[Search, str] | None
) -> Any:
    """Open a check's failure as an interactive game in which the student acts as the network, or as a recording.

    If the check passed (``wrong`` is None), a new game starts. ``found`` holds the model checker's arguments and the
    counterexample's replay token, if model checking found the failure.
    """
    if wrong is None:
        return begin(lab, source)
    with suppress(PolicyError):  # the class cannot be copied, which model checking requires
        if found is not None:
            search, token = found
            setting, always = _setup(source, search)
            return open_failure(setting, Token.parse(token), always)
    with suppress(BadRequest, PolicyError):  # the run depends on more than its messages
        return play(source, run=cluster)
    return Steps(cluster.events, title=wrong.text, about=events_of(cluster, wrong.about))


def _setup(source: PolicySource, search: Search) -> tuple[Setup, Any]:
    nodes, options = search
    check, always = normalize_checks(options.get("check"), options.get("always"))
    search_setup = setup(
        source, nodes, ask=options.get("ask"), check=check, others=options.get("others"),
        channels=options.get("channels", "lossy"), peek=options.get("peek"),
    )  # fmt: skip
    return search_setup, always
