"""Plans a run of ``.ci/run``: its time limit, its turn in the rotation, and the stages that are due.

    python -m tests.selection.stages [BASE]

The output is a list of assignments for the shell. The changes count from BASE, or else from the record's oldest commit.
A *job* is a stage with a scope: ``sample``, ``full``, or the name of a lab.
"""

import math
import re
import shlex
import sys
from pathlib import Path
from typing import NamedTuple

from tests.selection import record, source
from tests.selection.changes import History

ROTATION_COMMITS = 126
"""So many consecutive commits reach every test. A turn then takes under two CPU minutes."""

SHORT_MINUTES = 15
LONG_MINUTES = 45
SMALL_CHANGE_FILES_MAX = 12
SMALL_CHANGE = r"gostore/algorithms/|tests/algorithms/|docs/(gallery|images)/|labs/\d|.*\.(md|ipynb)$"
"""The files of a change to one entry, lab or page, which gets the short time limit."""

_DEPENDENCIES = r"pyproject\.toml|\.ci/requirements\.lock"
STAGE_FILES = {
    "website": rf"docs/|[A-Z]+\.md|tests/browser/on_the_website|{_DEPENDENCIES}",
    "commands": rf"Makefile|run\.py|\.ci/(run|commands)|tests/project/plain_installation|{_DEPENDENCIES}",
    "pythons": rf"\.ci/pythons|environment\.yml|gostore/usercode/|tests/selection/(probe|recorder)|{_DEPENDENCIES}",
    "platforms": rf"\.ci/(wine|piped)|tests/platforms/|gostore/system/|gostore/launch/spawn|{_DEPENDENCIES}",
    "tab": r"docs/tab/|tests/browser/in_a_tab|gostore/system/browser",
    "labs": r"gostore/lab/proof",
    "contributor": rf"CONTRIBUTING\.md|\.pre-commit|run\.py|tests/project/first_pull_request|{_DEPENDENCIES}",
}
"""The stages of the rotation, in the order in which they run, and the start of the paths that make each one due."""

ONE_SCOPE = {"website", "contributor"}
"""The stages whose sample is already everything."""


class Plan(NamedTuple):
    minutes: int
    turn: int
    stage_turn: int
    """The turn for a stage's own sample. It advances each time the rotation has visited all stages."""
    jobs: list
    note: str


def plan_for(paths, turn, labs):
    """Return the time limit and the jobs for the changed ``paths``, given the names of all labs.

    Every due stage runs its sample before any runs in full, so that a long stage cannot take the time of the others.
    """
    changed_labs = [lab for lab in labs if any(path.startswith(f"labs/{lab}/") for path in paths)]
    changed = [stage for stage, files in STAGE_FILES.items() if any(re.match(files, path) for path in paths)]
    in_turn = list(STAGE_FILES)[turn % len(STAGE_FILES)]
    lab_jobs = [f"labs:{lab}" for lab in changed_labs]
    jobs = lab_jobs[:1] + [f"{stage}:sample" for stage in dict.fromkeys([*changed, in_turn])] + lab_jobs[1:]
    jobs += [f"{stage}:full" for stage in changed if stage not in ONE_SCOPE]
    is_small = len(paths) <= SMALL_CHANGE_FILES_MAX and len(changed_labs) <= 1
    is_small = is_small and all(re.match(SMALL_CHANGE, path) for path in paths)
    return SHORT_MINUTES if is_small else LONG_MINUTES, jobs


def find_plan(root, base):
    history = History(root)
    commits = [base] if base else {entry.commit for entry in record.Record.read(root / record.FILE).tests.values()}
    age = max(map(history.age_of, commits), default=math.inf)
    if age < math.inf:
        paths = history.paths_since(age)
        note = f"{len(paths)} files have changed in {age} commits."
    elif base:
        sys.exit(f"This clone has no commit {base!r}. Fetch it, or leave out BASE.")
    else:
        paths = source.git(root, "ls-files", "-z").split("\0")
        note = "This clone lacks a commit of the record, so every file counts as changed."
    turn = len(history.commits)
    if source.git(root, "rev-parse", "--is-shallow-repository").strip() == "true":
        turn = int(history.commits[0][:6], 16)
        note += " A shallow clone cannot count the commits, so the commit's hash chooses the turn."
    labs = sorted(folder.name for folder in root.glob("labs/[0-9]*") if folder.is_dir())
    minutes, jobs = plan_for([path for path in paths if path != record.FILE.as_posix()], turn, labs)
    return Plan(minutes, turn % ROTATION_COMMITS, turn // len(STAGE_FILES), jobs, note)


def main():
    plan = find_plan(Path.cwd(), sys.argv[1] if sys.argv[1:] else None)
    values = plan._asdict() | {
        "jobs": " ".join(plan.jobs),
        "rotation_commits": ROTATION_COMMITS,
        "stage_turns": ROTATION_COMMITS // len(STAGE_FILES),
    }
    for name, value in values.items():
        print(f"plan_{name}={shlex.quote(str(value))}")


if __name__ == "__main__":
    main()
