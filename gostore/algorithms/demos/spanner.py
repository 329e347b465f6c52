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


def shard(node: Any) -> Any:
    numbers = [str(number) for number in node.shards.logs]
    return f"shard {' and '.join(numbers)}" if numbers else "gateway"


def figure(node: Any) -> Any:
    tablets = [log.machine for log in node.shards.logs.values()]
    if not tablets:
        return
    latest = {key: versions[-1] for tablet in tablets for key, versions in tablet.versions.items()}
    stored = {key: f"{plain_text(value)} at {time_s % 100:.3f} s" for key, (time_s, value) in latest.items()}
    locked = {key: "locked" for tablet in tablets for key in tablet.locks}
    decided = [f"{time_s % 100:.3f} s" for tablet in tablets for time_s in tablet.decisions.values() if time_s]
    yield gs.figures.Row("Latest versions", stored | locked, marked=locked)
    if decided and locked:
        yield gs.figures.Row("Commit timestamp", decided[-1:])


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
    view.caption("A transaction must see all that have finished before it, although the clocks differ.")
    view.caption("The keys are split into shards. The gateway n7 stores none, and only runs transactions.")
    view.caption("Each shard is a replicated log with a leader, whose own messages are hidden here.")
    view.caption("Every clock is within ε = 7 ms of the true time.")
    cluster.eventually_sync(have_leaders, within_s=60)
    cluster.faults.skew_sync("n7", 0.007)
    cluster.faults.skew_sync("n1", -0.007)
    view.caption("n7, whose clock is fast, writes x and y. First, each shard locks its keys.")  # thumbnail
    send(cluster, "n7", "txn", WRITE)
    cluster.eventually_sync(lambda nodes: sum(bool(tablet.locks) for tablet in tablets_of(nodes)) >= 2)
    view.caption("The commit timestamp is at least the latest possible present time: the clock plus ε.")
    view.caption("One shard logs the decision, so no single crash blocks the transaction.")
    cluster.eventually_sync(lambda nodes: any(tablet.decisions for tablet in tablets_of(nodes)))
    view.caption("That timestamp is still in the future: compare the true time above.", figure="Commit")
    view.caption("Commit wait: nobody may see the writes until the clock minus ε has passed the timestamp.")
    view.caption("Only then are the versions stored, and the locks released.", figure=["Latest", "Commit"])
    cluster.eventually_sync(lambda nodes: not any(tablet.locks for tablet in tablets_of(nodes)))
    view.caption("n1, whose clock is slow, reads a snapshot at its clock plus ε, without locks.")
    view.caption("Thanks to the wait, that is after the commit timestamp, so it sees both writes.")
    assert cluster.ask_sync("n1", "txn", READ) == [["r", "x", 1], ["r", "y", 2]]
    view.caption("The read has returned both writes, although the two clocks are 14 ms apart.", figure="Messages")
