"""Clients go round a silent node, and wait for one whose answer is arriving."""

from __future__ import annotations

import asyncio
import dataclasses
import logging
import random
import socket
from typing import Any

import pytest

from gostore.common.address import Address
from gostore.common.errors import Timeout, Unavailable
from gostore.common.system.env import Env, RealClock
from gostore.sim import simulate
from gostore.store.api.limits import WIDEST
from gostore.store.client.connection import Connection, client_env
from gostore.store.comm import Call, Endpoint, calls, remote, service
from gostore.store.comm.calls import CalleeState, Caller
from gostore.store.config import CommConfig
from tests.support.addresses import Members

from .channel import LIMITS
from .conftest import SECRET, WAIT_S, Echo, Net, Run, until

MIB = 1024 * 1024


def start(*, repeatable: bool, met: bool) -> tuple[Caller, CalleeState]:
    """A call at time 0 with a deadline of 30 s and a patience of 1.5 s, to a callee that was ``met`` before."""
    caller, conversation = Caller(LIMITS, random.Random(1)), CalleeState("callee")
    if met:
        conversation.session, conversation.heard_s = 1, 0.0
    call, action = caller.start(conversation, 0.0, 30.0, patience_s=1.5, repeatable=repeatable)
    assert action == (calls.SEND if met else calls.HELLO)
    if met:
        caller.sent(call)
    return caller, conversation


def ends_s(caller: Caller) -> float:
    """When the only call ends, if nothing comes any more."""
    while (due_s := caller.next_due_s()) is not None:
        if calls.TIMEOUT in [effect for effect, _ in caller.due(due_s)]:
            return due_s
    raise AssertionError("it has ended already")


@pytest.mark.parametrize(
    ("repeatable", "met", "expected_s"),
    [(False, False, 1.5), (True, False, 1.5), (True, True, 1.5), (False, True, 30.0)],
)
def test_a_silent_callee_is_left_early_unless_the_call_may_have_run(
    repeatable: bool, met: bool, expected_s: float
) -> None:
    caller, _ = start(repeatable=repeatable, met=met)
    assert ends_s(caller) == expected_s


def test_an_answer_that_is_arriving_is_waited_for() -> None:
    caller, conversation = start(repeatable=True, met=True)
    conversation.arriving_s = 1.4
    assert calls.TIMEOUT not in [effect for effect, _ in caller.due(1.6)]
    conversation.arriving_s = 2.8
    assert ends_s(caller) == pytest.approx(4.3)


def test_a_large_file_is_read_over_a_slow_link() -> None:
    with simulate(3, seed=1) as cluster:

        async def scenario() -> None:
            content = random.Random(1).randbytes(MIB)
            await cluster.fs.write("/large", content)
            net = cluster.sim.net
            net.config = dataclasses.replace(net.config, bandwidth_bytes_per_s=0.1e6)
            assert await cluster.fs.read("/large") == content

        cluster.run(scenario())


def test_writes_go_round_a_member_that_does_not_listen(run_net: Run) -> None:
    async def scenario(net: Net) -> None:
        node = await net.node("there")
        # Bound, so that nobody else gets the ports, and not listening.
        with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            tcp.bind(("127.0.0.1", 0))
            udp.bind(("127.0.0.1", 0))
            gone = Address("127.0.0.1", tcp.getsockname()[1], udp.getsockname()[1])
            members = {"gone": gone, "there": node.endpoint.address}
            connection = Connection(client_env(), cluster="test", secret=SECRET, members=members)
            await connection.open()
            try:
                for number in range(4):
                    await connection.call("echo", "echo", number)
                assert node.echo.ran == {str(number): 1 for number in range(4)}
                with pytest.raises(Timeout, match="never sent"):
                    await connection.call_node("gone", "echo", "echo", 5, patience_s=0.1)
            finally:
                await connection.close()

    run_net(scenario)


def test_a_restarted_node_is_not_sought_where_its_replaced_process_has_spoken_from(run_net: Run) -> None:
    async def scenario(net: Net) -> None:
        replaced, restarted = await net.node("n1"), await net.node("n1", incarnation=3)
        members = {"n1": restarted.endpoint.address}
        connection = Connection(client_env(), cluster="test", secret=SECRET, members=members)
        await connection.open()
        try:
            connection.endpoint.register(Echo())
            connection.ended("n1")
            await replaced.endpoint.call(connection.endpoint.address, "echo", "echo", 1)
            connection.started("n1", restarted.endpoint.address)
            await connection.call_node("n1", "echo", "echo", 2)
            assert (replaced.echo.ran, restarted.echo.ran) == ({}, {"2": 1})
        finally:
            await connection.close()

    run_net(scenario)


