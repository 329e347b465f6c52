"""Compares each name and number in the three pictures with the disks, the nodes' events, and a ring of its own.

It uses neither the networkx graphs nor the index from which they are built. A digit that no check reads is an error.
"""

from __future__ import annotations

import hashlib
import math
import re
from collections import Counter
from pathlib import Path

import gostore as gs
from gostore.viz.palette import DROP, INK, MUTED, ON_MARKER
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


class Truth:
    """One moment of a cluster. ``faults`` has the word for each node that the test has harmed."""

    def __init__(self, cluster, files, faults, loss):
        self.faults = dict(faults)
        self.loss = loss
        self.snapshot = snapshot = cluster.snapshot_sync()
        self.nodes = {node["name"]: node["state"] for node in snapshot["nodes"] if node["state"] != "left"}
        self.ring = gs.HashRing(dict.fromkeys({owners[0] for _, _, owners in snapshot["arcs"]}, 1), 3, 32)
        self.shares = Counter()
        for arc in self.ring.arcs():
            self.shares[arc.owners[0]] += (arc.end - arc.start) / 2**64
        self.events = sorted(cluster.events.select("member", "suspect", "fault"), key=lambda event: event.stamp)
        self.disks = disks_of(cluster)
        self.wanted = min(3, len(self.nodes))
        self.rows = {}
        for path, content in files.items():
            pieces = [content[start : start + CHUNK_BYTES] for start in range(0, len(content), CHUNK_BYTES)]
            for number, piece in enumerate(pieces, 1):
                self.rows[f"{path} chunk {number}" if pieces[1:] else path] = path, hashlib.sha256(piece).hexdigest()

    def stored_on(self, chunk):
        return {name for name in self.nodes if chunk in self.disks[name]}

    def holders(self, chunk):
        return self.stored_on(chunk) - self.faults.keys()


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
        rf"({NAMES}) (?:is|are) (down|paused|cut off)": is_in_state,
        rf"({NAMES}) ha(?:s|ve) joined": lambda names: names_in(names) == now.nodes.keys() - before.nodes.keys(),
        rf"({NAMES}) (?:was|were) removed": lambda names: names_in(names) == before.nodes.keys() - now.nodes.keys(),
        rf"({NAMES}) (?:is|are) back": lambda names: names_in(names) <= before.faults.keys() - now.faults.keys(),
        rf"({NAMES}) (?:is|are) joining": lambda names: all(now.nodes[one] != "online" for one in names_in(names)),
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
    listed = [reading.take(lambda text, y=rank.y: abs(text.y - y) < 1 and names_in(text.words))[0] for rank in ranks]
    assert [rank.words[0] for rank in ranks] == [str(number) for number in range(1, len(ranks) + 1)]
    assert [name.words for name in listed] == list(located["owners"])
    assert re.findall(NAME, re.search(rf"goes to ({NAMES})", reading.story)[1]) == list(located["owners"])
    (band,) = (one for one in reading.elements if one.get("stroke-width") == "11" and one.tag == "rect")
    radius = float(band.get("width")) / 2
    angle = math.tau * int(located["token"], 16) / 2**64
    place = float(band.get("x")) + radius * (1 + math.sin(angle)), float(band.get("y")) + radius * (1 - math.cos(angle))
    dots = [(float(one.get("x")) + 5, float(one.get("y")) + 5) for one in reading.elements if one.get("width") == "10"]
    assert min(math.dist(place, dot) for dot in dots) < 0.5


