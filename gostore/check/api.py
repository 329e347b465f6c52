"""The entry point for all checks, ``gs.check(cluster.history, "lock")``, and its result type.

The result is true if the check passes. Otherwise its text is a one-sentence summary with the seed and the time,
``details`` holds the full explanation, and ``space_time()`` draws the run at the time of the violation.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from gostore.check import deliveries as _deliveries
from gostore.check.custom_model import wrap_custom_model
from gostore.check.history import History, Operation, Outcome
from gostore.check.initial_value import FROM_HISTORY, MODELS_OWN
from gostore.check.io.list_append import REGISTERS
from gostore.check.linearizability.checker import KeyVerdict, Linearizability, Verdict, check_linearizable
from gostore.check.linearizability.counterexample import Counterexample
from gostore.check.linearizability.search import STEPS_MAX
from gostore.check.models import show_operation, show_value
from gostore.check.request_mapping import MODEL as REQUESTS
from gostore.check.request_mapping import as_model
from gostore.check.txn.checker import Serializability, check_serializable
from gostore.check.txn.register_checker import check_registers
from gostore.check.txn.transactions import MODEL as TRANSACTIONS
from gostore.core.errors import BadRequest


class MultilineText(str):
    """A multi-line string whose ``repr`` is the text itself, so that a notebook shows it without quotes or escapes."""

    __slots__ = ()

    def __repr__(self) -> str:
        return str(self)


@dataclass(frozen=True, slots=True, repr=False)
class Answer:
    """The result of ``gs.check``. It is true if the check passed, and false for a violation or an unknown result.

    ``verdict`` is ``linearizable``, ``serializable``, ``fine``, ``not`` (a violation) or ``unknown`` (not decided
    within ``steps_max``, or events are missing). ``sentence`` is a one-line summary, and ``details`` the full
    explanation.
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

    @property
    def fine(self) -> bool:
        """Whether the check passed. This is false if the result is unknown."""
        return self.verdict not in ("not", "unknown")

    def __bool__(self) -> bool:
        return self.fine

    def __str__(self) -> str:
        where = [f"seed {self.seed}"] if self.seed is not None else []
        where += [f"{self.time_s:.3f} s"] if self.time_s is not None else []
        return f"{', '.join(where)}: {self.sentence}" if where and not self.fine else self.sentence

    __repr__ = __str__

    def turning_point(self) -> Any:
        """Find the step after which the violation became unavoidable, whatever the order of the remaining messages.

        This works for simulated runs of a protocol class. Raises :class:`BadRequest` if there is no violation, or if
        the result does not come from such a run.
        """
        if self.run is None or not hasattr(self.run, "turning_point"):
            raise BadRequest("turning_point() needs the run of a protocol class; use gs.check(cluster, model)")
        return self.run.turning_point(self.model)

    def situations(self) -> Any:
        """Report which conditions that trigger common bugs occurred in this run, and which never did.

        For example, a protocol class that forgets its vote passes every run without a power cut. In a notebook, each
        condition has a button that makes it happen. Raises :class:`BadRequest` if no protocol cluster recorded the
        history.
        """
        if self.run is None or not hasattr(self.run, "situations"):
            raise BadRequest("situations() needs the run of a protocol class; use gs.check(cluster, model)")
        return self.run.situations(self.model)

    def space_time(self, **options: Any) -> Any:
        """Return the space-time diagram of the events that led to the violation, or of the run if the check passed.

        Raises :class:`BadRequest` if no cluster recorded the history.
        """
        if self.run is None:
            raise BadRequest("this history was not recorded by a cluster of this notebook, so there is no diagram")
        if self.fine:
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
    * For ``cluster.deliveries``, ``model`` is ``"order"``, ``"agreement"`` or ``"once"``.
    * For a cluster, ``model`` is any of the above, or an invariant: a function that receives the instances of your
      class by node name, and reports a violation by returning its description or by raising ``AssertionError``.

    ``kinds`` maps names of requests to operations of the model, for example ``{"grab": "acquire"}``. ``strict``
    requires transactions to respect real-time order too (strict serializability). ``steps_max`` limits the search; if
    it is reached, the verdict is ``unknown``.

    ``initial`` is the initial value of every key, for example 0. By default it is inferred from the history: a register
    may start with any empty value, such as 0 or None, but reading any other value that was never written is a
    violation.

    Raises :class:`BadRequest` if the history contains operations that the model does not have.
    """
    return replace(_check(what, model, strict, kinds, steps_max, initial), model=model)


def _check(
    what: Any,
    model: Any,
    strict: bool,
    kinds: Mapping[str, str | None] | None,
    steps_max: int,
    initial: Any,
) -> Answer:
    run = None
    model = wrap_custom_model(model)
    if hasattr(what, "history") and not isinstance(what, History):
        run = what
        if callable(model):
            return _invariant(run, model)
        what = run.deliveries if model in _deliveries.CHECKS else run.history
    if callable(model):
        raise BadRequest("an invariant function needs the cluster itself; use gs.check(cluster, function)")
    if not isinstance(what, History):
        return _delivered(what, model or "order", run)
    if what.model == REQUESTS and model is None:
        raise BadRequest(
            'name the model of the requests: gs.check(history, "lock"), or queue, set, log, counter, register'
        )
    history = as_model(what, model, kinds) if model is not None else what
    run = run if run is not None else what.run
    seed = what.seed if what.seed is not None else getattr(run, "seed", None)
    result = judge(
        history, model if history.model not in (TRANSACTIONS, REGISTERS) else None, strict, steps_max, initial
    )
    initial_value = getattr(result, "initial", MODELS_OWN)
    initial_value = None if initial_value is MODELS_OWN else initial_value
    if result.fine:
        sentence = "fine: never two inside" if history.model == "lock" else result.text()
        return Answer(result.verdict.value, sentence, seed=seed, run=run, initial=initial_value)
    sentence, time_s, about = _explain(history, result)
    return Answer(result.verdict.value, sentence, MultilineText(result.text()), time_s, seed, run, initial_value, about)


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


def _invariant(run: Any, function: Callable[[Any], object]) -> Answer:
    try:
        violation = invariant_violation(function, getattr(run, "running_apps", run.apps)())
    except AssertionError as error:
        violation = str(error) or "an assertion failed"
    seed = getattr(run, "seed", None)
    if not violation:
        return Answer("fine", "the invariant holds", seed=seed, run=run)
    return Answer("not", violation, seed=seed, run=run)


def invariant_violation(function: Callable[[Any], object], apps: Any) -> str:
    """Evaluate an invariant on the nodes' objects. Return a description of the violation, or "" if it holds.

    Exceptions of the invariant propagate.
    """
    result: Any = function(apps)
    if str(getattr(result, "dtype", "")) == "bool":
        result = bool(result.all())  # a NumPy boolean or boolean array
    if result is None or result is True:
        return ""
    if result and isinstance(result, str):
        return result
    return f"{getattr(function, '__name__', 'the invariant')} does not hold"


def _delivered(given: Iterable[Any], name: str, run: Any) -> Answer:
    if name not in _deliveries.CHECKS:
        raise BadRequest(f"there is no check {name!r} of deliveries; there are {', '.join(_deliveries.CHECKS)}")
    seed = getattr(run, "seed", None)
    if forgotten := getattr(given, "forgotten", 0):
        sentence = f"the oldest {forgotten:,} deliveries were dropped, so the result is unknown; check a shorter run"
        return Answer("unknown", sentence, seed=seed, run=run)
    violation = _deliveries.CHECKS[name](list(given))
    if violation is None:
        return Answer("fine", f"the deliveries pass the check {name!r}", seed=seed, run=run)
    return Answer("not", violation.text, time_s=violation.time_s, seed=seed, run=run, about=violation.about)


# the one-sentence summary of a violation

ViolationSummary = tuple[str, float | None, tuple[Operation, ...]]
"""The summary of a violation: (description, time in seconds, the operations that contradict each other)."""


def _explain(history: History, result: Linearizability | Serializability) -> ViolationSummary:
    if isinstance(result, Serializability):
        first = result.anomalies[0] if result.anomalies else None
        return (first.text.splitlines()[0] if first else result.text()), None, ()
    if result.verdict is Verdict.UNKNOWN:
        return "the check found no answer within its step budget; try a larger steps_max", None, ()
    if result.model == "lock" and (both := _both_inside(history)) is not None:
        return both
    key = next(key for key in result.keys if key.verdict is Verdict.NOT)
    return _impossible(history, key, result.initial)


def _both_inside(history: History) -> ViolationSummary | None:
    """Describe the first time at which two clients certainly hold the same lock, or return None if there is none.

    A client certainly holds the lock from the return of its acquire to the invocation of its release.
    """
    inside: dict[Any, dict[Any, Operation]] = {}
    moments = [(o.returned, True, o) for o in history if o.outcome is Outcome.OK and o.kind in ("acquire", "enter")]
    moments += [
        (o.invoked, False, o) for o in history if o.kind in ("release", "leave", "unlock") and o.result is not False
    ]
    for _, enters, operation in sorted(moments, key=lambda moment: moment[0] or 0):
        holders = inside.setdefault(repr(operation.key), {})
        if not enters:
            holders.pop(operation.process, None)
        elif operation.result is not False:
            holders[operation.process] = operation
            if len(holders) > 1:
                first, second = list(holders)[-2:]
                return f"{first} and {second} are both inside", operation.returned_s, tuple(holders.values())[-2:]
    return None


def _expected_value(
    history: History, counterexample: Counterexample, odd: Operation, first: Any
) -> tuple[str, list[Operation]]:
    """Describe the value that the read ``odd`` should have returned, and list the operation that shows it, if any.

    The description is empty if no such value is found.
    """
    shown, state = show_value(odd.result), counterexample.states[0]
    ended = [o for o in history if o.known and o.key == odd.key and (o.returned or 0) < odd.invoked]
    ended.sort(key=lambda o: o.returned or 0, reverse=True)
    values = [(o, show_value(o.argument if o.kind == "write" else o.result)) for o in ended]
    for near in (True, False):  # try the counterexample's operations, then those that explain its start state
        for kind in ("write", "read"):
            for operation, value in values:
                fits = operation in counterexample.operations if near else value == state
                if operation.kind == kind and value != shown and fits:
                    who = "" if kind == "write" else f"{operation.process} had read "
                    return f"{who}{value}{' had been written' if kind == 'write' else ''}", [operation]
    written = [state, *(show_value(o.argument) for o in counterexample.operations if o.kind == "write")]
    other = next((value for value in written if value != shown), None)
    if other is None:
        return "", []
    return f"{other} {'was there at first' if other == show_value(first) else 'had been written'}", []


def _impossible(history: History, key: KeyVerdict, first: Any) -> ViolationSummary:
    counterexample = key.counterexample
    if counterexample is None:
        return f"{key.operations} operations have no order that explains their results", None, ()
    completed = [o for o in counterexample.operations if o.outcome is Outcome.OK]
    last = max(completed, key=lambda o: o.returned or 0) if completed else counterexample.operations[-1]
    reads = [o for o in completed if o.result is not None] or [last]
    odd = reads[-1]
    of = "" if key.key is None else f" of {show_value(key.key)}"
    description = (
        show_operation(odd).replace(" -> ", f"{of} -> ", 1) if " -> " in show_operation(odd) else f"{odd.kind}{of}"
    )
    if odd.kind == "read" and odd.outcome is Outcome.OK:
        there, source = _expected_value(history, counterexample, odd, first)
        if there:
            what = f"{show_value(odd.result)}{of.replace(' of ', ' from ', 1)}"
            about = (*(o for o in source if o not in counterexample.operations), *counterexample.operations)
            return f"{odd.process} read {what}, although {there}", odd.returned_s, about
    others = [f"{o.process}'s {show_operation(o)}" for o in counterexample.operations if o is not odd][-3:]
    context = f" given {' and '.join(others)}" if others else ""
    return (
        f"{odd.process}'s {description} is impossible{context}; the state before was {counterexample.states[0]}",
        odd.returned_s,
        counterexample.operations,
    )
