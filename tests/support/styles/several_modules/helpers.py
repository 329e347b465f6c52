"""The clock and the retry loop."""

import asyncio
import random
import time
from contextlib import suppress

import gostore as gs

now = time.time


async def retry(function, *args, **kwargs):
    while True:
        with suppress(gs.GoStoreError):
            return await function(*args, **kwargs)
        await asyncio.sleep(random.uniform(0.5, 1))
