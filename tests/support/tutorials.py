"""Works through a tutorial as a reader does: runs its cells, answers its quizzes, and applies its solutions.

A *quiz* is a cell that ends in ``gs.predict``. Its ``answer`` is a function of the experiment's result, and the cell's
metadata have, under ``"answer"``, the choice that the tutorial's text takes to be right.

The *solutions* stand in ``<details><summary>Solutions</summary>``. Their fenced blocks are applied in order, after the
notebook's last cell:

``python``
    runs as a new cell.
``diff``
    solves an exercise that says "change this cell". The lines with ``-`` occur in exactly one cell, which runs again
    with the lines with ``+`` in their place. They may be parts of lines.
``text``
    is printed by the block before it. ``...`` stands for any text.
"""

import ast
import asyncio
import json
import re
from pathlib import Path

import nbformat

from docs.pictures.notebooks import execute

ROOT = Path(__file__).parents[2]
NUMBERS = sorted(file.name[:2] for file in ROOT.glob("notebooks/*.ipynb"))
DEFINITIONS = (ast.Import, ast.ImportFrom, ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)


def read_cells(number):
    book = json.loads(next(ROOT.glob(f"notebooks/{number}_*.ipynb")).read_text(encoding="utf-8"))
    return [cell | {"source": "".join(cell["source"])} for cell in book["cells"]]


def cells(number, kind):
    return [cell["source"] for cell in read_cells(number) if cell["cell_type"] == kind]


def solutions(number):
    return "\n".join(text.partition("<summary>Solution")[2] for text in cells(number, "markdown")).strip()


def blocks_of(text):
    """Return the language and the content of each fenced block."""
    return re.findall(r"```(python|diff|text)\n(.*?)```", text, re.DOTALL)


def is_quiz(cell):
    return cell["cell_type"] == "code" and "gs.predict(" in cell["source"]


def definitions(number):
    """Return a notebook's imports, classes, functions and constants, without the experiments that it runs."""
    sources = [re.sub(r"(?m)^%.*", "", cell) for cell in cells(number, "code")]
    statements = [statement for source in sources for statement in ast.parse(source).body]
    return "\n".join(
        ast.unparse(one)
        for one in statements
        if isinstance(one, DEFINITIONS) or re.match(r"[A-Z]+ = ", ast.unparse(one))
    )


async def check_quiz(quiz, expected):
    """Click a choice, and check that the quiz's experiment makes ``expected`` the right one. Runs in the kernel."""
    assert quiz._run is not None, "the quiz has no experiment"
    assert callable(quiz._answer), "the answer is not computed from the experiment"
    quiz.choose(quiz.choices[0])
    if quiz._task is not None:
        await asyncio.wait([quiz._task])
    assert quiz.right >= 0, f"no choice is right after {quiz.result!r}"
    assert quiz.choices[quiz.right] == expected, f"the experiment answers {quiz.choices[quiz.right]!r}"


def changed_cell(sources, diff):
    """Return the one cell that has all the removed lines of a diff, with the added lines in their place."""
    hunks = re.findall(r"(?m)((?:^-.*\n)+)((?:^\+.*\n)*)", diff)
    changes = [[re.sub(r"(?m)^[-+] ?", "", lines).strip() for lines in hunk] for hunk in hunks]
    matching = [source for source in sources if changes and all(source.count(old) == 1 for old, _ in changes)]
    assert len(matching) == 1, f"{len(matching)} cells match this change:\n{diff}"
    (source,) = matching
    for old, new in changes:
        source = source.replace(old, new)
    return source


def work_through(book_cells, solution_text, folder):
    """Run the cells in a kernel, check each quiz, and then apply the solutions and compare what they print."""
    code = [cell for cell in book_cells if cell["cell_type"] == "code"]
    sources = [f"import sys\nsys.path.append({str(ROOT)!r})\nfrom {__name__} import check_quiz"]
    for cell in code:
        sources.append(cell["source"])
        if is_quiz(cell):
            sources.append(f"await check_quiz(Out[{len(sources)}], {cell['metadata'].get('answer')!r})")
    expected = {}
    for language, block in blocks_of(solution_text):
        if language == "text":
            expected[len(sources) - 1] = block
        elif language == "diff":
            sources.append(changed_cell([cell["source"] for cell in code if not is_quiz(cell)], block))
        else:
            sources.append(block)
    book = nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(source) for source in sources])
    executed = execute(book, str(folder)).cells
    printed = {index: _printed(executed[index]) for index in expected}
    wrong = [f"{printed[index]}\nlacks\n{text}" for index, text in expected.items() if not _has(printed[index], text)]
    assert not wrong, "\n".join(wrong)


def _printed(cell):
    return "\n".join(output.get("text") or output.get("data", {}).get("text/plain", "") for output in cell.outputs)


def _has(printed, expected):
    pattern = ".*".join(map(re.escape, " ".join(expected.split()).split("...")))
    return re.search(rf"(?<!\S){pattern}(?!\S)", " ".join(printed.split())) is not None
