"""The diagram in the text of lab 01."""

import math

from docs.pictures.sketch import Sketch

COLORS = {"n1": "message", "n2": "cls", "n3": "db", "n4": "fs"}
TOKENS = ["n1", "n2", "n4", "n2", "n3", "n1", "n4", "n3", "n1", "n4", "n2", "n3"]
KEY = 0.45  # in tokens, clockwise from the top
REPLICAS = 3


def at(position, radius):
    angle = 2 * math.pi * position / len(TOKENS)
    return 200 + radius * math.sin(angle), 215 - radius * math.cos(angle)


def draw(solution):
    """Draw a schematic ring, with evenly spaced tokens, and the walk that finds the owners of one key."""
    sketch = Sketch("The preference list of a key, with three replicas", 680, 390)
    sketch.circle(at(0, 0), 130)
    for position, name in enumerate(TOKENS):
        x, y = at(position, 153)
        sketch.dot(at(position, 130), COLORS[name], 7)
        sketch.text((x, y + 5), name, COLORS[name])
    sketch.dot(at(KEY, 130), "drop", 4)
    sketch.text(at(KEY, 142), "key", "drop")
    owners, previous = [], KEY
    for position, name in enumerate(TOKENS[1:], 1):
        sketch.arrow(at(previous, 112), at(position, 112), "ink", gap=2)
        step = "already in the list: skip" if name in owners else f"owner {len(owners) + 1}"
        sketch.text((410, 120 + 28 * position), f"token of {name}: {step}", COLORS[name], "start")
        owners += [name] * (name not in owners)
        previous = position
        if len(owners) == REPLICAS:
            break
    sketch.text((410, 120), "Clockwise from the key:", "strong", "start")
    sketch.text((410, 280), f"owners(key) = ({', '.join(owners)})", "strong", "start")
    return sketch.svg()
