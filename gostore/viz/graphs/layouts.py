"""Draws a scene in the two layouts from which a page chooses by its width."""

from __future__ import annotations

from typing import Final, Protocol

from gostore.viz.cluster.view_model import Picture
from gostore.viz.graphs.apps import AppsPicture
from gostore.viz.graphs.gossip import GossipPicture
from gostore.viz.graphs.replicas import ReplicasPicture
from gostore.viz.graphs.ring import EmptyRingPicture, RingPicture
from gostore.viz.graphs.scene import Scene
from gostore.viz.graphs.sketch import Sketch
from gostore.viz.graphs.suspicions import SuspicionsPicture
from gostore.viz.graphs.wording import fit

SIZES: Final = {"wide": (576, 376), "narrow": (396, 460)}
"""The wide layout fills the width of a printed page, and the narrow one that of the dock."""


class PaneDrawing(Protocol):
    """A picture on a board. Its ``answer`` is a short headline and its explanation, without the cause."""

    @property
    def answer(self) -> tuple[str, str]: ...

    def draw(self, sketch: Sketch) -> None: ...


class Drawing(PaneDrawing, Protocol):
    """A picture that may also stand alone. Its ``story`` then tells the cause too."""

    @property
    def story(self) -> tuple[str, str]: ...


def drawing_of(scene: Scene) -> Drawing:
    match scene.graph.graph["store_graph"]:
        case "ring":
            return RingPicture(scene) if scene.graph else EmptyRingPicture(scene)
        case "replicas":
            return ReplicasPicture(scene)
        case "apps":
            return AppsPicture(scene)
    if scene.rumour is None or len(scene.graph) == 1:
        return SuspicionsPicture(scene)
    return GossipPicture(scene, scene.rumour)


def tell(scene: Scene, drawing: Drawing) -> dict[str, str]:
    head, more = drawing.story
    own = [f"Your classes: {classes}."] if (classes := scene.own_classes()) else []
    return {"head": head, "more": " ".join([more, *follow_errors(scene), *scene.circumstances(), *own]).strip()}


def follow_errors(scene: Scene) -> list[str]:
    return [f"Cannot follow {fit(mark['name'], 200)}: {mark['error']}." for mark in scene.marks if "error" in mark]


def lay_out(scene: Scene) -> Picture:
    """Return the ``story`` and the ``sketches`` of a scene."""
    drawing = drawing_of(scene)
    sketches = {}
    for name, size in SIZES.items():
        sketch = Sketch(*size)
        drawing.draw(sketch)
        sketches[name] = sketch.to_picture() | {"steps": len(scene.rumour.arrivals) if scene.rumour else 0}
    return {"story": tell(scene, drawing), "sketches": sketches}
