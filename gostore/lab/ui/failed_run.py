"""Prepares the run of a failed check for the live view."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, cast

from gostore.common.errors import GoStoreError
from gostore.common.policy_slots import PolicySource
from gostore.protocol import prepare
from gostore.sim.protocol.rerun import StepIndex

if TYPE_CHECKING:
    from gostore.lab.ui.notebook_interface import OpenLab
    from gostore.public_types import SpaceTime


def load_failed_run(
    lab: OpenLab, source: PolicySource, check: str, seed: int
) -> tuple[StepIndex | None, Callable[[], Any]]:
    """Return the steps of a check's run, and a function that opens it in the debugger.

    There are no steps unless the run repeats from its seed, requests and faults. One in which the grader has chosen
    the order of the messages does not.
    """
    _, cluster, _ = lab._run(source, check, seed)

    def debugger() -> Any:
        return cast("SpaceTime", lab.show(source, check, seed)).debugger()

    try:
        # The sandbox has ended, so the student's class runs in this process.
        programs = {name: prepare(program.source) for name, program in cluster.programs().items()}
        return StepIndex(cluster, partial(cluster.duplicate, others=programs)), debugger
    except GoStoreError:
        return None, debugger
