"""Prepares a module of protocol code once, so that each node can make its own copy of it quickly."""

from __future__ import annotations

import copy
import functools
import types
from collections.abc import Collection, Iterable
from contextlib import suppress
from pathlib import PurePath

from gostore.common.errors import PolicyError
from gostore.common.usercode.assigned_names import AssignedNames, rebound_by
from gostore.common.usercode.capture.clock_readings import is_clock_reading
from gostore.common.usercode.capture.module_assignments import assigned_in_module
from gostore.common.usercode.capture.source_lookup import how_to_reload, module_text, texts_of_file
from gostore.common.usercode.capture.source_match import assignments_in
from gostore.common.usercode.free_names import codes_in
from gostore.common.usercode.literals import is_plain
from gostore.common.usercode.module_origin import is_own
from gostore.common.usercode.runtime.line_probes import insert_probes, is_probed
from gostore.common.usercode.runtime.loader import OWN_CODE_LOADS, copy_code
from gostore.common.usercode.runtime.operand_hooks import insert_operand_hooks
from gostore.common.usercode.runtime.original_classes import report_bindings, use_originals
from gostore.common.usercode.runtime.step_limit import insert_step_counting
from gostore.common.usercode.shared_classes import is_shared_in_module, reusable_classes
from gostore.common.usercode.stored_names import with_present_names
from gostore.common.usercode.syntax_trees import compile_tree, fill_locations, parse, shared_tree


class ModuleTemplate:
    """The source of an imported module, and the parts that its copies take over from the user's program.

    ``assigned`` has the qualified names of the attributes that the program assigns. ``source`` is that of the node's
    class, and ``importers`` names the modules that the node has begun to load. Raises :class:`PolicyError` if the
    module's file has changed and the loaded source is no longer available.
    """

    def __init__(
        self, module: types.ModuleType, assigned: Collection[str], source: str, importers: Iterable[str]
    ) -> None:
        text_and_changes = module_text(module)
        if text_and_changes is None:
            raise PolicyError(f"{module.__file__} {how_to_reload(module.__name__)}")
        self.text, changes = text_and_changes
        within_definitions = {path: value for path, value in changes.values.items() if "." in path}
        self.overrides = within_definitions | assigned_in_module(module, assigned)
        """The values that the program has changed since the import, by their dotted path."""
        copies: dict[int, object] = {}
        self.variables = {
            name: copy.deepcopy(value, copies) if is_plain(value) else value for name, value in vars(module).items()
        }
        """The module's globals as they are now. A node that starts after a reload runs the same code as its peers."""
        self._is_own = is_own(module.__name__)
        rebound = rebound_by(source, filter(is_own, importers)) if self._is_own else AssignedNames()
        self.reusable = reusable_classes(module, rebound)
        """The classes that a copy need not define. Defining a dataclass takes longer than a node's whole start."""
        self.is_shared = functools.cache(functools.partial(is_shared_in_module, rebound=rebound))
        self._file = str(module.__file__)
        self._loads = 0

    @functools.cached_property
    def clock_readings(self) -> set[str]:
        """The names that the module binds to its load time, as in ``START = time.time()``. They differ on each node."""
        assignments = assignments_in(shared_tree(self.text).body)
        return {name for name, expression in assignments.items() if is_clock_reading(expression, self.variables)}

    def code(self, *, has_hooks: bool) -> types.CodeType:
        """Return the code that makes one copy. It counts loop iterations and calls, to stop an infinite loop."""
        self._loads += 1
        name = PurePath(self._file).name
        has_probes = self._is_own and is_probed(self.text, self._file, lambda line: (name, line))
        code = _compiled(self.text, self._file, has_hooks=has_hooks, has_probes=has_probes)
        # The first copy only serves to check the class, or is the only one in its process.
        return copy_code(code) if 1 < self._loads <= OWN_CODE_LOADS else code


def written_code(code: types.CodeType) -> types.CodeType:
    """Return a function of a module's copy as its file defines it, without the inserted calls. Other code is kept."""
    file = code.co_filename
    for text in texts_of_file(file):
        with suppress(SyntaxError, ValueError):
            if code in codes_in(_compiled(text, file, has_hooks=False, has_probes=False)):
                place = code.co_qualname, code.co_firstlineno
                written = codes_in(compile_tree(parse(text, file), file))
                return next((one for one in written if (one.co_qualname, one.co_firstlineno) == place), code)
    return code


@functools.lru_cache(maxsize=500)
def _compiled(text: str, file: str, *, has_hooks: bool, has_probes: bool) -> types.CodeType:
    tree = parse(with_present_names(text), file)  # A real node's text ends with generated statements.
    if has_probes:
        tree = insert_probes(tree, file)
    if has_hooks:
        tree = insert_operand_hooks(tree)
    tree = insert_step_counting(tree)
    use_originals(tree.body, runs_decorators=True)
    report_bindings(tree)
    return compile_tree(fill_locations(tree), file)
