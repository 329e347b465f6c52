"""A difference between two outputs is excused only where the new one shows a part that a real cluster has declared."""

import json
import pprint
import subprocess
import sys
from datetime import UTC, datetime
from types import SimpleNamespace

import pandas as pd
import pytest

import gostore as gs
from gostore.common.varying import NOTES, NOTHING, VERSION, Varying
from gostore.viz.real_outputs import comparable_outputs

REAL, SIMULATED = SimpleNamespace(is_real=True), SimpleNamespace()
STATUS = Varying("epoch counters members.*.last", orders="voters", values="members.*.port")


@pytest.fixture(autouse=True)
def _notes(monkeypatch):
    monkeypatch.setitem(sys._xoptions, "gostore_notes", value=True)
    yield
    NOTES.__init__()


def passes(saved, new):
    expected, actual = comparable_outputs(str(saved), str(new))
    return expected == actual


def status(run, **changes):
    return {
        "name": "n1",
        "state": "online",
        "epoch": 3 * run,
        "voters": ["n1", "n2"][:: -1 if run == 1 else 1],
        "counters": {"sent": 9 * run, "received": 8 * run},
        "members": {"n1": {"last": run, "port": 9_000 * run}},
        "own": {"epoch": 1, "last": 2, "port": 80},
    } | changes


@pytest.mark.parametrize(
    "show",
    [
        repr,
        json.dumps,
        pprint.pformat,
        lambda report: f"it's {report}, or {[report]}",
        lambda report: {"object": range(3), "report": report},
        lambda report: ({"both": (report, 1)},),
        lambda report: {key: value for key, value in report.items() if key != "own"},
    ],
)
def test_a_report_is_excused_however_it_is_shown_but_only_in_its_declared_fields(show):
    assert not passes(show(status(1)), show(status(2)))
    NOTES.add_result(REAL, status(2), STATUS)
    assert passes(show(status(1)), show(status(2)))
    assert not passes(show(status(1, state="offline")), show(status(2)))
    assert not passes(show(status(1, voters=["n1", "n2", "n2"])), show(status(2)))
    assert not passes(show(status(1)), show(status(2, epoch=7)))


def test_the_users_values_are_compared_although_they_resemble_a_report():
    NOTES.add_result(REAL, report := status(2), STATUS)
    assert not passes(status(1, own={"epoch": 5, "last": 2, "port": 80}), report)
    assert not passes(status(1, note="a  b"), status(2, note="a b"))
    assert not passes(*({"name": "n1", "state": "online", "epoch": epoch} for epoch in (5, 6)))
    assert passes(status(1)["counters"], report["counters"])
    report["epoch"] = 7
    assert not passes(status(1), report)


def test_an_unusual_value_identifies_a_short_excerpt():
    report = {"started_ms": 1_800_000_000_002, "rest": None, "time_s": 0.2, "name": "a", "nodes": 3}
    NOTES.add_result(REAL, report, Varying("time_s", values="started_ms rest"))
    saved = {"started_ms": 1_800_000_000_001, "time_s": 0.1}
    new = {"started_ms": 1_800_000_000_002, "time_s": 0.2}
    assert passes(saved, new)
    assert not passes(saved | {"nodes": 5}, new | {"nodes": 3})
    assert not passes(saved, new | {"time_s": 0.3})
    assert not passes({"rest": None, "time_s": 0.1}, {"rest": None, "time_s": 0.2})


@pytest.mark.parametrize(("runner", "varying"), [(SIMULATED, STATUS), (REAL, NOTHING)])
def test_a_simulated_or_stored_value_is_compared_although_it_equals_a_report(runner, varying):
    NOTES.add_result(REAL, status(2), STATUS)
    NOTES.add_result(runner, status(2), varying)
    assert not passes(status(2, epoch=5), status(2))


@pytest.mark.parametrize(("text", "number"), [("127.0.0.1", "0.1"), ("10.0.12.125", "12.125"), ("1-root", "1")])
def test_a_constant_host_or_etag_excuses_no_number(text, number):
    NOTES.add_result(REAL, {"name": text}, Varying(values="name"))
    assert not passes("lost: 0.5", f"lost: {number}")


