"""Chandy-Lamport snapshot

n1 takes a snapshot while messages are in flight. A node changes its colour when it records its state, and again when
its part is complete.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster
from gostore.protocol.plain_text import plain_text


def phase(node: Any) -> Any:
    if node.recording:
        return "recording"
    return "complete" if node.latest else None


def figure(node: Any) -> Any:
    part = next(iter(node.recording.values()), node.latest)
    channels = {} if part is None else part.channels
    cells = {name: " ".join(map(plain_text, channels[name])) or "–" for name in channels}
    closed = [name for name in channels if node.markers[name] >= part.number]
    yield gs.figures.Row("States", {"now": node.balance, "recorded": part and part.state})
    note = "filled: its marker has arrived"
    yield gs.figures.Row(
        "Recorded channels, by sender", dict.fromkeys(node.me.nodes()) | cells, marked=closed, note=note
    )


picture = {
    "color": phase,
    "label": False,
    "log": False,
    "figure": figure,
    "requests": ["snapshot"],
    "fields": {"Payload": ["value"]},
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 3, latency=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The nodes record a consistent global state, a snapshot, without stopping.", figure="States")
    view.caption("Channels are FIFO: no message overtakes another.", figure="States")
    view.caption("Here, a node's state is the number of messages sent minus those received.", figure="States")
    cluster.ask_sync("n2", "send", "n3", "a")
    view.step(1.2)
    view.caption(
        "Any node may begin. n1 records its state, and starts to record its incoming channels.", figure="States"
    )
    view.caption("It sends a marker on every outgoing channel.", figure="States")
    cluster.ask_sync("n1", "snapshot")
    view.step(0.2)
    view.caption(
        "The application goes on. n1 sends b behind its marker, so b is after the snapshot.", figure="Messages"
    )
    view.caption("n3 has seen no marker, so its c is before the snapshot.", figure="Messages")
    cluster.ask_sync("n1", "send", "n2", "b")
    view.step(0.2)
    cluster.ask_sync("n3", "send", "n1", "c")
    view.step(0.3)
    view.caption("At its first marker, a node records its state, and sends markers too.", figure="States")  # thumbnail
    view.step(0.4)
    view.caption("The channel of that first marker is recorded as empty.", figure="Recorded")
    view.caption("So b, which cannot overtake the marker, is in no recorded state or channel.", figure="Recorded")
    view.step(0.2)
    view.caption("A message between the node's recording and its channel's marker was in flight.", figure="Recorded")
    view.caption("Such a message, here c, is recorded with its channel.", figure="Recorded")
    view.step(0.4)
    view.caption("A later marker ends the recording of its channel.", figure="Recorded")
    view.caption("With markers on all channels, a node's part is complete.", figure="Recorded")
    cluster.wait_settled_sync()
    parts = [node.latest for node in cluster.instances().values()]
    assert [part.state for part in parts] == [0, 1, 0]
    assert parts[0].channels == {"n2": [], "n3": ["c"]}
    view.caption(
        "The recorded states add up to 1, and one message is recorded in flight.", figure=["States", "Recorded"]
    )
    view.caption("Nothing is received in the snapshot that was not sent in it.", figure=["States", "Recorded"])
