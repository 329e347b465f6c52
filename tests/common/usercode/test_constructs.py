"""Ordinary Python gives the result of plain Python in every engine, whether it is in a cell, a script or a module.

``constructs.txt`` has small programs: after a comment with its name come the definitions, and then one expression. They
are joined into one program, so each engine starts only once. ``construct_places.txt`` is the part that runs them.
"""

import ast
import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from gostore.common.usercode.free_names import bound_in

pytestmark = [pytest.mark.processes, pytest.mark.timeout(900)]

HERE = Path(__file__).parent

HEAD = """
import abc, annotationlib, asyncio, bisect, collections, collections.abc, contextlib, contextvars, copy, dataclasses
import datetime, enum, functools, hashlib, heapq, itertools, json, operator, pickle, random, re, struct, types, typing
import weakref
from dataclasses import dataclass, field
from decimal import Decimal
from fractions import Fraction
import numpy as np
import pydantic

def answers_of(cases):
    return {case.__name__: repr(case()) for case in cases}

async def awaited_answers_of(cases):
    results = {case.__name__: case() for case in cases}
    return {name: repr(await it if isinstance(it, types.CoroutineType) else it) for name, it in results.items()}
"""


def read_constructs():
    """Return the name of each construct by that of its function, and a program that defines these functions."""
    names = {}
    program = [HEAD]
    functions = {"def": [], "async def": []}
    text = re.sub(r"^## .*\n", "", (HERE / "constructs.txt").read_text(encoding="utf-8"), flags=re.MULTILINE)
    for number, section in enumerate(re.split(r"^# ", text, flags=re.MULTILINE)[1:]):
        name, *lines, expression = section.splitlines()
        statements = ast.parse("\n".join(lines)).body
        own = {name for one in statements if not isinstance(one, ast.Import | ast.ImportFrom) for name in bound_in(one)}
        keyword = "async def" if "await " in expression else "def"
        source = "\n".join([*lines, f"{keyword} case_{number}():", f"    return {expression}"])
        for variable in own:  # Each construct has its own names.
            source = re.sub(rf"(?<![.\w]){variable}\b", f"{variable}_{number}", source)
        program.append(source)
        names[f"case_{number}"] = name
        functions[keyword].append(f"case_{number}")
    program.append("CASES, COROUTINES = [{}], [{}]\n".format(*map(", ".join, functions.values())))
    return names, "\n".join(program)


NAMES, DEFINITIONS = read_constructs()

REFUSED = {
    (place, name): remedy
    for places, names, remedy in [
        (
            ["submission", "checked submission"],
            ["an annotation with a module that protocols cannot import"],
            "a node has no sockets",
        ),
        (
            ["model checker", "checked submission"],
            # The last two call getattr or setattr, through which they could reach the others in a module.
            ["a mapping proxy", "itertools.count", "itertools.cycle", "a descriptor", "a SimpleNamespace"],
            "store only plain values",
        ),
        (
            ["invariant"],
            # Each has an instance of a copied class, or one with its own __eq__.
            [
                *("a pydantic model", "nested pydantic models", "a pydantic validator"),
                *("a pydantic model with an enum", "__slots__", "__init_subclass__ with a registry"),
                *("a callable object", "__eq__ and __hash__", "total_ordering", "UserDict", "an abstract Mapping"),
            ],
            "Compare an attribute instead",
        ),
    ]
    for place in places
    for name in names
}
"""For a place and a construct, the remedy with which it is refused."""


def run_python(folder, program):
    (folder / "program.py").write_text(program, encoding="utf-8")
    done = subprocess.run([sys.executable, "program.py"], cwd=folder, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def plain(tmp_path_factory):
    program = f"{DEFINITIONS}print(json.dumps(asyncio.run(awaited_answers_of(CASES + COROUTINES))))"
    return json.loads(run_python(tmp_path_factory.mktemp("plain"), program))


def answers_in(folder, origin, places):
    """Return the distinct answers to each construct in each of the ``places``."""
    places = {place: [case for case, name in NAMES.items() if (place, name) in REFUSED] for place in places}
    driver = (HERE / "construct_places.txt").read_text(encoding="utf-8")
    driver += f"\nDEFINITIONS = {DEFINITIONS!r}\nif __name__ == '__main__':\n    report({places}, CASES, COROUTINES)\n"
    (folder / "definitions.py").write_text(DEFINITIONS, encoding="utf-8")
    programs = {
        "script": DEFINITIONS + driver,
        "module": f"from definitions import CASES, COROUTINES, answers_of, awaited_answers_of\n{driver}",
        "cell": "from IPython import InteractiveShell\nif __name__ == '__main__':\n"
        f"    for cell in {[DEFINITIONS, driver]}:\n"
        "        InteractiveShell.instance().run_cell(cell).raise_error()\n",
    }
    run_python(folder, programs[origin])
    return json.loads((folder / "found.json").read_text(encoding="utf-8"))


SIMULATED = ["protocol", "model checker", "service and app", "hosts"]
SEPARATE = ["real protocol", "real service and app", "sweep"]


@pytest.mark.parametrize(
    ("origin", "places"),
    [
        pytest.param("script", ["protocol", "submission"], id="quick"),
        pytest.param("script", ["checked submission"], id="submission", marks=pytest.mark.slow),
        *(
            # An invariant runs in the program and changes its state, so it comes last.
            pytest.param(origin, [*SIMULATED, *SEPARATE, "invariant"], id=origin, marks=pytest.mark.slow)
            for origin in ("script", "module", "cell")
        ),
    ],
)
def test_a_construct_means_what_it_means_in_plain_python(tmp_path, plain, origin, places):
    assert len(plain) == len(set(NAMES.values())) >= 150
    differences = []
    for place, found in answers_in(tmp_path, origin, places).items():
        assert len(found) >= 150
        for case, answers in found.items():
            remedy = REFUSED.get((place, NAMES[case]))
            if answers != [plain[case]] and not (remedy and len(answers) == 1 and remedy in answers[0]):
                differences.append(f"{place}, {NAMES[case]}: {answers} instead of {plain[case]}")
    assert not differences, "\n".join(differences)
