"""Detects stale overwrites in a counterexample: an old message reverts a node to an answer that it had superseded."""

from __future__ import annotations

from typing import NamedTuple

from gostore.explore.diagnosis.failure_trace import FailureTrace
from gostore.explore.diagnosis.step_text import is_power_cut
from gostore.explore.model.step import StepKind


class StaleOverwrite(NamedTuple):
    """A stale overwrite: a step in which an old message replaced newer state.

    ``place`` is the index of that step. ``newer`` holds the messages with which the node would have replied just before
    it.
    """

    place: int
    newer: tuple[int, ...]


def find_stale_overwrite(course: FailureTrace, place: int) -> StaleOverwrite | None:
    """Search the causal past of the step at index ``place`` for an old message that made a node give a stale reply.

    To test a reply, the same query is delivered to the node in each of its earlier states. The reply is stale if it
    equals an early reply, and the node would have replied differently in between.
    """
    messages = course.rules.nodes.messages
    for query_index in sorted(course.pasts[place], reverse=True):
        step = course.steps[query_index]
        if step.kind not in (StepKind.MESSAGE, StepKind.DOUBLE):
            continue
        node_steps = [before for before in range(query_index) if course.steps[before].node == step.node]
        reply = course.rules.outcome(course.states[query_index], step).sent
        if (
            not reply
            or any(messages[sent].to != messages[step.what].sender for sent in reply)
            or any(is_power_cut(course.steps[before]) for before in node_steps)
        ):
            continue
        event = course.rules.event(course.states[query_index], step)
        answers = [
            course.rules.nodes.after(course.states[before].nodes[step.node], event).sent for before in node_steps
        ]
        newer = [number for number, answer in enumerate(answers) if answer and answer != reply]
        if newer and reply in answers[: newer[-1]]:
            learned = max(number for number, answer in enumerate(answers[: newer[-1]]) if answer == reply)
            if _is_old(course, node_steps[newer[-1]], node_steps[learned]):
                return StaleOverwrite(node_steps[newer[-1]], answers[newer[-1]])
    return None


def _is_old(course: FailureTrace, index: int, learned: int) -> bool:
    """Return whether the step ``index`` delivers a message whose sending does not causally follow the step ``learned``.

    Only such a message can be stale. One that does follow that step, such as the release of a lock, may legitimately
    revert the node's state.
    """
    if index not in course.sources:
        return False
    sent, _ = course.sources[index]
    return sent < 0 or learned not in course.pasts[sent]
