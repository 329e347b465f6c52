"""Cluster health checks: derives problems from the nodes' statuses, each with its cause and the operator's remedy."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from gostore.store.api.health import AVAILABLE, LOST, UNDER_REPLICATED, UNKNOWN
from gostore.store.client.status.data_health import data_health, newest_census
from gostore.store.client.status.membership_reports import newest_reporter

Status = Mapping[str, Any]

# These words are part of the wire format: nodes report what is unsettled in them.
COPIES: Final = "copies shard "
"""The prefix of the ``unsettled`` entry with which a leader reports a missing or lagging replica of its shard."""

MOVES: Final = "moves "
"""The prefix of the ``unsettled`` entry with which a leader reports a membership change of its shard."""

NOT_JOINED: Final = "has not joined yet"
"""The ``unsettled`` entry with which a node reports that its current incarnation is not a member yet."""

UNTIL_COMPLETE: Final = "stop no other node until this is complete"
FIXED_REPLICAS: Final = (
    "start the nodes of all replicas; this replication policy can neither add nor replace one, so if one is missing "
    "for good, restore a backup into a new cluster"
)

LOST_SHOWN: Final = 10
"""The maximum number of lost files that the status report lists by name."""

COMPARED: Final = ("ring.replicas", "db.replication", "cls.profile")
"""The settings that should be equal on all nodes. The status report notes any differences."""


@dataclass(frozen=True, slots=True)
class Problem:
    """A health problem of a cluster, with its cause (``reason``) and the recommended remedy (``action``).

    ``kind`` identifies the problem for as long as it lasts. ``passing``: the problem may be transient and resolve
    itself within seconds.
    """

    kind: str
    reason: str
    action: str
    passing: bool = False

    def __str__(self) -> str:
        return f"{self.reason}: {self.action}"


def problems(
    answers: Mapping[str, Status], silent: Iterable[str], running: Mapping[str, int | None] | None = None
) -> list[Problem]:
    """Return the cluster's current health problems.

    ``answers`` maps node names to their statuses. ``silent`` lists the nodes that did not reply, or were not asked
    because they are offline. ``running`` maps those of them whose process replies nevertheless to its incarnation, or
    to None while it is starting.
    """
    newest_node = newest_reporter(dict(answers))
    running = running or {}
    if newest_node is None and running:
        return [_not_joined(name) for name in running]
    if newest_node is None:  # No member has replied, so the cluster's state is unknown.
        action = "check that the nodes are running and that no firewall blocks their ports"
        return [Problem("silent", "no node answers", action, passing=True)]
    about = answers[newest_node]
    silent = list(silent)
    offline = [name for name, member in about["members"].items() if member["state"] == "offline"]
    down = [
        name
        for name in dict.fromkeys([*about["members"], *silent])
        if (name in offline or name in silent) and name not in running and name not in answers
    ]
    health = data_health(answers, running)
    return [
        *_members(answers, about, silent, running),
        *_newcomers(answers, about),
        *shard_problems(health["shards"], down),
        *_masters(answers, down),
        *_copies(answers, health),
        *_chunks(answers, health["chunks"], down),
        *_capacity(answers),
        *_stuck_leases(answers),
    ]


def _not_joined(name: str) -> Problem:
    return Problem(f"joining {name}", f"{name} {NOT_JOINED}", UNTIL_COMPLETE, passing=True)


def _members(
    answers: Mapping[str, Status], about: Status, silent: list[str], running: Mapping[str, int | None]
) -> list[Problem]:
    detected = []
    suspected = {name for status in answers.values() for name in status["suspect"]}
    for name, member in about["members"].items():
        state = member["state"]
        if _is_new(answers.get(name), member):
            continue  # _newcomers reports this node.
        if name in running and running[name] != member["incarnation"]:
            detected.append(_not_joined(name))
        elif state == "offline" and (name in running or name in answers):
            reason = f"{name} runs, but the other nodes count it as offline"
            action = f"if this lasts, check the network between them; {UNTIL_COMPLETE}"
            detected.append(Problem(f"joining {name}", reason, action, passing=True))
        elif state == "offline":
            action = "start it again; if it exits again, see its log for the remedy"
            if not (about.get("fixed_replicas") and name in _voters(answers)):
                action += f"; if it will not come back, run: gostore remove {name}"
            detected.append(Problem(f"offline {name}", f"{name} is offline", action))
        elif state in ("joining", "connecting"):
            action = "see the node's log to learn what the node is waiting for"
            detected.append(Problem(f"joining {name}", f"{name} is {state}", action, passing=True))
        elif state in ("disconnecting", "leaving"):
            reason = f"{name} {'stops' if state == 'disconnecting' else 'gives its data to other nodes'}"
            detected.append(Problem(f"going {name}", reason, UNTIL_COMPLETE, passing=True))
        elif state == "online" and (name in silent or name not in answers or name in suspected):
            reason = f"{name} does not answer{'' if name in silent or name not in answers else ' all other nodes'}"
            action = "check whether its process is stopped or overloaded, and whether a firewall blocks its ports"
            detected.append(Problem(f"silent {name}", reason, action, passing=True))
    return detected


def _voters(answers: Mapping[str, Status]) -> set[str]:
    return {name for shard in data_health(answers)["shards"] for name in shard["voters"]}


def _newcomers(answers: Mapping[str, Status], about: Status) -> list[Problem]:
    """Return a problem for each node that has not joined in its current incarnation or has an outdated membership view.

    The other nodes' reports about replicas do not hold for such a node yet. For example, a node that restarted with an
    empty disk replies before the others have noticed that its previous incarnation is gone.
    """
    detected = []
    for name, status in answers.items():
        member = about["members"].get(name)
        if member is None or _is_new(status, member):
            detected.append(_not_joined(name))
        elif member["state"] == "online" and (NOT_JOINED in status["unsettled"] or status["epoch"] < about["epoch"]):
            reason = f"{name} does not know the latest list of members yet"
            detected.append(Problem(f"joining {name}", reason, UNTIL_COMPLETE, passing=True))
    return detected


def _is_new(status: Status | None, member: Mapping[str, Any]) -> bool:
    """Return whether a node reports a later incarnation than the one in the cluster's list of members."""
    return status is not None and member["incarnation"] < status["incarnation"]


