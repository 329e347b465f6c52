"""Compares the board's claims about consistency levels with actual calls, and its crosses with the disks.

It reads only the words and shapes of the picture, and uses neither the index nor the store's rule for levels.
"""

from __future__ import annotations

import asyncio
import math
import re
from collections import Counter
from itertools import product

import gostore as gs
from gostore.viz.palette import DROP
from tests.support.sketch_oracle import NAME, NAMES, names_in

LEVELS = ("one", "quorum", "all")
CALLS = ("read", "write")
PATIENT_S = 20
"""The time for a call that the board promises."""
SHORT_S = 0.3
"""The time for any other call. With more, it would meet another cluster than the one that was drawn."""
NUMBERS = ("no", "one", "two", "three", "four")

SHARDS = r"all shards|shards? \d+(?:(?:, | and )\d+)*"
QUOTED = r'"\w+"(?:(?:, | and )"\w+")*'
PREDICATE = rf"fail at every level|(?:fail|work|work only) at the levels? {QUOTED}(?:, but not at {QUOTED})?"
SENTENCE = re.compile(
    rf"(?:Through (?:\d+ nodes, such as )?({NAMES}), )?(?i:(reads and writes|reads|writes)) of ({SHARDS}) ({PREDICATE})"
    rf"(?:; writes ({PREDICATE}))?\."
)
DEFAULT = re.compile(rf"By default, (reads and writes of|reads of|writes of|writes to) ({SHARDS}) (?:fail|wait)")
LINE = re.compile(
    rf"(?:(?:via )?({NAME}(?: {NAME})*)(?: \+\d+)?: )?(?:read, write at (.+)|read at (.+); write at (.+))"
)


class LevelClaims:
    """``works`` tells for a (node, shard, call, level) whether the board promises or denies it. None is no level."""

    def __init__(self, running, members, shards):
        self.running = running
        self.members = members or running
        self.shards = shards
        self.works = {}

    def note(self, nodes, shards, call, outcomes):
        for node, shard, (level, works) in product(nodes, shards, outcomes.items()):
            assert self.works.setdefault((node, shard, call, level), works) == works, "the board contradicts itself"

    def shards_in(self, words):
        return range(self.shards) if words == "all shards" else [int(number) for number in re.findall(r"\d+", words)]

    def read_sentences(self, text):
        for who, calls, shards, first, second in SENTENCE.findall(text):
            predicates = {call: first for call in CALLS if call in calls.lower()} | (
                {"write": second} if second else {}
            )
            for call, predicate in predicates.items():
                self.note(names_in(who) or self.members, self.shards_in(shards), call, outcomes_of(predicate))
        assert "level" not in SENTENCE.sub("", text), f"unchecked: {text}"
        for calls, shards in DEFAULT.findall(text):
            for call in (call for call in CALLS if call in calls):
                self.note(self.members, self.shards_in(shards), call, {None: False})
        if "every call fails" in text:
            assert not self.running
        for sentence in text.split(". "):
            is_denial = re.search(r"(?i)shards?\b.* (fail|cannot be read|read only through)", sentence)
            assert not is_denial or re.search("level|default", sentence), f"a denial without a level: {sentence}"

    def read_rows(self, reading):
        shard = None
        for text in sorted(reading.texts, key=lambda text: text.y):
            if re.fullmatch(r"shard \d+", text.words):
                shard = int(text.words.split()[1])
            elif match := LINE.fullmatch(text.words):
                who, both, reads, writes = match.groups()
                for call, words in zip(CALLS, (both or reads, both or writes), strict=True):
                    self.note(names_in(who or "") or self.members, [shard], call, listed_outcomes(words))


def outcomes_of(predicate):
    first, _, denied = predicate.partition("but not")
    named = re.findall(r'"(\w+)"', first)
    if predicate.startswith("fail"):
        return dict.fromkeys(named or LEVELS, False)
    denied = LEVELS if "only" in first else re.findall(r'"(\w+)"', denied)
    return dict.fromkeys(denied, False) | dict.fromkeys(named, True)


def listed_outcomes(words):
    if words in ("any level", "no level"):
        return dict.fromkeys(LEVELS, words == "any level")
    certain = {level: True for level in words.split(", ") if level in LEVELS}
    return certain if words.endswith("?") else dict.fromkeys(LEVELS, False) | certain


def check_calls(cluster, claims, keys):
    """Make each call at each level through each running node, and return counts. ``keys`` has a key of each shard."""

    async def succeeds(node, shard, call, level):
        options = {"via": node} | ({"consistency": level} if level else {})
        try:
            async with asyncio.timeout(PATIENT_S if claims.works.get((node, shard, call, level)) else SHORT_S):
                if call == "read":
                    await cluster.db.get("probes", keys[shard], **options)
                else:
                    await cluster.db.set("probes", keys[shard], level, **options)
        except (gs.GoStoreError, TimeoutError) as error:
            return repr(error)
        return True

    async def try_all():
        return await asyncio.gather(*(succeeds(*call) for call in calls))

    calls = [*dict.fromkeys([*product(sorted(claims.running), range(claims.shards), CALLS, LEVELS), *claims.works])]
    results = dict(zip(calls, cluster.run(try_all()), strict=True))
    wrong = {call: results[call] for call, works in claims.works.items() if works != (results[call] is True)}
    assert not wrong, f"wrong level: {wrong}"
    counts = Counter("promised calls" if works else "denied calls" for works in claims.works.values())
    untold = [call for call in calls if call not in claims.works and results[call] is not True]
    return counts + Counter({"failures without a claim": len(untold)})


def rows_of(reading):
    """Return for each row of the replicas the nodes with a cross, those with a tile, and the words at its end."""
    (heading,) = (text for text in reading.texts if text.words in ("file", "shard"))
    columns = {text.words: text.x for text in reading.texts if abs(text.y - heading.y) < 2 and names_in(text.words)}
    crosses = [(path[0] + 3.5, path[1] + 3.5) for path in reading.paths(stroke=DROP) if len(path) == 8]
    rows = {}
    for label in reading.texts:
        if label.x == heading.x and re.fullmatch(r"/\w+( ×\d)?|shard \d+", label.words):
            line = sorted((text for text in reading.texts if abs(text.y - label.y) < 1), key=lambda text: text.x)
            crossed = {
                name for name, x in columns.items() if any(math.dist((x, label.y - 4), at) < 1 for at in crosses)
            }
            tiled = {name for name, x in columns.items() if any(abs(text.x - x) < 1 for text in line[1:-1])}
            rows[label.words.partition(" ×")[0]] = crossed, tiled, line[-1].words
    return rows


def needed_returns(story):
    """Return how many of which nodes the headline wants back for a master, or None."""
    match = re.search(rf"there is no master: (?:at least )?(?:(\w+) of )?({NAMES}) must return", story)
    return match and (NUMBERS.index(match[1]) if match[1] else len(names_in(match[2])), names_in(match[2]))
