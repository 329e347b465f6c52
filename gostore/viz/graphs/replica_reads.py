"""Puts into words through which nodes the rows can be read, and why not.

It judges nothing itself. Every claim comes from an access of :mod:`gostore.clusters.index.read_paths`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain
from typing import Final, NamedTuple

from gostore.clusters.index.level_paths import LevelAccess, common_access
from gostore.clusters.index.records import Access
from gostore.common.plural import plural
from gostore.viz.graphs.replica_rows import ReplicaRows, Row
from gostore.viz.graphs.wording import NAME_PX, fit, in_order, name_path
from gostore.viz.status.headline import names_of
from gostore.viz.status.level_words import brief_levels, level_sentences
from gostore.viz.status.state import NOT_ANSWERING

NAMED_MAX: Final = 4
GROUPS_MAX: Final = 2
"""The most groups of readers that get a sentence each."""
MORE_NODES: Final = "+?"
LEVEL_LINES_MAX: Final = 3
CACHED: Final = "if the node has cached the path"


class Doubt(NamedTuple):
    """Why a read is uncertain: a sentence, and a few words for the legend."""

    sentence: str
    brief: str


class Blocker(NamedTuple):
    """A shard that keeps some node from reading a file, and the directories whose entries it holds."""

    row: Row
    directories: list[str]
    lookups: int
    """The number of files in other directories whose path cannot be looked up without this shard."""


class ReadReport:
    """What a client would meet. Reads are *limited* in a partition, or if a member's read may fail."""

    def __init__(self, data: ReplicaRows) -> None:
        self._data = data
        self._scene = scene = data.scene
        accesses = {row.name: self.access(row.name) for row in data.rows}
        self._names = list(accesses)
        self._troubled = {name: access for name, access in accesses.items() if not access.is_universal}
        self.is_limited = bool(scene.cluster.sides) or not all(one.is_delayed for one in self._troubled.values())
        self.has_trouble = bool(self._troubled)
        self.unreadable = {name for name, access in self._troubled.items() if not access.is_possible}
        self.blockers = self._find_blockers() if self.is_limited and data.files else []
        self._default = "" if data.files else " by default"  # A call with a level may fare differently.
        self._running = [name for name in scene.cluster.states if scene.faults.get(name, "cut off") == "cut off"]

    def access(self, name: str) -> Access:
        return self._scene.access.get(name) or Access()

    def access_of(self, row: Row) -> Access:
        """Return the access of a row. A chunk may be readable although its file is not."""
        return self._scene.chunk_access[row.name][row.part - 1] if row.part else self.access(row.name)

    def _find_blockers(self) -> list[Blocker]:
        """Return the shards that limit reads, the most harmful first."""
        directories: dict[int, set[str]] = {}
        paths: dict[int, set[str]] = {}
        lookups: dict[int, set[str]] = {}
        for path, access in self._troubled.items():
            for shard, level in access.blockers:
                held = directories.setdefault(shard, set())
                if level is not None:
                    held.add(path.rsplit("/", level + 1)[0] or "/")
                paths.setdefault(shard, set()).add(path)
                if (shard, 0) not in access.blockers:
                    lookups.setdefault(shard, set()).add(path)

        def rank(shard: int) -> tuple[int, ...]:
            is_possible = self.access(f"shard {shard}").is_possible
            own = paths[shard]
            return is_possible, own.isdisjoint(self._data.followed), -len(own & self.unreadable), -len(own)

        return [
            Blocker(self._data.shards[shard], in_order(directories[shard]), len(lookups.get(shard, ())))
            for shard in sorted(paths, key=rank)
        ]

    def read_via(self, row: Row) -> list[str]:
        """Return the words for a row's readers, from the most explicit to the shortest."""
        access = self.access_of(row)
        if access.is_universal or not access.is_possible:
            return ["any node" if access.is_universal else "no node"]
        unsure = [f"perhaps {' '.join(in_order(access.unsure))}"] if 0 < len(access.unsure) <= NAMED_MAX else []
        if not access.readers:
            side = [f"{side_name(access.unsure)}?"] if self._is_side(access.unsure) else []
            return [*unsure, *(f"{'? '.join(in_order(access.unsure))}?" for _ in unsure), *side, "perhaps"]
        certain = list(self._names_for(access))
        if not access.unsure:
            return certain
        return [*(f"{certain[0]}, {words}" for words in unsure), *(f"{words} {MORE_NODES}" for words in certain)]

    def level_lines(self, row: Row) -> list[list[str]]:
        """Return the wordings of each line on the levels that work for a shard, from the longest to the shortest."""
        if self._data.files or not row.vertex:
            return []
        accesses = self._scene.cluster.levels.get(self._scene.graph.nodes[row.vertex]["shard"], {})
        groups: dict[LevelAccess, list[str]] = {}
        for side in [side.nodes for side in self._scene.cluster.sides] or [tuple(accesses)]:
            if nodes := [name for name in side if name in accesses]:
                groups.setdefault(common_access(accesses[name] for name in nodes), []).extend(nodes)
        if len(groups) == 1:
            return [[brief_levels(access)] for access in groups]
        lines = []
        for access, nodes in list(groups.items())[:LEVEL_LINES_MAX]:
            first, *others = in_order(nodes)
            names = [f"via {' '.join([first, *others])}", f"{first} +{len(others)}" if others else first]
            lines.append([f"{who}: {brief_levels(access)}" for who in names])
        return lines

    def tell_levels(self) -> list[str]:
        """Return sentences on the levels that work, if the rows are shards. A file takes no level."""
        return [] if self._data.files else level_sentences(self._scene.cluster)

    def count_limits(self, rows: Sequence[Row]) -> dict[str, int]:
        """Count these rows by what limits their reads."""
        accesses = [access for access in map(self.access_of, rows) if not access.is_universal]
        partial = [access for access in accesses if access.readers]
        is_alike = len({(access.readers, access.unsure) for access in partial}) == 1 and not partial[0].unsure
        return {
            "unreadable" if self._data.files else "unreadable by default": sum(
                not access.is_possible for access in accesses
            ),
            "perhaps readable": sum(access.is_possible and not access.readers for access in accesses),
            f"via {next(self._names_for(partial[0])) if is_alike else 'some nodes'}": len(partial),
        }

    def _names_for(self, access: Access) -> Iterator[str]:
        if len(access.readers) <= NAMED_MAX:
            yield " ".join(in_order(access.readers))
        others = [name for name in self._running if name not in access.readers]
        if len(others) == 1 and not access.unsure:
            yield f"all but {others[0]}"
        if self._is_side(access.readers):
            yield side_name(access.readers)
        yield plural(len(access.readers), "node")

    def _is_side(self, nodes: Sequence[str]) -> bool:
        return any(set(side.nodes) == set(nodes) for side in self._scene.cluster.sides)

    def _list(self, nodes: Sequence[str]) -> str:
        if len(nodes) > NAMED_MAX and self._is_side(nodes):
            return f"the {len(nodes)} nodes on {side_name(nodes)}"
        return names_of(in_order(nodes), NAMED_MAX + 1)

    def _subject(self, names: Sequence[str]) -> str:
        if len(names) > 1:
            return plural(len(names), self._data.noun)
        return name_path(names[0], (row.name for row in self._data.rows))

    def sentences(self) -> list[str]:
        """Say what cannot be read and why, what only some nodes can read, and what is uncertain."""
        if not self.is_limited:
            waiting = plural(len(self._troubled), self._data.noun)
            return [f"Reads of {waiting} wait for an election."] if self._troubled else []
        sentences = [] if self._troubled else [f"{self._subject(self._names)} can be read through any node."]
        if stuck := sorted(in_order(self.unreadable), key=lambda name: name not in self._data.followed):
            sentences += [f"{self._subject(stuck)} cannot be read{self._default}.", self._explain(stuck)]
        groups: dict[tuple[tuple[str, ...], tuple[str, ...]], list[str]] = {}
        for name, access in self._troubled.items():
            if access.readers:
                groups.setdefault((access.readers, access.unsure), []).append(name)
        if len(groups) > GROUPS_MAX:
            sentences.append(f"{self._subject(list(chain(*groups.values())))} can be read through some nodes.")
            groups = {}
        for (readers, others), names in groups.items():
            nodes = self._list(readers)
            how = f"through {nodes}, and perhaps through {self._list(others)}" if others else f"only through {nodes}"
            sentences.append(f"{self._subject(names)} can be read {how}{self._default}.")
        if unsure := [name for name, access in self._troubled.items() if access.is_possible and not access.readers]:
            hopes = {self.access(name).unsure for name in unsure}
            where = f" through {self._list(*hopes)}" if len(hopes) == 1 and all(hopes) else ""
            sentences += [f"{self._subject(unsure)} can perhaps be read{where}.", self._explain_doubt(unsure).sentence]
        return sentences

    def _explain(self, stuck: Sequence[str]) -> str:
        """Return why the first of these rows cannot be read, and say so if the others have different reasons."""
        dataless = {row.name for row in self._data.files if not row.is_tiny and not row.nodes_with("held", "new")}
        reasons = [self._reason(name, has_data=name not in dataless) for name in stuck]
        alike = [name for name, reason in zip(stuck, reasons, strict=True) if reason == reasons[0]]
        reason = reasons[0].format(its="its" if len(alike) == 1 else "their")
        return f"{reason.capitalize()}." if alike == stuck else f"For {self._subject(alike)}, {reason}."

    def _reason(self, name: str, *, has_data: bool) -> str:
        if not self._data.files:
            return "too few of {its} copies are in reach"
        if not has_data:
            return "some of {its} data is on no running node"
        blockers = self.access(name).blockers
        for shard, level in blockers:
            if not self.access(f"shard {shard}").is_possible:
                part = "{its} directory" if level == 0 else "a shard that {its} path needs"
                return f"{part} has too few copies in reach"
        shards = [self.access(name) for name in in_order({f"shard {shard}" for shard, _ in blockers})]
        if shards and not set.intersection(*({*one.readers, *one.unsure} for one in shards)):
            numbers = names_of(in_order({str(shard) for shard, _ in blockers}))
            return f"{{its}} lookup needs shards {numbers}, whose majorities are on different sides"
        if any(level != 0 for _, level in blockers):
            return "no side has both {its} data and the shards that {its} path needs"
        if blockers:
            return "no side has both {its} data and enough copies of {its} directory"
        return "no node reaches all of {its} data"

    def name_doubt(self, rows: Sequence[Row]) -> str:
        """Return a few words on what the uncertain reads of these rows depend on."""
        unsure = [row.name for row in rows if (access := self.access(row.name)).unsure and not access.readers]
        reasons = {self._explain_doubt([name]).brief for name in unsure}
        return f"perhaps: {reasons.pop()}" if len(reasons) == 1 else "perhaps"

    def _explain_doubt(self, unsure: Sequence[str]) -> Doubt:
        """Return what a read of the first of these rows depends on."""
        name = unsure[0]
        blockers = self.access(name).blockers
        shards = [(self.access(f"shard {shard}"), level) for shard, level in blockers]
        if not self._scene.cluster.named("online", "suspected", "cut off", NOT_ANSWERING):
            return Doubt("No node has been admitted by a master.", "no node is online")
        if NOT_ANSWERING in self._scene.faults.values() or self._scene.cluster.named("starting"):
            return Doubt("A node has not answered.", "a node is silent")
        if self._scene.read_quorum is None and self._scene.cluster.snapshot["replication"] == "quorum":
            return Doubt("The size of the read quorum is unknown.", "the quorum is unknown")
        if any(access.is_possible and not access.readers for access, _ in shards):
            return Doubt("A shard has enough copies, but has yet to serve requests.", "once its shard serves")
        for shard, level in reversed(blockers):
            if level:
                entry = name.rsplit("/", level)[0]
                below = [other for other in unsure if other.startswith(f"{entry}/")]
                node = "A node" if below == unsure else f"For {self._subject(below)}, a node"
                path = fit(entry, NAME_PX / 2)
                return Doubt(f"{node} can read only if it has cached the path {path} from shard {shard}.", CACHED)
        if any(level is None for _, level in shards) or name.startswith("<"):
            return Doubt("A node can read only if it has cached the path.", CACHED)
        return Doubt("That depends on replicas that may be out of date.", "replicas may be old")

    def assurance(self) -> str:
        """Say that the list may be incomplete, or else that the faults in force keep nobody from reading."""
        cluster = self._scene.cluster
        if not self._scene.graph.graph["complete"] and (self._data.files or not self._scene.was_complete):
            return "Some files may be missing from this list."
        if self.has_trouble or self.is_limited or not self._scene.faults:
            return ""
        nodes = "online" if cluster.named("starting", "joining") else "running"
        return f"Every {nodes} node can read every {self._data.noun}{self._default}."

    def tell_shards(self) -> str:
        """Return a sentence on the shards that nobody can read, if that harms no file."""
        count = sum(not self.access(row.name).is_possible for row in self._data.shards)
        is_hidden = count and self._data.files and not self.is_limited
        return f"{plural(count, 'shard')} of the database cannot be read by default." if is_hidden else ""


def side_name(nodes: Sequence[str]) -> str:
    """Name a side of a partition after its first node."""
    return f"{in_order(nodes)[0]}'s side"
