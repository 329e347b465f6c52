"""Every example of ``docs/protocols.md`` runs as it stands."""

from __future__ import annotations

import ast
import asyncio
import inspect
import linecache
import re
import types
from pathlib import Path

from gostore.protocol.node import Me

PAGE = Path(__file__).parents[2] / "docs" / "protocols.md"


def test_the_examples_run() -> None:
    module = types.ModuleType("page")
    scope = vars(module)

    async def run_all() -> None:
        for number, source in enumerate(re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)):
            name = f"<example {number}>"
            linecache.cache[name] = (len(source), None, source.splitlines(keepends=True), name)
            code = compile(source, name, "exec", flags=ast.PyCF_ALLOW_TOP_LEVEL_AWAIT, dont_inherit=True)
            made = eval(code, scope)
            if inspect.iscoroutine(made):
                await made

    asyncio.run(run_all())
    assert "Words" in scope


def test_every_name_of_me_has_an_example() -> None:
    code = "".join(re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL))
    names = [name for name in vars(Me) if not name.startswith("_")]
    assert len(names) == 15
    names = [name for name in names if name not in ("call", "quorum", "sleep")]  # they have a page of their own
    assert [name for name in names if f"me.{name}" not in code] == []
