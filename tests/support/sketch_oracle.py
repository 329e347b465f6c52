"""Compares each name and number in the three pictures with the disks, the nodes' events, and a ring of its own.

It uses neither the networkx graphs nor the index from which they are built. A digit that no check reads is an error.
"""

from __future__ import annotations

import copy
import hashlib
import math
import re
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

import gostore as gs
from tests.support.index_oracle import Holdings
from tests.support.store_oracle import intact_chunks

CHUNK_BYTES = 65_536
NAME = r"n\d+"
NAMES = rf"{NAME}(?:(?:, | and ){NAME})*"
SHARE = r"(?:< 0\.1|\d+\.\d) %"


def names_in(words):
    return set(re.findall(NAME, words))


def is_share(words, share):
    return share < 0.0005 if "<" in words else abs(float(words[:-2]) - 100 * share) < 0.051


@dataclass
class Script:
    """What a test has done to a cluster.

    ``stopped`` has the word for each node that it has killed or paused, and ``groups`` the sides of its partition.
    ``directories`` has the shard of each, and ``change`` the path, the verb and the source of a change of a file,
    unless a fault has followed. ``replicas`` has the number of copies of each file that was given one.
    """

    files: dict
    directories: dict = field(default_factory=dict)
    stopped: dict = field(default_factory=dict)
    groups: list = field(default_factory=list)
    erased: set = field(default_factory=set)
    skews: dict = field(default_factory=dict)
    loss: float = 0
    change: tuple = ()
    read_quorum: int = 2
    replicas: dict = field(default_factory=dict)


class Truth:
    """One moment of a cluster. ``faults`` has the word for each node that the test has harmed."""

    def __init__(self, cluster, script):
        vars(self).update(copy.deepcopy(vars(script)))
        files = script.files
        self.snapshot = snapshot = cluster.snapshot_sync()
        self.nodes = {node["name"]: node["state"] for node in snapshot["nodes"] if node["state"] != "left"}
        self.starting = {name for name in self.nodes if cluster.process_state(name) == "starting"}
        self.running = self.nodes.keys() - self.stopped.keys() - self.starting
        self.members = {name for name in self.running if snapshot["beliefs"].get(name, {}).get(name) == "online"}
        self.sides = [side for group in self.groups or [self.running] if (side := self.running.intersection(group))]
        voters = snapshot["groups"][0]["voters"]
        minorities = [side for side in self.sides if 2 * len(side.intersection(voters)) <= len(voters)]
        cut_off = {name: "cut off" for side in minorities for name in side if len(self.sides) > 1}
        self.faults = cut_off | self.stopped
        self.is_leaderless = snapshot["replication"] == "quorum"
        self.logs, self.leaders, self.lengths = logs_of(cluster, self.running, snapshot["shards"])
        self.is_real = not hasattr(cluster, "sim")
        for name in self.stopped:
            if self.stopped[name] == "paused" and not self.is_real:
                statuses = cluster._machines[name].app.db.own_shards()
                self.lengths |= {(status["shard"], name): status["last_index"] for status in statuses}
        self.ring = gs.HashRing(dict.fromkeys({owners[0] for _, _, owners in snapshot["arcs"]}, 1), 3, 32)
        self.shares = Counter()
        for arc in self.ring.arcs():
            self.shares[arc.owners[0]] += (arc.end - arc.start) / 2**64
        self.events = sorted(cluster.events.select("member", "suspect", "fault"), key=lambda event: event.stamp)
        self.arrivals = Counter((event.data["chunk"], event.node) for event in cluster.events.select("chunk_copied"))
        self.disks = disks_of(cluster)
        self.wanted = min(3, len(self.nodes))
        self.rows = {}
        for path, content in files.items():
            pieces = [content[start : start + CHUNK_BYTES] for start in range(0, len(content), CHUNK_BYTES)]
            for number, piece in enumerate(pieces, 1):
                key = hashlib.sha256(piece).hexdigest() + (f"0{self.replicas[path]}" if path in self.replicas else "")
                self.rows[f"{path} chunk {number}" if pieces[1:] else path] = path, key

    def wanted_of(self, label):
        return min(self.replicas.get(self.rows[label][0], 3), len(self.nodes))

    def owners_of(self, label):
        path, key = self.rows[label]
        return set(gs.HashRing(self.ring.nodes, self.replicas.get(path, 3), 32).owners(key[:64].encode()))

    def stored_on(self, chunk):
        return {name for name in self.nodes if chunk in self.disks[name]}

    def holders(self, chunk):
        return self.stored_on(chunk) - self.faults.keys()

    def side_of(self, node):
        return next(side for side in self.sides if node in side)

    def lags(self, shard, nodes):
        """Return how many of the leader's entries each node has yet to apply, or else of those of the others.

        Under a leaderless policy, a cut-off replica may have the newest writes, and no column in a narrow picture.
        """
        logs = self.logs[shard]
        best = logs if self.is_leaderless else self.leaders[shard].intersection(nodes) or nodes
        newest = Counter()
        for node in best:
            newest |= logs[node]
        return {node: (newest - logs[node]).total() for node in nodes}

    def greatest_lag(self):
        """Return the greatest lag of a voter that a picture must show, or 0."""
        shards = self.snapshot["health"]["shards"]
        lags = {
            (one["shard"], node): lag for one in shards for node, lag in self.lags(one["shard"], one["holders"]).items()
        }
        return max((lag for replica, lag in lags.items() if self.must_show(*replica, lag)), default=0)

    def is_paused_behind(self, shard, node, lag):
        """Compare a lag with a paused node's log. The acknowledgements of a few entries may not have left the node."""
        if self.stopped[node] != "paused" or (shard, node) not in self.lengths:  # A real process cannot be asked.
            return self.stopped[node] == "paused" and self.is_real
        if not self.leaders[shard]:
            return False
        lacking = max(self.logs[shard][leader].total() for leader in self.leaders[shard]) - self.lengths[shard, node]
        return lacking <= lag <= lacking + 3

    def must_show(self, shard, node, lag):
        """A picture may omit one entry, and a few that a follower has, but does not yet know to be committed."""
        has_all = self.lengths[shard, node] >= self.logs[shard][node].total() + lag
        return not self.is_leaderless and lag >= (10 if has_all else 2)


