"""The manual's rolling upgrade from the last release, and its downgrade, on real nodes under a checked load."""

import asyncio
import os
import sys
from contextlib import AsyncExitStack
from subprocess import PIPE, STDOUT

import pytest

import gostore as gs
from gostore.cli.status import _look
from tests.formats import releases
from tests.hosts.conftest import SECRET, WAIT_S
from tests.support.checked_load import CALLS, COMPOUND_CALLS
from tests.support.liveness import OtherClient, Processes

NODES = ("n1", "n2", "n3")
POLL_S = 0.2


async def wait_until_empty(problems):
    """Call ``problems`` until it finds none. A timeout shows the last ones."""
    deadline_s = asyncio.get_running_loop().time() + WAIT_S
    while found := await problems():
        assert asyncio.get_running_loop().time() < deadline_s, found
        await asyncio.sleep(POLL_S)


async def unequal_replicas(db):
    """Return the entries that not all nodes have. Each node has every shard, and answers a stale scan itself."""
    unequal = []
    for container in await db.containers():
        replicas = [set(map(repr, await db.scan(container, consistency="stale", via=name))) for name in NODES]
        unequal += set.union(*replicas) - set.intersection(*replicas)
    return unequal


class MixedCluster:
    """Three nodes that begin with the release in the directory ``last``, and a client and an app of each release."""

    def __init__(self, folder, last):
        self.last = last
        self.processes = Processes(folder, dict.fromkeys(NODES, last))
        self.clients = {}

    async def open(self, stack, pause_s):
        for name in NODES:
            await self.processes.restart(name)
            stack.push_async_callback(self.processes.kill, name)
        self.addresses = [node.address for node in self.processes.nodes.values()]
        self.observer = await stack.enter_async_context(gs.connect(self.addresses, SECRET))
        await wait_until_empty(self.problems)
        folder = self.processes.directory
        calls = (*CALLS, *COMPOUND_CALLS, "bulk_levels")
        for seed, (name, source) in enumerate({"old": self.last, "new": releases.ROOT}.items()):
            client = OtherClient.start(source, self.addresses[seed], name, seed, calls, pause_s, folder)
            self.clients[name] = await stack.enter_async_context(client)

    async def problems(self):
        """Return what ``gostore status`` would report, without the cost of starting a process."""
        return (await _look(self.observer))["problems"]

    async def status_problems(self, release=None):
        """Ask the command of this checkout, or of the ``release`` in another folder."""
        command = [sys.executable, "-m", "gostore.cli", "status", "--at", ",".join(self.addresses)]
        environment = os.environ | {"GOSTORE_SECRET": SECRET}
        process = await asyncio.create_subprocess_exec(
            *command, stdout=PIPE, stderr=STDOUT, env=environment, cwd=release
        )
        output, _ = await process.communicate()
        return process.returncode and output.decode()

    async def replace(self, name, source, version):
        await self.processes.stop(name)
        self.processes.sources[name] = source
        await self.processes.restart(name)
        await wait_until_empty(self.problems)
        assert await self.observer.admin.version(name) == version

    async def install(self, placement):
        await self.observer.cluster.install("placement", placement)
        await wait_until_empty(self.problems)

    async def check_refusal_of_parameters(self):
        """A node of the last release would compute another ring. Whichever release the master runs, it refuses."""
        with pytest.raises(gs.PolicyError, match="would ignore parameters of the class; upgrade"):
            await self.observer.cluster.install("placement", gs.role(gs.HashRing, seed=5))

    async def run_under_load(self, step):
        """Await ``step`` under the loads, which then make every kind of call again. Check effects and replicas."""
        async with self.clients["old"].calling(), self.clients["new"].calling():
            await step
        results = {name: await client.check() for name, client in self.clients.items()}
        for name, result in results.items():
            assert result["errors"] + result["wrong_effects"] == [], name
        await wait_until_empty(lambda: unequal_replicas(self.observer.db))
        assert await self.observer.fs.lost() == []


@pytest.mark.processes
@pytest.mark.skipif(not releases.has_commit(releases.ROOT, releases.LAST_RELEASE), reason=releases.NO_HISTORY)
@pytest.mark.timeout(1200)
@pytest.mark.parametrize(
    ("pause_s", "downgraded"),
    [
        pytest.param(1.0, (), id="light load"),
        pytest.param(0, NODES, id="full load and downgrade", marks=pytest.mark.slow),
    ],
)
def test_nodes_are_upgraded_and_downgraded_while_clients_and_apps_of_both_releases_work(tmp_path, pause_s, downgraded):
    async def upgrade(cluster, name):
        await cluster.check_refusal_of_parameters()
        await cluster.replace(name, releases.ROOT, gs.__version__)
        if name == "n1":  # The last release's nodes must load a built-in class as this release stores it.
            await cluster.install(gs.SpreadRing)
            await wait_until_empty(cluster.status_problems)

    async def main():
        cluster = MixedCluster(tmp_path, last)
        async with AsyncExitStack() as stack:
            await cluster.open(stack, pause_s)
            for name in NODES:
                await cluster.run_under_load(upgrade(cluster, name))
            for name in downgraded:
                await cluster.run_under_load(cluster.replace(name, last, releases.LAST_VERSION))

    last = tmp_path / "last"
    releases.install_release(last)
    asyncio.run(main())


def test_the_comparison_finds_a_replica_that_lags():
    with gs.simulate(3, db={"shards": 1}) as store:
        store.db.create_container_sync("t")
        store.fs.write_sync("/first", b"")
        store.wait_settled_sync()
        assert store.run(unequal_replicas(store.db)) == []
        store.faults.partition_sync(["n3"], ["n1", "n2"])
        store.db.set_sync("t", "k", 1, via="n1")
        store.fs.write_sync("/file", b"", via="n1")
        unequal = store.run(unequal_replicas(store.db))
    assert "('k', 1)" in unequal
    assert any("file" in entry for entry in unequal)