def shard_problems(shards: Sequence[Mapping[str, Any]], down: list[str]) -> list[Problem]:
    """Return the health problems of the shards that accept no writes, or stall. The members ``down`` do not run."""
    by_cause: dict[tuple[str, str], list[int]] = {}
    for shard in shards:
        if "stall" in shard:  # Starting the nodes that are down is not the remedy.
            by_cause.setdefault(("a stalled log", shard["stall"]), []).append(shard["shard"])
            continue
        if shard["state"] in AVAILABLE or shard["leader"]:
            continue
        lack = "no write quorum" if shard["leaderless"] else "no leader"
        action = _leaderless_remedy(down)
        if shard["state"] == LOST:
            lack = lack if shard["holders"] else "no replica"
            action = _leaderless_remedy([], lost=True)
        elif shard["state"] == UNKNOWN:
            lack += " among the nodes that answer"
        elif not shard["holders"]:
            lack = f"no replica among the nodes that answer, and so {lack}"
        elif shard["leaderless"]:  # Its quorum need not be a majority.
            lack += f", which needs {shard['needed']} replicas"
        elif down and len(shard["holders"]) < shard["needed"]:
            lack += ", because a majority of the replicas is down"
        by_cause.setdefault((lack, action), []).append(shard["shard"])
    detected = []
    for (lack, action), numbers in by_cause.items():
        reason = f"{_shards(numbers)} of {len(shards)} {'has' if len(numbers) == 1 else 'have'} {lack}"
        detected.append(Problem("leaders", reason, action, passing=True))
    return detected


def _leaderless_remedy(down: list[str], *, lost: bool = False) -> str:
    """Return advice for the operator on a Raft group without a leader, such as which nodes to restart.

    ``down``: the members that do not run. ``lost``: the responding nodes hold no majority of the group's replicas.
    """
    if down:
        return f"start {' and '.join(down)} again, or if their disks are lost for good, see gostore recover --help"
    if lost:
        return (
            "a majority of their replicas was on disks that are lost, so no restart helps; restore a backup into a new "
            "cluster, or see gostore recover --help"
        )
    return "see the logs of the nodes to learn what the shards are waiting for"


