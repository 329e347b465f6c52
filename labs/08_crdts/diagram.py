"""The diagram in the text of lab 08."""

from docs.pictures.sketch import Sketch

LINES = {"phone": 110, "laptop": 230}
STEPS = [  # device, x, method, and its argument: an item, or the index of the step whose state is merged
    ("phone", 120, "add", "milk"),
    ("phone", 215, "add", "tea"),
    ("laptop", 275, "merge", 1),
    ("laptop", 380, "remove", "milk"),
    ("laptop", 485, "remove", "tea"),
    ("phone", 485, "add", "milk"),
    ("phone", 630, "merge", 4),
    ("laptop", 630, "merge", 5),
]


def draw(solution):
    """Draw a concurrent addition and remove, with the items that the reference solution holds after each step."""
    sketch = Sketch("A concurrent addition wins over a remove", 720, 300)
    carts, states = {name: solution(name) for name in LINES}, []
    for name, y in LINES.items():
        sketch.text((16, y + 4), name, "name", "start")
        sketch.arrow((75, y), (710, y), "life")
    for name, x, method, argument in STEPS:
        y, cart = LINES[name], carts[name]
        if method == "merge":
            cart.merge(states[argument])
            sketch.arrow((STEPS[argument][1], LINES[STEPS[argument][0]]), (x, y))
        else:
            getattr(cart, method)(argument)
        states.append(cart.state())
        top = y - 34 if name == "phone" else y + 24
        sketch.dot((x, y))
        sketch.text((x, top), method if method == "merge" else f"{method} {argument}", "strong")
        sketch.text((x, top + 18), "{" + ", ".join(sorted(cart.items())) + "}", "muted")
    return sketch.svg()
