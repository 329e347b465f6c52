"""The steps of a counterexample are still found by the words of earlier releases."""

import pytest

import gostore as gs
from gostore.compat.step_texts import released_step_text


class Forgetful:
    value = None

    def on_request(self, request):
        if request.kind == "write":
            self.value = request.args[0]
        request.reply(self.value if request.kind == "read" else None)


def test_a_step_is_found_by_its_present_and_its_released_text():
    steps = gs.explore(Forgetful, 1, ask={"n1": [("write", 1), "read"]}, check="register", crashes=1).steps
    assert steps == ("a client sends write(1) to n1", "n1 crashes and restarts", "a client sends read to n1")
    assert steps.index("a client asks n1: read") == steps.index("a client sends read to n1") == 2
    assert "n1 loses its power and starts again" in steps
    assert steps.count("a client asks n1: write(1)") == 1
    assert "a client asks n2: read" not in steps


@pytest.mark.parametrize(
    ("present", "released"),
    [
        ("client alice sends write('a to b') to n1", "alice asks n1 to write('a to b')"),
        ('n2 receives "n1 crashes" from n1, and a copy stays in flight', 'n2 receives "n1 crashes" from n1'),
        ("n1: the timer 't' expires (draws choice() = 'heads')", "n1: the timer 't' expires"),
        ("n1 restarts", "n1 starts again"),
        (
            "a client sends add to n1; n1 crashes before its state is saved, and restarts",
            "a client asks n1: add, but loses its power before this is saved, and starts again",
        ),
        (
            "n1 starts; n1 saves its state, and crashes before it sends anything",
            "n1 starts, but loses its power when this is saved, before it can act on it",
        ),
    ],
)
def test_the_released_text_of_a_step(present, released):
    assert released_step_text(present) == released
