"""CI runs every documented command, and the lists of tests that these commands read are current."""

import re
import tomllib
from collections import Counter
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from tests.project.first_pull_request import commands_of
from tests.project.plain_installation import all_commands
from tests.selection import record

ROOT = Path(__file__).parents[2]
QUICK_FUNCTIONS_MIN = 5


def read(name):
    return (ROOT / name).read_text(encoding="utf-8")


def commands_in(text):
    """Return the make targets and the tasks of run.py that a text names, such as ``make test`` and ``run.py demo``."""
    targets = set(re.search(r"^\.PHONY:((?:.*\\\n)*.*)", read("Makefile"), re.M)[1].split())
    calls = re.findall(r"\bmake((?: +[\w=./-]+)+)", text)
    made = {f"make {word}" for call in calls for word in call.split() if word in targets}
    return made | set(re.findall(r"\brun\.py \w+", text))


NOT_RUN = {"make record", "make mutation", "make test-all", "make slow"}
"""The commands that CI leaves out: two rewrite files for hours, and the tests of the others are in the rotation."""

DOCUMENTED = {
    "README": " ; ".join(re.findall(r"`([^`\n]+)`", read("README.md"))),
    "help": " ; ".join(re.findall(r"@echo '(make [\w-]+)  ", read("Makefile"))),
    "workflow": " ; ".join(re.findall(r"- run: (.*)", read(".github/workflows/tests.yml"))),
}


@pytest.mark.parametrize("source", DOCUMENTED)
def test_ci_runs_every_documented_command(source):
    scripts = re.sub(r"#.*", "", read(".ci/run") + read(".ci/commands"))
    scripts = re.sub(r".*(make -n|--help).*", "", scripts)
    documented = commands_in(DOCUMENTED[source])
    assert len(documented) >= (2 if source == "workflow" else 4)
    assert len(documented) == len(set(re.findall(r"(?:make|run\.py) [\w-]+", DOCUMENTED[source]))), "an unknown target"
    run = commands_in(scripts) | {"make tab"}  # a prerequisite of `make try-tab`
    assert documented - run == documented & NOT_RUN
    assert ".ci/commands" in scripts


def test_the_workflow_calls_every_stage():
    stages = set(re.findall(r"^stage_(\w+)\(", read(".ci/run"), re.M))
    assert set(re.search(r"STAGES=\((.*)\)", read(".ci/run"))[1].split()) == stages
    workflow = read(".github/workflows/tests.yml")
    jobs = re.findall(r"^ +- (?!\w+:)(\w+)(.*)", workflow, re.M)
    assert {"system", "setup", "changes", *(stage for stage, _ in jobs)} == stages
    shards = [options for stage, options in jobs if stage == "tests"]
    assert shards == [f" --shard {number}/{len(shards)}" for number in range(1, len(shards) + 1)]
    assert ".ci/run --all system ${{ matrix.job }}" in workflow


def test_the_stage_for_contributors_takes_their_steps_in_order():
    starts = [" ".join(command.split()[:2]) for command in commands_of(read("CONTRIBUTING.md"))]
    expected = ["make test", "source .venv/bin/activate", "git switch", "make check", "make lint", "git commit"]
    assert [start for start in dict.fromkeys(starts) if start in expected] == expected


def test_the_lock_file_satisfies_every_dependency():
    """``make lock`` updates it."""
    lock = read(".ci/requirements.lock")
    assert "://" not in lock
    versions = dict(re.findall(r"^([\w.-]+)==(\S+)", lock, re.M))
    project = tomllib.loads(read("pyproject.toml"))["project"]
    for group in (project["dependencies"], *project["optional-dependencies"].values()):
        for requirement in map(Requirement, group):
            if requirement.name != "gostore":
                assert versions[canonicalize_name(requirement.name)] in requirement.specifier


@pytest.mark.parametrize("name", ["tests/quick_tests.txt", "tests/platforms/portable_tests.txt", ".ci/pythons"])
def test_every_listed_test_exists(name):
    entries = re.findall(r"\b((?:tests|notebooks|labs)/[\w/.]+)(?:::(\w+))?", read(name))
    assert len(entries) > 3
    for path, function in entries:
        assert (ROOT / path).exists(), path
        assert not function or f"def {function}(" in read(path), function


def package_of(function):
    found = re.match(r"gostore/(services/\w+|sim/hosts|\w+)/", function)
    return found and found[1]


def test_the_quick_tests_execute_every_package():
    """The record says what they execute. After adding a test to the list, record it: ``make record TESTS=...``."""
    known = record.Record.read(ROOT / record.FILE)
    quick = [test for test in known.tests if test.startswith(tuple(read("tests/quick_tests.txt").split()))]
    executed = Counter(map(package_of, set().union(*map(known.functions_of, quick))))
    recorded = Counter(map(package_of, known.functions))
    assert {"algorithms", "sim/hosts"} <= recorded.keys()
    assert [package for package in recorded if executed[package] < min(QUICK_FUNCTIONS_MIN, recorded[package])] == []


def test_ci_tries_every_command_in_an_installation_without_extras():
    names = re.findall(r"^## `gostore (.+)`$", read("docs/reference/command-line.md"), re.M)
    assert len(names) > 40
    tried = [f"{command} " for command in all_commands()]
    assert [name for name in names if not any(command.startswith(f"{name} ") for command in tried)] == []
    assert "-m tests.project.plain_installation" in read(".ci/commands")
