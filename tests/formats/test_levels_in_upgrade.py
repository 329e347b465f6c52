"""Beside real nodes of the last release, a consistency level is obeyed or refused, but never ignored."""

import asyncio
import itertools
from contextlib import AsyncExitStack

import pytest

import gostore as gs
from tests.formats import releases
from tests.hosts.conftest import SECRET
from tests.support.liveness import Processes

NODES = ("n1", "n2", "n3")


async def refuses(call):
    try:
        await call
    except gs.NotSupported as error:
        return error.definite
    return False


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.skipif(not releases.has_commit(releases.ROOT, releases.LAST_RELEASE), reason=releases.NO_HISTORY)
def test_a_level_is_refused_if_it_needs_a_node_of_the_last_release(tmp_path):
    async def main():
        processes = Processes(tmp_path, dict.fromkeys(NODES, releases.ROOT) | {"n3": last})
        async with AsyncExitStack() as stack:
            for name in NODES:
                await processes.restart(name)
                stack.push_async_callback(processes.kill, name)
            client = await stack.enter_async_context(
                gs.connect([node.address for node in processes.nodes.values()], SECRET)
            )
            db = client.db
            await db.create_container("t")
            await client.cluster.wait_settled()
            for key, level, via in itertools.product("abcdefgh", ("one", "quorum", "all"), NODES):
                leader = (await client.cluster.locate(key, container="t"))["owners"][0]
                needs_old_node = level == "all" or "n3" in (via, leader)
                await db.set("t", key, "before")
                assert await refuses(db.set("t", key, "after", consistency=level, via=via)) == needs_old_node
                assert await db.get("t", key) == ("before" if needs_old_node else "after")
                is_refused = await refuses(db.get("t", key, consistency=level, via=via))
                assert is_refused == (via == "n3" if level == "one" else needs_old_node)
                if level == "all" or via == "n3":
                    assert await refuses(db.scan("t", consistency=level, via=via))
            await processes.stop("n1")  # The last release ignores the announcement of a stop.
            await db.set("t", "a", "last", via="n3")

    last = tmp_path / "last"
    releases.install_last_release(last)
    asyncio.run(main())
