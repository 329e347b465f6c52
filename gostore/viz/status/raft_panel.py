"""Builds the live view's Raft panel: the leader and term of each group, and the log position of each replica.

The functions are pure: they convert a snapshot's ``groups`` to labels and numbers that are ready to draw. Each row is a
group, and each cell in it is a replica.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from gostore.common.plural import plural

GROUPS_MAX: Final = 128
"""Maximum number of Raft groups that the panel shows. Further groups are only counted."""
NAMED_MAX: Final = 3
"""Maximum number of unhealthy groups that the panel's headline lists by name."""

_WORDS: Final = {"election": "election", "leaderless": "no leader", "no quorum": "no quorum", "unknown": "unknown"}
LEADERLESS: Final = ("no quorum", "election", "leaderless")
_STANDING: Final = ("pre-candidate", "candidate")
_RAFT_ROLES: Final = {"leader": "leader", "follower": "follower"}
_ROLES: Final = {
    "stands": "candidate",
    "deposed": "former leader",
    "gone": "no reply",
    "snapshot": "receives a snapshot",
}
ELECTION_NOTES: Final = {
    "timed": "When its election timer expires, a follower asks for votes; each heartbeat resets it.",
    "led": "The group is idle, so no election timer runs: the failure detector watches the leader instead.",
    "no quorum": "No leader can be elected until a majority of the voters is reachable.",
    "leaderless": "The group has no leader. Writes wait until a follower has won an election.",
}
"""What the large view of one group says, by its row's ``note``."""

Group = Mapping[str, Any]


def consensus_panel(about: Mapping[str, Any], nodes: Sequence[str]) -> dict[str, Any]:
    """Return the data of the live view's table of Raft groups, for the cluster snapshot ``about``.

    The result is ``{"words", "trouble", "note", "roles", "rows"}``, with a row for each group and a cell for each
    replica. ``roles`` has the shards' words for a ``follower`` and, if they have one, a ``leader``. ``nodes`` lists the
    node names in launch order.

    A row is ``{"id", "look", "word", "leader", "term", "committed", "last", "title", "note", "cells"}``.
    ``look`` is the group's state, ``word`` is the leader's name or a label that replaces it, and ``committed`` and
    ``last`` are log indices.

    A cell is ``{"id", "look", "role", "member", "last", "vote", "timer", "title"}``. ``look`` is ``leader``,
    ``follower``, ``probe``, ``snapshot``, ``stands`` (a candidate), ``deposed`` or ``gone``, and ``role`` its word.
    ``member`` is ``voter``, ``learner`` or ``leaving``.
    """
    groups: Sequence[Group] = about.get("groups") or ()
    roles = _roles(about)
    if not groups:
        return {"words": "", "trouble": "", "note": "no data on consensus groups", "roles": roles, "rows": []}
    order = {name: i for i, name in enumerate(nodes)}
    return {
        "words": _headline(groups),
        "trouble": _trouble(groups, single_voter_groups(about, len(nodes))),
        "note": _note(about, groups, roles),
        "roles": roles,
        "rows": [
            _row(group, order, _RAFT_ROLES if group["name"] == "masters" else roles) for group in groups[:GROUPS_MAX]
        ],
    }


def terms_led(groups: Sequence[Group], node: str) -> str:
    """List the Raft groups that a node leads, by term: ``term 2: masters, shards 0, 4 · term 3: shard 5``."""
    by_term: dict[int, list[str]] = {}
    for group in groups:
        if group["leader"] == node:
            by_term.setdefault(group["term"], []).append(group["name"])
    return " · ".join(f"term {term}: {_named(names)}" for term, names in sorted(by_term.items()))


def count_leaderless(groups: Sequence[Group]) -> int:
    """Return the number of Raft groups that have no leader."""
    return sum(group["state"] in LEADERLESS for group in groups)


def single_voter_groups(about: Mapping[str, Any], nodes: int) -> list[str]:
    """Return the names of the Raft groups that have a single voter, and so cannot survive its loss.

    The result is empty if the cluster has only one node or is configured for one replica.
    """
    if about.get("replicas") == 1 or nodes < 2:
        return []
    return [group["name"] for group in about.get("groups") or () if group.get("decides_alone")]


def _named(names: Sequence[str]) -> str:
    # Nodes of every release identify a group by this name, and send no number of the shard with it.
    shards = [name.removeprefix("shard ") for name in names if name.startswith("shard ")]
    others = [name for name in names if not name.startswith("shard ")]
    if not shards:
        return ", ".join(others)
    noun = "shards" if len(shards) > 1 else "shard"
    return ", ".join([*others, f"{noun} {', '.join(shards)}"])


def _headline(groups: Sequence[Group]) -> str:
    words = [f"{len(groups)} groups" if len(groups) != 1 else "1 group"]
    if quiet := sum(group["quiet"] for group in groups):
        words.append(f"{quiet} idle")
    snapshots = sum(_receives_snapshot(replica) for group in groups for replica in group["replicas"].values())
    if snapshots:
        words.append(f"{snapshots} snapshot{'s' if snapshots > 1 else ''} in transfer")
    if len(groups) > GROUPS_MAX:
        words.append(f"the first {GROUPS_MAX} are shown")
    return " · ".join(words)


def _trouble(groups: Sequence[Group], alone: Sequence[str]) -> str:
    by_state = [(_WORDS[state], [group["name"] for group in groups if group["state"] == state]) for state in LEADERLESS]
    return " · ".join(
        f"{word}: {format_group_names(names)}" for word, names in [*by_state, ("one voter", alone)] if names
    )


