"""PBFT

A request passes through the three phases. The primary then lies about the next one, which stops at the prepare phase,
and a view change replaces it.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, command_text, send
from gostore.algorithms.pbft import PBFT
from gostore.algorithms.pbft_messages import PrePrepare

NUMBER = ["number", "view"]


class LyingPrimary(PBFT):
    """A Byzantine primary, which assigns the sequence number 2 in two ways and then falls silent."""

    has_lied = False
    handles_batches = False

    def broadcast(self, message: Any) -> None:
        if isinstance(message, PrePrepare) and message.number == 2:
            self.has_lied = True
            self.me.explain("lies: it sends that to n2, a no-op to n3, and nothing to n4")
            self.me.send("n2", message)
            self.me.send("n3", PrePrepare(message.view, message.number, None))
        else:
            super().broadcast(message)

    def on_message(self, sender: str, message: Any) -> None:
        if not self.has_lied:
            super().on_message(sender, message)

    def on_timer(self, name: Any) -> None:
        if not self.has_lied:
            super().on_timer(name)


def log(node: Any) -> Any:
    return [command_text(command) for command in node.log]


def state(node: Any) -> Any:
    if not node.is_active:
        return "changing"
    replicas = node.primaries
    return "primary" if replicas[node.view % len(replicas)] == node.me.name else "backup"


def assignment(message: Any) -> Any:
    return f"{command_text(message.command) or 'no-op'} as no. {message.number}"


def figure(node: Any) -> Any:
    size = len(node.primaries)
    quorum = node.quorum_size()
    if not node.is_active:
        yield gs.figures.Tally(
            f"Votes for view {node.view}", list(node.view_changes.get(node.view, ())), quorum, among=size
        )
        return
    assigned = [key for key, slot in node.slots.items() if key[0] == node.view and slot.assignment]
    if assigned:
        slot = node.slots[max(assigned)]
        prepares = [name for name, vote in slot.prepares.items() if vote == slot.assignment]
        commits = [name for name, vote in slot.commits.items() if vote == slot.assignment]
        yield gs.figures.Tally(f"Prepares for {assignment(slot.assignment)}", prepares, quorum - 1, among=size - 1)
        if commits:
            yield gs.figures.Tally(f"Commits for {assignment(slot.assignment)}", commits, quorum, among=size)


picture = {
    "color": state,
    "label": "view",
    "log": log,
    "edges": False,
    "figure": figure,
    "requests": [("write", 1), "read"],
    "fields": {
        "SignedCommand": command_text,
        "PrePrepare": assignment,
        "Prepare": NUMBER,
        "Commit": NUMBER,
        "Checkpoint": ["number"],
        "ViewChange": ["view"],
        "NewView": ["view"],
    },
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 4, latency=0.05, channels="fifo", byzantine={"n1": LyingPrimary})


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The replicas must execute the same requests in the same order.")
    view.caption("Of 3f + 1 = 4 replicas, f = 1 may be Byzantine: it may lie.")
    view.caption("A view is a numbered period with one primary; the others are backups. n1 leads view 0.")
    view.caption("A client asks n2, which signs the request, so that nobody can forge it, and passes it to all.")
    send(cluster, "n2", "write", 1)
    view.step(0.025)
    view.caption(
        "Pre-prepare: the primary gives the request the next number, and tells the backups.", figure="Messages"
    )
    view.step(0.05)
    view.caption(
        "Prepare: a backup accepts only one request for each number in a view, and tells all replicas which.",
        figure="Prepares",
    )
    view.step(0.05)
    view.caption("With the pre-prepare and 2f matching prepares, a replica is prepared.")  # thumbnail
    view.step(0.05)
    view.caption("Commit: a prepared replica tells all.", figure="Commits")
    view.caption("2f + 1 commits show that f + 1 correct ones are prepared, so no later view forgets it.")
    view.caption("With these commits, a replica executes the request, in the order of the numbers.", figure="Commits")
    view.step(0.05)
    view.caption("n2 trusts its own execution, and answers. The others send it their results too.", figure="Messages")
    view.caption("Had it fallen behind, it would trust f + 1 equal ones, since one is correct.", figure="Messages")
    view.step(0.05)
    view.caption("Now the primary lies. It tells n2 that number 2 is the next write.", figure="Messages")
    view.caption("It tells n3 that number 2 is a no-op: an empty request, which needs no signature.", figure="Messages")
    send(cluster, "n3", "write", 2)
    view.step(0.125)
    view.caption(
        "The prepares do not match, so nobody is prepared.", figure=["Prepares for write(2)", "Prepares for no-op"]
    )
    view.caption(
        "Two quorums of 2f + 1 share a correct replica, so two requests never get one number.",
        figure=["Prepares for write(2)", "Prepares for no-op"],
    )
    view.step(0.3)
    assert all(len(cluster.instances()[node].log) == 1 for node in ("n2", "n3", "n4"))
    view.caption("A waiting backup reminds the primary, and at a timeout leaves the view.", figure="Messages")
    view.caption(
        "It sends a signed view change, with a proof for each request that it has prepared: the 2f signed prepares.",
        figure="Messages",
    )
    cluster.eventually_sync(lambda nodes: not any(nodes[node].is_active for node in ("n2", "n3", "n4")))
    view.caption("In view 1, it is the turn of n2. It announces the new view with 2f + 1 view changes.")
    view.caption("Each number gets the request that was prepared in the highest view, and a gap gets a no-op.")
    view.caption("Each backup derives the same from those view changes, so n2 cannot cheat.")
    view.caption(
        "These numbers are prepared and committed again, for any replica that has missed them. No request runs twice."
    )
    cluster.eventually_sync(lambda nodes: all(len(nodes[node].log) == 2 for node in ("n2", "n3", "n4")))
    view.step(0.06)
    view.caption(
        "Now and then, 2f + 1 replicas sign a checkpoint of their log, and discard older messages.", figure="log"
    )
    view.caption("The correct replicas have executed both writes in one order, despite the liar.", figure="log")
    assert cluster.instances()["n3"].leader == "n2"
