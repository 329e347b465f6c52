"""Grades every class of ``broken_rules.py``: ``python -m tests.lab.designs.planted_rules [LAB ...]``.

The command also renews ``catching_checks.json``, which names the check that is tried first for each class. That file
only saves time: a class that passes its check is graded with the others.
"""

import json
import sys
from pathlib import Path

from gostore.lab import load_lab
from gostore.lab.known_bugs import Mistake
from gostore.lab.mutants import NOT_RUN, Mutant, caught_by
from tests.lab.designs.broken_rules import RULES

LABS = Path(__file__).parents[3] / "labs"
CATCHING_CHECKS = Path(__file__).with_name("catching_checks.json")


def planted(lab, rule, solution):
    """Return a solution of the lab in which one rule is broken."""
    texts = RULES[lab.number][rule][solution]
    mistake = Mistake(rule, "", "", *zip(texts[::2], texts[1::2], strict=True))
    return Mutant(f"{rule} ({solution})", mistake.applied_to((lab.folder / f"{solution}.py").read_text("utf-8")))


def all_planted(lab):
    return [planted(lab, rule, solution) for rule, solutions in RULES[lab.number].items() for solution in solutions]


def failing_check(lab, mutant):
    """Return the name of a check that the class fails, or an empty string."""
    expected = json.loads(CATCHING_CHECKS.read_bytes()).get(lab.number, {}).get(mutant.name)
    checks = sorted(lab.checks, key=lambda check: (check.shown_name != expected, not check.once))
    name = caught_by(lab, mutant, checks)
    assert name != NOT_RUN, f"{mutant.name} cannot be loaded"
    return name and lab.check(name).shown_name


def main():
    for number in sys.argv[1:] or RULES:
        lab = load_lab(LABS, number)
        checks = {mutant.name: failing_check(lab, mutant) for mutant in all_planted(lab)}
        missed = [name for name, check in checks.items() if not check]
        print(f"lab {number}: {len(checks) - len(missed)} of {len(checks)} caught; missed: {missed}", flush=True)
        stored = json.loads(CATCHING_CHECKS.read_bytes()) | {number: checks}
        CATCHING_CHECKS.write_text(json.dumps(stored, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
