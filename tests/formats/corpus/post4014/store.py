"""Programs that use what zones, workers and the board extend: rings, reports, faults, seeded runs and stills."""

import zlib
from contextlib import closing, contextmanager, suppress

import gostore as gs
from gostore.cluster.ring import HashRing

KINDS = ("ring", "replicas", "gossip")


@contextmanager
def store(nodes=5, **options):
    with gs.simulate(nodes, seed=1, db={"shards": 2}, **options) as cluster:
        cluster.db.create_container_sync("bank")
        cluster.db.set_sync("bank", "bob", 8)
        cluster.fs.write_sync("/notes/photo", bytes(100_000))
        cluster.wait_settled_sync()
        yield cluster


def program_owners_on_a_ring():
    ring = HashRing({f"n{number}": 1 + number % 2 for number in range(7)}, 3, 8)
    return zlib.crc32(repr(ring.arcs()).encode())


def program_reports_without_zones():
    with store() as cluster:
        snapshot = cluster.snapshot_sync()
        place = cluster.locate_sync("bob", container="bank")
        return sorted(snapshot), sorted(snapshot["nodes"][0]), sorted(snapshot["health"]), place["owners"]


def program_events_of_a_join():
    with store(3) as cluster:
        cluster.add_node_sync()
        cluster.wait_settled_sync()
        return sorted({(event.kind, *sorted(event.data)) for event in cluster.events.recent(100_000)})


def program_faults_of_one_node():
    with store() as cluster:
        faults = cluster.faults
        results = [faults.kill_sync("n2"), faults.restart_sync("n2"), faults.pause_sync("n3"), faults.resume_sync("n3")]
        return results, [event.data for event in cluster.events.of_kind("fault")]


def program_seeded_faults():
    with store() as cluster:
        return [repr(cluster.random_faults_sync(5, profile)) for profile in ("full", "swarm")]


def program_stills_in_a_partition():
    texts = []
    for kind in KINDS:
        with store() as cluster, closing(cluster.view(kind)) as view:
            cluster.faults.partition_sync(["n1", "n2"], ["n3", "n4", "n5"])
            cluster.sleep_sync(15)
            view.refresh()
            texts.append(repr(view.still()))
    return texts


def program_stills_after_a_write_and_an_erased_disk():
    with store() as cluster, closing(cluster.view()) as main, closing(cluster.view("replicas")) as replicas:
        cluster.fs.write_sync("/memo", b"new")
        replicas.refresh()
        texts = [repr(replicas.still())]
        cluster.faults.lose_disk_sync("n2")
        main.step(20)
        replicas.refresh()
        return [*texts, repr(replicas.still()), repr(main.still())]


def program_runs_of_a_search_with_a_service_that_leads():
    @gs.service("chair")
    class Chair:
        @gs.remote
        async def lead(self):
            async with self.node.db.lock("chair", ttl_s=3):
                await self.node.db.set("bank", "chair", self.node.name)

    async def setup(cluster):
        await cluster.db.create_container("bank")

    async def work(cluster):
        with suppress(gs.GoStoreError):
            await cluster.call("n1", "chair", "lead")

    async def check(cluster):
        assert await cluster.db.get("bank", "chair") in (None, "n1")

    found = gs.search_faults(1, work, check, setup=setup, services=[Chair], db={"shards": 1}, seeds=1)
    return found.outcome, found.summary
