"""The clusters of the behaviour table: their data, the faults during a call, and the state that a call leaves."""

import asyncio
from pathlib import Path

import gostore as gs
from tests.behaviour.calls import BASIC_KINDS, BIG, CALLS, KINDS

ROUND_TRIP_S = 0.04
POLICIES = ["raft", "primary_backup", "quorum", "own_log"]
SITUATIONS = {
    "healthy": "No fault.",
    "lagging": "The call goes to a replica that has missed the latest writes, just after the network has healed.",
    "leader_down": "The leader has just crashed.",
    "cut_off": "The call goes to the former leader, which is cut off and has missed the latest writes.",
    "split": "The network has just separated all nodes from each other. The client reaches them all.",
    "followers_down": "Both followers have just crashed.",
    "majority_down": "The leader and a follower crashed ten seconds ago.",
    "all_down": "All nodes have just crashed, and the client knows it, as that of gs.launch does.",
    "all_silent": "All nodes have just crashed, and the client does not know it, like that of gs.connect.",
}
QUICK_OUTAGES = {
    "primary_backup": ["leader_down", "cut_off", "followers_down"],
    "quorum": ["leader_down", "cut_off", "followers_down", "split"],
}
STATE = {
    "c": "container", "c.far": {"x": 1}, "c.k": "new", "c.late": "new", "c.n": 20,
    "/f": b"new", "/f:older": 1, "/late": b"new", "/t": "directory", "/t/big": BIG,
}  # fmt: skip
"""What the cluster stores when a call begins."""


def calls_of(policy, situation):
    """Return the names of the calls that have a row, for the quick and for the slow tier of the tests.

    A row of an outage costs ten times as much as another, so most of those under other policies than Raft are slow.
    """
    kinds = CALLS if situation in ("healthy", "lagging") else KINDS
    needs_via = situation in ("lagging", "cut_off")
    names = [name for name, call in CALLS.items() if name in kinds and ("**via" in call or not needs_via)]
    quick = [name for name in names if _is_quick(policy, situation, name)]
    return {"quick": quick, "slow": [name for name in names if name not in quick]}


def _is_quick(policy, situation, name):
    if policy == "raft" or situation == "healthy":
        return True
    if policy == "own_log":
        return False
    return situation == "lagging" or (name in BASIC_KINDS and situation in QUICK_OUTAGES[policy])


def simulate(policy, situation, seed):
    settings = {"db": {"shards": 2, "replication": policy}}
    if policy == "own_log":
        settings = {"db": {"shards": 2}, "policies": {"replication": gs.algorithms.MultiPaxos}}
    routing = "connect" if situation == "all_silent" else "launch"
    return gs.simulate(3, seed=seed, latency=ROUND_TRIP_S / 2, hashed=False, routing=routing, **settings)


async def arrange(cluster, situation):
    """Store the data and cause the faults. Return the names that the calls may use."""
    db, fs, faults = cluster.db, cluster.fs, cluster.faults
    names = {"cluster": cluster, "db": db, "fs": fs, "cls": cluster.cls} | await _store_old_data(cluster)
    leader = (await cluster.locate("k", container="c"))["leader"] or "n3"
    second, third = (node for node in cluster.nodes if node != leader)
    apart = {"lagging": third, "cut_off": leader}.get(situation)
    names["via"] = {"via": apart} if apart else {}
    if apart:
        await faults.isolate(apart)
    names["current"] = await db.set("c", "k", "new", via=second)
    header, *_ = await asyncio.gather(
        fs.write("/f", "new", via=second),
        fs.write("/late", "new", via=second),
        db.set("c", "late", "new", via=second),
        db.set("c", "n", 20, via=second),
    )
    names["current_etag"] = header["etag"]
    if not apart:
        await cluster.wait_settled()
    if situation == "lagging":
        await faults.heal()
    if situation == "split":
        await faults.partition(*([node] for node in cluster.nodes))
    names["killed"] = {
        "leader_down": [leader],
        "followers_down": [second, third],
        "majority_down": [leader, second],
        "all_down": [leader, second, third],
        "all_silent": [leader, second, third],
    }.get(situation, [])
    for node in names["killed"]:
        await faults.kill(node)
    if situation == "majority_down":
        await cluster.sleep(10)
    return names


async def _store_old_data(cluster):
    db, fs = cluster.db, cluster.fs
    await db.create_container("c")
    outdated = await db.set("c", "k", "old")
    await db.set("c", "n", 10)
    await db.set("c", "far", {"x": 1})
    near, far = [(await cluster.locate(key, container="c"))["shard"] for key in ("n", "far")]
    assert near != far, "the transaction across shards needs other keys"
    header = await fs.write("/f", "old", keep=3)
    await fs.write("/t/big", BIG)
    await db.backup("first.backup")
    await cluster.wait_settled()
    for node in cluster.nodes:
        await db.get("c", "k", via=node)
        await fs.read("/t/big", via=node)
    return {"outdated": outdated, "outdated_etag": header["etag"]}


def write_local_tree():
    Path("local").mkdir()
    Path("local").chmod(0o755)
    for name in ("a", "t"):
        Path("local", name).write_bytes(b"local")
        Path("local", name).chmod(0o644)


async def recover(cluster, killed):
    await cluster.faults.heal()
    await asyncio.gather(*map(cluster.faults.restart, killed))
    await cluster.wait_settled()


async def read_state(cluster):
    """Return all containers, objects, directories and files, without the containers of the store itself."""
    state = {}
    for container in await cluster.db.containers():
        if container != "fs" and "." not in container:
            state[container] = "container"
            state |= {f"{container}.{key}": value for key, value in await cluster.db.scan(container)}
    return state | await _read_tree(cluster.fs, "/")


async def _read_tree(fs, directory):
    state = {}
    for entry in await fs.list(directory):
        path = directory + entry["name"]
        if entry["directory"]:
            state |= {path: "directory"} | await _read_tree(fs, f"{path}/")
            continue
        header, *older = await fs.versions(path)
        state[path] = await fs.read(path)
        attributes = {"older": len(older), "meta": header.get("meta"), "mode": header.get("mode")}
        state |= {f"{path}:{name}": value for name, value in attributes.items() if value}
    return state
