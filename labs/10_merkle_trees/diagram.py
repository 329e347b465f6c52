"""The diagram in the text of lab 10."""

from docs.pictures.sketch import Sketch

KEYS = "abcdefgh"
CHANGED = KEYS.index("f")
DEPTH = 3
LEGEND = {"drop": "differs: descend", "cls": "equal: stop", "life": "never compared"}


def at(level, index):
    return 40 + 560 * (index + 0.5) / 2**level, 70 + 65 * level


def differs(level, index):
    return index == CHANGED >> (DEPTH - level)


def draw(solution):
    """Draw a schematic binary tree, and mark the digests that the search for one changed key compares."""
    sketch = Sketch("Finding one changed key among eight", 640, 350)
    nodes = [(level, index) for level in range(DEPTH + 1) for index in range(2**level)]
    for level, index in nodes[1:]:
        sketch.line(at(level - 1, index // 2), at(level, index), "drop" if differs(level, index) else "life")
    for level, index in nodes:
        x, y = at(level, index)
        if differs(level, index):
            color, sign = "drop", "\N{NOT EQUAL TO}"
        else:
            color, sign = ("cls", "=") if differs(level - 1, index // 2) else ("life", "")
        sketch.dot((x, y), color, 12)
        sketch.text((x, y + 4), sign, "paper")
        if level == DEPTH:
            sketch.text((x, y + 32), KEYS[index])
    sketch.text((at(0, 0)[0] + 20, 68), "root", "muted", "start")
    for index, (color, meaning) in enumerate(LEGEND.items()):
        sketch.dot((90 + 180 * index, 326), color, 7)
        sketch.text((104 + 180 * index, 330), meaning, "ink", "start")
    return sketch.svg()
