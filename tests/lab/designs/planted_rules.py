"""Grades every class of ``broken_rules.py``: ``python -m tests.lab.designs.planted_rules [LAB ...]``."""

import sys
from pathlib import Path

from gostore.lab import load_lab
from gostore.lab.known_bugs import Mistake
from gostore.lab.mutants import CheckRanking, Mutant, caught_by
from tests.lab.designs.broken_rules import RULES

LABS = Path(__file__).parents[3] / "labs"


def planted(lab, rule, solution):
    """Return a solution of the lab in which one rule is broken."""
    texts = RULES[lab.number][rule][solution]
    mistake = Mistake(rule, "", "", *zip(texts[::2], texts[1::2], strict=True))
    return Mutant(f"{rule} ({solution})", mistake.applied_to((lab.folder / f"{solution}.py").read_text("utf-8")))


def all_planted(lab):
    return [planted(lab, rule, solution) for rule, solutions in RULES[lab.number].items() for solution in solutions]


def main():
    for number in sys.argv[1:] or RULES:
        lab = load_lab(LABS, number)
        ranking = CheckRanking()
        mutants = all_planted(lab)
        missed = [mutant.name for mutant in mutants if not caught_by(lab, mutant, lab.checks, ranking)]
        print(f"lab {number}: {len(mutants) - len(missed)} of {len(mutants)} caught; missed: {missed}", flush=True)


if __name__ == "__main__":
    main()
