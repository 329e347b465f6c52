"""Caches the code that the standard library generates for dataclasses and named tuples.

Each start of a node executes the submission's source again, and a grade has thousands of starts. Compiling the same
generated methods each time would take a seventh of the grading time. Only code objects are shared, which are immutable.
"""

from __future__ import annotations

import collections
import dataclasses
import functools
import typing
from collections.abc import Callable
from types import CodeType
from typing import Any, Final

CACHED_MAX: Final = 1_000
"""The number of compiled texts that are kept. A dataclass has up to ten."""


def install_cache() -> None:
    """Shadow ``exec``, ``eval`` and ``compile`` there. This affects the whole process, so only a sandbox calls it."""
    for module, run in ((dataclasses, exec), (collections, eval)):
        vars(module)[run.__name__] = functools.partial(_run_cached, run)
    vars(typing)["compile"] = functools.lru_cache(maxsize=CACHED_MAX)(compile)  # it compiles each field's annotation


def _run_cached(run: Callable[..., Any], source: str | CodeType, /, *namespaces: Any, **options: Any) -> Any:
    code = _compiled(source, run.__name__) if isinstance(source, str) else source
    return run(code, *namespaces, **options)


@functools.lru_cache(maxsize=CACHED_MAX)
def _compiled(source: str, mode: str) -> CodeType:
    code: CodeType = compile(source, "<string>", mode, dont_inherit=True)
    return code
