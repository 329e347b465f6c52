"""Finds the lines of a user's program that have made a call, as the user's own file or cell numbers them."""

from __future__ import annotations

import ast
import gc
import inspect
import linecache
import sys
import traceback
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import cache
from itertools import takewhile
from pathlib import Path
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any, Final, NamedTuple

from gostore.common.usercode.capture.line_lookup import find_line
from gostore.common.usercode.capture.source_lookup import texts_of_file
from gostore.common.usercode.free_names import codes_in
from gostore.common.usercode.module_origin import is_library_file
from gostore.common.usercode.remote_code import RemoteSource
from gostore.common.usercode.runtime.module_template import written_code
from gostore.protocol.value_classes import is_standard

COMPREHENSIONS: Final = {ast.ListComp: "<listcomp>", ast.SetComp: "<setcomp>", ast.DictComp: "<dictcomp>"}
"""The expressions that are functions of their own in Python 3.11, and inlined in later versions."""

_UNNAMED: Final = {ast.Lambda: "<lambda>", ast.GeneratorExp: "<genexpr>", **COMPREHENSIONS}


class Line(NamedTuple):
    """A line of the user's program. ``place`` is a text such as ``lock.py:24``."""

    function: str
    place: str
    text: str
    is_submitted: bool = False
    """Whether the line is a student's, which runs in a grader's sandbox."""

    def __str__(self) -> str:
        return f"{self.place}: {self.text}" if self.text else self.place


def is_user_frame(frame: FrameType) -> bool:
    return not is_standard(frame.f_globals.get("__name__"))


@contextmanager
def tracking_origins() -> Iterator[None]:
    """Let each coroutine that is created within a block remember the line that has created it."""
    depth = sys.get_coroutine_origin_tracking_depth()
    sys.set_coroutine_origin_tracking_depth(max(depth, 1))
    try:
        yield
    finally:
        sys.set_coroutine_origin_tracking_depth(depth)


