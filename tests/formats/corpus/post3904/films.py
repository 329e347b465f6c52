"""Programs that list the headlines of a film, while the view follows something through random faults and requests."""

import random
from contextlib import closing, suppress

import gostore as gs

POLICIES = ("raft", "raft", "primary_backup", "quorum")
TARGETS = ("bob", "bob", "bob, eve", "/film", "n2", "")


def inject(cluster, rng):
    faults = cluster.faults
    node = rng.choice(("n1", "n2", "n3"))
    actions = [
        lambda: faults.kill_sync(node),
        lambda: faults.restart_sync(node),
        lambda: faults.isolate_sync(node),
        lambda: faults.isolate_sync(cluster.locate_sync("bob", container="bank")["leader"] or node),
        faults.heal_sync,
        faults.heal_sync,
        lambda: faults.pause_sync(node),
        lambda: faults.resume_sync(node),
        lambda: faults.skew_sync(node, offset_s=0.2),
        lambda: faults.full_disk_sync(node),
        lambda: faults.loss_sync(0.1),
    ]
    rng.choice(actions)()


def transfer(db):
    with db.transaction() as transaction:
        transaction.set("bank", "bob", transaction.get_sync("bank", "eve"))
        transaction.set("bank", "eve", 0)


def lose_update(db):
    for balance in [db.get_sync("bank", "bob"), db.get_sync("bank", "bob")]:
        db.set_sync("bank", "bob", balance + 1)


def request(cluster, rng):
    db = cluster.db
    node = rng.choice(("n1", "n2", "n3"))
    actions = [
        lambda: db.set_sync("bank", "bob", rng.randrange(100), via=node),
        lambda: db.set_sync("bank", "bob", rng.randrange(100)),
        lambda: db.get_sync("bank", "bob", via=node, consistency="stale"),
        lambda: db.get_sync("bank", "bob", via=node),
        lambda: transfer(db),
        lambda: lose_update(db),
    ]
    rng.choice(actions)()


def headlines_of(seed):
    rng = random.Random(seed)
    with gs.simulate(3, seed=seed, db={"shards": 2, "replication": rng.choice(POLICIES)}) as cluster:
        cluster.db.create_container_sync("bank")
        cluster.db.set_sync("bank", "bob", 1)
        cluster.db.set_sync("bank", "eve", 1)
        cluster.fs.write_sync("/film", bytes(100_000))
        with closing(cluster.view()) as view:
            if target := rng.choice(TARGETS):
                view.follow(target)
            headlines = []
            for _ in range(8):
                with suppress(gs.GoStoreError):
                    rng.choice((inject, request, request))(cluster, rng)
                cluster.sleep_sync(rng.choice((0.1, 0.5, 3)))
                view.still()  # This draws a frame. The number of other frames varies.
                headlines.append(view.film().headlines[-1])
            return headlines


def program_headlines_of_a_store():
    return [headlines_of(seed) for seed in (0, 1, 2, 7, 9, 12, 13, 18)]


@gs.service("tally")
class Tally:
    def __init__(self, node):
        self.count = 0

    @gs.remote
    async def add(self):
        self.count += 1


def program_headline_of_a_service():
    with (
        gs.simulate(3, seed=1, services=[Tally], db={"shards": 1}) as cluster,
        closing(cluster.view(color="count")) as view,
    ):
        cluster.call_sync("n2", "tally", "add")
        view.still()
        calm = view.film().headlines[-1]
        cluster.faults.kill_sync("n3")
        view.still()
        return calm, view.film().headlines[-1]
