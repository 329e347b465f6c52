"""Paxos

A majority accepts a value, but its proposer crashes before anybody knows that. A later ballot must choose the same
value. The colour shows whose ballot an acceptor has promised.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, majority, send
from gostore.protocol.plain_text import plain_text


def proposal(accept: Any) -> Any:
    return accept and f"{plain_text(accept.value)} in {plain_text(accept.ballot)}"


def figure(node: Any) -> Any:
    state = {"promised": node.promised if node.promised.number else None, "accepted": proposal(node.accepted)}
    yield gs.figures.Row("Acceptors must save", state)
    if node.ballot.number:
        ballot = plain_text(node.ballot)
        size = len(node.me.nodes())
        reports = {name: accepted.value if accepted else "–" for name, accepted in node.promises.items()}
        note = "below a name: the value that it has accepted"
        yield gs.figures.Tally(f"Phase 1: promises for {ballot}", reports, majority(size), among=size, note=note)
        if node.proposal:
            yield gs.figures.Tally(
                f"Phase 2: votes for {proposal(node.proposal)}", node.votes, majority(size), among=size
            )


picture = {
    "color": {"promised to": lambda node: node.promised.proposer or None},
    "label": {
        "promised": lambda node: plain_text(node.promised) if node.promised.number else None,
        "decided": lambda node: node.decision and node.decision.value,
    },
    "edges": False,
    "figure": figure,
    "requests": [("propose", "a")],
    "fields": {
        "Prepare": ["ballot"],
        "Promise": lambda promise: f"has {proposal(promise.accepted) or 'no value'}",
        "Accept": proposal,
        "Accepted": ["ballot"],
        "Decide": ["value"],
    },
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 3, latency=0.1, seed=6)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The nodes must agree on one value, even if some crash.")
    view.caption("Any node may be a proposer of a value. All nodes are acceptors, which vote.")
    view.caption("A proposer numbers each attempt with a unique ballot, ⟨number, name⟩.")
    view.caption("Phase 1: n1 wants the value “a”. It asks all acceptors for a promise.")
    send(cluster, "n1", "propose", "a")
    view.step(0.05)
    view.caption("An acceptor promises only a ballot above all that it has promised.", figure="Acceptors")
    view.caption("It saves the promise, and reports the last value that it has accepted.", figure="Acceptors")
    view.step(0.1)
    cluster.faults.delay_sync(0.2, source="n1", target="n3")
    view.caption("Phase 2: if a majority reports no value, n1 proposes its own.", figure="Phase 1")  # thumbnail
    view.step(0.1)
    view.caption("An acceptor accepts a proposal unless it has promised a higher ballot.", figure="Acceptors")
    view.caption("n2 will accept “a”, but the message to n3 is slow.", figure="Acceptors")
    view.step(0.1)
    assert [node.accepted and node.accepted.value for node in cluster.instances().values()] == ["a", "a", None]
    cluster.faults.kill_sync("n1")
    view.caption("A majority has accepted “a”, so “a” is chosen.", figure="Acceptors")
    view.caption("But n1 has crashed before anybody knows that.", figure="Acceptors")
    view.caption("Now n3 wants the value “b”, and starts a higher ballot.", figure="Acceptors")
    send(cluster, "n3", "propose", "b")
    view.step(0.12)
    view.caption("The old proposal of n1 reaches n3, which keeps its promise and refuses it.", figure="Acceptors")
    view.step(0.05)
    view.caption("Any two majorities overlap, so a promise will report “a”.", figure=["Phase 1", "Acceptors"])
    view.caption("A proposer must adopt the reported value of the highest ballot, not its own.", figure="Phase 1")
    view.step(0.15)
    view.caption("With the votes of a majority, n3 knows that the value is chosen, and tells all.", figure="Phase 2")
    cluster.wait_settled_sync()
    assert all(cluster.delivered(node) == ["a"] for node in ("n2", "n3"))
    view.caption("Had n3 proposed “b”, two different values would have been chosen.", figure="Acceptors")
    view.caption("Both ballots have chosen “a”, and the running nodes have decided it.", figure="Acceptors")