def check_replicas(reading, now, before):
    holders = {label: now.holders(chunk) for label, (_, chunk) in now.rows.items()}
    new = {label: holders[label] - before.stored_on(chunk) for label, (_, chunk) in now.rows.items()}
    short = {label for label in holders if len(holders[label]) < now.wanted}
    (heading,) = reading.take_matching("file")
    columns = {
        text.words: text.x for text in reading.take(lambda text: abs(text.y - heading.y) < 2 and names_in(text.words))
    }
    assert not columns or columns.keys() == now.nodes.keys() | before.nodes.keys()
    for title in reading.take_matching("down|paused|cut off|removed"):
        nearest = min(columns, key=lambda name: abs(columns[name] - title.x))
        assert title.words == now.faults.get(nearest, "" if nearest in now.nodes else "removed")
    crosses = [(numbers[0] + 3.5, numbers[1] + 3.5) for numbers in reading.paths(stroke=DROP)]
    arrows = reading.paths(stroke=MUTED, **{"stroke-width": "1.1"})
    shown = set()
    for label in reading.take_matching("/.*"):
        *cells, count = reading.take_line(label.y)
        chunk = now.rows[label.words][1]
        tiles = [text for text in cells if re.fullmatch(NAME, text.words)]
        by_color = {color: {text.words for text in tiles if text.color == color} for color in (INK, ON_MARKER, MUTED)}
        assert by_color[INK] | by_color[ON_MARKER] == holders[label.words], label.words
        assert by_color[ON_MARKER] == new[label.words], label.words
        assert by_color[MUTED] <= set(now.ring.owners(chunk.encode())) - now.stored_on(chunk), label.words
        assert all(abs(text.x - columns.get(text.words, text.x)) < 1 for text in tiles)
        held = len(holders[label.words])
        assert count.words == (f"{held} of {now.wanted}" if held <= now.wanted else str(held))
        crossed = {name for name in columns if any(math.dist((columns[name], label.y - 4), at) < 1 for at in crosses)}
        assert crossed <= now.faults.keys() & (now.stored_on(chunk) | set(now.ring.owners(chunk.encode())))
        for remark in (text for text in cells if text not in tiles):
            assert names_in(remark.words) <= before.stored_on(chunk) - holders[label.words], remark.words
        for start, *_ in (line for line in arrows if abs(line[1] - label.y + 4) < 1):
            source = min(columns, key=lambda name, start=start: abs(columns[name] - start))
            assert source in before.stored_on(chunk) - holders[label.words], label.words
        shown.add(label.words)
    chunks = {chunk for _, chunk in now.rows.values()}
    loads = {name: sum(name in now.holders(chunk) for chunk in chunks) for name in now.nodes.keys() - now.faults.keys()}
    totals = {text.x: int(text.words) for text in reading.take_matching(r"\d+")}
    assert totals == {columns[name]: load for name, load in loads.items() if columns}
    folded = holders.keys() - shown

    def count_files(labels):
        return len({now.rows[label][0] for label in labels})

    def is_worst(count, left):
        return int(count) == sum(len(holders[label]) == int(left) for label in short)

    made = len({(now.rows[label][1], name) for label in new for name in new[label]})
    shards = now.snapshot["health"]["shards"]
    damaged = sum(len(set(shard["holders"]) - now.faults.keys()) < now.wanted for shard in shards)
    stuck = sum(shard["state"] in ("unreachable", "lost") for shard in shards)
    claims = {
        r"All (\d+) files have (\d) cop": lambda count, copies: (
            not short and (int(count), int(copies)) == (count_files(holders), now.wanted)
        ),
        r"(\d+) files? ha(?:s|ve) only (\d) of (\d) copies": lambda count, left, wanted: (
            (int(count), int(wanted)) == (count_files(short), now.wanted) and is_worst(len(short), left)
        ),
        r"(\d+) chunks? ha(?:s|ve) only (\d) of (\d) copies": lambda count, left, wanted: (
            (int(count), int(wanted)) == (len(short), now.wanted) and is_worst(count, left)
        ),
        r"(\d+) chunks? ha(?:s|ve) too few": lambda count: int(count) == len(short),
        "No data is lost": lambda: all(holders.values()),
        r"(\d+) files? ha(?:s|ve) too few": lambda count: int(count) == count_files(short),
        r"(\d+) (?:chunk|file)s? ha(?:s|ve) only (\d) cop\w+ left": is_worst,
        r"(\d+) files? ha(?:s|ve) got a new copy": lambda count: int(count) == count_files(filter(new.get, new)),
        r"The repair has made (\d+) cop|(\d+) cop\w+ ha(?:s|ve) (?:moved|been made)": lambda a, b: int(a or b) == made,
        # Without its shard, no file's header can be read. All of them are in the root directory.
        r"(\d+) files? cannot be read": lambda count: (
            int(count) == count_files(holders if stuck else [label for label in holders if not holders[label]])
            or (stuck and int(count) == count_files([label for label in holders if not holders[label]]))
        ),
        r"\+ (\d+) more (?:chunk|file)s?": lambda count: int(count) == len(folded),
        r"each with (\d) cop": lambda copies: int(copies) == now.wanted and not folded & short,
        r"(\d+) with too few copies": lambda count: int(count) == len(folded & short),
        r"(\d+) with a new copy": lambda count: int(count) == sum(bool(new[label]) for label in folded),
        r"The nodes hold (\d+) to (\d+) chunks": lambda *span: (
            [*map(int, span)] == [min(loads.values()), max(loads.values())]
        ),
        r"Of its (\d+) shards": lambda count: int(count) == len(shards),
        r"(\d+) ha(?:s|ve) too few copies": lambda count: int(count) == damaged,
        r"(\d+) (?:is|are) electing": lambda count: int(count) <= stuck,
        r"(\d+) cannot be used": lambda count: int(count) <= stuck,
    }
    assert not folded or f"+ {len(folded)} more" in reading.rest()
    check_words(reading.rest(), now, before, claims)
