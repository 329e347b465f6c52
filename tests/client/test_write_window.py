"""The window of writes: wide while answers come soon, narrow while they are slow, and nobody's turn is lost."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from gostore.client.write_window import FIRST, LEAST, SLOW_S, WriteWindow
from gostore.sim.world import World


def write_many(count: int, takes_s: Callable[[int], float]) -> tuple[WriteWindow, int, float]:
    """So many writes at once, each of which takes ``takes_s(writes under way)``; the most under way, and the time."""
    window, most = WriteWindow(), 0

    async def write() -> None:
        nonlocal most
        async with window.turn():
            most = max(most, window.under_way)
            await asyncio.sleep(takes_s(window.under_way))

    async def write_all() -> None:
        await asyncio.gather(*(write() for _ in range(count)))

    with World(1) as world:
        world.run(write_all())
        assert window.under_way == 0
        return window, most, world.now


def test_a_fast_cluster_gets_all_that_there_is() -> None:
    window, most, _ = write_many(1000, lambda under_way: 0.001)
    assert window.size > 500
    assert most > 8 * FIRST


def test_a_slow_cluster_gets_few_at_a_time_and_answers_them_in_time() -> None:
    longest = 0.0

    def takes_s(under_way: int) -> float:  # 1 write a second, however many there are
        nonlocal longest
        longest = float(under_way)
        return longest

    window, most, _ = write_many(300, takes_s)
    assert LEAST <= window.size <= 2 * SLOW_S
    assert most <= 2 * SLOW_S
    assert longest <= 2 * SLOW_S


def test_a_turn_that_was_cancelled_is_passed_on() -> None:
    async def scenario() -> None:
        window = WriteWindow()
        running = [asyncio.create_task(hold(window)) for _ in range(FIRST)]
        await asyncio.sleep(0)
        waiting = [asyncio.create_task(hold(window)) for _ in range(3)]
        await asyncio.sleep(0)
        running[0].cancel()  # its turn goes to the first that waits, which is cancelled at the same moment
        await asyncio.sleep(0)
        waiting[0].cancel()
        waiting[1].cancel()
        await asyncio.gather(*running, *waiting, return_exceptions=True)
        assert window.under_way == 0
        async with asyncio.timeout(1), window.turn():
            assert window.under_way == 1

    async def hold(window: WriteWindow) -> None:
        async with window.turn():
            await asyncio.sleep(1.0)

    with World(1) as world:
        world.run(scenario())
