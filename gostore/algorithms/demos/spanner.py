"""Spanner

Two shards of three replicas each commit one transaction. A node whose clock is slow then reads both writes, because the
commit has waited until its timestamp had certainly passed.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, send
from gostore.protocol.plain_text import plain_text

WRITE = [["w", "x", 1], ["w", "y", 2]]
READ = [["r", "x", None], ["r", "y", None]]
BOTH = ("TrueTime", "Leaders")


def shard(node: Any) -> Any:
    numbers = [str(number) for number in node.shards.logs]
    return f"shard {' and '.join(numbers)}" if numbers else "gateway"


def seconds(time_s: float) -> str:
    return f"{time_s % 100:.3f} s"


def figure(node: Any) -> Any:
    tablets = [log.machine for log in node.shards.logs.values()]
    if not tablets:
        return
    latest = {key: versions[-1] for tablet in tablets for key, versions in tablet.versions.items()}
    stored = {key: f"{plain_text(value)} at {seconds(time_s)}" for key, (time_s, value) in latest.items()}
    locked = {key: "locked" for tablet in tablets for key in tablet.locks}
    decided = [seconds(time_s) for tablet in tablets for time_s in tablet.decisions.values() if time_s]
    yield gs.figures.Row("Latest versions", stored | locked, marked=locked)
    if decided and locked:
        yield gs.figures.Row("Commit timestamp", decided[-1:])


def clocks(node: Any) -> Any:
    """Draw the intervals of TrueTime at the story's writer and reader."""
    if name := {"n1": "n1, reader", "n7": "n7, writer"}.get(node.me.name):
        times = {"earliest": node.clock.earliest(), "clock": node.me.now(), "latest": node.clock.latest()}
        yield gs.figures.Row("TrueTime", {heading: seconds(time_s) for heading, time_s in times.items()}, name=name)


def leaders(node: Any) -> Any:
    """Draw the story's one key of each shard, as its leader has it."""
    for number, log in node.shards.logs.items():
        if not log.is_leader:
            continue
        tablet = log.machine
        cells: dict[str, str | None] = dict.fromkeys(["locked", "commit at", "visible"])
        for key in tablet.locks:
            cells["locked"] = key
        for time_s in filter(None, tablet.decisions.values()):
            cells["commit at"] = seconds(time_s)
        for key, versions in tablet.versions.items():
            time_s, value = versions[-1]
            cells |= {"commit at": seconds(time_s), "visible": f"{key} = {value}"}
        yield gs.figures.Row("Leaders of the shards", cells, marked=["locked"], name=f"{node.me.name}, shard {number}")


def command(message: Any) -> str:
    return f"{message.command.kind} in shard {message.shard}"


picture = {
    "color": shard,
    "label": False,
    "figure": figure,
    "hide": gs.algorithms.MultiPaxos,
    "requests": [("txn", WRITE), ("txn", READ)],
    "fields": {"Execute": command},
}


def have_leaders(nodes: Any) -> bool:
    return all(log.leader for node in nodes.values() for log in node.shards.logs.values())


def tablets_of(nodes: Any) -> Any:
    return [log.machine for node in nodes.values() for log in node.shards.logs.values()]


def simulation(cls: type) -> Cluster:
    # A long timeout keeps the heartbeats out of the film.
    return gs.simulate(gs.role(cls, timeout_s=2), 7, latency=0.001, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.encode(figure=[clocks, leaders])
    view.caption("A transaction must see all that have finished before it, although the clocks differ.")
    view.caption("The keys are split into shards. The gateway n7 stores none, and only runs transactions.")
    view.caption("Each shard is a replicated log, which first elects a leader. Its messages are hidden.", skip=True)
    cluster.eventually_sync(have_leaders, within_s=60)
    view.caption("Every clock is within ε = 7 ms of the true time, which the title shows.", figure=BOTH)
    cluster.faults.skew_sync("n7", 0.007)
    cluster.faults.skew_sync("n1", -0.007)
    view.caption("So the true time lies between “earliest”, the clock − ε, and “latest”, the clock + ε.", figure=BOTH)
    view.caption("n7 writes x and y. First, each shard locks its key.", figure=BOTH)  # thumbnail
    send(cluster, "n7", "txn", WRITE)
    cluster.eventually_sync(lambda nodes: sum(bool(tablet.locks) for tablet in tablets_of(nodes)) >= 2)
    view.caption("With all locks, n7 takes its “latest” as the commit timestamp.", figure=BOTH)
    cluster.eventually_sync(lambda nodes: any(tablet.decisions for tablet in tablets_of(nodes)))
    view.caption("One shard has logged that decision, so a crash of n7 would block nobody.", figure=BOTH)
    view.caption("But the “latest” of n1 is still below the timestamp: its read would miss the writes.", figure=BOTH)
    view.caption("Commit wait: n7 does not answer until its “earliest” has passed the timestamp.", figure=BOTH)
    cluster.eventually_sync(lambda nodes: not nodes["n7"].running)
    view.caption("Only now does n7 answer, and let the shards store the values and unlock.", figure=BOTH, skip=True)
    cluster.eventually_sync(lambda nodes: sum(bool(tablet.versions) for tablet in tablets_of(nodes)) >= 2)
    view.caption("Thanks to the wait, even the “latest” of n1 is now above the timestamp.", figure=BOTH)
    view.caption("A read takes no locks. It returns the versions up to its node's “latest”.", figure=BOTH, skip=True)
    assert cluster.ask_sync("n1", "txn", READ) == [["r", "x", 1], ["r", "y", 2]]
    view.caption("n1 has read both writes, although its clock is 14 ms behind the writer's.", figure="Messages")
