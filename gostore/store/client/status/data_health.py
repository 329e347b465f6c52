"""Derives the health of a cluster's shards and chunks (:mod:`gostore.store.api.health`) from the nodes' statuses.
Pure.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from gostore.store.api.health import LOST, UNKNOWN, ReplicaReport, chunk_summary, copies_wanted, shard_health, worst
from gostore.store.api.results import omit_empty
from gostore.store.api.results.health import ChunksHealth, ShardHealth, StoreHealth
from gostore.store.client.status.membership_reports import Status, describing_status, disk_of, find_erased
from gostore.store.client.status.zone_risks import find_vital_zones

Statuses = Mapping[str, Status]


def data_health(
    answers: Statuses,
    silent: Collection[str] = (),
    earlier: Statuses | None = None,
    cut: Collection[tuple[str, str]] = (),
    lost_disks: Collection[str] = (),
    last_view: Status | None = None,
) -> StoreHealth:
    """Return the entry ``health`` of a snapshot.

    ``answers`` are the current statuses, and ``earlier`` the last known ones. ``silent`` lists the nodes that are
    believed to run but have not answered, and ``cut`` the links that are known to be blocked. ``lost_disks`` has the
    ids of the disks that are known to be erased, and ``last_view`` is a status for the case that no node has a view any
    more.
    """
    known = {**(earlier or {}), **answers}
    answers = {name: status for name, status in answers.items() if disk_of(status) not in lost_disks}
    about = describing_status(answers, [*known.values(), last_view or {}])
    erased = find_erased(about.get("members", {}), answers, lost_disks)
    members = {name: member["state"] for name, member in about.get("members", {}).items() if member["state"] != "left"}
    wanted = copies_wanted(about.get("replicas", 0), members.values())
    # A node with an older view may not have learned yet which shards it holds.
    away = [name for name in members if name not in answers or answers[name]["epoch"] < about["epoch"]]
    suspected = {name for status in answers.values() for name in status["suspect"]}
    silent = [name for name in silent if members.get(name) == "online" and name not in suspected]
    is_observed = any(status["state"] == "online" for status in answers.values())
    leaderless = is_leaderless(about)

    def reaches(source: str, target: str) -> bool:
        if source == target:
            return True
        if (source, target) in cut or (target, source) in cut:
            return False
        state = answers[source]["members"].get(target, {}).get("state")
        return state != "offline" and target not in answers[source]["suspect"]

    stalls = {shard: text for status in answers.values() for shard, text in status.get("shard_stalls", ())}
    stuck = {shard: count for status in answers.values() for shard, count, _ in status.get("stuck_leases", ())}
    shards = []
    for number, reports in enumerate(_replica_reports(answers, about.get("shard_count", 0))):
        shard = shard_health(
            reports, wanted, members=members, away=away, leaderless=leaderless, silent=silent, erased=erased,
            reaches=reaches,
        )  # fmt: skip
        is_certain = is_observed or (erased and shard["state"] == LOST)
        state = shard["state"] if is_certain else UNKNOWN
        numbered: ShardHealth = {
            **shard,
            "stall": stalls.get(number, ""),
            "stuck_leases": stuck.get(number, 0),
            "shard": number,
            "state": state,
        }
        shards.append(omit_empty(numbered, "stall", "stuck_leases"))
    has_headers = is_observed and all(shard["holders"] for shard in shards)
    chunks = _chunks(answers, known, silent, cut, has_headers=has_headers)
    state = worst([chunks["state"], *(shard["state"] for shard in shards)])
    health: StoreHealth = {"state": state, "wanted": wanted, "shards": shards, "chunks": chunks}
    if zones := {name: member["zone"] for name, member in about.get("members", {}).items() if "zone" in member}:
        leaders = (status for status in answers.values() if status["voting"]["leads"])
        master = max(leaders, key=lambda status: status["epoch"], default=about)
        running = {*answers, *silent}.difference(erased)
        health["vital_zones"] = find_vital_zones(zones, running, master["voting"], shards)
    return health


def is_leaderless(status: Status) -> bool:
    """Return whether a node's replication policy has no leaders."""
    return bool(status.get("leaderless"))


def _replica_reports(answers: Statuses, shards: int) -> list[dict[str, ReplicaReport]]:
    """Return the reports on each shard, by node."""
    reports: dict[int, dict[str, ReplicaReport]] = {}
    for name, status in answers.items():
        outgoing = dict(status.get("shard_outgoing", ()))
        for shard, *fields in status["shard_replicas"]:
            reports.setdefault(shard, {})[name] = ReplicaReport(*fields)._replace(outgoing=outgoing.get(shard, ()))
    return [reports.get(shard, {}) for shard in range(shards)]


def newest_census(statuses: Statuses) -> Mapping[str, Any] | None:
    """Return the census of chunks that has the newest view and covers the most nodes, or None if there is none."""
    takers = [status for status in statuses.values() if status.get("census")]
    taker = max(takers, key=lambda status: (status["epoch"], len(status["census"]["nodes"])), default=None)
    return None if taker is None else taker["census"]


def _chunks(
    answers: Statuses, known: Statuses, silent: Collection[str], cut: Collection[tuple[str, str]], *, has_headers: bool
) -> ChunksHealth:
    """Return the health of the chunks. It is exact only while the census covers the nodes that answer."""
    repairs = [status["repair"] for status in answers.values()]
    copies = sum(status["chunks"] for status in answers.values())
    lost = max((repair.get("lost", 0) for repair in repairs), default=0)  # Several nodes may report the same chunk.
    corrupt = max((repair.get("unreachable", 0) for repair in repairs), default=0)
    census = newest_census(answers) or newest_census(known)
    if census is None:
        queued = sum(repair["missing"] for repair in repairs)
        return chunk_summary(copies=copies, missing=queued, unreachable=corrupt, lost=lost, exact=False)
    counted = census["nodes"]
    # A member that rejoins without a restart has a higher incarnation in the view than its process has.
    gone = [name for name in counted if name not in answers or answers[name]["incarnation"] > counted[name]]
    is_split = any(source in counted and target in counted for source, target in cut)
    dead = [name for name in gone if name in known and name not in answers and name not in silent]
    return chunk_summary(
        copies=copies,
        missing=census["missing"] + sum(known[name]["chunks"] for name in dead),
        unreachable=census["unreachable"] + corrupt,
        lost=lost,
        exact=census["exact"] and has_headers and not gone and not is_split,
    )
