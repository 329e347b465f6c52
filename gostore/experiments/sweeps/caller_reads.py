"""Keeps the code after a sweep from reading a variable that only the rows' copies fill, such as a list of results.

This applies the rule of :mod:`gostore.check.node_globals`. A sweep is refused before it runs, so no row is lost. So is
a later cell of a notebook, for the latest sweep only.
"""

from __future__ import annotations

import ast
from typing import Any

from gostore.check.calling_code import CallingCode
from gostore.check.node_globals import RowGlobals
from gostore.check.reachable_code import reachable_from
from gostore.check.value_contents import has_content
from gostore.clusters.caller_watch import CallerWatch
from gostore.common.notebook_markup import running_shell
from gostore.common.system.notices import give_notice
from gostore.common.usercode.syntax_trees import unparse


def watch_callers(function: object) -> None:
    """Raise :class:`ConfigError` if the callers of a sweep of ``function`` go on to read such a variable."""
    callers = CallerWatch()
    callers.begin(lambda readers, of_displays: RowGlobals(readers, function, of_displays=of_displays))
    callers.report()
    if (shell := running_shell()) is not None:
        others = [one for one in shell.ast_transformers if not isinstance(one, _CellWatch)]
        shell.ast_transformers = [*others, _CellWatch(shell.user_ns, function)]


class _CellWatch:
    """Looks at each cell before it runs. It is an AST transformer, because IPython's callbacks cannot stop a cell."""

    def __init__(self, namespace: dict[str, Any], function: object) -> None:
        self._namespace = namespace
        self._function = function
        variables = reachable_from([function]).variables.values()
        self._empty = [(one, one.get()) for one in variables if not has_content([one.get()])]
        self._was_called = False

    def visit(self, tree: ast.Module) -> ast.Module:
        """Return the cell's syntax tree, or one that raises :class:`ConfigError`."""
        cell = CallingCode.of_cell(unparse(tree), self._namespace)
        self._was_called |= any(callee is self._function for callee in cell.called())
        # After the notebook has called the function or assigned a variable itself, an empty one may be a true result.
        is_certain = not self._was_called and all(one.get() is value for one, value in self._empty)
        reason = RowGlobals([cell], self._function, of_displays=False).reason()
        if reason and is_certain:
            return ast.parse(f"raise __import__('gostore').ConfigError({reason!r})")
        if reason := reason or RowGlobals([cell], self._function, of_displays=True).reason():
            give_notice(reason)
        return tree
