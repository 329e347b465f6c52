"""Raft

Five servers elect a leader and replicate a write. The leader is then cut off with an uncommitted entry. After a split
vote, a server with the committed entry succeeds it, and repairs the other logs.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, _raft_subclasses, command_text, expire, lose, majority, send

MATCH_NOTE = "its last entry known to match"


def log(node: Any) -> Any:
    entries = [(entry.term, command_text(entry.command)) for entry in node.log]
    # The length of a compacted log counts its discarded entries too.
    return [...] * (len(node.log) - len(entries)) + entries


def figure(node: Any) -> Any:
    members = getattr(node, "members", None) or node.me.nodes()
    size = len(members)
    has_appended = node.is_leader and node.term_at(len(node.log)) == node.term
    if node.votes and node.role.name != "FOLLOWER" and not has_appended:
        yield gs.figures.Tally(f"Votes in term {node.term}", node.votes, majority(size), among=size)
    if node.is_leader and (last := len(node.log)):
        matches = {name: node.match_index.get(name, 0) for name in node.me.nodes()} | {node.me.name: last}
        copies = [name for name, index in matches.items() if index >= last and name in members]
        yield gs.figures.Row("Match index of each server", matches, name=f"at {node.me.name}", note=MATCH_NOTE)
        yield gs.figures.Tally(f"Copies of entry {last} in term {node.term}", copies, majority(size), among=size)


def entries(request: Any) -> Any:
    first = request.prev_log_index + 1
    last = request.prev_log_index + len(request.entries)
    span = f"entry {first}" if first == last else f"entries {first}–{last}"
    return f"term {request.term}, {span if request.entries else 'heartbeat'}"


picture: dict[str, Any] = {
    "color": "role",
    "label": "term",
    "log": log,
    "figure": figure,
    "requests": [("write", 1), "read"],
    "fields": {
        "RequestVote": lambda request: f"term {request.term}, log length {request.last_log_index}",
        "Vote": ["term"],
        "AppendEntries": entries,
        "AppendReply": lambda reply: f"term {reply.term}, {'ok' if reply.success else 'rejected'}",
    },
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 5 if cls is gs.algorithms.Raft else 3, latency=0.02, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    if len(cluster.nodes) != 5:
        _raft_subclasses.script(cluster, view)
        return
    for chapter in (elect, replicate, restrict_election, split_vote, repair):
        chapter(cluster, view)


def elect(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("Five servers must agree on one log of commands, even if two fail. That is consensus.")
    view.caption("A server is a follower, a candidate or the leader. All begin as followers.")
    view.caption("Time is divided into numbered terms. Each term has at most one leader.")
    view.caption("The arc around a server is its election timeout, which is random.")
    view.caption("A follower that times out becomes a candidate in a new term, and asks for votes.")
    expire(cluster, "n1", "heartbeat")
    view.step(0.01)
    view.caption("A server gives one vote per term, and saves it before it replies.", figure="Votes")
    view.step(0.02)
    view.caption("The votes of a majority make a leader. So no term can have two.", figure="Votes")
    cluster.eventually_sync(lambda nodes: all(node.leader == "n1" for node in nodes.values()))
    view.caption("The leader sends heartbeats, which restart the followers' timeouts.", figure="Messages")
    view.step(0.03)


def replicate(cluster: Cluster, view: gs.ClusterView) -> None:
    cluster.faults.isolate_sync("n5")
    view.caption("While n5 is cut off, a client sends a write. The leader appends it to its log.", figure="log")
    send(cluster, "n1", "write", 1)
    view.step(0.01)
    view.caption("An entry begins with its term. The followers copy it.", figure="log")  # thumbnail
    view.step(0.02)
    view.caption("Once a majority stores the entry, the leader commits it, and answers.", figure="Copies")
    view.step(0.02)
    assert cluster.instances()["n1"].commit_index == 1
    cluster.faults.heal_sync()
    cluster.faults.isolate_sync("n1")
    view.caption("Now the leader is cut off instead, and gets a second write.", figure="log")
    send(cluster, "n1", "write", 2)
    view.step(0.01)
    view.caption("Without a majority, it cannot commit that entry.", figure="Copies")


def restrict_election(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("n5 times out first. But it lacks the committed entry.", figure="log")
    expire(cluster, "n5", "heartbeat")
    view.step(0.01)
    view.caption("A server refuses a candidate whose log is behind: by last term, then by length.", figure="log")
    view.step(0.03)
    assert cluster.instances()["n5"].votes == {"n5"}
    view.caption("So only a server with all committed entries can win.", figure="Votes in term 2")


def split_vote(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("n2 and n3 time out together, and each reaches only one voter.", figure="Votes")
    for candidate, unreached in (("n2", "n4"), ("n3", "n5")):
        expire(cluster, candidate, "heartbeat")
        view.step(0.012)
        lose(cluster, candidate, unreached)
    view.step(0.05)
    assert [len(cluster.instances()[name].votes) for name in ("n2", "n3")] == [2, 2]
    view.caption("This is a split vote: nobody has a majority, so term 3 has no leader.", figure="Votes in term 3")
    view.caption("Random timeouts make another tie unlikely. This time, n3 is first.", figure="Votes")
    expire(cluster, "n3", "heartbeat")
    cluster.eventually_sync(lambda nodes: nodes["n3"].is_leader)


def repair(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("Copies of an older term's entry prove nothing: a rival could still replace it.", figure="log")
    view.caption("So n3 has appended an empty entry of its own term, a no-op (–).", figure="log")
    view.caption("A follower takes an entry only if it has the one before, with the same term.", figure="log")
    view.step(0.03)
    view.caption("n5 has refused, so the leader goes back until their logs match.", figure="log")
    cluster.eventually_sync(lambda nodes: len(nodes["n5"].log) == 2)
    view.caption("The no-op is committed, and with it every entry before it.", figure="log")
    cluster.faults.heal_sync()
    view.caption("n1 returns. A server that sees a higher term becomes a follower.", figure="log")
    cluster.eventually_sync(lambda nodes: not nodes["n1"].is_leader)
    view.step(0.005)
    view.caption("n1 has passed its client's unanswered write to the new leader.", figure="log")
    view.caption("The leader's entry replaces the conflicting, uncommitted one of n1.", figure="log")
    cluster.eventually_sync(lambda nodes: [entry.term for entry in nodes["n1"].log][:2] == [1, 4])
    view.step(0.005)
    view.caption("The leader commits entry 3, and its next heartbeat tells the followers.", figure="log")
    cluster.eventually_sync(lambda nodes: all(node.commit_index == 3 for node in nodes.values()))
    view.caption("All five logs agree, and every server has executed both writes in their order.", figure="log")
    assert all(node.log[0].command.args == (1,) for node in cluster.instances().values())
