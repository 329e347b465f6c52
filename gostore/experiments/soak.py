"""Many seeds: on several processors, resumable, with a tally by commit.

Every finished run is one JSON line of the tally file, written when it is known; so a soak may be interrupted at any
time and goes on where it was. A line counts for the code that made it, whose commit it names: after a change to
what it does all seeds are run again, and the tally shows both.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, Final

from gostore.config import DbConfig
from gostore.core.errors import BadRequest
from gostore.experiments.replay import Token
from gostore.experiments.revision import code, commit
from gostore.experiments.row_file import Row, read_rows
from gostore.experiments.rows import run_missing
from gostore.experiments.simulation import Run, run_seed
from gostore.system.processes import processors

FIELDS: Final = ("seed", "commit", "code", "nodes", "seconds", "faults", "violations")
"""Those that this module reads from each line of a tally."""

SEEDS_SHOWN_MAX: Final = 20

SHARDS: Final = DbConfig().shards
"""The default of a cluster."""


@dataclass(frozen=True, slots=True)
class SoakPlan:
    """What every run of a soak has in common. ``replication``: a lesson instead of ``raft``. ``shards``: of db."""

    nodes: int = 5
    seconds: float = 30.0
    profile: str = "swarm"
    replication: str = "raft"
    shards: int = SHARDS

    @classmethod
    def of(cls, row: dict[str, Any]) -> SoakPlan:
        """What a line of a tally was run with."""
        return cls(row["nodes"], row["seconds"], row["faults"], shards=row.get("shards", SHARDS))

    @property
    def settings(self) -> dict[str, Any]:
        """Of the cluster, where they are not the usual ones."""
        db: dict[str, Any] = {} if self.replication == "raft" else {"replication": self.replication}
        if self.shards != SHARDS:
            db["shards"] = self.shards
        return {"db": db} if db else {}


def run_one(seed: int, plan: SoakPlan, *, hashed: bool = True) -> dict[str, Any]:
    """One line of a tally. A run that is not fine always has the hash of its trace, as its token names it.

    Without ``hashed``, the line is for no tally, and lacks what takes a second to find out: ``code``.
    """

    def run_it(hashed: bool) -> Run:
        return run_seed(
            seed, nodes=plan.nodes, seconds=plan.seconds, profile=plan.profile, hashed=hashed, **plan.settings
        )

    run = run_it(hashed)
    if not (run.fine or hashed):
        run = run_it(True)
    return {
        "commit": commit(), "code": code() if hashed else "", "nodes": plan.nodes, "seconds": plan.seconds,
        "faults": plan.profile, "shards": plan.shards,
        **run.to_dict(), "wall_s": round(run.wall_s, 3), "settled_s": round(run.settled_s, 3),
        "progress_s": round(run.progress_s, 3),
        "token": "" if run.fine else str(Token.of(run, drawn=True)),
    }  # fmt: skip


def read_tally(file: Path) -> list[Row]:
    """The lines of a tally file, as :func:`~gostore.experiments.row_file.read_rows` reads them."""
    return read_rows(file, FIELDS, "expected a run as `gostore sim --tally` writes it")


def soak(
    seeds: Iterable[int],
    plan: SoakPlan,
    *,
    jobs: int = 1,
    file: Path | None = None,
    hashed: bool = True,
    progress: Callable[[dict[str, Any]], None] = lambda row: None,
) -> list[dict[str, Any]]:
    """Run the seeds that the tally ``file`` does not have for this code and plan; the lines of all of them, by seed.

    ``jobs``: processes, 0 for as many as there are processors. ``hashed``: whether the lines shall have the
    hashes of the traces; the runs are faster without. ``progress`` is called with each new line. Raises as
    :func:`run_seed` and :func:`read_tally`, :class:`BadRequest` for a negative ``jobs`` and for a tally of a lesson.
    """
    if file is not None and plan.replication != "raft":
        raise BadRequest(f"a tally only counts runs with raft, not with {plan.replication}: leave out the tally")
    if jobs < 0:
        raise BadRequest(f"jobs = {jobs}: allowed are 0 (one for each processor) and more")
    run = run_one if hashed or file is not None else partial(run_one, hashed=False)
    return run_missing(
        run, list(dict.fromkeys(seeds)), plan, jobs or processors(),
        known=_known(file, plan), file=file, progress=progress,
    )  # fmt: skip


def _known(file: Path | None, plan: SoakPlan) -> list[dict[str, Any]]:
    if file is None or commit().endswith("+"):
        return []  # what was never committed has no name, so its runs cannot be told apart
    return [row for row in read_tally(file) if row["code"] == code() and SoakPlan.of(row) == plan]


@dataclass(slots=True)
class Tally:
    """The results for one commit and plan."""

    commit: str
    plan: SoakPlan
    seeds: int = 0
    violated: dict[int, str] = field(default_factory=dict)
    unknown: list[int] = field(default_factory=list)

    def add(self, row: dict[str, Any]) -> None:
        self.seeds += 1
        if row["violations"]:
            self.violated[row["seed"]] = str(row["violations"][0]).partition("\n")[0]
        elif row["unknown"]:
            self.unknown.append(row["seed"])

    def text(self) -> str:
        plan = self.plan
        few = f"{plan.shards} shards, " if plan.shards != SHARDS else ""
        lines = [
            f"commit {self.commit}: {self.seeds:,} seeds of {plan.nodes} nodes x {plan.seconds:g} s, "
            f"{few}faults {plan.profile}: {len(self.violated)} violated, {len(self.unknown)} unknown"
        ]
        for seed, why in list(sorted(self.violated.items()))[:SEEDS_SHOWN_MAX]:
            lines.append(f"    seed {seed}: {why}")
        if len(self.violated) > SEEDS_SHOWN_MAX:
            lines.append(f"    and {len(self.violated) - SEEDS_SHOWN_MAX} more")
        return "\n".join(lines)


def tallies(rows: Iterable[dict[str, Any]]) -> list[Tally]:
    """One for each commit and plan, in the order of their first line; a seed that was run again counts once."""
    latest = {(row["commit"], SoakPlan.of(row), row["seed"]): row for row in rows}
    found: dict[tuple[str, SoakPlan], Tally] = {}
    for (made, plan, _), row in latest.items():
        if (made, plan) not in found:
            found[made, plan] = Tally(made, plan)
        found[made, plan].add(row)
    return list(found.values())
