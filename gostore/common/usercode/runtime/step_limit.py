"""A deterministic step limit for user code, which stops an infinite loop at the same step on every machine.

Before compilation, a call to ``__step__`` is inserted at the start of every loop body, function and comprehension. An
``except`` clause costs additional steps for each exception in the ``__context__`` chain, because Python walks that
whole chain. C code takes no steps, so :mod:`gostore.common.usercode.runtime.bounded_iterators` counts the values of
iterators that may be infinite: ``sum(range(10**12))`` and ``max(itertools.count())`` are single calls that nothing
could interrupt.
"""

from __future__ import annotations

import ast
import contextlib
import itertools
import sys
from collections.abc import Callable, Iterator
from typing import Any, Final

from gostore.common.usercode.runtime.bounded_iterators import ENDLESS, EndlessLoop, bounded_iter, bounded_range
from gostore.common.usercode.runtime.class_links import combining_type
from gostore.common.usercode.runtime.line_probes import probe_builtins
from gostore.common.usercode.runtime.new_sets import NEW_SET, NEW_SETS, set_expressions
from gostore.common.usercode.runtime.set_iteration import IN_ORDER, ORDERING, SetOrder, set_order_hooks
from gostore.common.usercode.syntax_trees import THEN, Then, all_nodes, wrap_in_calls

STEPS_MAX: Final = 2_000_000
"""The number of loop iterations and function calls allowed in one callback, about half a second of work."""

CAUGHT_STEPS: Final = 10
"""The minimum number of steps charged for catching an exception."""

OWN_LIMITS_MAX: Final = 10_000
"""How many calls of :func:`call_with_own_limit` can use up their limit in one callback."""


_STEPS: Final = b"\1" * STEPS_MAX

CALLBACKS: Final = itertools.count()
"""A counter that advances each time a callback starts in this process."""


class StepBudget:
    """A budget of steps (loop iterations and function calls) for user code, refilled before each callback.

    ``names`` holds the builtins that the instrumented code needs; they stay the same for the lifetime of this object.
    Counting a step costs one C call, with no clock read and no arithmetic.
    """

    def __init__(self) -> None:
        self.is_halted = False
        self._again = False
        self._is_lent = False
        # Use only C iterators. At the recursion limit Python rejects calls, which would end a generator permanently.
        self._parts: list[Iterator[Any]] = []
        self.left = self._more()
        """Has one item for each step that the running callback has left, and is rewound for the next one."""
        self.set_order = SetOrder()
        self.names: Final[dict[str, Any]] = {
            "__step__": itertools.chain.from_iterable(self._parts).__next__, "__caught__": self._caught,
            "__type__": combining_type, IN_ORDER: self.set_order.in_order, ORDERING: self.set_order.ordering,
            "__range__": bounded_range, "iter": bounded_iter, NEW_SET: NEW_SETS.created, THEN: Then,
            **probe_builtins(),
        }  # fmt: skip

    def _more(self) -> Any:
        """Add and return an iterator with one item for each loop iteration or call that a callback may make.

        :meth:`_end` is called when it runs out.
        """
        left: Any = iter(_STEPS)
        self._parts += left, iter(self._end, None)
        return left

    def _end(self) -> None:
        if not self._again:
            raise EndlessLoop(ENDLESS)

    def allow(self) -> None:
        """Allow the callback that is about to start :data:`STEPS_MAX` loop iterations and function calls."""
        next(CALLBACKS)
        self._refill()

    def _refill(self) -> None:
        if not self.left.__length_hint__():
            self.left = self._more()
            self._again = True
            self.names["__step__"]()  # advance to the new iterator
            self._again = False
        self.left.__setstate__(0)

    def lend[T](self, function: Callable[..., T], args: tuple[Any, ...]) -> T:
        """Call ``function`` with a full budget, and charge the callback only a small share of the steps it takes."""
        if self._is_lent:  # nested budgets would multiply
            return function(*args)
        used = STEPS_MAX - self.left.__length_hint__()
        self._refill()
        self._is_lent = True
        try:
            return function(*args)
        finally:
            self._is_lent = False
            used += (STEPS_MAX - self.left.__length_hint__()) // OWN_LIMITS_MAX
            self._refill()
            self.left.__setstate__(min(used, STEPS_MAX))

    @property
    def exhausted(self) -> bool:
        """Whether the running callback has used up its budget of loop iterations and function calls."""
        return not self.left.__length_hint__()

    def halt(self) -> None:
        """Skip the ``except`` and ``finally`` blocks of coroutines that are discarded from now on, as in a crash."""
        self.is_halted = True

    @contextlib.contextmanager
    def halted(self) -> Iterator[None]:
        """Apply :meth:`halt` within this block only, with a new budget for the ``__exit__`` methods that still run."""
        self.allow()
        self.halt()
        try:
            yield
        finally:
            self.is_halted = False

    def _caught(self) -> None:
        """Deduct a caught exception from the callback's budget of loop iterations and calls.

        An exception is slower than a loop iteration, and gets slower as its context chain grows.
        """
        error = sys.exception()
        if self.is_halted and isinstance(error, GeneratorExit):
            raise GeneratorExit
        count = CAUGHT_STEPS if error is not None else 0  # `finally` also runs without an exception
        while error is not None:
            count = count + 1
            error = error.__context__
        next(itertools.islice(self.left, count, count), None)


