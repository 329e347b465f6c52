"""Puts into words at which consistency levels reads and writes work.

It judges nothing itself. Every claim comes from :mod:`gostore.clusters.index.level_paths`, and a level that depends on
timing is left out.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from gostore.clusters.index.level_paths import READ, WRITE, LevelAccess, common_access
from gostore.common.consistency_levels import LEVELS
from gostore.common.plural import enumeration
from gostore.viz.status.state import DisplayState

SENTENCES_MAX: Final = 2
NAMED_MAX: Final = 4
"""A sentence only counts more nodes or shards than this."""


class _Finding(NamedTuple):
    """The access to some shards that some nodes have in common."""

    access: LevelAccess
    shards: tuple[int, ...]


def level_sentences(moment: DisplayState, *, counts_shards: bool = False) -> list[str]:
    """Return sentences on the shards at which most levels fail. Each side of a partition gets one before any two."""
    sides = [side.nodes for side in moment.sides] or [tuple(moment.states)]
    nodes: dict[_Finding, list[str]] = {}
    ranks: dict[_Finding, int] = {}
    for side in sides:
        shards: dict[LevelAccess, list[int]] = {}
        callers: list[str] = []
        for shard, accesses in moment.levels.items():
            callers = [name for name in side if name in accesses]
            if callers and (access := common_access(accesses[name] for name in callers)).failing:
                shards.setdefault(access, []).append(shard)
        for rank, access in enumerate(sorted(shards, key=lambda access: -len(access.failing))):
            finding = _Finding(access, tuple(shards[access]))
            nodes.setdefault(finding, []).extend(callers)
            ranks.setdefault(finding, rank)
    findings = sorted(nodes, key=lambda finding: (ranks[finding], -len(finding.access.failing)))
    return [
        _sentence(moment, finding, nodes[finding], 1 if counts_shards else NAMED_MAX)
        for finding in findings[:SENTENCES_MAX]
    ]


def _sentence(moment: DisplayState, finding: _Finding, nodes: Sequence[str], named_max: int) -> str:
    data = _name_shards(finding.shards, len(moment.shards), named_max)
    reads, writes = (_predicate(*finding.access.levels(call)) for call in (READ, WRITE))
    if reads == writes:
        clause = f"reads and writes of {data} {reads}"
    elif reads and writes:
        clause = f"reads of {data} {reads}; writes {writes}"
    else:
        clause = f"{'reads' if reads else 'writes'} of {data} {reads or writes}"
    if not moment.sides:
        return f"{clause.capitalize()}."
    who = enumeration(nodes) if len(nodes) <= NAMED_MAX else f"{len(nodes)} nodes, such as {nodes[0]}"
    return f"Through {who}, {clause}."


def _name_shards(shards: Sequence[int], total: int, named_max: int) -> str:
    if len(shards) == 1:
        return f"shard {shards[0]}"
    if len(shards) == total:
        return "all shards"
    return f"shards {enumeration([*map(str, shards)])}" if len(shards) <= named_max else f"{len(shards)} shards"


def _predicate(working: Sequence[str], failing: Sequence[str]) -> str:
    if len(failing) == len(LEVELS):
        return "fail at every level"
    if not working:
        return f"fail at {_name_levels(failing)}" if failing else ""
    if not failing:
        return f"work at {_name_levels(working)}"
    if len(working) == 1 and len(failing) == len(LEVELS) - 1:
        return f"work only at {_name_levels(working)}"
    return f"work at {_name_levels(working)}, but not at {_quote(failing)}"


def _name_levels(levels: Sequence[str]) -> str:
    return f"the level{'s' * (len(levels) > 1)} {_quote(levels)}"


def _quote(levels: Sequence[str]) -> str:
    return enumeration([f'"{level}"' for level in levels])


def brief_levels(access: LevelAccess) -> str:
    """Return a few words for a row, such as "read at one; write at no level". An uncertain level ends with "?"."""
    reads, writes = (_list_levels(*access.levels(call)) for call in (READ, WRITE))
    return f"read, write at {reads}" if reads == writes else f"read at {reads}; write at {writes}"


def _list_levels(working: Sequence[str], failing: Sequence[str]) -> str:
    if len(working) == len(LEVELS):
        return "any level"
    unsure = [f"{level}?" for level in LEVELS if level not in (*working, *failing)]
    return ", ".join([*working, *unsure[:1]]) or "no level"
