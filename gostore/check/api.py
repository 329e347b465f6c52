"""The entry point for all checks, ``gs.check(cluster.history, "lock")``, and its result type.

The result is true if the property holds. Otherwise its text is a one-sentence summary with the seed and the time,
``details`` holds the full explanation, and ``space_time()`` draws the run at the time of the violation.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final

from gostore.check.deliveries import CHECKS, Delivered, DeliveryViolation, agreement
from gostore.check.history import History, failures_of
from gostore.check.inconclusive_reasons import (
    correct_nodes,
    history_coverage,
    why_history_inconclusive,
    why_nodes_failed,
    why_unfinished,
)
from gostore.check.initial_value import FROM_HISTORY, MODELS_OWN
from gostore.check.io.list_append import REGISTERS
from gostore.check.linearizability.checker import Linearizability, check_linearizable
from gostore.check.linearizability.search import STEPS_MAX
from gostore.check.request_mapping import MODEL as REQUESTS
from gostore.check.request_mapping import as_model
from gostore.check.specification import Specification
from gostore.check.txn.checker import Serializability, check_serializable
from gostore.check.txn.register_checker import check_registers
from gostore.check.txn.transactions import MODEL as TRANSACTIONS
from gostore.check.violation_summary import ViolationSummary, summarize_violation
from gostore.core.errors import BadRequest
from gostore.core.verdict import HOLDS, INCONCLUSIVE, VIOLATED, CheckCoverage, CheckOutcome, Verdict

_OUTCOMES: Final[Mapping[str, CheckOutcome]] = {"not": VIOLATED, "unknown": INCONCLUSIVE}
"""The outcome for each value of :attr:`Answer.verdict` that does not mean that the property holds."""


class MultilineText(str):
    """A multi-line string whose ``repr`` is the text itself, so that a notebook shows it without quotes or escapes."""

    __slots__ = ()

    def __repr__(self) -> str:
        return str(self)


@dataclass(frozen=True, slots=True, repr=False)
class Answer(Verdict):
    """The result of ``gs.check``. It is true if the property holds, and false if it is violated or was not decided.

    ``outcome`` is "holds", "violated" or "inconclusive". ``verdict`` gives the same in the checker's terms:
    ``linearizable``, ``serializable`` or ``fine``; ``not``; or ``unknown``. ``sentence`` is a one-line summary, and
    ``details`` the full explanation.
    """

    verdict: str
    sentence: str
    details: str = ""
    time_s: float | None = None
    seed: int | str | None = None
    run: Any = None
    initial: Any = None
    """The initial value of a register or store, if the check used one other than the model's default."""
    about: tuple[Any, ...] = ()
    """The operations or deliveries that contradict each other, if the check can identify them."""
    model: Any = None
    """The model or invariant against which the run was checked."""
    spec: Specification = field(default_factory=Specification)
    """The specification against which the run was checked, including ``initial`` and ``kinds``."""
    checked: CheckCoverage = field(default_factory=CheckCoverage)
    """The properties that were evaluated, the bounds of the check, and how much it examined."""
    reason: str = ""
    """Why the outcome is inconclusive, or "" if it is not."""

    @property
    def outcome(self) -> CheckOutcome:
        """The outcome of the check: "holds", "violated" or "inconclusive"."""
        return _OUTCOMES.get(self.verdict, HOLDS)

    @property
    def fine(self) -> bool:
        """Whether the property holds. This is false if the check is inconclusive."""
        return self.outcome == HOLDS

    def __str__(self) -> str:
        where = [f"seed {self.seed}"] if self.seed is not None else []
        where += [f"{self.time_s:.3f} s"] if self.time_s is not None else []
        return f"{', '.join(where)}: {self.sentence}" if where and not self.fine else self.sentence

    __repr__ = __str__

    def turning_point(self) -> Any:
        """Find the step after which the violation became unavoidable, whatever the order of the remaining messages.

        This works for runs of a protocol class, which it replays. Raises :class:`BadRequest` if there is no violation,
        or if the result does not come from such a run.
        """
        if not hasattr(self.run, "turning_point"):
            raise BadRequest("turning_point() needs the run of a protocol class; use gs.check(cluster, model)")
        return self.run.turning_point(self.spec)

    def situations(self) -> Any:
        """Report which conditions that trigger common bugs occurred in this run, and which never did.

        For example, a protocol class that forgets its vote passes every run without a power cut. In a notebook, each
        condition has a button that makes it happen. Raises :class:`BadRequest` if no protocol cluster recorded the
        history.
        """
        if not hasattr(self.run, "situations"):
            raise BadRequest("situations() needs the run of a protocol class; use gs.check(cluster, model)")
        return self.run.situations(self.spec)

    def space_time(self, **options: Any) -> Any:
        """Return the space-time diagram of the events that led to the violation, or of the run if there is none.

        Raises :class:`BadRequest` if no cluster recorded the history.
        """
        if self.run is None:
            raise BadRequest("this history was not recorded by a cluster of this notebook, so there is no diagram")
        if hasattr(self.run, "take_over"):
            options.setdefault("branch", partial(self.run.take_over, check=self.spec))
            options.setdefault("analyse", self.turning_point if self.outcome == VIOLATED else None)
        if self.outcome != VIOLATED:
            return self.run.space_time(**options)
        return self.run.explain(self.sentence, self.time_s, about=self.about, **options)


