"""Compares the picture of the replicas with the disks and the logs, and its claims about reading with actual reads.

:func:`check_replicas` reads the table as a person does. It returns the :class:`Claims`, which :func:`check_reads` then
tries through every node. Neither uses the index, or the rules by which it predicts a read.
"""

from __future__ import annotations

import asyncio
import math
import re
from collections import Counter
from dataclasses import dataclass, field
from itertools import pairwise

import gostore as gs
from gostore.viz.palette import DROP, INK, MUTED, ON_MARKER, PAPER
from gostore.viz.svg_text import TROUBLE
from tests.support.sketch_oracle import CHUNK_BYTES, NAME, NAMES, check_words, names_in

PATH = r"[/…][\w/…]*"
SUBJECT = rf"{PATH}|\d+ files"
READERS = rf"the \d+ nodes on {NAME}'s side|{NAMES}(?: and \d+ more)?"
PATIENT_S = 60
"""The time for a read that the picture promises. It may have to wait for an election."""


@dataclass
class Claims:
    """The pairs of a file or shard and a node that ``can`` and ``cannot`` be read, and ``tests`` of all results."""

    can: set = field(default_factory=set)
    cannot: set = field(default_factory=set)
    tests: dict = field(default_factory=dict)
    counted: set = field(default_factory=set)
    """The shards whose readers are only counted, so that each node must try them."""
    counts: Counter = field(default_factory=Counter)


def check_replicas(reading, now, before, claims=None):
    """Check all that needs no read, and add the rest to the claims."""
    table = Table(reading, now, before, claims or Claims())
    table.check()
    return table.claims


def check_reads(cluster, now, claims, contents, short_s):
    """Read each file and shard through each running node. ``contents`` has what a read of each must return."""

    async def try_read(name, node, timeout_s):
        try:
            async with asyncio.timeout(PATIENT_S if (name, node) in claims.can else timeout_s):
                if name.startswith("/") and name not in contents:  # one chunk of several
                    path, _, number = name.partition(" chunk ")
                    start = (int(number) - 1) * CHUNK_BYTES
                    part = await cluster.fs.read(path, start, CHUNK_BYTES, via=node)
                    return part == contents[path][start : start + CHUNK_BYTES]
                if name.startswith("/"):
                    return await cluster.fs.read(name, via=node) == contents[name]
                return await cluster.db.get("probes", contents[name], via=node) == contents[name]
        except gs.GoStoreError, TimeoutError:
            return False

    def epoch():
        nodes = cluster.running().values() if hasattr(cluster, "sim") else ()
        return max((node.cls.view.epoch for node in nodes), default=0)

    async def read_as_drawn(pair, timeout_s):
        """A read that was not promised may succeed once the masters have replaced a node, after the picture."""
        is_promised = pair in claims.can or timeout_s == PATIENT_S
        return await try_read(*pair, timeout_s) and (is_promised or epoch() == drawn_epoch)

    async def succeeding(pairs, timeout_s):
        results = await asyncio.gather(*(read_as_drawn(pair, timeout_s) for pair in pairs))
        return {pair for pair, has_read in zip(pairs, results, strict=True) if has_read}

    def find_readers():
        return {name: {node for other, node in done if other == name} for name in (*contents, *now.rows)}

    drawn_epoch = epoch()
    everywhere = {(name, node) for name in (*now.files, *now.rows, *claims.counted) for node in now.members}
    pairs = sorted(everywhere | claims.can | claims.cannot)
    done = cluster.run(succeeding(pairs, short_s))
    assert not claims.can - done, f"wrong side: promised, but failed: {sorted(claims.can - done)}"
    assert not claims.cannot & done, f"wrong side: denied, but succeeded: {sorted(claims.cannot & done)}"
    if not all(is_true(find_readers()) for is_true in claims.tests.values()):
        # A count promises reads without naming them, so these have not had the time that named ones get.
        done |= cluster.run(succeeding(sorted(set(pairs) - done - claims.cannot), PATIENT_S))
    readers = find_readers()
    for words, is_true in claims.tests.items():
        assert is_true(readers), f"wrong side: {words!r}, but the readers are {readers}"
    claims.counts.update({"promised reads": len(claims.can), "denied reads": len(claims.cannot)})
    claims.counts["reads without a claim"] += len(pairs) - len(claims.can) - len(claims.cannot)


