"""The terms that a click in the live view explains, and its buttons for faults. Each state of a node is a term."""

from __future__ import annotations

from typing import Final

from gostore.common.glossary import MEANINGS

_EXPLANATIONS: Final = {
    "node": MEANINGS["node"],
    "online": "The members agree that this node is alive and working.",
    "suspected": MEANINGS["suspected"],
    "cut off": "The node is running, but its side of a network partition has no quorum, so it cannot commit anything.",
    "down": "The node is not running or no longer responds: it was killed, has crashed, or the members have declared "
    "it offline.",
    "failed": "The node's code has raised an exception, which has ended it.",
    "stopped": "The node has shut down gracefully, after handing over its data.",
    "starting": "The node has started and is reading its disk, before it joins the cluster.",
    "paused": "The node's process is suspended: it runs no code and sends no replies until it is resumed.",
    "not answering": "The node's process exists, but sends no replies, and the members have declared it offline.",
    "joining": "The node is joining or rejoining the cluster, and receives its share of the data.",
    "leaving": "The node is leaving the cluster, and hands over its data first.",
    "master": MEANINGS["master"] + " A dotted circle marks the master.",
    "epoch": MEANINGS["epoch"],
    "shards": MEANINGS["shard"],
    "replicas": "How many nodes hold each piece of data.",
    "ring": MEANINGS["ring"] + " A coloured arc belongs to the node of that colour.",
    "color": "In the store, a colour with its texture means one node. In your own protocol, a node's colour is its "
    "role, and a message's colour is its type. Vermilion always means a fault.",
    "call": "A hollow shape: a request from a node or a client. A solid shape carries data that is being replicated, "
    "and a grey one is a heartbeat. A triangle belongs to another service, such as your own.",
    "copy": "A square: a message of the database, or of the Raft groups that replicate the shards and the list of "
    "members.",
    "chunk": "A dot: a message of the file system, such as a chunk that a repair copies from one node to another.",
    "gossip": "A diamond: nodes ask each other whether they are alive, and pass on news of the members (gossip).",
    "dropped": "A cross: the message did not arrive.",
    "timer": "An arc around a node: a pending timer, which expires when the arc is gone. Point at the node for the "
    "timers' names, innermost first.",
    "wall": MEANINGS["partition"] + " A dashed line marks the partition.",
    "majority": MEANINGS["majority"],
    "consensus": "A group of nodes agrees on one log. The leader proposes entries; an entry is committed when a "
    "majority has it.",
    "leader": MEANINGS["leader"],
    "term": MEANINGS["term"],
    "commit": MEANINGS["commit index"],
    "stands": "The node has not heard from a leader for a while, and has started an election.",
    "quiet": "All replicas are up to date and no writes arrive, so the group sends no messages.",
    "lag": "The replication lag: this many log entries have not reached this copy yet. The leader sends them.",
    "changes": "A replica moves in two steps: the new one catches up on the log as a learner, then replaces the one "
    "that leaves.",
    "learner": MEANINGS["learner"],
    "snapshot": MEANINGS["snapshot"],
    "alone": "Only one node can vote in this group: the group cannot survive its loss.",
    "calls": "Requests from clients and between nodes, not counting heartbeats.",
    "commits": "Transactions that the database has made permanent.",
    "missing": "Chunks of files that have fewer copies than they should. Repair makes new ones.",
    "chunks": MEANINGS["chunk"],
    "world": "processes: real processes on this computer. hosts: a cluster that runs elsewhere. classroom: students' "
    "notebooks have joined. simulation: one process computes everything, faults and time included, from a seed.",
    "placement": "The class that decides which nodes own each key. You can write your own.",
    "balance": "How evenly the hash ring is divided among the nodes. Equal shares mean equal work.",
    "repair": "When the members declare a node offline, the copies that it held are recreated on other nodes.",
    "incarnation": MEANINGS["incarnation"],
    "process": "The id (PID) of the node's operating system process.",
    "address": "Where other nodes reach this one: host and port.",
    "rest": "Where programs reach the cluster's files over HTTP.",
    "events": "What has happened, the newest first. The tag names the component. members: the list of members. Raft: "
    "elections and replicas of a group. repair: copies of chunks. fault: injected faults. policy: a class that was "
    "installed in a policy slot. protocol: your own class.",
    "status": "live: this is the cluster now. running, paused: a simulation advances only while you play or step it, "
    "or while a cell waits for it. replay: the time bar was moved back, or past events are shown step by step. "
    "behind: the picture is this old, because the computer or the cluster is slow. no update: the notebook's kernel "
    "sends nothing. Either the computer is busy, or the kernel was restarted, which ends its clusters.",
    "busy": "The computer is too busy for the nodes: answers come late, and healthy nodes may be suspected.",
}
_TITLES: Final = {
    "replicas": "R (replicas)", "ring": "the ring", "color": "colours", "call": "request", "copy": "db", "chunk": "fs",
    "gossip": "cls", "wall": "partition", "commit": "committed", "stands": "candidate", "quiet": "idle",
    "changes": "membership changes of a group", "alone": "one voter", "calls": "requests/s", "commits": "commits/s",
    "missing": "copies missing", "world": "backend", "rest": "REST", "status": "live", "busy": "machine overloaded",
}  # fmt: skip

TERMS: Final = {term: (_TITLES.get(term, term), text.replace("`", "")) for term, text in _EXPLANATIONS.items()}
"""The title and the explanation of each term."""

FACT_TERMS: Final = {
    "consensus": "consensus", "groups": "quiet", "learner": "learner", "leaving": "changes", "voter": "lag",
    "master": "master", "placement": "placement", "balance": "balance", "chunks": "chunks", "repair": "repair",
    "backend": "world", "epoch": "epoch", "leads": "leader", "owns": "ring", "holds": "shards",
    "suspected by": "suspected", "side": "majority", "state": "online", "incarnation": "incarnation",
    "process": "process", "address": "address", "REST": "rest", "calls": "calls", "gossip": "gossip",
    "commits": "commits", "statistics": "status", "leads shards": "leader",
}  # fmt: skip
"""The term that explains each label in the details of a node or a cluster."""

BUTTONS: Final = {
    "kill": ("Kill", "Kill the process at once, as a crash would"),
    "stop": ("Stop", "Stop the node gracefully: it tells the others, and hands over its leaderships"),
    "restart": ("Restart", "Restart this node with its data"),
    "cut": ("Isolate", "Block all messages to and from this node"),
    "pause": ("Pause", "Suspend the process"),
    "resume": ("Resume", "Let the process continue"),
    "heal": ("Heal", "Heal all network faults"),
    "add": ("Add a node", "Start another node"),
}
"""The label and the tooltip of each action that a picture lists under ``can``."""