def test_a_queue_that_does_not_move_is_left_early(run_net: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario(net: Net) -> None:
        a, b = await net.node("a"), await net.node("b")
        await a.endpoint.call("b", "echo", "echo", "x" * 100_000)
        stream = a.endpoint._directory.find("b").stream
        monkeypatch.setattr(type(stream), "congested", property(lambda self: True))
        monkeypatch.setattr(type(stream), "writable", lambda self: asyncio.sleep(3600.0))
        with pytest.raises(Timeout, match="is not accepting more data"):
            await a.endpoint.call("b", "echo", "echo", "x" * 100_000, timeout_s=3600.0, patience_s=0.1)
        assert b.echo.ran == {"x" * 100_000: 1}

    run_net(scenario)


def test_a_call_that_waits_for_room_ends_with_its_endpoint(run_net: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario(net: Net) -> None:
        a, b = await net.node("a"), await net.node("b")
        await a.endpoint.call("b", "echo", "echo", "x" * 100_000)
        stream, room = a.endpoint._directory.find("b").stream, asyncio.Event()
        monkeypatch.setattr(type(stream), "congested", property(lambda self: True))
        waits = asyncio.Event()

        async def writable(_: object) -> None:
            waits.set()
            await room.wait()

        monkeypatch.setattr(type(stream), "writable", writable)
        call = asyncio.ensure_future(a.endpoint.call("b", "echo", "echo", "y" * 100_000, timeout_s=3600.0))
        await waits.wait()
        await a.endpoint.stop()
        room.set()
        with pytest.raises(Unavailable, match="a has stopped") as caught:
            await call
        assert caught.value.definite
        assert len(b.echo.ran) == 1

    run_net(scenario)


def test_a_call_without_an_end_stops_no_other(run_net: Run) -> None:
    async def scenario(net: Net) -> None:
        a, b = await net.node("a"), await net.node("b")
        b.echo.gate.clear()
        held = asyncio.ensure_future(a.endpoint.call("b", "echo", "held", "k", timeout_s=float("inf")))
        await until(lambda: "k" in b.echo.ran)
        with pytest.raises(Timeout, match="may have happened"):
            await a.endpoint.call("b", "echo", "held", "k2", timeout_s=0.1)
        with pytest.raises(Timeout, match="no time is left"):
            await a.endpoint.call("b", "echo", "held", "k3", timeout_s=float("nan"))
        b.echo.gate.set()
        assert (await held).value == "k"

    run_net(scenario)


def endpoint(
    name: str, members: Members, sockets: dict[str, socket.socket] | None = None, *, client: bool = False
) -> Endpoint:
    env = Env(name, RealClock(), random.Random(1), None, logging.getLogger(name), sockets or {})  # type: ignore[arg-type]
    return Endpoint(
        env, cluster="test", secret=SECRET, host="127.0.0.2", incarnation=1, resolver=members,
        config=CommConfig(attempt_timeout_s=0.02, attempts_max=64), client=client,
    )  # fmt: skip


def test_a_client_that_can_only_use_tcp_connects_again_within_a_call() -> None:
    async def scenario() -> None:
        members = Members()
        # Another host to the client; its ports are bound from the beginning, and datagrams are not read.
        with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            tcp.bind(("127.0.0.2", 0))
            udp.bind(("127.0.0.2", 0))
            members.known["n1"] = Address("127.0.0.2", tcp.getsockname()[1], udp.getsockname()[1])
            client = endpoint("client-1", members, client=True)
            await client.start()
            call = asyncio.ensure_future(client.call("n1", "echo", "add", 1, timeout_s=WAIT_S))
            await until(lambda: client.statistics().get("connections_failed", 0) > 0)
            node = endpoint("n1", members, {"tcp": tcp.dup()})
            node.register(Echo())
            await node.start()
            try:
                assert (await call).value == 2
            finally:
                await client.stop()
                await node.stop()
                await client.env.tasks.stop()
                await node.env.tasks.stop()

    asyncio.run(asyncio.wait_for(scenario(), 60))


def test_a_node_that_is_starting_is_asked_again_for_the_members(run_net: Run) -> None:
    @service("admin")
    class Admin:
        @remote
        async def status(self, call: Call) -> dict[str, Any]:
            members = {"n1": {"state": "online", "address": node.endpoint.address.to_wire()}}
            return {"name": "n1", "epoch": 1, "members": members, "limits": WIDEST.to_wire()}

    async def scenario(net: Net) -> None:
        nonlocal node
        node = await net.node("n1")
        connection = Connection(client_env(), cluster="test", secret=SECRET, seeds=(node.endpoint.address,))
        await connection.open()
        try:
            learning = asyncio.ensure_future(connection.refresh())
            await until(lambda: node.statistic("requests") > 0)
            node.endpoint.register(Admin())
            await learning
            assert list(connection.members) == ["n1"]
        finally:
            await connection.close()

    node: Any = None
    run_net(scenario)
