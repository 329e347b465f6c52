"""The diagram in the text of lab 03."""

from docs.pictures.sketch import Sketch

LINES = {"n1": 90, "n2": 175, "n3": 260}
EVENTS = [  # node, x, label, and the index of the event whose message it receives
    ("n1", 120, "a", None),
    ("n2", 130, "", None),
    ("n3", 170, "", None),
    ("n2", 270, "", 0),
    ("n1", 340, "b", None),
    ("n2", 400, "c", None),
    ("n3", 530, "d", 5),
]


def draw(solution):
    """Draw a short history, with the timestamps that the reference solution computes."""
    sketch = Sketch("Vector timestamps [n1, n2, n3]", 640, 310)
    clocks, stamps = {name: solution(name, list(LINES)) for name in LINES}, []
    for name, y in LINES.items():
        sketch.text((30, y + 4), name, "name")
        sketch.arrow((55, y), (625, y), "life")
    for name, x, label, cause in EVENTS:
        y = LINES[name]
        stamps.append(clocks[name].event() if cause is None else clocks[name].receive(stamps[cause]))
        if cause is not None:
            sketch.arrow((EVENTS[cause][1], LINES[EVENTS[cause][0]]), (x, y))
        sketch.dot((x, y))
        text = f"{label}: {stamps[-1]}" if label else str(stamps[-1])
        sketch.text((x, y - 14 if cause is None else y + 24), text, "strong" if label else "ink")
    return sketch.svg()