def _masters(answers: Mapping[str, Status], down: list[str]) -> list[Problem]:
    """Return the health problem, if any, of the masters' group (the Raft group that replicates the membership).

    The list has one problem if the group lacks a leader or its full set of voters, and is empty otherwise.
    """
    voting_reports = [status["voting"] for status in answers.values() if "voting" in status]
    leading = [voting for voting in voting_reports if voting["leads"]]
    if voting_reports and not leading:
        return [Problem("master", "the cluster has no master", _leaderless_remedy(down), passing=True)]
    # A deposed leader may still believe that it leads.
    if not leading or any(voting["complete"] for voting in leading):
        return []
    return [Problem("masters", "the group of masters is being changed", UNTIL_COMPLETE, passing=True)]


def _chunks(answers: Mapping[str, Status], chunks: Mapping[str, Any], down: list[str]) -> list[Problem]:
    """Return the problem, if any, of chunks that are unreachable or not counted. :func:`losses` has the lost ones."""
    if chunks["unreachable"]:
        reason = f"no reachable node holds {chunks['unreachable']} of the chunks of files"
        action = f"start {' and '.join(down)} again" if down else "check the network between the nodes"
        return [Problem("unreachable", reason, action, passing=not down)]
    if not chunks["exact"] and newest_census(answers) is not None:
        return [Problem("census", "the copies of files have not been counted yet", UNTIL_COMPLETE, passing=True)]
    return []


def _copies(answers: Mapping[str, Status], health: Mapping[str, Any]) -> list[Problem]:
    """Return the problem, if any, of missing copies that can be restored. Other problems explain the rest."""
    possible = min(health["wanted"], len(answers))
    short = [shard for shard in health["shards"] if shard["state"] == UNDER_REPLICATED]
    numbers = {shard["shard"] for shard in short if health["wanted"] - shard["missing"] < possible}
    numbers.update(
        int(entry[len(COPIES) :].partition(" ")[0])
        for status in answers.values()
        for entry in status["unsettled"]
        if entry.startswith(COPIES)
    )
    shards = sorted(numbers)
    census = newest_census(answers)
    chunks = health["chunks"]["missing"] if census is None else census["restorable"]
    parts = [f"of {_shards(shards)}"] if shards else []
    parts += [f"of {chunks} chunks"] if chunks else []
    if parts:
        is_fixed = shards and any(status.get("fixed_replicas") for status in answers.values())
        action = FIXED_REPLICAS if is_fixed else UNTIL_COMPLETE
        return [Problem("copies", f"copies {' and '.join(parts)} are missing", action, passing=True)]
    if any(entry.startswith(MOVES) for status in answers.values() for entry in status["unsettled"]):
        return [Problem("copies", "replicas of shards are being moved", UNTIL_COMPLETE, passing=True)]
    if busy := [name for name, status in answers.items() if status["repair"]["active"]]:
        reason = f"{' and '.join(busy)} {'is' if len(busy) == 1 else 'are'} checking for missing replicas of files"
        return [Problem("copies", reason, UNTIL_COMPLETE, passing=True)]
    return []


def _capacity(answers: Mapping[str, Status]) -> list[Problem]:
    detected = []
    for name, status in answers.items():
        if refusal := status.get("disk", {}).get("refuses"):
            action = "delete files, give it more space, or add a node"
            detected.append(Problem(f"disk {name}", f"{name} rejects new files, as {refusal}", action))
        if status.get("short_of_memory"):
            action = "delete objects, or give it more memory"
            detected.append(Problem(f"memory {name}", f"{name} rejects new objects, as its memory is full", action))
    return detected


def _stuck_leases(answers: Mapping[str, Status]) -> list[Problem]:
    stuck = sorted(entry for status in answers.values() for entry in status.get("stuck_leases", ()))
    if not stuck:
        return []
    numbers, counts, errors = zip(*stuck, strict=True)
    reason = f"the expiry of leases is stuck in {_shards(numbers)} ({sum(counts)} overdue; {errors[0]})"
    return [Problem("leases", reason, "their keys and locks remain until the shards of these keys accept writes")]


