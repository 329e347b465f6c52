"""Evaluates a user's invariants (``always``) and predicates (such as ``sometimes`` and ``eventually``) over the nodes.

Every engine calls :class:`Invariants` and :func:`satisfies`, so that a function means the same in all of them.

A predicate returns true when its condition holds. An invariant (``always``) returns what is wrong instead, so a
function of one kind means the opposite in the place of the other. A result that only an invariant would give is
therefore refused.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence, Sized
from functools import partial, update_wrapper
from numbers import Number
from typing import Any, Final, Literal, NamedTuple

from gostore.check.messages_in_flight import MessageInFlight
from gostore.check.observed_properties import reads_records
from gostore.check.run_records import recorded
from gostore.check.shrinking import minimal_failing_subset
from gostore.check.witnesses import Unmet, note_witness, with_witness
from gostore.common.errors import BadRequest, ConfigError
from gostore.common.user_arguments import read_signature
from gostore.common.usercode.copied_names import refuse_copied_names
from gostore.common.usercode.runtime.class_links import link_copies
from gostore.protocol.state_graph import with_graph
from gostore.protocol.topology import topology_in

Predicate = Callable[..., object]

Invariant = Callable[..., object]
"""A function of the nodes' objects by name and, if it has a second parameter, of the messages in flight."""

EVENTUALLY: Final = "eventually"
EVENTUALLY_ALWAYS: Final = "eventually_always"
"""The arguments of the two liveness properties. A predicate of either is called a *goal*."""

_MESSAGE_PARAMETERS: Final = ("messages", "in_flight")
"""The names by which a second parameter with a default asks for the messages in flight."""


class Violation(str):
    """The description of a violated invariant. ``invariant`` is the name of that function.

    ``assertion`` is the error of its failed ``assert`` statement, or None if it has returned the description.
    """

    invariant: str
    assertion: AssertionError | None


class SkippedState(NamedTuple):
    """A state in which the function ``invariant`` was not evaluated, because it looked up a ``node`` that was down."""

    invariant: str
    node: str
    kind: str = "invariant"

    def __str__(self) -> str:
        remedy = _without_lookup(self.node)
        return f"the {self.kind} {self.invariant} was not evaluated while {self.node} was not running; {remedy}"


def _without_lookup(node: str) -> str:
    return f"let it loop over nodes.values(), or test `{node!r} in nodes` first"


class Invariants:
    """Evaluates the invariants ``functions`` on states of the nodes ``names``. It is false if there is no invariant.

    The functions are written as for :func:`invariant_violation`. One that looks up a node that is not running neither
    holds nor is violated in that state, which is passed to ``on_skip``. Other exceptions propagate.
    """

    def __init__(
        self, functions: Iterable[Invariant], names: Collection[str], on_skip: Callable[[SkippedState], object]
    ) -> None:
        self._functions = tuple((function, reads_messages(function)) for function in functions)
        self._names = names
        self._on_skip = on_skip
        self._nodes_seen = 0
        self._tests_subtypes = False
        self._is_on_graph = topology_in(names) is not None
        self.reads_messages = any(reads for _, reads in self._functions)
        """Whether an invariant needs the messages in flight."""
        self.reads_records = any(reads_records(function) for function, _ in self._functions)
        """Whether an invariant needs the requests and deliveries."""

    def __bool__(self) -> bool:
        return bool(self._functions)

    def violation(
        self, nodes: Mapping[str, Any], messages: Sequence[MessageInFlight] | None = None
    ) -> Violation | Literal[""]:
        """Return the violation of the first invariant that a state violates, or "".

        ``nodes`` has the running nodes. ``messages`` is required if :attr:`reads_messages` is true.
        """
        if len(nodes) > self._nodes_seen:
            for function, _ in self._functions:
                self._tests_subtypes |= refuse_copied_names(function, nodes)
            self._nodes_seen = len(nodes)
        elif self._tests_subtypes:  # A restart, or the replay of a node's inputs, loads a new copy of its class.
            link_copies()
        if self.reads_records:
            nodes = recorded(nodes, self._names)
        if self._is_on_graph:
            nodes = with_graph(nodes, self._names)
        for function, reads in self._functions:
            try:
                result = function(nodes, list(_given(messages))) if reads else function(nodes)
                if result is None or result is True:  # the model checker gets here for each of millions of states
                    continue
                text = describe_result(function, result)
                assertion = None
            except AssertionError as error:
                text = _describe_assertion(error)
                assertion = error
            except KeyError as error:
                if (node := missing_node(error, nodes, self._names)) is None:
                    raise
                self._on_skip(SkippedState(name_of(function), node))
                continue
            if text:
                violation = Violation(text)
                violation.invariant = name_of(function)
                violation.assertion = assertion
                return violation
        return ""

    def guilty_nodes(self, nodes: Mapping[str, Any], messages: Sequence[MessageInFlight] | None = None) -> list[str]:
        """Return a minimal list of the ``nodes`` that violate the same invariant as all of them together.

        The list is empty for an invariant that reads the messages in flight or the records, where the fault may lie.
        """
        quiet = partial(Invariants, names=self._names, on_skip=lambda skipped: None)
        single = (quiet([function]) for function, _ in self._functions)
        violated = next((one for one in single if one.violation(nodes, messages)), quiet(()))
        if violated.reads_messages or violated.reads_records:
            return []
        return minimal_failing_subset(list(nodes), lambda names: violated.violation({one: nodes[one] for one in names}))