def check(
    what: Any,
    model: Any = None,
    *,
    strict: bool = False,
    kinds: Mapping[str, str | None] | None = None,
    steps_max: int = STEPS_MAX,
    initial: Any = FROM_HISTORY,
) -> Answer:
    """Check a history, the deliveries of a protocol, or a cluster: ``gs.check(cluster.history, "register")``.

    The meaning of ``model`` depends on ``what``:

    * A history (``cluster.history`` or :class:`History`) is checked for linearizability. ``model`` is one of lock,
      queue, set, log, counter, register and key_value, or your own class with a ``step`` method (see
      :mod:`gostore.check.custom_model`). The default is the history's model.
    * For ``cluster.deliveries``, ``model`` is ``"order"``, ``"agreement"``, ``"consensus"``, ``"once"`` or a
      :class:`~gostore.check.deliveries.Delivered`.
    * For a cluster, ``model`` is any of the above, or an invariant: a function that receives the instances of your
      class by node name (see :func:`invariant_violation`). It is evaluated once, on the present state.
    * ``model`` may also be a :class:`Specification`. Both its ``check`` and its invariant are then checked.

    ``kinds`` maps names of requests to operations of the model, for example ``{"grab": "acquire"}``. ``strict``
    requires transactions to respect real-time order too (strict serializability). ``steps_max`` limits the search.

    ``initial`` is the initial value of every key, for example 0. By default it is inferred from the history: a register
    may start with any empty value, such as 0 or None, but reading any other value that was never written is a
    violation.

    Unless it finds a violation, the check is inconclusive if it reaches ``steps_max``, if a node died of an exception,
    or if there is nothing to judge: no completed operation, no delivery, or no running node.

    Raises :class:`BadRequest` if the history contains operations that the model does not have, if ``what`` lacks what a
    property needs, or for a specification with ``peek``.
    """
    is_cluster = hasattr(what, "history") and not isinstance(what, History)
    run = what if is_cluster else getattr(what, "run", None)
    spec = _specification(model, run, kinds, initial)
    is_spec = isinstance(model, Specification)
    if spec.always is not None and not (is_cluster or (is_spec and run is not None)):
        raise BadRequest("an invariant function needs the cluster itself; use gs.check(cluster, function)")
    source = what.history if is_cluster else what
    answers = []
    if spec.check is not None or not (is_spec or spec.always is not None):
        answers.append(_check_observations(source, run, spec, strict, steps_max))
    if spec.always is not None:
        answers.append(_check_invariant(run, spec.always, spec.invariant_name))
    answer = _combined(answers or [_inconclusive("the specification has no property")])
    if answer.outcome != VIOLATED and (failed := why_nodes_failed(_failures(source, run))):
        answer = replace(_inconclusive(failed), details=answer.details, checked=answer.checked)
    seed = getattr(source, "seed", None)
    given = (spec.always if spec.check is None else spec.check) if is_spec else model
    return replace(answer, seed=getattr(run, "seed", None) if seed is None else seed, run=run, model=given, spec=spec)


