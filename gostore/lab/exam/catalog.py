"""All forms of questions, and the choice of those that an exam or a practice uses."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from importlib import import_module
from random import Random
from types import ModuleType
from typing import Final

from gostore import algorithms
from gostore.core.errors import BadRequest
from gostore.lab.exam.clock_questions import draw_cut, draw_vector_clocks
from gostore.lab.exam.counterexample_questions import draw_counterexample
from gostore.lab.exam.delivery_questions import draw_delivery_orders
from gostore.lab.exam.history_questions import draw_register_history
from gostore.lab.exam.puzzles import PUZZLES
from gostore.lab.exam.questions import CLOCKS, COUNTEREXAMPLE, HISTORY, KINDS, NEXT_STEP, TOPICS, Form, Question


def _next_step(
    name: str, topic: str, entry: str, function_in: Callable[[ModuleType], Callable[[Random], Question]]
) -> Form:
    """Return a form whose function is in the module of ``next_steps`` that is named like the entry's module."""

    def draw(rng: Random) -> Question:
        module = import_module(f"gostore.lab.exam.next_steps.{algorithms.MODULES[entry]}")
        return function_in(module)(rng)

    return Form(name, topic, NEXT_STEP, draw, entry)


FORMS: Final = (
    Form("vector-clocks", "logical-time", CLOCKS, draw_vector_clocks),
    Form("cut", "logical-time", CLOCKS, draw_cut),
    Form("delivery-orders", "broadcast", HISTORY, draw_delivery_orders),
    Form("register-history", "consistency", HISTORY, draw_register_history),
    _next_step("snapshot-marker", "logical-time", "ChandyLamport", lambda module: module.draw_marker_step),
    _next_step("causal-delivery", "broadcast", "CausalBroadcast", lambda module: module.draw_delivery_step),
    _next_step("paxos-acceptor", "paxos", "Paxos", lambda module: module.draw_acceptor_step),
    _next_step("paxos-proposer", "paxos", "Paxos", lambda module: module.draw_proposer_step),
    _next_step("raft-vote", "raft", "Raft", lambda module: module.draw_vote_step),
    _next_step("raft-append", "raft", "Raft", lambda module: module.draw_append_step),
    _next_step("commit-coordinator", "atomic-commit", "TwoPhaseCommit", lambda module: module.draw_coordinator_step),
    _next_step("commit-participant", "atomic-commit", "TwoPhaseCommit", lambda module: module.draw_participant_step),
    *(
        Form(name, puzzle.algorithm.topic, COUNTEREXAMPLE, partial(draw_counterexample, puzzle), puzzle.algorithm.entry)
        for name, puzzle in PUZZLES.items()
    ),
)


def forms_of(topics: Sequence[str], kinds: Sequence[str], rng: Random) -> list[Form]:
    """Return the forms of these topics and kinds, with one random puzzle for each topic. No names mean all of them.

    Raises :class:`BadRequest` if a name is unknown, or if a topic or a kind would have no question.
    """
    _check_names("topic", topics, TOPICS)
    _check_names("kind", kinds, KINDS)
    forms = [form for form in FORMS if form.topic in (topics or TOPICS) and form.kind in (kinds or KINDS)]
    for topic in topics:
        if all(form.topic != topic for form in forms):
            own = _joined(form.kind for form in FORMS if form.topic == topic)
            raise BadRequest(f"the topic {topic} has no question of the kind {_joined(kinds)}; its kinds are {own}")
    for kind in kinds:
        if all(form.kind != kind for form in forms):
            own = _joined(form.topic for form in FORMS if form.kind == kind)
            raise BadRequest(f"the kind {kind} has no question on {_joined(topics)}; its topics are {own}")
    puzzles = {form.topic: form for form in rng.sample(forms, len(forms)) if form.kind == COUNTEREXAMPLE}
    return [form for form in forms if form.kind != COUNTEREXAMPLE or puzzles[form.topic] is form]


def balanced_choice(forms: Sequence[Form], count: int, rng: Random) -> list[Form]:
    """Return ``count`` of the forms, spread evenly over topics and kinds. One recurs only after all others."""
    used: Counter[str] = Counter()
    shuffled = rng.sample(forms, len(forms))
    # A kind or topic with few forms goes first, because the others can still be covered later.
    offered = Counter(name for form in forms for name in (form.kind, form.topic))
    shuffled.sort(key=lambda form: min(offered[form.kind], offered[form.topic]))
    chosen = []
    for _ in range(count):
        form = min(shuffled, key=lambda one: (used[one.name], used[one.topic] + used[one.kind], used[one.topic]))
        used.update([form.name, form.topic, form.kind])
        chosen.append(form)
    return sorted(chosen, key=FORMS.index)


def is_available(form: Form) -> bool:
    """Return whether this installation has the form's algorithm. The students' wheel may omit it."""
    return not form.entry or form.entry in algorithms.__all__


def _check_names(what: str, names: Sequence[str], known: Sequence[str]) -> None:
    for name in names:
        if name not in known:
            raise BadRequest(f"there is no {what} {name!r:.60}; the {what}s are {', '.join(known)}")


def _joined(names: Iterable[str]) -> str:
    return ", ".join(dict.fromkeys(names))
