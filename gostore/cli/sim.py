"""``gostore sim``: run or replay deterministic simulations of the store with faults."""

from __future__ import annotations

import sys
from pathlib import Path

import click

from gostore.cli.common import FILE, FOLDER, checking_command, report, say, seed_option, wants_json, zones_option
from gostore.common.errors import BadRequest
from gostore.common.verdict import EXIT_STATUS


@click.command()
@click.option("--nodes", default=5, show_default=True, type=click.IntRange(1, 64), help="Number of simulated nodes.")
@zones_option
@seed_option
@click.option(
    "--seeds", default=1, show_default=True, type=click.IntRange(1, 1_000_000), help="Number of seeds, from --seed on."
)
@click.option(
    "--seconds",
    default=30.0,
    show_default=True,
    type=click.FloatRange(0, 3600, min_open=True),
    help="Virtual seconds of load and faults.",
)
@click.option(
    "--faults",
    "profile",
    default="swarm",
    show_default=True,
    help="The fault profile: none, crash, network, promised (only faults that never make a live node seem failed), "
    "swarm (random kinds of faults for each seed), disks (lost and copied disks), busy (nodes starved of CPU), "
    "full (swarm with power failures, failed syncs and flipped bits), "
    "harsh (full, with more partitions and power failures) "
    "or admin (nodes are added, removed and replaced during faults). "
    "A list of kinds, such as kill,loss, works too; the kind stop is a graceful stop. "
    "With --zones, the kind zone strikes whole zones, as in full,zone.",
)
@click.option(
    "--replication", default="raft", show_default=True, type=click.Choice(["raft", "primary_backup", "quorum"]),
    help="The replication policy of db; primary_backup and quorum are teaching modes that violate its guarantees.",
)  # fmt: skip
@click.option(
    "--shards",
    default=16,
    show_default=True,
    type=click.IntRange(1, 1024),
    help="Number of db shards; fewer run faster.",
)
@click.option("--leases", is_flag=True, help="Add clients that use leases and a lock.")
@click.option(
    "--failover", is_flag=True, help="Add a consumer that restarts from stored positions, and leaders that step down."
)
@click.option(
    "--apps", is_flag=True,
    help="Add apps and connected clients with watches and a lock, and replace nodes beside them after the faults.",
)  # fmt: skip
@click.option("--trees", is_flag=True, help="Add a client that copies, syncs and lists trees while their files move.")
@click.option(
    "--latency", "latency_s", metavar="S", type=click.FloatRange(0, 0.2, min_open=True),
    help="The delay of every message in seconds, instead of that of a local network.",
)  # fmt: skip
@click.option(
    "--stale-reads/--no-stale-reads", default=True, show_default=True,
    help="Add clients that write a new key through one node, and at once read it through all others.",
)  # fmt: skip
@click.option(
    "--jobs", default=1, show_default=True, type=click.IntRange(min=0), help="Number of processes; 0: one per CPU core."
)
@click.option(
    "--results", "--tally", "tally", metavar="FILE", type=FILE,
    help="Record each finished run in this file, and skip the seeds that it already has for this commit.",
)  # fmt: skip
@click.option(
    "--shrink", "tries", default=64, show_default=True, type=click.IntRange(min=0),
    help="The maximum number of runs for minimizing the fault schedule of the first failing seed.",
)  # fmt: skip
@click.option("--replay", "token", metavar="TOKEN", help="Replay the token that a failed run printed.")
@click.option(
    "--at", "moment", metavar="N", type=click.IntRange(min=0), help="With --replay: show all nodes at event N."
)
@click.option(
    "--save", metavar="DIR", type=FOLDER,
    help="Write the journal and the space-time diagram of the first failing run (or of the replay) into this folder.",
)  # fmt: skip
@checking_command
def sim(
    nodes: int, seed: int, seeds: int, seconds: float, profile: str, replication: str, shards: int, jobs: int,
    tally: Path | None, tries: int, token: str | None, moment: int | None, save: Path | None, leases: bool,
    failover: bool, stale_reads: bool, apps: bool, trees: bool, latency_s: float | None,
    zones: int | tuple[str, ...] | None = None,
) -> None:  # fmt: skip
    """Run deterministic simulations with faults and all checks.

    The same seed gives the same trace. A failing run prints a token for --replay. The exit status is 0 if
    all properties hold, 1 for a violation, 2 for invalid arguments, and 3 if the result is inconclusive.
    """
    from gostore.experiments import sim_command
    from gostore.experiments.soak import SoakPlan

    if token is not None:
        summary = sim_command.replay_run(token, moment, save, say)
    elif moment is not None:
        raise BadRequest("--at requires --replay: it stops the replayed run at that event")
    elif (leases or failover or apps) and replication != "raft":
        given = {"--leases": leases, "--failover": failover, "--apps": apps}
        flag = next(name for name, is_given in given.items() if is_given)
        raise BadRequest(f"{flag} needs --replication raft, not {replication}")
    else:
        plan = SoakPlan(
            nodes, seconds, profile, replication, shards, leases, failover, zones, stale_reads, apps,
            trees=trees, latency_s=latency_s,
        )  # fmt: skip
        summary = sim_command.run_seeds(
            range(seed, seed + seeds), plan, jobs, tally, tries, save, say, hashed=wants_json()
        )
    report(summary, title="simulation")
    sys.exit(EXIT_STATUS[summary["outcome"]])