def violated_invariant(violation: str) -> str:
    """Return the name of the invariant whose violation :meth:`Invariants.violation` has returned, otherwise ""."""
    return violation.invariant if isinstance(violation, Violation) else ""


def _given(messages: Sequence[MessageInFlight] | None) -> Sequence[MessageInFlight]:
    assert messages is not None, "an engine without the messages in flight refuses an invariant that reads them"
    return messages


def missing_node(error: KeyError, nodes: Mapping[str, Any], names: Collection[str]) -> str | None:
    """Return the node that is not running and whose lookup has raised ``error``, or None."""
    return next((name for name in names if error.args == (name,) and name not in nodes), None)


def reads_messages(function: Callable[..., object]) -> bool:
    """Return whether ``function`` has a second parameter for the messages in flight.

    A parameter with a default, as in ``lambda nodes, limit=3``, counts only if it is empty and named like ``messages``.
    """
    try:
        parameters = read_signature(function).parameters.values()
    except TypeError, ValueError:  # a built-in function
        return False
    positional = [one for one in parameters if one.kind in (one.POSITIONAL_ONLY, one.POSITIONAL_OR_KEYWORD)]
    if len(positional) < 2:
        return False
    second = positional[1]
    is_empty = second.default is None or (isinstance(second.default, list | tuple) and not second.default)
    return second.default is second.empty or (is_empty and second.name in _MESSAGE_PARAMETERS)


def functions_in(given: Any) -> tuple[Any, ...]:
    """Return the functions of an argument such as ``always``, which is None, a function or a list of them."""
    if given is None:
        return ()
    return tuple(given) if isinstance(given, list | tuple) else (given,)


def normalize_functions(argument: str, given: Any) -> Any:
    """Return an argument such as ``always`` as None, one function, or a tuple of functions with distinct names.

    A lambda in a list, and a function that shares its name with another, are named by position, such as ``always[1]``.
    Raises :class:`ConfigError` for anything but functions.
    """
    functions = functions_in(given)
    if not all(map(callable, functions)):
        result = "what is wrong" if argument == "always" else "True or False"
        raise ConfigError(
            f"{argument} = {given!r:.100}: expected a function of the nodes' objects, which returns {result}, "
            "or a list of such functions"
        )
    if len(functions) < 2:
        return next(iter(functions), None)
    names = [name_of(function) for function in functions]
    named = list(functions)
    for index, name in enumerate(names):
        if name == "<lambda>" or names.count(name) > 1:
            named[index] = update_wrapper(partial(functions[index]), functions[index], updated=())
            named[index].__name__ = f"{argument if name == '<lambda>' else name}[{index}]"
    return tuple(named)


def lasting_goal(predicate: Predicate) -> Predicate:
    """Return ``predicate`` in a form that :func:`argument_of` recognizes as one of ``eventually_always``."""
    goal = update_wrapper(partial(predicate), predicate, updated=())
    vars(goal).update(__name__=name_of(predicate), given_as=EVENTUALLY_ALWAYS)
    return goal


def argument_of(goal: Predicate) -> str:
    """Return the argument as which the user has passed one of :attr:`Specification.goals`."""
    return getattr(goal, "given_as", EVENTUALLY)


def name_of(function: Callable[..., object]) -> str:
    """Return the name by which results and replay tokens refer to a user's function."""
    return str(getattr(function, "__name__", type(function).__name__))


def subject_of(argument: str, predicate: Predicate) -> str:
    """Return the words by which a sentence refers to the function that was passed as ``argument``."""
    name = name_of(predicate)
    return f"the function for {argument}=" if name == "<lambda>" else name


