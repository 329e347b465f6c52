"""The diagram in the text of lab 05."""

from docs.pictures.sketch import Sketch

LINES = {"n1": 90, "n2": 270, "n3": 450}
MESSAGES = [  # sender, receiver, label
    ("n1", "n2", "please ping n3"),
    ("n2", "n3", "ping"),
    ("n3", "n2", "ack"),
    ("n2", "n1", "n3 is alive"),
]


def draw(solution):
    """Draw one indirect probe. It is schematic, because a real run has many probes at once."""
    sketch = Sketch("An indirect probe", 540, 400)
    for name, x in LINES.items():
        sketch.text((x, 62), name, "name")
        sketch.line((x, 72), (x, 385))
    sketch.line((LINES["n1"], 95), (370, 125), "drop")
    sketch.line((364, 119), (376, 131), "drop")
    sketch.line((364, 131), (376, 119), "drop")
    sketch.text((190, 94), "ping to n3: lost", "drop")
    sketch.dot((LINES["n1"], 95))
    sketch.text((LINES["n1"] - 12, 174), "timeout", "muted", "end")
    for index, (sender, receiver, label) in enumerate(MESSAGES):
        y = 170 + 48 * index
        sketch.arrow((LINES[sender], y), (LINES[receiver], y + 40))
        sketch.dot((LINES[sender], y))
        sketch.text(((LINES[sender] + LINES[receiver]) / 2, y + 2), label, "message")
    return sketch.svg()
