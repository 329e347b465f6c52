"""Grades the same submissions again and again, beside a process that never rests, and compares everything.

python tests/lab/same_marks.py [ROUNDS]
"""

from __future__ import annotations

import subprocess
import sys

from gostore.lab import labs_folder, load_lab
from gostore.lab.grading.grader import grade
from gostore.lab.proof import mistakes_of
from gostore.lab.results import Grade

SEEDS = 2


def main(rounds: int) -> int:
    lab = load_lab(labs_folder(), "07")
    solution = lab.reference.read_text(encoding="utf-8")
    sources = {"reference": solution}
    sources |= {mistake.name: mistake.applied_to(solution) for mistake in mistakes_of(lab)[:1]}
    different = 0
    busy = subprocess.Popen([sys.executable, "-c", "while True: pass"])
    try:
        for name, source in sources.items():
            first: Grade = grade(lab, source, seeds=SEEDS)
            same = 1 + sum(grade(lab, source, seeds=SEEDS) == first for _ in range(rounds - 1))
            different += rounds - same
            print(
                f"{name}: {first.points} of {first.points_max} points; the same {same} times out of {rounds}",
                flush=True,
            )
    finally:
        busy.kill()
        busy.wait()
    return int(different > 0)


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1]) if len(sys.argv) > 1 else 100))
