"""What each kind of view sends to its page, as transcripts in ``transcripts/``. ``--rewrite`` writes them.

The store's snapshots are made up, so that no transcript depends on the store's timing.
"""

from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import networkx as nx
import pytest

import gostore as gs
from gostore.viz.periodic import PeriodicThread
from tests.support.view_gallery import Echo


class Page:
    """Notes all that a view sends."""

    def __init__(self, view):
        self.view = view
        self.lines = []
        view.send = self._note_message
        view.observe(lambda _: self._note_picture(), "picture")
        self._note_picture()

    def _note_message(self, message):
        texts = [line["text"] for line in message.get("lines", ())]
        self.lines.append(" ".join([f"  {message['type']}", message.get("error", ""), *texts]).rstrip())

    def _note_picture(self):
        picture = self.view.picture
        nodes = " ".join(f"{node['id']}:{node['look']}" for node in picture["nodes"])
        self.lines.append(f"  picture at {picture['time_s']:g} s, {picture['status']} [{nodes}] {picture.get('can')}")
        texts = [picture["caption"], *picture["story"].values(), *picture.get("pane_answers", ())]
        self.lines += [f"    {text}" for text in texts if text]

    def click(self, **message):
        self.lines.append(f"> {message}")
        self.view._handle_custom_msg(message, [])

    def call(self, method, *arguments):
        self.lines.append(f"> {method}{arguments}")
        try:
            result = getattr(self.view, method)(*arguments)
        except gs.GoStoreError as error:
            result = type(error).__name__
        self.lines += [] if result is None else [f"  {result!r}"]


def store(feed):
    snapshots = [feed.snapshot(4)]
    source = SimpleNamespace(
        journal=SimpleNamespace(subscribe=lambda _: lambda: None, recent=lambda *_, **__: []),
        snapshot_sync=lambda: dict(snapshots[-1]),
        locate_sync=lambda _: {"token": "8000000000000000", "owners": ["n2", "n3"]},
    )
    with closing(gs.ClusterView(source)) as view:
        page = Page(view)
        page.click(type="locate", text="user:7")
        snapshots.append(feed.snapshot(4, gone=("n4",), time_s=140.0) | feed.lacking(3))
        page.call("still")
        page.call("follow", "n4")
        page.call("caption", "One node is missing")
        page.call("step")
        page.call("back")
        snapshots.append(feed.snapshot(4, running=False, time_s=150.0))
        page.call("still")
    return page


def protocol(_):
    with gs.simulate(Echo, nx.path_graph(3), seed=1, latency=1) as cluster, closing(cluster.view()) as view:
        page = Page(view)
        page.click(type="clock", do="event")
        page.call("step", 1.5)
        page.call("back", 1)
        page.click(type="act", what="kill", node="n3")
        page.click(type="original")
        page.call("follow", "x")
        page.call("still")
        page.lines += view.film().headlines
    return page


def panes(_, wrap=lambda graph: graph):
    with gs.simulate(Echo, nx.path_graph(3), seed=1, latency=1) as cluster:
        view = cluster.view(wrap(lambda cluster: cluster.graph()))
        page = Page(view)
        page.call("step", 0.5)
        page.click(type="choose", nodes=["n2"], id=1)
        page.click(type="act", what="cut", nodes=["n2"])
        page.click(type="act", what="heal", nodes=[])
        page.call("follow_write")
        page.call("still")
        page.call("close")
    return page


def board(feed):
    return panes(feed, lambda graph: [graph])


@pytest.mark.parametrize("script", [store, protocol, panes, board])
def test_a_view_sends_what_its_transcript_has(script, feed, monkeypatch, request):
    monkeypatch.setattr(PeriodicThread, "start", lambda _: None)
    text = "\n".join([*script(feed).lines, ""])
    file = Path(__file__).with_name("transcripts") / f"{script.__name__}.txt"
    if request.config.getoption("--rewrite"):
        file.write_text(text, encoding="utf-8")
    assert text == file.read_text(encoding="utf-8"), "--rewrite if that is right"