def logs_of(cluster, running, shards):
    """Return what each replica has applied, as a version vector, the leaders and the logs' lengths."""
    logs = {shard: {} for shard in range(shards)}
    leaders = {shard: set() for shard in range(shards)}
    lengths = {}
    for name in running:
        if hasattr(cluster, "sim"):
            db = cluster.running()[name].db
            positions, statuses = db.applied_positions(), db.own_shards()
        else:
            positions = cluster.call_sync(name, "admin", "applied_positions")["replicas"]
            statuses = cluster.call_sync(name, "db", "describe")
        for shard, vector, _ in positions:
            logs[shard][name] = Counter(vector)
        for status in statuses:
            lengths[status["shard"], name] = status["last_index"]
            if status["role"] == "primary":
                leaders[status["shard"]].add(name)
    return logs, leaders, lengths


def disks_of(cluster):
    if hasattr(cluster, "sim"):
        return Holdings(cluster, is_quiet=False).disks
    files = {name: [one for one in Path(cluster.path, name).rglob("*") if one.is_file()] for name in cluster.nodes}
    blobs = {name: [one for one in found if "blobs" in one.parts] for name, found in files.items()}
    return {name: intact_chunks((one.as_posix(), one.read_bytes()) for one in blobs[name]) for name in blobs}


def check_words(words, now, before, claims):
    """Check each sentence that a pattern of ``claims`` matches, and that no other has a name or a number."""

    def is_in_state(names, state):
        return all(now.faults.get(name) == state for name in names_in(names))

    common = {
        rf"({NAMES})(?: and \d+ more)? (?:is|are) (down|paused|cut off)": is_in_state,
        rf"({NAMES}) ha(?:s|ve) joined": lambda names: names_in(names) == now.nodes.keys() - before.nodes.keys(),
        rf"({NAMES}) (?:was|were) removed": lambda names: names_in(names) == before.nodes.keys() - now.nodes.keys(),
        rf"({NAMES}) (?:is|are) back": lambda names: names_in(names) <= before.faults.keys() - now.faults.keys(),
        rf"({NAMES}) (?:is|are) joining": lambda names: all(now.nodes[one] != "online" for one in names_in(names)),
        rf"({NAMES}) (?:was|were) killed, and \w+ disks? erased": lambda names: names_in(names) <= now.erased,
        rf"The clock of ({NAME}) is (\d+) s (fast|slow)": lambda name, offset, way: (
            now.skews[name] == (int(offset) if way == "fast" else -int(offset))
        ),
        r"The network loses (\d+) % of all messages|Some links lose up to (\d+) %": (
            lambda *shares: int(shares[0] or shares[1]) == 100 * now.loss
        ),
    }
    rest = words
    for pattern, is_true in (claims | common).items():
        for match in re.finditer(pattern, rest):
            assert is_true(*match.groups()), f"{match[0]!r} is wrong in {words!r}"
        rest = re.sub(pattern, "", rest)
    assert not re.search(r"\d", rest), f"unchecked: {rest!r}"


def check_key(reading, located):
    """Check the ring's card against the answer of ``cluster.locate``."""
    ranks = sorted(reading.take_matching(r"\d\w\w copy.*"), key=lambda text: text.y)

    def name_beside(rank):
        """A name around the ring may stand at the same height, but farther away."""
        return reading.take(lambda text: abs(text.y - rank.y) < 1 and 0 < rank.x - text.x <= 50)[0]

    listed = [name_beside(rank) for rank in ranks]
    assert [rank.words[0] for rank in ranks] == [str(number) for number in range(1, len(ranks) + 1)]
    assert [name.words for name in listed] == list(located["owners"])
    assert re.findall(NAME, re.search(rf"goes to ({NAMES})", reading.story)[1]) == list(located["owners"])
    (band,) = (one for one in reading.elements if one.get("stroke-width") == "11" and one.tag == "rect")
    radius = float(band.get("width")) / 2
    angle = math.tau * int(located["token"], 16) / 2**64
    place = float(band.get("x")) + radius * (1 + math.sin(angle)), float(band.get("y")) + radius * (1 - math.cos(angle))
    dots = [(float(one.get("x")) + 5, float(one.get("y")) + 5) for one in reading.elements if one.get("width") == "10"]
    assert min(math.dist(place, dot) for dot in dots) < 0.5