class Table:
    """One layout of the picture. Its checks take the texts that they have understood out of the reading."""

    def __init__(self, reading, now, before, claims):
        self.reading = reading
        self.now = now
        self.before = before
        self.claims = claims
        self.holders = {label: now.holders(chunk) for label, (_, chunk) in now.rows.items()}
        self.stored = {label: now.stored_on(chunk) & now.running for label, (_, chunk) in now.rows.items()}
        arrived = now.arrivals - before.arrivals  # A node that returns may delete a copy, and then get it again.
        self.new = {
            label: {name for name in self.stored[label] if name not in before.stored_on(chunk) or arrived[chunk, name]}
            for label, (_, chunk) in now.rows.items()
        }
        self.short = {label for label in now.rows if len(self.holders[label]) < now.wanted_of(label)}
        self.is_limited = "read via" in reading.words
        (self.heading,) = reading.take_matching("file")
        heads = reading.take(lambda text: abs(text.y - self.heading.y) < 2 and names_in(text.words))
        is_table = {text.words for text in heads} == now.nodes.keys() | before.nodes.keys()
        self.columns = {text.words: text.x for text in heads} if is_table else {}
        self.side_titles = [] if is_table else heads
        self.walls = sorted({line[0] for line in reading.paths(**{"stroke-dasharray": "6 3"})})
        self.shown = set()
        self.lags = {}

    def check(self):
        reading = self.reading
        self.check_heads()
        starts = [text for text in reading.texts if text.x == self.heading.x]
        for text in (text for text in starts if re.fullmatch(r"shard \d+", text.words)):
            self.check_shard(text)
        for text in (text for text in starts if re.fullmatch(rf"{PATH}( chunk \d)?( ×\d)?", text.words)):
            self.check_file(text)
        self.check_change()
        if not self.is_limited:
            self.claims.can |= {(name, node) for name in (*self.now.files, *self.now.rows) for node in self.now.members}
            worst = self.now.greatest_lag()
            assert max(self.lags.values(), default=0) >= worst, f"wrong lag: {worst} is not drawn"
        folded = self.now.rows.keys() - self.shown
        assert not folded or f"+ {len(folded)} more" in reading.rest()
        words = self.copy_words(folded) | self.read_words(folded)
        self.claims.counts["pictures"] += 1
        self.claims.counts["pictures with perhaps"] += any("perhaps" in one for one in [*reading.words, reading.story])
        self.claims.counts["pictures with limits"] += self.is_limited
        check_words(reading.rest(), self.now, self.before, words)

    def side_at(self, x):
        """Return the running nodes between the walls around a place."""
        if not self.walls:
            return self.now.running
        low, high = next(span for span in pairwise([0, *self.walls, math.inf]) if span[0] <= x < span[1])
        if self.columns:
            return {name for name in self.now.running if low < self.columns[name] < high}
        (title,) = (text for text in self.side_titles if low < text.x < high)
        return self.now.side_of(re.search(NAME, title.words)[0])

    def check_heads(self):
        now = self.now
        for title in self.reading.take(lambda text: text.y < 16 and text.words in ("down", "paused", "removed")):
            near = sorted(self.columns, key=lambda name, x=title.x: abs(self.columns[name] - x))[
                :2
            ]  # It may be shifted.
            assert title.words in [now.faults.get(name, "" if name in now.nodes else "removed") for name in near]
        if self.columns or self.walls:
            drawn = {frozenset(self.side_at(x + 1)) for x in [0, *self.walls]}
            assert drawn == set(map(frozenset, now.sides)), f"wrong side: the walls separate {drawn}"
        for title in self.side_titles:
            side = self.side_at(title.x)
            assert names_in(title.words) <= side
            assert re.findall(r": (\d+) node", title.words) in ([], [str(len(side))])
            assert re.findall(r"\+(\d+)", title.words) in ([], [str(len(side) - 1)])

    def find(self, words, names):
        """Return the names that a label may stand for."""
        pattern = ".*".join(map(re.escape, words.split("…")))
        found = [name for name in names if re.fullmatch(pattern, name)]
        assert found, f"{words} is no file"
        return found

    def take_tiles(self, y):
        """Return the nodes of a row's tiles by colour with their words, its remarks, and the words at its end."""
        _, *cells, end = self.reading.take_line(y)
        tiles = {color: {} for color in (INK, ON_MARKER, MUTED, PAPER, TROUBLE)}
        remarks = []
        for text in cells:
            if self.columns:
                (node,) = (name for name, x in self.columns.items() if abs(x - text.x) < 1)
                assert text.words == node or text.color == TROUBLE or text.words == "?"
            elif not re.fullmatch(NAME, node := text.words):
                remarks.append(text.words)
                continue
            assert not self.walls or node in {*self.side_at(text.x), *self.now.stopped}, f"wrong side: {node}"
            tiles[text.color][node] = text.words
        return tiles, remarks, end.words

    def check_file(self, text):
        now = self.now
        tiles, remarks, end = self.take_tiles(text.y)
        if now.change and now.change[1] == "deleted" and end == "deleted":
            assert (self.find(text.words, now.change[:1]), any(tiles.values())) == ([now.change[0]], False)
            return
        # A folded row may share a shortened label, so the rows' order decides.
        words, _, number = text.words.partition(" ×")
        label = next(name for name in self.find(words, sorted(now.rows)) if name not in self.shown)
        path, chunk = now.rows[label]
        assert number == str(now.replicas.get(path, "")), f"wrong number: {text.words}"
        self.shown.add(label)
        owners = now.owners_of(label)
        assert tiles[INK].keys() | tiles[ON_MARKER].keys() == self.stored[label], label
        assert tiles[ON_MARKER].keys() == self.new[label], label
        assert not tiles[PAPER], label
        assert not (self.columns and tiles[TROUBLE]), label
        assert tiles[MUTED].keys() <= (owners - now.stored_on(chunk)) | now.starting, label
        crosses = [(path[0] + 3.5, path[1] + 3.5) for path in self.reading.paths(stroke=DROP) if len(path) == 8]
        crossed = {
            name for name, x in self.columns.items() if any(math.dist((x, text.y - 4), at) < 1 for at in crosses)
        }
        crossed |= tiles[TROUBLE].keys()  # A list strikes out the node's name.
        assert crossed <= (now.nodes.keys() - now.running) & (now.stored_on(chunk) | owners | now.erased), label
        former = (self.before.stored_on(chunk) | now.stored_on(chunk) | now.erased | owners) - self.stored[label]
        assert all(names_in(remark) <= former for remark in remarks), remarks
        for start, y, *_ in self.reading.paths(stroke=MUTED, **{"stroke-width": "1.1"}):
            if abs(y - text.y + 4) < 1:
                source = min(self.columns, key=lambda name, start=start: abs(self.columns[name] - start))
                assert source in self.before.stored_on(chunk) - self.stored[label], label
        held = len(self.holders[label])
        if self.is_limited:
            self.claim(label, end)
        elif not (now.change and (path, end) == now.change[:2]):
            wanted = now.wanted_of(label)
            assert end == (f"{held} of {wanted}" if held <= wanted else str(held)), f"wrong number: {label}"

    def check_change(self):
        """The latest change has a tinted row until a fault follows."""
        tints = [one for one in self.reading.elements if one.get("fill-opacity") == "0.1" and one.get("x") == "10"]
        tinted = [
            text.words
            for text in self.reading.texts
            for one in tints
            if text.x == self.heading.x and 0 < text.y - float(one.get("y")) < float(one.get("height"))
        ]
        assert len(tinted) == bool(self.now.change), f"wrong change: {tinted}"
        assert all(self.find(words.partition(" ×")[0], self.now.change[:1]) for words in tinted)

    def check_shard(self, text):
        now = self.now
        shard = int(text.words.split()[1])
        logs = now.logs[shard]
        tiles, remarks, end = self.take_tiles(text.y)
        for node in tiles[TROUBLE].keys() & now.stopped.keys():
            words = tiles[TROUBLE].pop(node)
            assert words in (node, "old") or now.is_paused_behind(shard, node, int(words[1:])), f"wrong lag: {words}"
            self.claims.counts["lags of paused nodes"] += words[0] == "−"
        copies = {node: words for color in (INK, ON_MARKER, PAPER, TROUBLE) for node, words in tiles[color].items()}
        assert copies.keys() <= logs.keys(), text.words
        assert tiles[PAPER].keys() <= now.leaders[shard], "wrong leader"
        lags = now.lags(shard, copies)
        for node, words in copies.items():
            if node not in tiles[TROUBLE]:
                assert not now.must_show(shard, node, lags[node]), f"wrong lag: {node} is {lags[node]} behind"
                continue
            assert lags[node] > 0, f"wrong lag: {node} is current"
            assert words in (node, "old", f"−{lags[node]}"), f"wrong lag: {words} instead of {lags[node]}"
            self.lags[shard, node] = lags[node]
            self.claims.counts["lags"] += 1
        for remark in remarks:
            for lag in map(int, re.findall(r"−(\d+)", remark)):
                is_paused = any(now.is_paused_behind(shard, node, lag) for node in now.stopped)
                assert is_paused or lag in [lags[node] for node in tiles[TROUBLE]], "wrong lag"
        if not self.is_limited:
            assert end in (f"{len(copies) - len(tiles[TROUBLE])} current", f"{len(copies)} of {now.wanted}", "?")
            return
        self.claim(text.words, end)
        (caption,) = self.reading.take(lambda one: 12 < text.y - one.y < 18)
        directories = [path for path, own in now.directories.items() if own == shard]
        assert all(self.find(words, directories) for words in re.findall(PATH, caption.words)), caption.words
        assert all(int(count) <= len(directories) for count in re.findall(r"(\d+) directories", caption.words))
        others = sum(now.directories[path.rpartition("/")[0] or "/"] != shard for path in now.files)
        assert all(int(count) <= others for count in re.findall(r"look up (\d+)", caption.words))
        assert re.findall(r"needs (\d) cop", caption.words) in ([], [str(now.read_quorum)])
        for share in self.reading.take(lambda one: 12 < one.y - text.y < 18):
            side = self.side_at(share.x)
            is_replaced = share.words in ("only a replaced copy", "a replaced copy", "an old copy", "old")
            count = 0 if is_replaced or share.words in ("no copy is in reach", "none") else int(share.words.split()[0])
            assert count == len(side & copies.keys()), f"wrong side: {share.words}"
            if share.color == TROUBLE:
                self.claims.cannot |= {(text.words, node) for node in side & now.members}

    def nodes_of(self, words):
        """Return the nodes that some words name, or None if they only count them."""
        if words == "any node":
            return self.now.members
        if words.startswith("all but"):
            return self.now.members - names_in(words)
        if "'s side" in words:
            return self.now.side_of(re.search(NAME, words)[0])
        return None if re.search(r"\d+ (nodes?|more)", words) else names_in(words)

    def claim(self, name, words):
        """Note what the words under "read via" promise and deny."""
        if words.endswith("?") and not words.endswith("+?"):
            words = f"perhaps {' '.join(self.nodes_of(words))}"
        certain, says_perhaps, unsure = words.removesuffix(" +?").partition("perhaps")
        is_open = words.endswith("+?") or (says_perhaps and not unsure)
        self.claims.counts["rows"] += 1
        self.claims.counts["rows with perhaps"] += bool(is_open or says_perhaps)
        readers = self.nodes_of(certain)
        if readers is None:
            count = int(certain.split()[0])
            doubtful = len(self.now.members) if is_open else len(names_in(unsure))
            self.claims.counted.add(name)
            self.claims.tests[f"{name}: {words}"] = lambda found: count <= len(found[name]) <= count + doubtful
            return
        self.claims.can |= {(name, node) for node in readers}
        if not is_open:
            self.claims.cannot |= {(name, node) for node in self.now.members - readers - names_in(unsure)}

    def read_words(self, folded):
        """Return the patterns of the sentences on reading. Each notes a test, which needs the reads' results."""
        now = self.now
        folded_paths = sorted(folded)

        def expect(subject, readers, *, is_open=False, paths=tuple(now.files)):
            count = int(subject.split()[0]) if subject[0].isdigit() else 1
            paths = paths if subject[0].isdigit() else self.find(subject, paths)
            nodes = self.nodes_of(readers)
            size = len(names_in(readers)) + sum(map(int, re.findall(r"(\d+) (?:nodes?|more)", readers)))
            if nodes is not None and count == len(paths):  # Each of these reads is promised, and gets its time.
                self.claims.can |= {(path, node) for path in paths for node in nodes}

            def fits(found):
                if nodes is None:
                    return names_in(readers) <= found and (len(found) >= size if is_open else len(found) == size)
                return found >= nodes if is_open else found == nodes

            self.claims.tests[f"{subject}: {readers}"] = lambda found: sum(fits(found[one]) for one in paths) >= count
            return True

        def has_no_data(subject):
            paths = {now.rows[label][0] for label in now.rows if not self.stored[label]}
            return bool(paths) and (not subject or subject[0].isdigit() or self.find(subject, paths))

        def cannot_use(count):
            shards = [f"shard {shard}" for shard in now.logs]
            self.claims.counted.update(shards)
            self.claims.tests["shards"] = lambda found: sum(not found[name] for name in shards) >= int(count)
            return True

        def is_change(path, verb, source):
            return self.find(path, now.change[:1]) and (verb, source or "") == now.change[1:]

        def is_behind(node, lag, leader, shard):
            if node in now.stopped:
                return now.is_paused_behind(int(shard), node, int(lag))
            is_leader = leader is None or leader in now.leaders[int(shard)]
            return is_leader and now.lags(int(shard), now.logs[int(shard)])[node] == int(lag)

        return {
            rf"({SUBJECT}) cannot be read": lambda subject: expect(subject, ""),
            rf"({SUBJECT}) can be read only through ({READERS})": expect,
            rf"({SUBJECT}) can be read through ({READERS}), and perhaps through (?:{READERS})": lambda *words: expect(
                *words, is_open=True
            ),
            rf"cached the path ({PATH}) from shard (\d+)": lambda path, shard: (
                "…" in path or now.directories[path.rpartition("/")[0] or "/"] == int(shard)
            ),
            "Every (?:running|online) node can read every file": lambda: expect(str(len(now.files)), "any node"),
            rf"({SUBJECT}) can be read through (any node)": expect,
            r"(\d+) files can be read through some nodes": lambda count: expect(count, "1 node", is_open=True),
            rf"({SUBJECT}) can perhaps be read(?: through (?:{READERS}))?": lambda _: self.is_limited,
            rf"(?:For ({SUBJECT}), s|S)ome of \w+ data is on no running node": has_no_data,
            rf"For ({SUBJECT}),": lambda _: self.is_limited,
            r"needs shards ([\d, and]+), whose": lambda _: len(now.sides) > 1,
            r"Reads of (\d+) files? wait for an election": lambda count: int(count) <= len(now.files),
            r"(\d+) shards? of the database cannot be read": cannot_use,
            r"(\d+) unreadable": lambda count: expect(count, "", paths=folded_paths),
            r"(\d+) perhaps readable": lambda count: int(count) <= len(folded),
            r"(\d+) via some nodes": lambda count: expect(count, "1 node", is_open=True, paths=folded_paths),
            rf"(\d+) via (all but {NAME}|{NAME}'s side|\d+ nodes|{NAME}(?: {NAME})*)": lambda *words: expect(
                *words, paths=folded_paths
            ),
            "readable via any node": lambda: expect(str(len(folded)), "any node", paths=folded_paths),
            r"\+ (\d+) more shards? that": lambda count: int(count) < len(now.logs),
            rf"({PATH}) was just (\w+)(?: from ({PATH}))?": is_change,
            rf"It is on ({NAMES})": lambda names: names_in(names) == self.holders[now.change[0]],
            rf"({NAME}) is (\d+) log entr\w+ behind (?:({NAME}), the leader|the newest copy) of shard (\d+)": is_behind,
            rf"({NAME}) lacks a write to shard (\d+)": lambda node, shard: (
                now.lags(int(shard), now.logs[int(shard)])[node] > 0
            ),
        }

    def copy_words(self, folded):
        """Return the patterns of the sentences on the numbers of copies."""
        now = self.now
        holders = self.holders
        short = self.short
        new = self.new
        chunks = {chunk for _, chunk in now.rows.values()}
        loads = {
            name: sum(name in now.holders(chunk) for chunk in chunks) for name in now.nodes.keys() - now.faults.keys()
        }
        totals = {text.x: int(text.words) for text in self.reading.take_matching(r"\d+")}
        assert totals in ({}, {x: loads[name] for name, x in self.columns.items() if name in loads})

        def count_files(labels):
            return len({now.rows[label][0] for label in labels})

        def all_want(labels, copies):
            return {now.wanted_of(label) for label in labels} == {int(copies)}

        def is_worst(count, left):
            return int(count) == sum(len(holders[label]) == int(left) for label in short)

        made = len({(now.rows[label][1], name) for label in new for name in new[label]})
        surplus = {}
        for label, (_, chunk) in now.rows.items():
            deleted = (self.before.stored_on(chunk) & self.before.running) - now.stored_on(chunk) - now.faults.keys()
            surplus[chunk] = max(len(deleted) - len(new[label]), 0)
        shards = now.snapshot["health"]["shards"]
        damaged = sum(len(set(shard["holders"]) - now.faults.keys()) < now.wanted for shard in shards)
        return {
            r"All (\d+) files have (\d) cop": lambda count, copies: (
                not short and int(count) == count_files(holders) and all_want(holders, copies)
            ),
            r"All (\d+) files have their numbers": lambda count: not short and int(count) == count_files(holders),
            "each with all its copies": lambda: not folded & short,
            "Too few nodes are left for a repair": lambda: all(
                now.wanted_of(label) > len(now.nodes.keys() - now.faults.keys()) for label in short
            ),
            r"(\d+) files? ha(?:s|ve) only (\d) of (\d) copies": lambda count, left, wanted: (
                int(count) == count_files(short) and all_want(short, wanted) and is_worst(len(short), left)
            ),
            r"(\d+) chunks? ha(?:s|ve) only (\d) of (\d) copies": lambda count, left, wanted: (
                int(count) == len(short) and all_want(short, wanted) and is_worst(count, left)
            ),
            r"(\d+) chunks? ha(?:s|ve) too few": lambda count: int(count) == len(short),
            "No data is lost": lambda: all(holders.values()),
            r"(\d+) files? ha(?:s|ve) too few": lambda count: int(count) == count_files(short),
            r"(\d+) (?:chunk|file)s? ha(?:s|ve) only (\d) cop\w+ left": is_worst,
            r"(\d+) files? ha(?:s|ve) got a new copy": lambda count: int(count) == count_files(filter(new.get, new)),
            r"(\d+) files? ha(?:s|ve) got (\d+) new copies": lambda count, copies: (
                (int(count), int(copies)) == (count_files(filter(new.get, new)), made)
            ),
            rf"until ({NAMES}) (?:is|are) declared offline": lambda names: all(
                name in now.faults and now.nodes[name] == "online" for name in names_in(names)
            ),
            r"The repair has made (\d+) cop|(\d+) cop\w+ ha(?:s|ve) (?:moved|been made)": lambda a, b: (
                int(a or b) == made
            ),
            r"(\d+) surplus cop": lambda count: int(count) == sum(surplus.values()),
            r"\+ (\d+) more (?:chunk|file)s?": lambda count: int(count) == len(folded),
            r"each with (\d) cop": lambda copies: all_want(folded, copies) and not folded & short,
            r"(\d+) with too few copies": lambda count: int(count) == len(folded & short),
            r"(\d+) with a new copy": lambda count: int(count) == sum(bool(new[label]) for label in folded),
            r"The nodes hold (\d+) to (\d+) chunks": lambda *span: (
                [*map(int, span)] == [min(loads.values()), max(loads.values())]
            ),
            r"Of the (\d+) shards": lambda count: int(count) == len(shards),
            r"(\d+) ha(?:s|ve) too few copies": lambda count: int(count) == damaged,
        }
