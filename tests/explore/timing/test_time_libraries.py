"""Readings of ``time`` and ``datetime`` are symbolic, wherever durations are kept and whatever their unit is."""

import importlib
import time

import pytest

import gostore as gs

SOURCE = """
import time
from datetime import datetime, timedelta
from types import SimpleNamespace

import {name}_settings as settings

TTL = timedelta(minutes=7)
CONFIG = SimpleNamespace(ttl=7.0)
SEVEN = 7

class Cache:
    stored, is_in_window = None, False

    def on_request(self, request):
        now, ttl = {now}, {ttl}
        if self.stored is None:
            self.stored = now
        self.is_in_window = ttl < now - self.stored < ttl + ttl
        return True
"""


@pytest.mark.parametrize(
    ("now", "ttl"),
    [
        ("time.time()", "settings.TTL_S"),
        ("time.time()", "settings.ttl_s()"),
        ("time.time()", "CONFIG.ttl"),
        ("time.time()", "SEVEN * 3600"),
        ("time.time()", "90 * 86_400"),
        ("time.time() * 1000", "70_000"),
        ("time.time_ns()", "7 * 10**9"),
        ("datetime.now()", "TTL"),
        ("datetime.now()", "timedelta(hours=1, minutes=30)"),
        ("datetime.now()", "timedelta(minutes=SEVEN)"),
    ],
)
def test_a_window_after_the_expiry_is_reached(tmp_path, monkeypatch, now, ttl):
    name = f"cache_{tmp_path.name}"
    (tmp_path / f"{name}_settings.py").write_text("TTL_S = 7\ndef ttl_s():\n    return TTL_S\n")
    (tmp_path / f"{name}.py").write_text(SOURCE.format(name=name, now=now, ttl=ttl))
    monkeypatch.syspath_prepend(tmp_path)
    cache, ask = importlib.import_module(name).Cache, {"n1": ["put", "get"]}
    result = gs.explore(cache, 1, ask=ask, sometimes=lambda nodes: nodes["n1"].is_in_window, clock_drift=0)
    assert result.outcome == "holds"
    assert "simulations" not in result.checked.seen


CALENDAR = """
import datetime, time

class Limiter:
    second = first = None
    has_changed = False

    def on_request(self, request):
        print(time.strftime("%H:%M"))
        self.second = {reading}
        self.first = self.second if self.first is None else self.first
        self.has_changed = self.first != self.second
        return True
"""


@pytest.mark.parametrize(
    ("reading", "outcome"),
    [
        ("time.gmtime().tm_min", "violated"),
        ("time.gmtime().tm_min == 7", "violated"),
        ("time.localtime()[4]", "violated"),
        ("time.strftime('%M')", "violated"),
        ("datetime.datetime.now().hour == 3", "violated"),
        ("datetime.date.today().year", "violated"),
        ("time.strftime('%H:%M') == '03:17'", "inconclusive"),
        ("time.time() < 0", "holds"),
    ],
)
def test_a_class_that_reads_the_calendar_never_holds(tmp_path, monkeypatch, reading, outcome):
    (tmp_path / f"limiter_{tmp_path.name}.py").write_text(CALENDAR.format(reading=reading))
    monkeypatch.syspath_prepend(tmp_path)
    limiter, ask = importlib.import_module(f"limiter_{tmp_path.name}").Limiter, {"n1": ["get", "get"]}
    result = gs.explore(limiter, 1, ask=ask, always=lambda nodes: not nodes["n1"].has_changed, clock_drift=0)
    assert result.outcome == outcome


class Timestamps:
    is_from_the_future = False

    def on_request(self, request):
        self.me.send("n2", time.time())
        return True

    def on_message(self, sender, sent_at):
        self.is_from_the_future = sent_at > time.time()


@pytest.mark.parametrize(("drift", "outcome"), [(0, "holds"), (0.1, "violated")])
def test_clocks_drift_apart_in_a_class_without_numbers(drift, outcome):
    def is_causal(nodes):
        return not nodes["n2"].is_from_the_future

    assert gs.explore(Timestamps, 2, ask={"n1": ["send"]}, always=is_causal, clock_drift=drift).outcome == outcome
