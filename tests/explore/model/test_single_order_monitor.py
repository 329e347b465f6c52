"""The monitor of random runs rejects the same histories as the one that keeps all orders, and its work stays small."""

from random import Random

import pytest

from gostore.check.planned_requests import PlannedRequest
from gostore.explore.model.monitors import LinearizabilityMonitor, Rejection
from gostore.explore.model.single_order_monitor import LimitedOrdersMonitor, SingleOrderMonitor
from gostore.protocol.values import pack

OPERATIONS = {
    "register": [
        *(("write", (key, value), [None]) for key in "xy" for value in (1, 2)),
        *(("read", (key,), [None, 0, 1, 2]) for key in "xxy"),
        ("cas", ("x", 1, 2), [True, False]),
    ],
    "queue": [("enqueue", (1,), [None]), ("enqueue", (2,), [None]), ("dequeue", (), [None, 1, 2])],
    "lock": [("acquire", (), [True]), ("release", (), [True])],
}


def verdicts_on_a_history(model, rng):
    """Yield whether each of the monitors rejects each reply of a random history, up to the first rejection."""
    chosen = rng.choices(OPERATIONS[model], k=7)
    asks = {number: PlannedRequest(rng.choice("ab"), 0, kind, args) for number, (kind, args, _) in enumerate(chosen)}
    monitors = [cls(model, asks) for cls in (LinearizabilityMonitor, SingleOrderMonitor, LimitedOrdersMonitor)]
    states = [monitor.first for monitor in monitors]
    unsent = list(asks)
    waiting = []
    while (unsent or waiting) and not isinstance(states[0], Rejection):
        if unsent and len(waiting) < rng.randint(1, 4):
            waiting.append(unsent.pop())
            continue
        request = rng.choice(waiting)
        reply = (request, rng.random() < 0.85, pack(rng.choice(chosen[request][2])), tuple(waiting))
        states = [monitor.replied(state, *reply) for monitor, state in zip(monitors, states, strict=True)]
        waiting.remove(request)
        yield tuple(isinstance(state, Rejection) for state in states)


@pytest.mark.slow_except("lock")
@pytest.mark.parametrize("model", OPERATIONS)
def test_all_monitors_reject_the_same_replies(model, monkeypatch):
    monkeypatch.setattr("gostore.explore.model.single_order_monitor.ORDERS_MAX", 20)
    verdicts = {verdict for seed in range(300) for verdict in verdicts_on_a_history(model, Random(seed))}
    assert verdicts == {(False,) * 3, (True,) * 3}


@pytest.mark.parametrize("read_first", [False, True])
@pytest.mark.parametrize(("cls", "steps_max"), [(SingleOrderMonitor, 50_000), (LimitedOrdersMonitor, 400_000)])
def test_sixty_pending_writes_take_few_steps_of_the_model(cls, steps_max, read_first, monkeypatch):
    asks = {number: PlannedRequest(f"c{number}", 0, "write", (number + 1,)) for number in range(60)}
    asks[60] = PlannedRequest("reader", 0, "read", ())
    monitor = cls("register", asks)
    allowed = iter(range(steps_max))
    step = type(monitor._model).step
    monkeypatch.setattr(type(monitor._model), "step", lambda *arguments: (next(allowed), step(*arguments))[1])
    known = monitor.first
    waiting = [60, *range(60)] if read_first else [*range(30), 60, *range(30, 60)]
    while waiting:
        known = monitor.replied(known, waiting[0], True, pack(7 if waiting[0] == 60 else None), tuple(waiting))
        assert not isinstance(known, Rejection)
        del waiting[0]
