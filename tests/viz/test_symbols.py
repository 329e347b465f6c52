"""The page and the still take their symbols, words and headlines from the same definitions."""

import re
from contextlib import closing
from xml.etree import ElementTree

import pytest

import gostore as gs
from gostore.viz.assets import HOME, script
from gostore.viz.cluster.headline_rule import headline_of
from gostore.viz.cluster.networkx_graph import ClusterGraph
from gostore.viz.cluster.view_model import cluster_picture
from gostore.viz.live.event_downsampling import GAUGES
from gostore.viz.periodic import PeriodicThread
from gostore.viz.status.state import LOOKS
from gostore.viz.status.terms import FACT_TERMS, TERMS
from gostore.viz.stills.message_svg import draw_pulses
from gostore.viz.svg_text import wrap_text
from gostore.viz.symbols import LEGEND
from tests.viz import feed


def test_every_word_that_can_be_clicked_has_an_explanation():
    topics = cluster_picture(ClusterGraph(feed.snapshot(3)))["topics"].values()
    of_the_page = re.findall(r'(?:learn\(.*\), |why\.ask\()"(\w+)"', script())
    assert {"events", "master"} <= set(of_the_page)
    assert {*LOOKS, *LEGEND, *GAUGES, *FACT_TERMS.values(), *topics, *of_the_page} - TERMS.keys() == set()


def test_no_script_names_a_colour():
    for script_file in HOME.parent.rglob("*.js"):
        assert re.findall(r'"#[0-9a-f]{6}"', script_file.read_text(encoding="utf-8")) == [], script_file.name


def drawn_pulse(kind, service):
    (element,) = draw_pulses([["a", "b", kind, 1, 0.0, service]], {"a": (0, 0, 5), "b": (100, 0, 5)})
    return ElementTree.fromstring(element).attrib


def test_a_still_draws_messages_as_the_manual_says():
    """The shape tells the service. A request is hollow, data is solid, and a heartbeat is grey."""
    assert len({drawn_pulse("call", service)["d"] for service in ("fs", "db", "cls", "other")}) == 4
    fills = {kind: drawn_pulse(kind, "db")["fill"] for kind in ("call", "copy", "gossip")}
    assert fills == {"call": "#ffffff", "copy": "#1f2933", "gossip": "#9aa5b1"}
    assert drawn_pulse("chunk", "fs")["fill"] == fills["copy"]


def test_a_page_gets_the_headline_that_a_still_has_for_each_step_of_a_replay(monkeypatch):
    monkeypatch.setattr(PeriodicThread, "start", lambda _: None)
    with gs.simulate(3, seed=1, db={"shards": 1}) as cluster, closing(cluster.view()) as view:
        cluster.db.create_container_sync("bank")
        cluster.db.set_sync("bank", "bob", 1)
        view.follow_transaction("bob")
        assert view.walkthrough["stories"][-1]["head"] == "The transaction has committed."
        cluster.faults.kill_sync("n3")
        view.step(0.1)
        stories = view.walkthrough["stories"]
        assert stories[-1]["head"] == "Replay of an earlier moment: The transaction has committed."
        stills = [headline_of(view.picture, view.walkthrough | {"hop": hop}) for hop in range(len(stories))]
        assert [(story["head"], story["more"]) for story in stories] == stills


@pytest.mark.parametrize("view", [gs.ClusterView, gs.GraphView])
def test_a_view_has_at_most_three_ancestors_of_ours(view):
    assert sum(base.__module__.startswith("gostore.") for base in view.__mro__[1:]) <= 3


def test_no_line_begins_with_a_percent_sign():
    text = "With the default number of copies, 69.2 % of the keys have lost a copy."
    for width_px in range(180, 300):
        lines = wrap_text(text, width_px)
        assert " ".join(lines) == text
        assert not any(line.startswith("%") for line in lines)
