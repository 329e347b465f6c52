"""Finds the lines of a user's program that have made a call, as the user's own file or cell numbers them."""

from __future__ import annotations

import inspect
import linecache
import traceback
from collections.abc import Iterable
from itertools import takewhile
from pathlib import Path
from types import FrameType, FunctionType
from typing import NamedTuple

from gostore.protocol.value_classes import is_standard
from gostore.usercode.module_origin import is_library_file


class Line(NamedTuple):
    """A line of the user's program. ``place`` is a text such as ``lock.py:24``."""

    function: str
    place: str
    text: str

    def __str__(self) -> str:
        return f"{self.place}: {self.text}" if self.text else self.place


def is_user_frame(frame: FrameType) -> bool:
    return not is_standard(frame.f_globals.get("__name__"))


class LineFinder:
    """Describes lines. The nodes run a copy of the ``services``, whose lines it traces back to their originals."""

    def __init__(self, services: Iterable[type]) -> None:
        self._services = list(services)
        self._known: dict[tuple[str, int, str], Line] = {}

    def of_frame(self, frame: FrameType, number: int) -> Line:
        # A comprehension has its own frame only in some versions of Python, so it counts as its function.
        names = [name for name in frame.f_code.co_qualname.split(".") if not name.startswith("<")]
        return self.at(frame.f_code.co_filename, number, names[-1] if names else frame.f_code.co_name)

    def of_error(self, error: BaseException) -> list[Line]:
        """Return the user's lines through which an exception has passed, the innermost first."""
        steps = traceback.walk_tb(error.__traceback__)
        return [self.of_frame(frame, number) for frame, number in steps if is_user_frame(frame)][::-1]

    def at(self, file: str, number: int, function: str) -> Line:
        key = file, number, function
        if key not in self._known:
            text = linecache.getline(file, number).strip()
            if text and file.startswith("<"):  # The source may be a generated one.
                file, number = self._original(file, number, text)
            is_saved = Path(file).is_file()  # A notebook's cell has a file name that tells its author nothing.
            place = f"{Path(file).name}:{number}" if is_saved else f"{function}, line {number}"
            self._known[key] = Line(function, place, text)
        return self._known[key]

    def _original(self, file: str, number: int, text: str) -> tuple[str, int]:
        """Return the line with this text that has the most lines above it in common with the copy."""

        def lines_up_from(file: str, number: int) -> Iterable[str]:
            return filter(None, map(str.strip, reversed(linecache.getlines(file)[:number])))

        def common_lines(place: tuple[str, int]) -> int:
            pairs = zip(lines_up_from(*place), lines_up_from(file, number), strict=False)
            return len(list(takewhile(lambda pair: pair[0] == pair[1], pairs)))

        methods = _functions_in(self._services)
        helpers = _functions_in(value for method in methods for value in method.__globals__.values())
        files = dict.fromkeys(function.__code__.co_filename for function in [*methods, *helpers])
        lines = ((one, *line) for one in files for line in enumerate(linecache.getlines(one), 1))
        places = [(one, position) for one, position, content in lines if content.strip() == text]
        return max(places, key=common_lines, default=(file, number))


def _functions_in(values: Iterable[object]) -> list[FunctionType]:
    """Return the user's functions among the values, and the methods of the classes among them."""
    members: list[object] = []
    for value in {id(value): value for value in values}.values():
        classes = value.__mro__ if isinstance(value, type) else ()
        members += [value, *(member for cls in classes for member in vars(cls).values())]
    return [one for one in members if inspect.isfunction(one) and not is_library_file(one.__code__.co_filename)]
