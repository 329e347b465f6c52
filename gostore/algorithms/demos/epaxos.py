"""EPaxos

Any node commits a command in one round trip. Two concurrent writes of one key conflict, and one of them takes the slow
path. When a command leader crashes, another node recovers its instance.
"""

import asyncio
from itertools import islice
from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster


def leading(node: Any) -> str | None:
    """Return the phase of the oldest instance that a node leads."""
    return next((type(round_.request).__name__ for round_ in node.rounds.values()), None)


def dependencies(deps: Any) -> Any:
    return " ".join(f"{leader}.{number}" for leader, number in deps.items() if number) or "none"


def figure(node: Any) -> Any:
    records = dict(sorted(islice(reversed(node.records.items()), 3)))
    cells = {instance: record.value and dependencies(record.value.deps) for instance, record in records.items()}
    committed = [instance for instance, record in records.items() if record.status == "committed"]
    yield gs.figures.Row("Dependencies of each instance", cells, marked=committed, note="filled: committed")
    for instance, round_ in islice(node.rounds.items(), 1):
        phase = type(round_.request).__name__
        needed = node.fast_quorum if phase == "PreAccept" else node.quorum
        yield gs.figures.Tally(f"Replies to {phase} of {instance}", list(round_.replies), needed, among=len(node.nodes))


async def write_at_once(cluster: Cluster, writes: dict[str, tuple[str, int]], timeout_s: float = 5) -> None:
    requests = [cluster.ask(node, "write", *write, timeout_s=timeout_s) for node, write in writes.items()]
    await asyncio.gather(*requests, return_exceptions=True)  # the client of a node that crashes gives up


picture = {
    "color": {"leads": leading},
    "label": {"executed": lambda node: len(node.results)},
    "edges": False,
    "log": False,
    "figure": figure,
    "requests": [("write", "x", 1), ("read", "x")],
    "fields": {
        "PreAccept": ["instance"],
        "PreAcceptOK": lambda reply: f"after {dependencies(reply.deps)}",
        "Accept": lambda accept: f"after {dependencies(accept.value.deps)}",
        "Commit": ["instance"],
        "Recover": ["ballot"],
        "RecoverOK": ["record.status"],
        "Validate": ["instance"],
        "ValidateOK": ["rivals"],
    },
}


def simulation(cls: type) -> Cluster:
    latency = {
        "west": {"west": 0, "middle": 0.02, "east": 0.05},
        "middle": {"middle": 0, "east": 0.03},
        "east": {"east": 0},
    }
    return gs.simulate(gs.role(cls, timeout_s=1), 3, latency=latency, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The replicas must execute conflicting commands in one order, without a fixed leader.")
    view.caption("A replica leads its clients' commands in instances of its own, such as n1.1.")
    view.caption("It proposes each with its dependencies: the conflicting commands that it knows.")
    cluster.run(write_at_once(cluster, {"n1": ("x", 1), "n3": ("x", 2)}))
    view.caption("n1 and n3 write x at once. A replica adds the conflicts that it knows.", time_s=0.015)  # thumbnail
    view.caption("Fast path: a fast quorum returns the dependencies of n1 unchanged.", time_s=0.035)
    view.caption("So its command is committed after one round trip.", time_s=0.035)
    view.caption("Slow path: n3 gets more dependencies, and takes their union.", time_s=0.055)
    view.caption("It needs a second round trip, in which a majority accepts that.", time_s=0.055)
    view.caption("Of two conflicting commands, one always depends on the other.", figure="Dependencies")
    view.caption(
        "A replica executes a command after its dependencies, and a cycle in a fixed order.", figure="Dependencies"
    )
    view.step(0.06)
    assert all([command.args[1] for command in cluster.delivered(node)] == [1, 2] for node in cluster.nodes)
    view.caption("n1 proposes another write, and crashes before it gets a reply.")
    cluster.run(write_at_once(cluster, {"n1": ("y", 3)}, timeout_s=0.03))
    cluster.faults.kill_sync("n1")
    view.caption("Another replica recovers the instance with a higher ballot.")
    view.caption("n1 may have committed it on the fast path, so it checks for rivals, and then finishes it unchanged.")
    cluster.eventually_sync(lambda nodes: all(len(node.results) == 3 for node in nodes.values()), within_s=5)
    view.step(0.01)
    assert cluster.delivered("n2")[-1].args == ("y", 3)
    view.caption("The survivors have executed all three writes in the same order.", figure="Dependencies")