class LineFinder:
    """Describes lines. The nodes run a copy of the ``services``, whose lines it traces back to their originals."""

    def __init__(self, services: Iterable[type]) -> None:
        self._services = list(services)
        self._known: dict[object, Line] = {}
        self._sources: dict[Line, tuple[str, int]] = {}
        self._installed: set[Line] = set()
        self._functions_of = cache(_live_functions)
        self.scopes_of = cache(self._scopes_of)

    def of_frame(self, frame: FrameType, number: int) -> Line:
        # A comprehension has its own frame only in some versions of Python, so it counts as its function.
        names = [name for name in frame.f_code.co_qualname.split(".") if not name.startswith("<")]
        return self.at(frame.f_code.co_filename, number, names[-1] if names else frame.f_code.co_name, frame)

    def of_error(self, error: BaseException) -> list[Line]:
        """Return the user's lines through which an exception has passed, the innermost first."""
        steps = traceback.walk_tb(error.__traceback__)
        lines = [self.of_frame(frame, number) for frame, number in steps if is_user_frame(frame)][::-1]
        return self.own(lines) or lines

    def own(self, lines: Iterable[Line]) -> list[Line]:
        """Leave out the lines of installed packages, such as a library for retries."""
        return [line for line in lines if line not in self._installed]

    def at(self, file: str, number: int, function: str, frame: FrameType | None = None) -> Line:
        key = file, number, function, frame and frame.f_code
        if key not in self._known and (remote := RemoteSource.named(file)) is not None:
            text = linecache.getline(file, number).strip()
            self._known[key] = line = Line(function, remote.place(number) or function, text, is_submitted=True)
            self._sources[line] = file, number
        if key not in self._known:
            is_installed = Path(file).is_file() and is_library_file(file)
            if Path(file).is_file() and not is_installed:
                number, text = self._verified(file, number, function, frame) or (number, "")
            else:
                text = linecache.getline(file, number).strip()
            if text and file.startswith("<"):  # The source may be a generated one.
                file, number = self._original(file, number, text)
            place = f"{function}, line {number}"  # A notebook's cell has a file name that tells its author nothing.
            if Path(file).is_file():
                place = f"{Path(file).name}:{number}" if text else f"{place} before {Path(file).name} was edited"
            self._known[key] = line = Line(function, place, text)
            self._sources[line] = file, number
            if is_installed:
                self._installed.add(line)
        return self._known[key]

    def _verified(self, file: str, number: int, function: str, frame: FrameType | None) -> tuple[int, str] | None:
        if frame is not None:
            return _find_line(frame.f_code, frame.f_globals, number)
        # The origin of a coroutine has only the name of its function.
        for live in self._functions_of(file):
            for code in codes_in(live.__code__):
                if code.co_name == function and any(line == number for _, _, line in code.co_lines()):
                    return _find_line(code, live.__globals__, number)
        return number, linecache.getline(file, number).strip()  # The code belongs to no function that can be found.

    def _scopes_of(self, line: Line) -> list[str]:
        """Return the functions and comprehensions whose body has a line, the innermost first."""
        file, number = self._sources[line]
        scopes: list[str] = []
        with suppress(SyntaxError):
            node: Any
            for node in ast.walk(ast.parse("\n".join(_lines_of(file)))):
                if isinstance(node, (*_UNNAMED, ast.FunctionDef, ast.AsyncFunctionDef)):
                    body: Any = getattr(node, "elt", node)
                    if body.lineno <= number <= body.end_lineno:
                        scopes.insert(0, _UNNAMED.get(type(node)) or body.name)
        return scopes

    def _original(self, file: str, number: int, text: str) -> tuple[str, int]:
        """Return the line with this text that has the most lines above it in common with the copy."""

        def lines_up_from(file: str, number: int) -> Iterable[str]:
            return filter(None, map(str.strip, reversed(_lines_of(file)[:number])))

        def common_lines(place: tuple[str, int]) -> int:
            pairs = zip(lines_up_from(*place), lines_up_from(file, number), strict=False)
            return len(list(takewhile(lambda pair: pair[0] == pair[1], pairs)))

        methods = _functions_in(self._services)
        helpers = _functions_in(value for method in methods for value in method.__globals__.values())
        files = dict.fromkeys(function.__code__.co_filename for function in [*methods, *helpers])
        lines = ((one, *line) for one in files for line in enumerate(_lines_of(one), 1))
        places = [(one, position) for one, position, content in lines if content.strip() == text]
        return max(places, key=common_lines, default=(file, number))


def _find_line(code: CodeType, scope: dict[str, Any], number: int) -> tuple[int, str] | None:
    """Find a line of the program's own function, or of a node's copy of it."""
    return find_line(code, scope, number) or find_line(written_code(code), scope, number)


def _lines_of(file: str) -> list[str]:
    """Return the present lines of a file or a cell. ``linecache`` keeps those from before an edit."""
    return next(texts_of_file(file), "").split("\n")


def _live_functions(file: str) -> list[FunctionType]:
    """Return the functions of a file: first those of its module, then others, which a reload may have replaced."""
    scopes = [vars(module) for module in list(sys.modules.values()) if type(module) is ModuleType]
    named = _functions_in(value for scope in scopes if scope.get("__file__") == file for value in scope.values())
    functions = [*map(inspect.unwrap, named), *gc.get_objects()]
    return [one for one in functions if type(one) is FunctionType and one.__code__.co_filename == file]


def _functions_in(values: Iterable[object]) -> list[FunctionType]:
    """Return the user's functions among the values, and the methods of the classes among them."""
    members: list[object] = []
    for value in {id(value): value for value in values}.values():
        classes = value.__mro__ if isinstance(value, type) else ()
        members += [value, *(member for cls in classes for member in vars(cls).values())]
    return [one for one in members if inspect.isfunction(one) and not is_library_file(one.__code__.co_filename)]
