"""Draws a cluster or a graph with matplotlib, for papers and reports."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any
from xml.etree import ElementTree

from gostore.system.browser_stubs import refuse_without
from gostore.viz.cluster.networkx_graph import graph_of
from gostore.viz.cluster.svg import MIDDLE, RING_PX, svg_of
from gostore.viz.cluster.view_model import cluster_picture, graph_picture, ring_of
from gostore.viz.palette import INK
from gostore.viz.saving import draw

if TYPE_CHECKING:
    import networkx as nx
    from matplotlib.axes import Axes


def plot(what: Mapping[str, Any] | nx.Graph, ax: Axes | None = None, *, layout: str = "auto") -> Axes:
    """Draw a cluster snapshot or any networkx graph, and return the matplotlib axes.

    A snapshot, or a graph made from one, is drawn as the token ring with its nodes. Other graphs are drawn as
    :func:`gostore.viz.cluster.view_model.graph_picture` describes. Without ``ax``, a new figure of 5 x 5 inches is
    created; its axes have ``save("ring.pdf")``, and ``.figure`` can be resized.
    """
    refuse_without("matplotlib", "plot()", "use cluster.view() or gs.GraphView(graph) here")
    from matplotlib.transforms import Affine2D

    graph = graph_of(what) if isinstance(what, Mapping) else what
    is_cluster = "arcs" in graph.graph or isinstance(what, Mapping)
    picture = cluster_picture(graph) if is_cluster else graph_picture(graph, layout=layout)
    if ax is None:
        # Bypass pyplot, which would keep the figure alive. The axes display the figure in a notebook.
        from matplotlib.backends.backend_agg import FigureCanvasAgg
        from matplotlib.figure import Figure

        from gostore.viz.savable_axes import NotebookAxes

        figure = Figure(figsize=(5, 5), layout="constrained")
        FigureCanvasAgg(figure)
        ax = figure.add_subplot(axes_class=NotebookAxes)
    ax.set_aspect("equal")
    ax.set_axis_off()
    ax.set_xlim(-1.14, 1.14)
    ax.set_ylim(-1.14, 1.14)
    ax.set_title(" · ".join([picture["title"], *picture["facts"]]), fontsize=10, color=INK, loc="left")
    # run the layout first: the font size depends on the size of the axes
    ax.figure.canvas.figure.draw_without_rendering()
    # The ring is the unit circle.
    transform = Affine2D().translate(-MIDDLE[0], -MIDDLE[1]).scale(2 / RING_PX, -2 / RING_PX) + ax.transData
    svg = svg_of({**picture, "title": ""}, ring_of(graph), stable=True, paper="none")
    draw(ElementTree.fromstring(svg), ax, transform)  # noqa: S314 - we generated this SVG
    return ax