def format_group_names(names: Sequence[str]) -> str:
    more = f" and {len(names) - NAMED_MAX} more" if len(names) > NAMED_MAX else ""
    return _named(names[:NAMED_MAX]) + more


def _roles(about: Mapping[str, Any]) -> dict[str, str]:
    if any(shard.get("leaderless") for shard in (about.get("health") or {}).get("shards", ())):
        return {"follower": "replica"}
    return _RAFT_ROLES if about.get("replication") in (None, "raft") else {"leader": "primary", "follower": "backup"}


def _note(about: Mapping[str, Any], groups: Sequence[Group], roles: Mapping[str, str]) -> str:
    kinds = {group["kind"] for group in groups if group["name"] != "masters"}
    policy = about.get("replication")
    if policy is None or policy == "raft":
        return ""
    if policy == "primary_backup":
        return "shards: primary_backup, which reads without checking a quorum"
    if policy in kinds and "leader" in roles:
        return f"shards: {policy}; the generations of its primaries are shown as terms"
    return f"shards: {policy}, which has no leaders and no terms"


def _row(group: Group, order: Mapping[str, int], roles: Mapping[str, str]) -> dict[str, Any]:
    names = sorted(group["replicas"], key=lambda name: (order.get(name, len(order)), name))
    leader = group["leader"]
    without_leader = "no quorum" if group["state"] == "no quorum" else "leaderless"
    note = "led" if leader else without_leader
    return {
        "id": group["name"],
        "look": group["state"],
        "word": leader or _WORDS.get(group["state"], ""),
        "leader": leader or "",
        "term": group["term"],
        "committed": group["committed"],
        "last": group["last"],
        "title": _about(group, roles),
        "note": "timed" if any(replica.get("timer") for replica in group["replicas"].values()) else note,
        "cells": [_cell(name, group["replicas"][name], group, roles) for name in names],
    }


def _about(group: Group, roles: Mapping[str, str]) -> str:
    if "leader" not in roles:
        return f"{group['name']}: {_WORDS.get(group['state'], 'every replica serves requests')}"
    who = f"{roles['leader']} {group['leader']}" if group["leader"] else _WORDS.get(group["state"], "")
    words = [f"{group['name']}: {who}, term {group['term']}", f"committed {group['committed']:,} of {group['last']:,}"]
    if group["quiet"]:
        words.append("idle")
    if group.get("decides_alone"):
        words.append(f"only {group['decides_alone']} can vote")
    return " · ".join(words)


def _cell(name: str, replica: Mapping[str, Any], group: Group, roles: Mapping[str, str]) -> dict[str, Any]:
    look = _look(name, replica, group)
    last = replica["last"]
    lag = None if last is None else max(group["committed"] - last, 0)
    cell = {
        "id": name,
        "look": look,
        "role": _ROLES.get(look) or roles.get(look, roles["follower"]),
        "member": _member(name, replica, group),
        "last": last,
        "vote": replica.get("vote") if replica.get("term") == group["term"] else None,
        "timer": replica.get("timer"),
        "title": _about_cell(name, replica, look, lag),
    }
    if "leader" not in roles:  # Such a replica does not vote, and its positions are timestamps.
        state = _LOOKS["gone"] if look == "gone" or last is None else f"has {plural(last, 'command')}"
        cell |= {"member": "replica", "title": f"{name} {state}"}
    return cell


def _look(name: str, replica: Mapping[str, Any], group: Group) -> str:
    role = replica.get("role")
    if replica["down"] or (replica["stale"] and group["leader"] is None):
        return "gone"
    if name == group["leader"]:
        return "leader"
    if _receives_snapshot(replica):
        return "snapshot"  # even if the replica times out and becomes a candidate during the transfer
    if role in _STANDING and not replica["stale"]:
        return "stands"
    if role == "leader" and not replica["stale"]:
        return "deposed"
    return "probe" if replica["state"] == "probe" else "follower"


def _member(name: str, replica: Mapping[str, Any], group: Group) -> str:
    if name in group["learners"]:
        return "learner"
    # During joint consensus both configurations vote. A replica that is only in the old one is about to leave.
    return "voter" if replica["member"] and name in group["voters"] else "leaving"


def _receives_snapshot(replica: Mapping[str, Any]) -> bool:
    return "sent_bytes" in replica and not replica["down"]


_LOOKS: Final = {
    "leader": "leads",
    "follower": "follows",
    "probe": "is a follower; the leader is still probing for the last matching log entry",
    "stands": "is a candidate",
    "deposed": "is a stale leader",
    "gone": "does not answer",
}


def _about_cell(name: str, replica: Mapping[str, Any], look: str, lag: int | None) -> str:
    if look == "snapshot":
        sent = replica.get("sent_bytes", 0)
        whole = replica.get("size_bytes", 0)
        words = [f"{name} is receiving a snapshot, {sent / 1000:,.0f} of about {whole / 1000:,.0f} kB"]
    else:
        words = [f"{name} {_LOOKS[look]}"]
    if replica["last"] is not None:
        behind = f", {lag:,} behind the commit index" if lag else ""
        words.append(f"log up to {replica['last']:,}{behind}")
    for key, word in (("applied", "applied"), ("snapshot", "latest snapshot at index"), ("term", "term")):
        if replica.get(key):
            words.append(f"{word} {replica[key]:,}")
    return " · ".join(words)
