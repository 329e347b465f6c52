"""The demonstration that a subclass of Raft inherits. It has three servers, and depends less on their timing."""

import gostore as gs
from gostore.algorithms.demos import Cluster, expire, send


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption(
        "The servers keep one log of commands, which a leader dictates to its followers. A term is a numbered "
        "period with at most one leader. In the logs, an entry begins with its term."
    )
    view.caption(
        "A follower that hears no leader for a random timeout becomes a candidate: it starts a new term, votes for "
        "itself, and asks for votes."
    )
    cluster.eventually_sync(lambda nodes: any(node.term for node in nodes.values()))
    view.caption(
        "A server gives one vote per term, and saves its term, vote and log before it replies. The votes of a "
        "majority make a leader, so a term has at most one. Its heartbeats restart the timers."
    )
    cluster.eventually_sync(lambda nodes: all(node.leader for node in nodes.values()))
    old = cluster.instances()["n1"].leader
    new, behind = (node for node in cluster.nodes if node != old)
    cluster.faults.isolate_sync(behind)
    view.caption("The leader appends a write with its term, and commits it once a majority stores it.")
    cluster.ask_sync(old, "write", 1)
    cluster.faults.heal_sync()
    cluster.faults.isolate_sync(old)
    view.caption(
        f"{behind} has missed that entry. Now the leader is cut off. It appends another write, but cannot commit it "
        "without a majority."
    )
    send(cluster, old, "write", 2)
    view.step(0.03)
    view.caption(
        f"{behind} times out first. A server refuses a candidate whose log is behind its own, by last term and then "
        "by length. So every leader has all committed entries."
    )
    expire(cluster, behind, "heartbeat")
    view.step(0.06)
    assert not cluster.instances()[behind].is_leader
    view.caption(
        f"{new} times out, and wins. Copies of an older term's entry prove nothing: a rival with a later entry "
        f"could still win and replace it. So {new} appends an empty entry of its own term, a no-op (–)."
    )
    expire(cluster, new, "heartbeat")
    cluster.eventually_sync(lambda nodes: nodes[new].is_leader)
    view.caption(
        "A follower takes entries only if it has the one before them, with the same term. Otherwise the leader "
        "goes back, until their logs match."
    )
    cluster.eventually_sync(lambda nodes: nodes[new].commit_index == 2)
    cluster.faults.heal_sync()
    view.caption(
        f"{old} returns. A server that sees a higher term becomes a follower. The leader's entry replaces its "
        "conflicting, uncommitted one."
    )
    cluster.eventually_sync(lambda nodes: [entry.term for entry in nodes[old].log][:2] == [1, 3])
    view.caption(f"{old} has passed its client's write to the new leader, which replicates it as entry 3.")
    cluster.eventually_sync(lambda nodes: all(len(node.log) == 3 for node in nodes.values()))
    view.caption(
        "The logs agree again, and the committed write has survived. Committing an entry commits all before it, "
        "and every server executes them in the order of the log."
    )
    assert all(node.log[0].command.args == (1,) for node in cluster.instances().values())
