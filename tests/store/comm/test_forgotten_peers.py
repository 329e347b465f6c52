"""What still refers to a forgotten peer sends and delivers nothing, so that its successor's packets are accepted."""

from __future__ import annotations

import asyncio

import pytest

from gostore.common.errors import Forgotten, Unreachable
from gostore.store.comm.wire import HELLO, Frame

from .conftest import MIB, Net, Run, until


@pytest.mark.parametrize("stream", [False, True])
def test_a_late_message_to_a_forgotten_peer_takes_no_packet_number_of_its_successor(run_net: Run, stream: bool) -> None:
    async def scenario(net: Net) -> None:
        a, b = await net.node("a"), await net.node("b")
        await a.endpoint.call("b", "echo", "echo", 1)
        former = a.endpoint._directory.find("b")
        a.endpoint.forget("b")
        numbers = (former.datagrams, former.on_streams)
        a.endpoint._outbox.send(former, Frame(HELLO, 1), stream=stream, now=True)
        a.endpoint._outbox.connect(former)
        assert (former.datagrams, former.on_streams) == numbers
        assert (await a.endpoint.call("b", "echo", "block", 0, data=bytes(MIB))).value == MIB
        assert b.statistic("dropped_replayed") == 0

    run_net(scenario)


def test_the_silence_of_a_forgotten_peer_is_not_held_against_its_next_process(run_net: Run) -> None:
    async def scenario(net: Net) -> None:
        a, b = await net.node("a"), await net.node("b")
        await b.stop()
        a.endpoint.presence.doubt("b")
        await until(lambda: a.endpoint.presence.is_silent("b"))
        a.endpoint.forget("b")
        assert not a.endpoint.presence.has_failed("b")
        b = await net.node("b", incarnation=2, address=b.endpoint.address)
        assert (await a.endpoint.call("b", "echo", "echo", 1)).value == 1
        assert b.statistic("dropped_replayed") == 0

    run_net(scenario)


def test_a_delayed_duplicate_does_not_run_again_after_its_sender_was_forgotten(run_net: Run) -> None:
    async def scenario(net: Net) -> None:
        a, b = await net.node("a"), await net.node("b")
        await a.endpoint.call("b", "echo", "echo", "first")
        delayed = []
        receiver = b.endpoint._receiver
        deliver = receiver._deliver

        def keep_a_copy(*message) -> None:
            delayed.append(message)
            deliver(*message)

        receiver._deliver = keep_a_copy
        await a.endpoint.call("b", "echo", "echo", "once")
        receiver._deliver = deliver
        b.endpoint.forget("a")
        for message in delayed:
            receiver._release(*message)
        await until(lambda: b.statistic("handlers_running") == 0)
        assert b.echo.ran["once"] == 1

    run_net(scenario)


def test_a_request_that_waits_for_a_congested_connection_fails_when_its_peer_is_forgotten(run_net: Run) -> None:
    async def scenario(net: Net) -> None:
        a, b = await net.node("a"), await net.node("b")
        await a.endpoint.call("b", "echo", "block", 0, data=bytes(MIB))
        b.endpoint._receiver.pause()
        stream = a.endpoint._directory.find("b").stream
        sent = []
        while not stream.congested:
            sent.append(asyncio.ensure_future(a.endpoint.call("b", "echo", "block", 0, data=bytes(MIB))))
            await asyncio.sleep(0)
        waiting = asyncio.ensure_future(a.endpoint.call("b", "echo", "block", 0, data=bytes(MIB)))
        await asyncio.sleep(0)
        a.endpoint.forget("b")
        with pytest.raises(Unreachable, match="has left before"):
            await waiting
        errors = await asyncio.gather(*sent, return_exceptions=True)
        assert {type(error) for error in errors} <= {Forgotten, Unreachable}

    run_net(scenario)