def call_with_own_limit[T](function: Callable[..., T], *args: object) -> T:
    """Call a function of a protocol with its own limit of loop iterations and calls, as large as that of a callback.

    A replicated log runs each command in this way. Whether a command exceeds the limit then depends only on the
    command, and not on what else the callback does, so all replicas agree on it.

    Args:
        function: The function to call.
        *args: Its arguments.

    Raises:
        RuntimeError: The function has exceeded the limit. The callback may catch this and continue.
    """
    counter = sys._getframe(1).f_builtins.get("__caught__")
    budget: StepBudget | None = getattr(counter, "__self__", None)
    return function(*args) if budget is None else budget.lend(function, args)


UNCOUNTED: Final[dict[str, Any]] = {
    "__step__": itertools.repeat(1).__next__, "__caught__": lambda: None, "__range__": bounded_range,
    "__type__": combining_type, NEW_SET: NEW_SETS.created, THEN: Then,
    IN_ORDER: SetOrder().in_order, ORDERING: SetOrder().ordering,
}  # fmt: skip
"""Versions of the step-counting builtins that impose no step limit."""


def insert_step_counting(tree: ast.Module) -> ast.Module:
    """Insert calls that count loop iterations and function calls into the syntax tree, and return the tree."""
    loop_sources: set[ast.AST] = set()  # the loop itself counts the turns of its `range`
    set_hooks = dict[ast.AST, str].fromkeys(set_expressions(tree), NEW_SET) | set_order_hooks(tree)
    for node in all_nodes(tree):  # parents come before their children
        match node:
            case ast.While() | ast.FunctionDef() | ast.AsyncFunctionDef():
                _count_first(node.body)
            case ast.For() | ast.AsyncFor():
                loop_sources.add(node.iter)
                _count_first(node.body)
            case ast.ExceptHandler():
                _count_first(node.body, "__caught__")
            case ast.Try(finalbody=[first, *_]) | ast.TryStar(finalbody=[first, *_]):
                node.finalbody.insert(0, ast.copy_location(ast.Expr(_call(first, "__caught__")), first))
            case ast.Lambda():
                node.body = ast.copy_location(ast.BoolOp(ast.And(), [_call(node.body), node.body]), node.body)
            case ast.comprehension():
                loop_sources.add(node.iter)
                node.ifs.insert(0, _call(node.target))
            case ast.Call(func=ast.Name(id="range")) if node not in loop_sources:
                node.func = _call(node.func, "__range__", node.func)
            case ast.Call(func=ast.Name(id="type"), args=[_, _, _]):
                node.func = _call(node.func, "__type__", node.func)
    return wrap_in_calls(tree, set_hooks)


def _count_first(body: list[ast.stmt], name: str = "__step__") -> None:
    """Insert a call of the builtin ``name`` at the start of a block."""
    first = body[0]
    # A docstring must remain the first statement.
    docstring = isinstance(first, ast.Expr) and isinstance(first.value, ast.Constant)
    body.insert(1 if docstring else 0, ast.copy_location(ast.Expr(_call(first, name)), first))


def _call(where: Any, name: str = "__step__", *args: ast.expr) -> ast.Call:
    at: Any = {key: getattr(where, key) for key in ("lineno", "col_offset", "end_lineno", "end_col_offset")}
    return ast.Call(ast.Name(name, ast.Load(), **at), [*args], [], **at)
