"""The incremental linearizability monitor gives the same verdict as ``gs.check`` on the whole history."""

from __future__ import annotations

import random
from collections import Counter

import pytest

import gostore as gs
from gostore.check.history import History
from gostore.check.initial_value import FROM_HISTORY
from gostore.check.models import REFUSED
from gostore.check.planned_requests import PlannedRequest
from gostore.check.request_mapping import MODEL
from gostore.explore.model.monitors import Rejection, make_monitor
from gostore.protocol.values import pack


class Stack:
    initial = ()

    def step(self, state, operation):
        if operation.kind == "push":
            return (*state, operation.argument)
        if operation.known and operation.result != (state[-1] if state else None):
            return REFUSED
        return state[:-1]


DONE, TRIED, VALUES, LISTS = [True], [True, True, False], [None, 0, 1, 2], [[], [1], [2], [1, 2], [2, 1]]

# name -> (model, initial values, [(request, arguments, possible replies)]); "other" stands for the first request
MODELS = {
    "register": ("register", [0, 2], [("write", [1], DONE), ("write", [0], DONE), ("read", [], VALUES),
                                      ("cas", [1, 2], TRIED)]),
    "registers": ("register", [0, 1], [("write", ["x", 1], DONE), ("read", ["x"], VALUES),
                                       ("read", ["y"], [None, 0, ""])]),
    "key_value": ("key_value", ["a"], [("put", ["k", "a"], DONE), ("append", ["k", "b"], DONE),
                                       ("get", ["k"], ["", "a", "b", "ab"]), ("get", ["l"], ["", None, "a"])]),
    "lock": ("lock", ["a"], [("enter", [], TRIED), ("leave", [], TRIED)]),
    "queue": ("queue", [[2]], [("put", [1], TRIED), ("put", [None], DONE), ("take", [], [None, 1, 2])]),
    "set": ("set", [[2]], [("add", [1], DONE), ("remove", [2], DONE), ("read", [], LISTS), ("has", [1], TRIED)]),
    "log": ("log", [[2]], [("append", [1], [None, 0, 1]), ("append", [2], [None, 1]), ("read", [], LISTS)]),
    "counter": ("counter", [1], [("add", [1], [None, 1, 2]), ("read", [], [0, 1, 2])]),
    "own": (Stack, [(2,)], [("push", [1], DONE), ("pop", [], [None, 1, 2])]),
}  # fmt: skip


def random_history(rng, requests):
    """Return a history, its requests by number, and its replies as arguments of ``replied``."""
    history, asks, replies, pending, waiting = History(MODEL), {}, [], {}, []
    for _ in range(rng.randint(4, 12)):
        client = rng.choice("abc")
        if client not in pending:
            kind, args, results = rng.choice(requests)
            operation = history.invoke(client, kind, None, {"node": "n1", "args": args})
            asks[operation.id] = PlannedRequest(client, 0, kind, tuple(args))
            pending[client] = operation, results
            waiting.append(operation.id)
            continue
        operation, results = pending.pop(client)
        ending, result = rng.choice([history.ok] * 6 + [history.fail, None]), rng.choice(results)
        if ending is None:  # the node crashed, so the request may still take effect
            history.info(operation)
            continue
        ending(operation, result=result)
        replies.append((operation.id, ending == history.ok, pack(result), tuple(waiting)))
        waiting.remove(operation.id)
    return history, asks, replies


def is_rejected(monitor, replies):
    known = monitor.first
    for reply in replies:
        known = monitor.replied(known, *reply)
        if isinstance(known, Rejection):
            break
    return isinstance(known, Rejection)


@pytest.mark.slow_for("register-150", "registers-150", "queue-150", "log-150")
@pytest.mark.parametrize("histories", [150, pytest.param(2_000, marks=pytest.mark.sweep)])
@pytest.mark.parametrize("name", MODELS)
def test_the_monitor_agrees_with_the_check_of_the_whole_history(name, histories):
    model, initials, requests = MODELS[name]
    operation = {"enter": "acquire", "put": "enqueue" if name == "queue" else "put"}.get(requests[0][0], requests[0][0])
    kinds = {"other": operation, "status": None}
    requests = [*requests, *requests, ("other", *requests[0][1:]), ("status", [], ["up"])]
    verdicts = Counter()
    for seed in range(histories):
        rng = random.Random(seed)
        history, asks, replies = random_history(rng, requests)
        options = {"initial": rng.choice([FROM_HISTORY, rng.choice(initials)]), "kinds": kinds}
        monitor = make_monitor(gs.Specification(check=model).check, asks, ["n1"], **options)
        rejected = is_rejected(monitor, replies)
        assert rejected == (gs.check(history, model, **options).outcome == "violated"), f"seed {seed}"
        verdicts[rejected] += 1
    assert min(verdicts[True], verdicts[False]) >= histories // 20


def test_a_request_waits_for_ever_if_every_linearization_lets_some_request_complete():
    asks = {number: PlannedRequest(client, 0, "enter", ()) for number, client in enumerate("abc")}
    monitor = make_monitor("lock", asks, ["n1"])
    # The refusal leaves open whether a, b or nobody holds the lock. In each case, one of them is owed a reply.
    assert "can never be answered" in monitor.at_end(
        monitor.replied(monitor.first, 2, True, pack(False), (0, 1, 2)), (0, 1)
    )
    assert monitor.at_end(monitor.replied(monitor.first, 2, True, pack(True), (0, 1, 2)), (0, 1)) == ""
