"""``gs.check``: one sentence for what is wrong, with time and seed."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import pytest

import gostore.check
from gostore.check import History
from gostore.check.deliveries import agreement, once, order
from gostore.core.errors import BadRequest
from tests.support.histories import requests


def test_two_inside_is_said_in_one_sentence() -> None:
    history = requests(
        (0.1, 0.2, "n2", "enter", [], None),
        (0.3, 0.412, "n4", "enter", [], None),
        (0.5, 0.6, "n2", "leave", [], None),
        (0.7, 0.8, "n4", "leave", [], None),
    )
    answer = gostore.check(history, "lock")
    assert not answer
    assert str(answer) == "seed 17, 0.412 s: n2 and n4 are both inside"
    assert "held by n2" in answer.details
    with pytest.raises(BadRequest, match="no diagram"):
        answer.space_time()
    polite = requests((0.1, 0.2, "n2", "enter", [], None), (0.3, 0.4, "n2", "leave", [], None),
                      (0.3, 0.412, "n4", "enter", [], None))  # fmt: skip
    assert str(gostore.check(polite, "lock")) == "fine: never two inside"


def test_what_other_objects_answer_wrongly() -> None:
    stale = requests((0, 1, "a", "write", ["x", 1], None), (2, 3, "b", "read", ["x"], 0))
    assert str(gostore.check(stale, "register")) == ('seed 17, 3.000 s: b read 0 from "x", although 1 had been written')
    queue = requests((0, 1, "a", "put", [1], None), (2, 3, "a", "put", [2], None), (4, 5, "b", "take", [], 2))
    assert "b's dequeue -> 2 is impossible" in str(gostore.check(queue, "queue"))
    log = requests(
        (0, 1, "a", "append", ["p"], 1), (0, 1, "b", "append", ["q"], 2), (2, 3, "b", "read", [], ["p", "q"])
    )
    assert gostore.check(log, "log")
    assert not gostore.check(requests((0, 1, "a", "append", ["p"], 1), (2, 3, "b", "append", ["q"], 1)), "log")


def test_names_of_requests() -> None:
    history = requests((0, 1, "a", "grab", [], None), (2, 3, "a", "status", [], "well"))
    with pytest.raises(BadRequest, match="a lock has no request 'grab'"):
        gostore.check(history, "lock")
    assert gostore.check(history, "lock", kinds={"grab": "acquire", "status": None})
    with pytest.raises(BadRequest, match="name the model of the requests"):
        gostore.check(history)
    with pytest.raises(BadRequest, match="takes 0 arguments"):
        gostore.check(requests((0, 1, "a", "dequeue", [1], None)), "queue")


@dataclass(frozen=True)
class Given:
    node: str
    value: Any
    time_s: float = 0.0


def test_deliveries() -> None:
    same = [Given("n1", 1), Given("n1", 2), Given("n2", 1), Given("n2", 2, 0.5)]
    assert order(same) is agreement(same) is once(same) is None
    swapped = [Given("n1", 1), Given("n1", 2), Given("n2", 2), Given("n2", 1, 0.5)]
    assert str(gostore.check(swapped, "order")) == "0.500 s: n2 delivered 2 before 1, n1 the other way round"
    assert str(gostore.check(same[:3], "agreement")) == "0.000 s: n1 delivered 2, n2 did not"
    assert "n1 delivered [1] twice" in str(gostore.check([Given("n1", [1]), Given("n1", [1])], "once"))


def delivered(**nodes: str) -> list[Given]:
    return [Given(node, value) for node, values in nodes.items() for value in values]


def test_the_order_of_deliveries_with_equal_values_and_between_all_nodes() -> None:
    for fine in (("xyx", "xyx"), ("xyx", "xy"), ("xyx", "yx"), ("xxy", "zxxy"), ("abc", "ac", "bc")):
        assert order(delivered(**{f"n{number}": values for number, values in enumerate(fine)})) is None
    for wrong in (("xyxx", "xxyx"), ("xxy", "yx"), ("abcd", "ef", "fe"), ("abcd", "ax", "xa")):
        assert order(delivered(**{f"n{number}": values for number, values in enumerate(wrong)})) is not None


def test_a_request_that_gave_false_was_refused_and_true_is_done() -> None:
    held = [(0, 1, "a", "enter", [], True), (2, 3, "b", "leave", [], False)]
    assert gostore.check(requests(*held, (4, 5, "a", "leave", [], True), (6, 7, "b", "enter", [], True)), "lock")
    answer = gostore.check(requests(*held, (4, 5, "b", "enter", [], True)), "lock")
    assert answer.sentence == "a and b are both inside"
    for model, change, read in (("counter", "add", 5), ("log", "append", [5])):
        history = [(0, 1, "a", change, [5], True), (2, 3, "a", change, [7], False)]
        assert gostore.check(requests(*history, (4, 5, "b", "read", [], read)), model)
        assert not gostore.check(requests(*history, (4, 5, "b", "read", [], 0 if read == 5 else [])), model)
    full = [(0, 1, "a", "put", [1], True), (2, 3, "a", "put", [2], False), (4, 5, "b", "take", [], 1)]
    assert gostore.check(requests(*full, (6, 7, "b", "take", [], None)), "queue")
    assert not gostore.check(requests(*full, (6, 7, "b", "take", [], 2)), "queue")


class Cluster:
    seed = 3

    def __init__(self, **apps: Any) -> None:
        self.history = History("requests")
        self._apps = apps

    def apps(self) -> dict[str, Any]:
        return self._apps


def test_an_invariant_over_all_nodes() -> None:
    def one_leader(nodes: dict[str, Any]) -> str | None:
        leaders = [name for name, node in nodes.items() if node == "leader"]
        return f"{' and '.join(leaders)} lead" if len(leaders) > 1 else None

    assert gostore.check(Cluster(n1="leader", n2=""), one_leader)
    assert str(gostore.check(Cluster(n1="leader", n2="leader"), one_leader)) == "seed 3: n1 and n2 lead"


def test_details_are_shown_as_lines() -> None:
    answer = gostore.check(requests((0, 1, "a", "write", [1], None), (2, 3, "b", "read", [], 0)), "register")
    assert "\\n" not in repr(answer.details)
    assert len(repr(answer.details).splitlines()) > 3


def test_a_lock_that_is_fine_says_so() -> None:
    assert str(gostore.check(requests((0, 1, "a", "enter", [], None)), "lock")) == "fine: never two inside"