def test_an_unusual_value_is_excused_anywhere_and_a_usual_one_only_between_its_words():
    for value in ("http://127.0.0.1:40123", 1.23456789012, 0.0, 0.5, None):
        NOTES.add_value(value)
    NOTES.add_value(7, "<Journal: ")
    assert passes("port 9999.", "port 40123.")
    assert passes(*(pd.DataFrame({"port": [port], "s": [s]}) for port, s in [(999, 0.1234567), (40123, 1.23456789012)]))
    assert passes("0.10000000", "1.23456789")
    assert passes("<Journal: 12 events>", "<Journal: 7 events>")
    for new in ("7", "0.0", "0.500000", "1.23", "1.23456788", "40124"):
        assert not passes("12", new)
    assert not passes("40123", "12")


@pytest.mark.parametrize("show", [repr, str, datetime.isoformat])
@pytest.mark.parametrize("noted_ms", [1_800_000_000_000, 1_800_000_001_007])
def test_a_files_time_is_recognized_as_a_date(show, noted_ms):
    NOTES.add_value(noted_ms)
    saved, new, other = (show(datetime.fromtimestamp(ms / 1000, UTC)) for ms in (1001, noted_ms, noted_ms + 1))
    assert passes(saved, new)
    assert not passes(saved, other)


def test_a_version_is_excused_only_as_the_whole_result_of_the_cells_last_call():
    NOTES.add_result(REAL, ("a", 9), VERSION)
    assert passes(("a", 12), ("a", 9))
    assert not passes(("b", 12), ("a", 9))
    assert not passes(("a", 0), ("a", 9))
    NOTES.add_result(REAL, ("a", 9), NOTHING)
    assert not passes(("a", 12), ("a", 9))


def test_a_number_of_the_users_is_compared_even_if_it_equals_the_version():
    script = (
        "import sys, types, IPython\n"
        "from gostore.common.varying import NOTES, VERSION\n"
        "def write(): NOTES.add_result(types.SimpleNamespace(is_real=True), 3, VERSION); return 3\n"
        "async def awaited(): return write()\n"
        "shell = IPython.InteractiveShell.instance(user_ns={'write': write, 'awaited': awaited, 'count': 3})\n"
        "for cell in sys.argv[1:]:\n"
        "    shell.run_cell(cell).raise_error()\n"
        "    print(bool(NOTES.version), file=sys.stderr)"
    )
    cells = {
        "write()": True, "%pwd\nprint(await awaited())": True, "version = write()\nversion": True,
        "write()\ncount": False, "version = await awaited()\nprint(len('abc'))": False,
    }  # fmt: skip
    command = [sys.executable, "-X", "gostore_notes", "-c", script, *cells]
    assert subprocess.run(command, text=True, capture_output=True, check=True).stderr.split() == [
        *map(str, cells.values())
    ]


def test_the_users_line_after_a_followed_write_is_compared():
    def write(ms, majority=2):
        return f"The write\n 1. {ms} ms  n{ms} appends.\n 2. {ms} ms  {majority} of 3 is a majority."

    NOTES.passages.append(("write", write(5)))
    own = "\n 3. 10 s  alice has {}\n"
    assert passes(write(4) + own.format(70), write(5) + own.format(70))
    assert not passes(write(4) + own.format(70), write(5) + own.format(20))
    assert not passes(write(4, majority=3), write(5))
    assert not passes(write(4), write(6))


def test_a_simulation_declares_nothing():
    with gs.simulate(1, seed=1, db={"shards": 1}) as cluster:
        cluster.fs.write_sync("/a", "a")
        shown = [cluster.snapshot_sync(), cluster.totals_sync(), cluster.time_s, repr(cluster.events)]
    assert not any([NOTES.values, NOTES.readings, NOTES.dictionaries, NOTES.passages]), shown
