"""A proof grades as a student is graded, and can be narrowed to one check or one planted bug."""

import json

import pytest
from click.testing import CliRunner

from gostore.cli import main
from gostore.lab import load_lab, prove

CHECKS = """
from gostore.lab import check

SAID = []

@check(points=1, hint="a number")
def says_a_number(cls, rng):
    SAID.append(cls().say())
    assert isinstance(SAID[-1], int)

@check(points=1, hint="five")
def says_five(cls, rng):
    assert SAID or cls().say() == 5  # The earlier check disarms this one.
"""

WRONG = """
from gostore.lab import Mistake

MISTAKES = [
    Mistake("a word", "says_a_number", "a number", ("5", "'five'")),
    Mistake("four", "says_five", "five", ("5", "4")),
]
"""


@pytest.fixture
def lab(five):
    solution = "class Five:\n    def say(self):\n        return 5\n"
    (five.folder / "hidden.py").unlink()
    for name, text in {"checks": CHECKS, "wrong": WRONG, "reference": solution, "second": solution}.items():
        (five.folder / f"{name}.py").write_text(text)
    return load_lab(five.folder.parent, "20")


def test_a_bug_that_only_its_check_alone_would_catch_is_missed(lab):
    assert [mistake.caught for mistake in prove(lab, seeds=1).mistakes] == [True, False]


@pytest.mark.parametrize(
    ("options", "solutions", "mistakes"),
    [
        (["--mistake", "a word"], [], ["a word"]),
        (["--check", "says_five"], ["reference", "second"], ["four"]),  # No check remembers the earlier classes.
        (["--check", "says_five", "--mistake", "four"], [], ["four"]),
    ],
)
def test_an_author_proves_one_check_or_one_bug(lab, options, solutions, mistakes):
    arguments = ["lab", "prove", "20", "--labs", str(lab.folder.parent), "--seeds", "1", "--json", *options]
    result = CliRunner().invoke(main, arguments)
    figures = json.loads(result.stdout.splitlines()[-1])
    assert (list(figures["checks"]), [one["name"] for one in figures["mistakes"]]) == (solutions, mistakes)
    assert result.exit_code == 0


@pytest.mark.parametrize(("option", "choice"), [("--check", "says_five"), ("--mistake", "'a word'")])
def test_an_unknown_name_is_refused_with_the_known_ones(lab, option, choice):
    result = CliRunner().invoke(main, ["lab", "prove", "20", "--labs", str(lab.folder.parent), option, "other"])
    assert (result.exit_code, choice in result.output) == (2, True)
