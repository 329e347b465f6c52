"""The loop of real processes."""

from __future__ import annotations

import asyncio

from gostore.system.event_loop import run


def test_a_timer_never_comes_early() -> None:
    """One that does is set again, in vain, until its time has come."""

    async def main() -> list[float]:
        loop, early = asyncio.get_running_loop(), []
        for number in range(200):
            due_s = loop.time() + 0.001 + number % 20 * 0.0001
            rung = asyncio.Event()
            loop.call_at(due_s, rung.set)
            await rung.wait()
            early.append(due_s - loop.time())
        return early

    assert max(run(main())) <= 0.0
