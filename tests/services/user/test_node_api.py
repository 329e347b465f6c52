"""A service's runner tells reads from other requests, and both from the waits of a watch."""

import asyncio
from types import SimpleNamespace

import pytest

from gostore.client.files import FsHandle
from gostore.client.objects import DbHandle
from gostore.client.watch import Watch
from gostore.core.sync_wrappers import SyncTwins
from gostore.services.user.main_loops import Activity
from gostore.services.user.node_api import NodeLoopRunner


@pytest.mark.parametrize(
    ("method", "arguments", "expected"),
    [
        (DbHandle.get, ("container", "key"), (1, 0, 1)),
        (FsHandle.read, ("/file",), (1, 0, 1)),
        (FsHandle.delete, ("/file",), (0, 1, 1)),
        (FsHandle.header, ("/file",), (1, 0, 1)),
        (DbHandle.delete, ("container", "key"), (0, 1, 1)),
        (Watch.open, (), (0, 1, 0)),
    ],
)
def test_a_call_counts_as_its_kind_of_request(method, arguments, expected):
    async def counts():
        # The node has not joined, so the call waits before it uses its handle.
        life = SimpleNamespace(activity=Activity(), store_requests=0, joined=asyncio.Event())
        handle = SyncTwins()
        handle._runner = NodeLoopRunner(life)
        call = asyncio.create_task(method(handle, *arguments))
        await asyncio.sleep(0)
        call.cancel()
        return life.activity.reads, life.activity.others, life.store_requests

    assert asyncio.run(counts()) == expected