def open_predicate(argument: str, predicate: Predicate) -> str:
    """Return why a run that has not satisfied ``sometimes`` or a goal is inconclusive: another one may."""
    when = "in this run" if argument == "sometimes" else "at the end of this run, but may become so later"
    clause = f"{subject_of(argument, predicate)} was not seen to be true {when}"
    return with_witness(clause, predicate)


def satisfies(
    argument: str,
    predicate: Predicate,
    nodes: Mapping[str, Any],
    names: Collection[str] = (),
    messages: Sequence[MessageInFlight] | None = None,
) -> bool:
    """Return whether ``predicate`` is true of ``nodes``, which maps the name of each running node to its object.

    ``argument`` is the name under which the user has passed the function. The predicate is false if it looks up one of
    ``names`` that is not running. Raises :class:`ConfigError` if it behaves like an invariant; its other exceptions
    propagate. ``messages`` is required if the predicate reads the messages in flight.
    """
    refuse_copied_names(predicate, nodes)
    if messages is not None and reads_messages(predicate):
        return evaluate_predicate(argument, predicate, nodes, names, list(messages))
    return evaluate_predicate(argument, predicate, nodes, names)


def evaluate_predicate(
    argument: str, predicate: Predicate, nodes: Mapping[str, Any], names: Collection[str], *in_flight: object
) -> bool:
    """Do what :func:`satisfies` does, for a predicate that it has accepted for the classes of these nodes."""
    if reads_records(predicate):
        nodes = recorded(nodes, names)
    try:
        result: Any = predicate(with_graph(nodes, names), *in_flight)
    except KeyError as error:
        if (node := missing_node(error, nodes, names)) is not None:
            note_witness(predicate, Unmet(f"it looks up {node}, which is not running; {_without_lookup(node)}"))
            return False
        raise
    except AssertionError as error:
        raise _misuse(argument, predicate, f"failed an assertion ({error})") from error
    return truth_of(argument, predicate, result)


def truth_of(argument: str, predicate: Predicate, result: Any) -> bool:
    """Convert the result of a predicate to a boolean. Raises :class:`ConfigError` for a description of a violation."""
    if result is True:
        return True
    note_witness(predicate, result)
    if isinstance(result, Unmet):
        return False
    if str(getattr(result, "dtype", "")) == "bool":
        return bool(result.all())  # a NumPy boolean or boolean array
    if result is None or isinstance(result, Number) or (isinstance(result, Sized) and not len(result)):
        return bool(result)
    raise _misuse(argument, predicate, f"returned {result!r:.100}")


def _misuse(argument: str, predicate: Predicate, what: str) -> ConfigError:
    return ConfigError(
        f"{argument} = {name_of(predicate)} {what}: it must return True if its condition holds and False otherwise, "
        "whereas a function for always= returns what is wrong. Use a comparison, any(...), all(...) or bool(...)"
    )


def invariant_violation(function: Callable[[Any], object], apps: Any) -> str:
    """Evaluate an invariant on the nodes' instances of a protocol class. Describe the violation, or return "".

    An invariant is written in one of two styles. It may return what is wrong, as a string or a collection: None, "" and
    an empty collection then mean that it holds. Or it may be a predicate: True means that it holds, and False that it
    is violated, as does an ``Unmet``. Any other value is a violation, and so is a failed assertion. Other exceptions
    propagate.
    """
    if isinstance(apps, Mapping):
        refuse_copied_names(function, apps)
    try:
        return describe_result(function, function(apps))
    except AssertionError as error:
        return _describe_assertion(error)


def _describe_assertion(error: AssertionError) -> str:
    return str(error) or "an assertion failed"


def describe_result(function: Callable[..., object], result: Any) -> str:
    """Return the violation that ``result`` of the invariant ``function`` stands for, or ""."""
    if str(getattr(result, "dtype", "")) == "bool":
        result = bool(result.all())  # a NumPy boolean or boolean array
    if result is None or result is True:
        return ""
    if inspect.iscoroutine(result):  # such as that of a lambda around an async function
        result.close()
        raise BadRequest(
            f"{name_of(function)} returns a coroutine; for a check that awaits, pass an `async def` itself"
        )
    violated = without_witness(getattr(function, "__name__", "the invariant"))
    if isinstance(result, Unmet):
        return str(result) or violated
    if isinstance(result, str):
        return result
    if isinstance(result, list | tuple | set | frozenset | dict):
        shown = sorted(result, key=repr) if isinstance(result, set | frozenset) else result
        return f"{violated}: {shown!r:.200}" if result else ""
    return violated


def without_witness(name: str) -> str:
    """Return the violation of the invariant ``name`` if that has only returned False."""
    return f"{name} does not hold"