def _specification(model: Any, run: Any, kinds: Mapping[str, str | None] | None, initial: Any) -> Specification:
    """Return the :class:`Specification` (scenario and properties) that the arguments of :func:`check` describe.

    If ``model`` is already a specification, ``kinds`` and ``initial`` replace its fields when they are given.
    """
    if not isinstance(model, Specification):
        scenario = {"nodes": tuple(run.nodes), "channels": run.channels} if hasattr(run, "channels") else {}
        return Specification(check=model, initial=initial, kinds=kinds, **scenario)
    if model.peek is not None:
        raise BadRequest(
            f"peek = {model.peek!r}: gs.check sends no requests, because they would change the run that it checks; use "
            "gs.explore or gs.replay, or leave out the invariant with spec.replace(always=None, peek=None)"
        )
    spec = model if kinds is None else model.replace(kinds=kinds)
    return spec if initial is FROM_HISTORY else spec.replace(initial=initial)


def _failures(source: Any, run: Any) -> Sequence[str]:
    return source.node_failures() if isinstance(source, History) and source.run is run else failures_of(run)


def _inconclusive(reason: str, seen: Mapping[str, int] | None = None) -> Answer:
    return Answer("unknown", f"inconclusive: {reason}", reason=reason, checked=CheckCoverage(seen=seen or {}))


def _combined(answers: Sequence[Answer]) -> Answer:
    """Merge the results for several properties. A violation takes precedence, and then an inconclusive result."""
    checked = CheckCoverage(
        tuple(name for answer in answers for name in answer.checked.properties),
        {name: value for answer in answers for name, value in answer.checked.bounds.items()},
        {name: count for answer in answers for name, count in answer.checked.seen.items()},
    )
    for outcome in (VIOLATED, INCONCLUSIVE):
        for answer in answers:
            if answer.outcome == outcome:
                return replace(answer, checked=checked)
    return replace(answers[0], sentence="; ".join(answer.sentence for answer in answers), checked=checked)


def _check_observations(source: Any, run: Any, spec: Specification, strict: bool, steps_max: int) -> Answer:
    """Check a client history or a list of delivered values against the property ``spec.check``; return the result."""
    if not isinstance(source, History):
        return _check_deliveries(source, run, spec if spec.check is not None else spec.replace(check="order"))
    if isinstance(spec.check, Delivered) or (isinstance(spec.check, str) and spec.check in CHECKS):
        if not hasattr(run, "deliveries"):
            raise BadRequest(
                f"{spec.check_name!r} is a check of deliveries, which a history lacks; pass the cluster of a protocol"
            )
        return _check_deliveries(run.deliveries, run, spec)
    if source.model == REQUESTS and spec.check is None:
        raise BadRequest(
            'name the model of the requests: gs.check(history, "lock"), or queue, set, log, counter, register'
        )
    history = as_model(source, spec.check, spec.kinds)
    return answer_for(history, judge(history, spec.check, strict, steps_max, spec.initial), strict, steps_max)


def judge(
    history: History,
    model: Any = None,
    strict: bool = False,
    steps_max: int = STEPS_MAX,
    initial: Any = FROM_HISTORY,
) -> Linearizability | Serializability:
    """Check a history for linearizability, or for serializability if it has transactions. Return the full result."""
    if history.model == TRANSACTIONS:
        if initial not in (FROM_HISTORY, MODELS_OWN, None, []):
            raise BadRequest(
                "a history of transactions takes its initial state from the versions that were read; omit initial"
            )
        return check_serializable(history, strict=strict, steps_max=steps_max)
    if history.model == REGISTERS:
        return check_registers(history, strict=strict, steps_max=steps_max, initial=initial)
    return check_linearizable(history, model, initial=initial, steps_max=steps_max)