def complete(found: Iterable[Problem]) -> bool:
    """Return whether it is safe to stop another node, given the cluster's health problems.

    A full disk, full memory and overdue leases are tolerated. Any other problem, such as a missing node, gives False.
    """
    return all(problem.kind.startswith(("disk ", "memory ", "leases")) for problem in found)


def separate_clusters(statuses: Mapping[str, Mapping[str, Status]]) -> list[Problem]:
    """Return a problem if the nodes that were found through different addresses are not of one cluster.

    ``statuses`` has these nodes' statuses for each address. Two clusters may have the same name and the same names of
    members, but no disk belongs to both.
    """
    clusters: list[tuple[set[str], list[str]]] = []
    for address, answers in statuses.items():
        disks = {member["disk"] for status in answers.values() for member in status["members"].values()}
        addresses = next((addresses for known, addresses in clusters if known & disks), None)
        if addresses is not None:
            addresses.append(address)
        elif disks:
            clusters.append((disks, [address]))
    if len(clusters) < 2:
        return []
    groups = "; ".join(", ".join(addresses) for _, addresses in clusters)
    reason = (
        f"the addresses belong to {len(clusters)} separate clusters, which do not see each other's writes ({groups})"
    )
    action = "keep one; back up the others, and start their nodes with empty data directories and --join"
    return [Problem("separate", reason, action)]


def losses(files: Sequence[Mapping[str, Any]]) -> list[Problem]:
    """Return health problems for files that have a chunk without an intact replica.

    ``files`` is the result of :meth:`gostore.store.client.files.FsHandle.lost`. Unlike missing replicas, lost files do
    not make it unsafe to stop a node.
    """
    detected = [Problem(f"lost {file['path']}", file["reason"], file["action"]) for file in files[:LOST_SHOWN]]
    if len(files) > LOST_SHOWN:
        reason = f"{len(files) - LOST_SHOWN} more files are damaged"
        detected.append(Problem("lost", reason, "`gostore fs scrub` names them"))
    return detected


def notes(answers: Mapping[str, Status]) -> list[str]:
    """Return non-urgent warnings about a cluster: cut links, failing disks, vital zones and differing settings."""
    links = {tuple(sorted((name, other))) for name, status in answers.items() for other in status.get("cut_links", ())}
    warnings = [
        f"the link between {one} and {other} is cut, so other nodes relay their requests: check the network"
        for one, other in sorted(links)
    ]
    for name, status in answers.items():
        if healed := status["repair"].get("healed"):
            what = "1 damaged piece" if healed == 1 else f"{healed} damaged pieces"
            warnings.append(f"{name} has replaced {what} of files since its start: its disk may be failing")
    for zone, held in data_health(answers).get("vital_zones", {}).items():
        parts = ["the membership"] if held["masters"] else []
        parts += [_shards(held["shards"])] if held["shards"] else []
        warnings.append(
            f"the loss of zone {zone} would stop {' and '.join(parts)}, as the other zones have too few running "
            "voters: keep at least three replicas, in at least three running zones"
        )
    for setting in COMPARED:
        values = {name: status["settings"][setting] for name, status in answers.items() if "settings" in status}
        if len(set(map(str, values.values()))) > 1:
            different = ", ".join(f"{name} has {value}" for name, value in values.items())
            warnings.append(f"{setting} is not the same on all nodes: {different}")
    return warnings


def _shards(numbers: Collection[int]) -> str:
    """Format ascending shard numbers with ranges, such as ``shard 7`` or ``shards 0-3, 7``."""
    runs: list[list[int]] = []
    for number in numbers:
        if runs and number <= runs[-1][1] + 1:
            runs[-1][1] = number
        else:
            runs.append([number, number])
    shown = ", ".join(str(first) if first == last else f"{first}-{last}" for first, last in runs)
    return f"shard{'s' if len(set(numbers)) > 1 else ''} {shown}"
