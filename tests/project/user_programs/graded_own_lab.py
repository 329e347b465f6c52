"""An instructor creates a lab, and grades a student's file that has settings and a counter for debugging."""

import csv
import subprocess
import sys
from pathlib import Path


def gostore(*arguments):
    done = subprocess.run([sys.executable, "-m", "gostore", *arguments], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


LAB = """
import gostore as gs
from gostore.lab import check, require

AMOUNTS = [1, 2, 5]
SPECIFICATION = gs.Specification(nodes=1, ask={"n1": [("add", 1), "read"], "n1/2": ["read"]}, check="counter")


@check(points=2, title="The total survives a crash", hint="Is the total saved?")
def total_survives(total, rng):
    with total.simulate(1, rng) as cluster:
        cluster.ask_sync("n1", "add", rng.choice(AMOUNTS))
        cluster.faults.restart_sync("n1")
        cluster.ask_sync("n1", "read")
        require(gs.check(cluster.history, "counter"))


@check(points=1, title="Model checking finds no violation", hint="Is the total saved in time?", once=True)
def model_checking(total, rng):
    total.explore(SPECIFICATION, crashes=1, max_states=10_000)
"""
SUBMISSION = """
SETTINGS = {"initial": 0}
CALLS = []


class Total:
    def __init__(self, me):
        self.me, self.total = me, me.saved or SETTINGS["initial"]

    def on_request(self, request):
        CALLS.append(request.kind)
        if request.kind == "read":
            return self.total
        self.total += request.args[0]
        self.me.save(self.total)
        return True
"""
gostore("lab", "new", "30_total", "Total", "--protocol")
Path("labs/30_total/checks.py").write_text(LAB)
Path("labs/30_total/hidden.py").unlink(missing_ok=True)
Path("submissions").mkdir()
Path("submissions/ada.py").write_text(SUBMISSION)
gostore("lab", "grade", "30_total", "submissions", "--csv", "grades.csv")
[row] = csv.DictReader(Path("grades.csv").read_text(encoding="utf-8-sig").splitlines())
assert float(row["points"]) == 3 and not row["inconclusive"], row
