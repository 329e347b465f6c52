"""Loads that find a store's peak rate, and that offer more. ``call(client, number)`` makes one request."""

import asyncio
import itertools
from contextlib import suppress

from gostore.core.errors import Timeout, Unavailable

PATIENCE_S = 3.0


async def peak_rate(clients, call, seconds, tasks=32):
    """Return the requests per second that a closed loop completes."""
    now = asyncio.get_running_loop().time
    began_s = now()
    numbers = itertools.count()

    async def repeat(client):
        while now() < began_s + seconds:
            await call(client, next(numbers))

    await asyncio.gather(*(repeat(clients[task % len(clients)]) for task in range(tasks)))
    return next(numbers) / (now() - began_s)


async def served_rate(clients, call, rate, seconds, patience_s=PATIENCE_S):
    """Offer ``rate`` requests per second, and return the successes per second in the second half of the time."""
    now = asyncio.get_running_loop().time
    began_s = now()
    served = 0

    async def request(number):
        nonlocal served
        with suppress(TimeoutError, Timeout, Unavailable):
            async with asyncio.timeout(patience_s):
                await call(clients[number % len(clients)], number)
            served += seconds / 2 <= now() - began_s < seconds

    async with asyncio.TaskGroup() as group:
        tasks = []
        for number in range(int(rate * seconds)):
            if (early_s := began_s + number / rate - now()) > 0:
                await asyncio.sleep(early_s)
            tasks.append(group.create_task(request(number)))
        for task in tasks:
            task.cancel()
    return served / (seconds / 2)
