"""What runs when much runs already, and what a handler's end becomes."""

from __future__ import annotations

import asyncio
from contextvars import ContextVar

import pytest

from gostore.common.errors import InternalError
from gostore.store.comm import Call, remote, service
from gostore.store.fs.cluster_interfaces import gather_bounded

from .conftest import Net, Run, until


def test_functions_that_never_wait_run_however_many_others_do(run_net: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gostore.store.comm.dispatch.RUNNING_MAX", 2)
    monkeypatch.setattr("gostore.store.comm.dispatch.WAITING_MAX", 1)

    async def scenario(net: Net) -> None:
        a, b = await net.node("a"), await net.node("b")
        b.echo.gate.clear()
        held = [asyncio.ensure_future(a.endpoint.call("b", "echo", "held", str(number))) for number in range(3)]
        await until(lambda: len(b.echo.ran) == 2 and b.statistic("requests_echo") == 3)
        for number in range(1000):
            a.endpoint.cast("b", "echo", "note", f"cast {number}")
            if number % 100 == 99:
                await a.endpoint.call("b", "echo", "note", f"call {number}")
        await until(lambda: len(b.echo.ran) == 2 + 1000 + 10)
        b.echo.gate.set()
        assert [reply.value for reply in await asyncio.gather(*held)] == ["0", "1", "2"]

    run_net(scenario)


def test_a_handler_in_which_something_was_cancelled_answers(run_net: Run) -> None:
    async def scenario(net: Net) -> None:
        a, b = await net.node("a"), await net.node("b")
        with pytest.raises(InternalError, match=r"echo\.cancels at b: .* was cancelled"):
            await a.endpoint.call("b", "echo", "cancels")
        assert b.statistic("handlers_running") == 0

    run_net(scenario)


def test_a_request_that_has_waited_inherits_nothing_from_the_one_before(
    run_net: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("gostore.store.comm.dispatch.RUNNING_MAX", 1)
    user: ContextVar[str] = ContextVar("user", default="nobody")

    @service("desk")
    class Desk:
        def __init__(self) -> None:
            self.open = asyncio.Event()

        @remote
        async def enter(self, call: Call, name: str) -> str:
            before = user.get()
            user.set(name)
            await self.open.wait()
            return before

    async def scenario(net: Net) -> None:
        a, b, desk = await net.node("a"), await net.node("b"), Desk()
        b.endpoint.register(desk)
        asked = [asyncio.ensure_future(a.endpoint.call("b", "desk", "enter", name)) for name in ("Ada", "Bo")]
        await until(lambda: b.statistic("requests_desk") == 2)
        desk.open.set()
        assert [reply.value for reply in await asyncio.gather(*asked)] == ["nobody", "nobody"]

    run_net(scenario)


def test_a_child_that_starts_a_task_while_its_node_stops_is_no_failure(run_net: Run, caplog) -> None:
    async def scenario(net: Net) -> None:
        a, b = await net.node("a"), await net.node("b")
        waiting, refused, gate = [], [], asyncio.Event()

        async def child() -> None:
            waiting.append(1)
            await gate.wait()
            try:
                b.env.tasks.start(gate.wait(), name="late")
            except RuntimeError as error:
                refused.append(error)
                raise

        @service("family")
        class Family:
            @remote
            async def work(self, call: Call) -> None:
                await gather_bounded([child])

        b.endpoint.register(Family())
        b.env.tasks.start(gather_bounded([child]), name="background")
        a.endpoint.cast("b", "family", "work")
        await until(lambda: len(waiting) == 2)
        gate.set()
        await b.env.tasks.stop()
        assert (len(refused), caplog.messages, b.env.tasks.failed) == (2, [], 0)

    run_net(scenario)
