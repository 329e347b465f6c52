"""Plots and saved pictures are legible under a dark style, and send LaTeX nothing that it would garble."""

import networkx as nx
import numpy as np
import pandas as pd
import pytest
from matplotlib import image, pyplot, rc_context, style
from matplotlib.backends.backend_agg import FigureCanvasAgg
from matplotlib.colors import to_rgb
from matplotlib.figure import Figure
from matplotlib.texmanager import TexManager
from matplotlib.text import Text

import gostore as gs
from gostore.viz.load_timeline import plot_timeline

AWKWARD = "r&d #1, 5 %"
TIMELINE = pd.DataFrame(1.0, range(3), ["throughput", "median_ms", "p99_ms", "conflicts", "failures"])
RESULTS = pd.DataFrame({"team": [AWKWARD, "b"] * 4, "load": [AWKWARD] * 4 + ["b"] * 4, "lost %": range(8)})


@pytest.fixture(scope="module")
def cluster():
    with gs.simulate(3, seed=1, db={"shards": 1}) as cluster:
        cluster.fs.write_sync(f"/{AWKWARD}", bytes(20_000))
        yield cluster


@pytest.fixture(autouse=True)
def _close_figures():
    yield
    pyplot.close("all")


PICTURES = {
    "cluster": lambda cluster, ax=None: cluster.plot(ax=ax),
    "replicas": lambda cluster, ax=None: cluster.plot("replicas", ax=ax),
    "graph": lambda _, ax=None: gs.viz.plot(nx.path_graph([AWKWARD, "b"]), ax),
    "network": lambda _, ax=None: gs.run(gs.algorithms.ChangRoberts, 3).plot(ax),
    "deliveries": lambda _, ax=None: gs.run(gs.algorithms.Raft, 3).plot(ax),
}
CHARTS = {
    "load": lambda _: plot_timeline(TIMELINE, 1, [(1, AWKWARD)], 2),
    "sweep": lambda _: gs.plot(RESULTS, "team", "lost %", by="load", kind="bar"),
}


def luminance(rgb):
    linear = [part / 12.92 if part <= 0.03928 else ((part + 0.055) / 1.055) ** 2.4 for part in rgb]
    return np.dot(linear, [0.2126, 0.7152, 0.0722]) + 0.05


def faint_words(figure, monkeypatch):
    """Return the drawn words whose colour has a contrast below 3:1 with the pixels around them."""
    drawn = {}
    draw = Text.draw

    def note(text, renderer):
        if text.get_visible() and any(map(str.isalpha, text.get_text())):
            drawn[text] = text.get_window_extent(renderer)
        draw(text, renderer)

    with monkeypatch.context() as patch:
        patch.setattr(Text, "draw", note)
        canvas = FigureCanvasAgg(figure)
        canvas.draw()
    pixels = np.asarray(canvas.buffer_rgba())[::-1, :, :3] / 255
    assert drawn
    faint = []
    for text, box in drawn.items():
        area = pixels[max(int(box.y0), 0) : int(box.y1), max(int(box.x0), 0) : int(box.x1)].reshape(-1, 3)
        ratio = luminance(to_rgb(text.get_color())) / luminance(np.median(area, axis=0))
        if 1 / 3 < ratio < 3:
            faint.append(text.get_text())
    return faint


@pytest.mark.slow_except("cluster")
@pytest.mark.parametrize("name", PICTURES | CHARTS)
def test_a_dark_style_makes_no_word_faint(cluster, name, monkeypatch):
    plot = (PICTURES | CHARTS)[name]
    usual = faint_words(plot(cluster).figure, monkeypatch)
    with style.context("dark_background"):
        assert faint_words(plot(cluster).figure, monkeypatch) == usual


@pytest.mark.slow_except("graph")
@pytest.mark.parametrize("name", PICTURES)
def test_a_picture_is_legible_on_the_users_dark_figure(cluster, name, monkeypatch):
    light, dark = (Figure(figsize=(8, 5), facecolor=color) for color in ("white", "black"))
    for figure in (light, dark):
        FigureCanvasAgg(figure)
        PICTURES[name](cluster, figure.add_subplot())
    assert faint_words(dark, monkeypatch) == faint_words(light, monkeypatch)


@pytest.fixture
def sent_to_latex(monkeypatch):
    """Enable ``text.usetex``, and return the texts that a stand-in for LaTeX receives."""
    texts = set()

    def measure(_, text, fontsize, renderer=None):
        texts.add(text)
        return len(text) * fontsize / 2, fontsize, 0

    monkeypatch.setattr(TexManager, "get_text_width_height_descent", measure)
    with rc_context({"text.usetex": True}):
        yield texts


@pytest.mark.slow_except("cluster")
@pytest.mark.parametrize("name", PICTURES)
def test_a_picture_does_not_use_latex(cluster, name, sent_to_latex, tmp_path):
    PICTURES[name](cluster).save(tmp_path / "picture.png")
    assert sent_to_latex == set()


@pytest.mark.parametrize("name", CHARTS)
def test_a_chart_uses_latex_only_for_texts_that_it_can_typeset(cluster, name, sent_to_latex, monkeypatch):
    monkeypatch.setattr(TexManager, "get_grey", lambda *_: np.zeros((1, 1)))
    CHARTS[name](cluster).figure.draw_without_rendering()
    assert sent_to_latex
    assert [text for text in sent_to_latex if set(text) & set("&#%")] == []


def test_a_saved_still_does_not_depend_on_the_settings(cluster, tmp_path):
    view = cluster.view("replicas")
    still = view.still()
    view.close()
    usual = image.imread(still.save(tmp_path / "usual.png"))
    with style.context(["dark_background", {"text.usetex": True, "figure.autolayout": True}]):
        assert np.array_equal(image.imread(still.save(tmp_path / "dark.png")), usual)
