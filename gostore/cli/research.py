"""The commands for simulated runs, benchmarks and saved journals: sim, bench and trace."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

import click

from gostore.cli.common import FILE, FOLDER, INPUT_FILE, command, print_json, report, say, seed_option, wants_json
from gostore.core.errors import BadRequest


@click.command()
@click.option("--nodes", default=5, show_default=True, type=click.IntRange(1, 64), help="Number of simulated nodes.")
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
    help="The fault profile: none, crash, network, promised, swarm, disks or busy.",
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
@click.option(
    "--jobs", default=1, show_default=True, type=click.IntRange(min=0), help="Number of processes; 0: one per CPU core."
)
@click.option(
    "--tally", metavar="FILE", type=FILE,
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
    help="Write the journal and the space-time diagram of the first failing run (or of the replay) there.",
)  # fmt: skip
@command
def sim(
    nodes: int, seed: int, seeds: int, seconds: float, profile: str, replication: str, shards: int, jobs: int,
    tally: Path | None, tries: int, token: str | None, moment: int | None, save: Path | None,
) -> None:  # fmt: skip
    """Run deterministic simulations with faults and all checks.

    The same seed gives the same trace. A failing run prints a token for --replay.
    """
    from gostore.experiments import sim_command
    from gostore.experiments.soak import SoakPlan

    if token is not None:
        summary = sim_command.replay_run(token, moment, save, say)
    elif moment is not None:
        raise BadRequest("--at goes with --replay: it stops the replayed run at that event")
    else:
        plan = SoakPlan(nodes, seconds, profile, replication, shards)
        summary = sim_command.run_seeds(
            range(seed, seed + seeds), plan, jobs, tally, tries, save, say, hashed=wants_json()
        )
    report(summary, title="simulation")
    if summary["violations"] or summary["unknown"]:
        sys.exit(1)


@click.command()
@click.argument("what", type=click.Choice(["launch", "sim", "db", "rpc", "fs"]))
@click.option(
    "--vs",
    default="",
    help="Other systems to compare with, separated by commas (launch: dask; db: etcd, redis, pysyncobj; "
    "rpc: aiorpcx, rpyc, pyzmq, grpc, raw).",
)
@click.option("--rounds", default=5, show_default=True, type=click.IntRange(1, 100))
@click.option("--full", is_flag=True, help="For sim: also measure memory growth and 1,000 members (half an hour).")
@command
def bench(what: str, vs: str, rounds: int, full: bool) -> None:
    """Run a benchmark, comparing GoStore with other systems in the same run. A ratio above 1 favours GoStore."""
    peers = [peer for peer in vs.split(",") if peer]
    if full and what != "sim":
        raise BadRequest(f"--full: `bench {what}` has no extended version; leave it out")
    if what == "sim":
        from gostore.bench.sim import bench_sim

        if peers:
            raise BadRequest(
                f"--vs {vs}: no peer simulates this node; `bench sim` compares with the targets it was set"
            )
        cases = bench_sim(rounds=rounds, full=full, progress=say)
    else:
        from gostore.bench.db import bench_db
        from gostore.bench.fs import bench_fs
        from gostore.bench.launch import bench_launch
        from gostore.bench.rpc import bench_rpc

        benches = {"db": bench_db, "fs": bench_fs, "launch": bench_launch, "rpc": bench_rpc}
        cases = benches[what](peers, rounds=rounds, progress=say)
    for case in cases:
        peer = f"   {case['peer_name']} {case['peer']} {case['unit']}, ratio {case['ratio']}" if case["peer"] else ""
        click.echo(f"{case['name']:<52} {case['ours']} {case['unit']}{peer}")
    print_json({"bench": what, "cases": cases})


@click.command()
@click.argument("file", type=INPUT_FILE)
@click.option(
    "--format",
    "form",
    default="text",
    show_default=True,
    type=click.Choice(["text", "svg", "shiviz", "perfetto", "table"]),
    help="A space-time diagram (text, svg), a file for ShiViz or Perfetto, or a table (CSV).",
)
@click.option("-o", "--output", type=click.Path(path_type=Path), help="The file to write.  [default: standard output]")
@click.option("--kind", "kinds", multiple=True, help="Only events of this kind; may be repeated.")
@click.option("--node", "nodes", multiple=True, help="Only events of this node; may be repeated.")
@click.option("--category", "categories", multiple=True, help="Only events of this category; may be repeated.")
@click.option("--since", "since_s", type=float, metavar="SECONDS", help="Start time, as in the column time_s.")
@click.option("--until", "until_s", type=float, metavar="SECONDS", help="End time, as in the column time_s.")
@click.option("--events", "events_max", default=120, show_default=True, help="A diagram shows only the last N events.")
@command
def trace(file: Path, form: str, output: Path | None, events_max: int, **wanted: Any) -> None:
    """Show or convert FILE, a journal that was saved with `journal.save(FILE)`."""
    from gostore.trace import Journal
    from gostore.trace.convert import convert

    journal = Journal.load(file)
    filters = {name: value or None for name, value in wanted.items() if name in ("nodes", "categories")}
    limits = {name: wanted[name] for name in ("since_s", "until_s")}
    events = journal.select(*wanted["kinds"], **filters, **limits)
    if form in ("text", "svg"):
        from gostore.viz.spacetime import space_time

        diagram = space_time(events, events_max=events_max)
        text = diagram.text() if form == "text" else diagram.svg()
    else:
        text = convert(events, form)
    if output is None:
        click.echo(text)
    else:
        output.write_text(text + "\n", encoding="utf-8")
    summary = {"events": len(events), "format": form, "complete": journal.complete}
    print_json(summary | {"output": str(output) if output else None})