def answer_for(history: History, result: Linearizability | Serializability, strict: bool, steps_max: int) -> Answer:
    """Convert the result of a linearizability or serializability check into the :class:`Answer` of ``gs.check``.

    A checker accepts a history in which nothing happened; the answer for such a history is inconclusive.
    """
    common: dict[str, Any] = {
        "initial": None if result.initial is MODELS_OWN else result.initial,
        "checked": history_coverage(history, result, strict, steps_max),
    }
    if result.verdict.value == "not":
        summary: ViolationSummary = summarize_violation(history, result)
        sentence, time_s, about = summary
        return Answer("not", sentence, MultilineText(result.text()), time_s, about=about, **common)
    if reason := why_history_inconclusive(history, result):
        return replace(_inconclusive(reason), details="" if result.fine else MultilineText(result.text()), **common)
    is_lock = isinstance(result, Linearizability) and result.model == "lock"
    return Answer(result.verdict.value, "fine: never two inside" if is_lock else result.text(), **common)


def _check_invariant(run: Any, function: Callable[[Any], object], name: str) -> Answer:
    apps = getattr(run, "running_apps", run.apps)()
    seen = {"nodes": len(apps)}
    if not apps:
        return _inconclusive("no node is running, so the invariant was not evaluated", seen)
    try:
        violation = invariant_violation(function, apps)
    except AssertionError as error:
        violation = str(error) or "an assertion failed"
    except KeyError as error:
        if not any(node in error.args and node not in apps for node in getattr(run, "nodes", ())):
            raise
        return _inconclusive(f"the invariant needs {error.args[0]}, which is not running", seen)
    checked = CheckCoverage((name,), seen=seen)
    return Answer("not" if violation else "fine", violation or "the invariant holds", checked=checked)


def invariant_violation(function: Callable[[Any], object], apps: Any) -> str:
    """Evaluate an invariant on the nodes' instances of a protocol class. Describe the violation, or return "".

    An invariant is written in one of two styles. It may return what is wrong, as a string or a collection: None, "" and
    an empty collection then mean that it holds. Or it may be a predicate: True means that it holds, and False that it
    is violated. Any other value is a violation. Exceptions of the invariant propagate.
    """
    result: Any = function(apps)
    if result is None or result is True:  # the model checker gets here for each of millions of states
        return ""
    if str(getattr(result, "dtype", "")) == "bool":
        result = bool(result.all())  # a NumPy boolean or boolean array
    if result is True:
        return ""
    if isinstance(result, str):
        return result
    violated = f"{getattr(function, '__name__', 'the invariant')} does not hold"
    if isinstance(result, list | tuple | set | frozenset | dict):
        shown = sorted(result, key=repr) if isinstance(result, set | frozenset) else result
        return f"{violated}: {shown!r:.200}" if result else ""
    return violated


def _check_deliveries(given: Iterable[Any], run: Any, spec: Specification) -> Answer:
    name = spec.check_name
    if not isinstance(spec.check, Delivered) and name not in CHECKS:
        raise BadRequest(f"there is no check {name!r} of deliveries; there are {', '.join(CHECKS)}")
    deliveries = list(given)
    seen = {"deliveries": len(deliveries), "delivering_nodes": len({delivery.node for delivery in deliveries})}
    if forgotten := getattr(given, "forgotten", 0):
        return _inconclusive(f"the oldest {forgotten:,} deliveries were dropped; check a shorter run", seen)
    if not deliveries:
        return _inconclusive("nothing was delivered", seen)
    if isinstance(spec.check, Delivered):
        violation = DeliveryViolation(text) if (text := spec.check(deliveries)) else None
    elif name == "agreement" and run is not None:
        correct = correct_nodes(run, deliveries)
        violation = agreement(deliveries, correct)
        if violation is None and not any(delivery.node in correct for delivery in deliveries):
            return _inconclusive("only nodes that have crashed or left delivered anything", seen)
        if violation is not None and violation.repairable and (unfinished := why_unfinished(run)):
            return _inconclusive(f"{violation.text} yet, but {unfinished}; let the run continue", seen)
    else:
        violation = CHECKS[name](deliveries)
    checked = CheckCoverage((name,), seen=seen)
    if violation is not None:
        return Answer("not", violation.text, time_s=violation.time_s, about=violation.about, checked=checked)
    return Answer("fine", f"the deliveries pass the check {name!r}", checked=checked)
