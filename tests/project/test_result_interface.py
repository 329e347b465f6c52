"""Every engine's result has the members of ``Verdict``, with the same meaning."""

import contextlib
import json
import re
import sys
from pathlib import Path

import pytest

import gostore as gs
from gostore.common.errors import BadRequest
from gostore.common.verdict import CheckCoverage, Verdict
from gostore.experiments.replay import Token
from gostore.experiments.sim_command import verdict_of
from gostore.experiments.simulation import run_seed
from gostore.experiments.soak import SoakPlan
from gostore.lab import grade, load_lab
from gostore.sim.protocol.determinism_check import check_determinism
from tests.project.test_editor_support import Register, undocumented_completions

ROOT = Path(__file__).parents[2]
REQUESTS = {
    "holds": [("n1", "write", 1), ("n1", "read")],
    "violated": [("n1", "write", 1), ("n2", "read")],
    "inconclusive": [],
}
ECHO = """
import json, sys
for line in sys.stdin:
    message = json.loads(line)
    body = {"type": message["body"]["type"] + "_ok", "in_reply_to": message["body"]["msg_id"]}
    body |= {"echo": message["body"]["echo"] + sys.argv[1]} if "echo" in message["body"] else {}
    print(json.dumps({"src": message["dest"], "dest": message["src"], "body": body}), flush=True)
"""


def simulated(outcome):
    with gs.simulate(Register, 2) as cluster:
        for request in REQUESTS[outcome]:
            cluster.ask_sync(*request)
        return cluster, cluster.recording_sync()


def explored(outcome):
    requests = REQUESTS["holds" if outcome == "inconclusive" else outcome]
    limit = {"max_states": 1} if outcome == "inconclusive" else {}
    return gs.explore(Register, 2, ask={"alice": requests * 2}, check="register", **limit)


def workload(outcome):
    program = [sys.executable, "-c", ECHO, "!" if outcome == "violated" else ""]
    return gs.workload("echo", program, nodes=1, seconds=2, rate=0 if outcome == "inconclusive" else 5)


def graded(outcome):
    lab = load_lab(ROOT / "labs", "03_vector_clocks")
    source = (lab.folder / "reference.py").read_text("utf-8")
    checks = grade(lab, source if outcome == "holds" else source.replace("max(", "min("), seeds=1).checks
    return next(check for check in checks if check.outcome == outcome)


def determinism(outcome):
    counts = iter((1, 1) if outcome == "holds" else (1, 2))

    def run(seed):
        if outcome == "inconclusive":
            return None
        with gs.simulate(Register, 1, seed=seed) as cluster:
            return cluster.ask_sync("n1", "write", next(counts))

    return check_determinism(run)


def fault_search(outcome):
    async def requests(cluster):
        for request in () if outcome == "inconclusive" else REQUESTS[outcome]:
            await cluster.ask(*request)

    return gs.search_faults(Register, requests, "register", nodes=2, seeds=1, faults="none")


def store_run():
    return run_seed(1, nodes=1, seconds=0.5, faults="none", db={"shards": 1})


def seeds(outcome):
    run = store_run()
    row = run.to_dict() | {"token": str(Token.of(run, drawn=True)), "schedule": []}
    row["violations" if outcome == "violated" else "unknown"] += ["a planted finding"] * (outcome != "holds")
    return verdict_of([row], SoakPlan(1, 0.5, "none", "raft", 1))


ALL = tuple(REQUESTS)
ENGINES = {
    "check": (lambda outcome: gs.check(simulated(outcome)[0], "register"), ALL, "linearizability"),
    "explore": (explored, ALL, "linearizability"),
    "counterexample": (lambda outcome: gs.replay(explored(outcome).token, Register), ("violated",), "linearizability"),
    "recording": (lambda outcome: gs.replay(simulated(outcome)[1], Register, check="register"), ALL, "linearizability"),
    "simulation": (lambda outcome: gs.replay(str(Token.of(store_run(), drawn=True))), ("holds",), "linearizability"),
    "seeds": (seeds, ALL, ""),
    "workload": (workload, ALL, "echo"),
    "lab": (graded, ("holds", "violated"), ""),
    "determinism": (determinism, ALL, "determinism"),
    "fault search": (fault_search, ALL, ""),
}


@pytest.mark.slow_except(
    "recording-violated", "simulation-holds", "seeds-violated", "determinism-holds", "fault search-holds"
)
@pytest.mark.processes
@pytest.mark.parametrize(
    ("engine", "outcome"), [(engine, outcome) for engine, (_, outcomes, _) in ENGINES.items() for outcome in outcomes]
)
def test_a_result_has_the_common_interface(engine, outcome):
    run, _, term = ENGINES[engine]
    result = run(outcome)
    assert isinstance(result, Verdict)
    assert (result.outcome, bool(result)) == (outcome, outcome == "holds")
    is_clean_sample = (engine, outcome) == ("fault search", "holds")
    assert result.summary.startswith("No violation in 1 run: " if is_clean_sample else f"{outcome.capitalize()}: ")
    assert term in result.summary
    assert "\n" not in result.summary
    if engine in ("explore", "fault search") and outcome != "violated":
        first, assumptions, remedy, *untried = str(result).splitlines()
        assert untried == (["Not tried: retried requests."] if engine == "explore" else [])
        assert first[:30] == result.summary[:30]
        assert assumptions.startswith("Assumptions: ")
        assert remedy.startswith("Remedy: ")
    else:
        assert str(result).startswith(result.summary)
    assert (type(result.violation), bool(result.violation)) == (str, outcome == "violated")
    assert (type(result.reason), bool(result.reason)) == (str, outcome == "inconclusive")
    assert (result.violation or result.reason).partition("\n")[0].rstrip(":.") in result.summary
    assert isinstance(result.checked, CheckCoverage)
    assert json.loads(json.dumps(result.verdict_fields()))["summary"] == result.summary
    assert undocumented_completions(result) == set()
    try:
        assert result.space_time().svg().startswith("<svg")
    except BadRequest:
        assert outcome != "violated" or engine in ("determinism", "lab"), "these two checks have no run to draw"
    else:
        is_empty = (engine, outcome) == ("check", "inconclusive")
        with pytest.warns(RuntimeWarning, match="one frame") if is_empty else contextlib.nullcontext():
            assert result.film().headlines


def test_every_kind_of_result_is_listed_above():
    sources = (file.read_text("utf-8") for file in (ROOT / "gostore").rglob("*.py"))
    names = {name for source in sources for name in re.findall(r"^class (\w+)\(Verdict\b", source, re.M)}
    names -= {"HistoryVerdict", "JournalResult"}  # see tests/check/test_history_verdict.py
    assert names == {
        "CheckResult",
        "DeterminismResult",
        "Exploration",
        "FaultSearchResult",
        "GradedCheck",
        "ReplayResult",
        "Result",
        "SeedsVerdict",
    }
