"""Measures whether each replication entry stays safe and makes progress while a fault lasts.

``python -m tests.algorithms.lasting_faults`` writes the table into the manual. With names of entries as arguments, it
measures only their rows again.
"""

import asyncio
import re
import sys
import warnings
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import gostore as gs
from gostore.problems.declaration import problem_of
from gostore.problems.replication import no_overwritten_value_is_read
from gostore.protocol.assumptions import assumptions_of
from tests.algorithms.replication_entries import REPLICATION_ENTRIES

PAGE = Path(__file__).parents[2] / "docs" / "reference" / "replication.md"
TABLE = re.compile(r"^\| entry \| crashes \|.*\n(?:\|.*\n)*", re.M)

NODES = 5
SEED = 1
OUTAGE_S = 60
PATIENCE_S = 30
ROUNDS = 2

BOTH = "both"
SAFETY = "safety"
NEITHER = "unsafe"


class Fault(NamedTuple):
    """A column of the table."""

    name: str
    inject: Callable
    """Gets the cluster, the model and the nodes with the leader first. Returns the nodes that it has made faulty."""
    promise: Callable
    """Returns what a model promises during the fault: ``BOTH``, ``SAFETY`` or None."""


async def crash(cluster, model, nodes):
    victims = nodes[: model.faulty_max(NODES)]
    for node in victims:
        await cluster.faults.kill(node)
    return victims


async def long_outage(cluster, model, nodes):
    """The leader misses many writes, and must then serve although another node has crashed."""
    await cluster.faults.kill(nodes[0])
    await cluster.load(nodes[1:], lambda number: ("write", number), clients=10, count=150, timeout_s=PATIENCE_S)
    await cluster.sleep(OUTAGE_S)
    await cluster.faults.restart(nodes[0])
    if model.faulty_max(NODES) < 2:  # a restarted node counts as faulty until it has caught up
        await cluster.sleep(10)
    await cluster.faults.kill(nodes[1])
    return nodes[1:2]


def isolation(direction):
    async def isolate(cluster, model, nodes):
        await cluster.faults.isolate(nodes[0], direction=direction)
        return nodes[:1]

    return isolate


async def cut_link(cluster, model, nodes):
    await cluster.faults.partition(nodes[1:2], nodes[:1], one_way=True)
    return []


async def lose_messages(cluster, model, nodes):
    await cluster.faults.loss(0.1)
    return []


async def leave_to_twins(cluster, model, nodes):
    return ["n1"]


def with_unbounded_delays(model):
    return BOTH if model.max_delay_s is None else None


def with_a_dead_link(model):
    """A reliable channel delivers in the end, but a Byzantine protocol can count one end of the link as faulty."""
    if model.channels == "lossy" or model.faults == "byzantine":
        return with_unbounded_delays(model)
    return with_unbounded_delays(model) and SAFETY


FAULTS = (
    Fault("crashes", crash, lambda model: BOTH),
    Fault("long outage", long_outage, lambda model: BOTH if model.faults == "crash-recovery" else None),
    Fault("isolated", isolation("both"), with_unbounded_delays),
    Fault("deaf", isolation("in"), with_unbounded_delays),
    Fault("mute", isolation("out"), with_unbounded_delays),
    Fault("one link", cut_link, with_a_dead_link),
    Fault("loss", lose_messages, with_unbounded_delays),
    Fault("Byzantine", leave_to_twins, lambda model: BOTH if model.faults == "byzantine" else None),
)


async def write_and_read(cluster, node):
    """Return whether a client's writes and reads at a node all complete."""
    for number in range(ROUNDS):
        for request in (("write", f"{node} {number}"), ("read",)):
            try:
                await cluster.ask(node, *request, client=f"client of {node}", timeout_s=PATIENCE_S)
            except gs.GoStoreError:
                return False
    return True


async def endure(cluster, model, fault):
    """Inject a fault, and return whether every node that it spares serves its client."""
    await cluster.ask("n2", "write", "first", timeout_s=PATIENCE_S)
    leader = getattr(cluster.instances()["n2"], "leader", None)
    faulty = await fault.inject(cluster, model, sorted(cluster.nodes, key=lambda node: node != leader))
    honest = [node for node in cluster.nodes if fault.inject is not leave_to_twins or node not in faulty]
    served = await asyncio.gather(*(write_and_read(cluster, node) for node in honest))
    # Nodes that have drifted apart show that only in reads after the writes.
    for node in (node for node, is_served in zip(honest, served, strict=True) if is_served):
        with suppress(gs.GoStoreError):
            await cluster.ask(node, "read", timeout_s=PATIENCE_S)
    return all(is_served or node in faulty for node, is_served in zip(honest, served, strict=True))


def outcome(cls, fault):
    """Return what survives a fault in one run: ``BOTH``, ``SAFETY`` or ``NEITHER``."""
    byzantine = {"n1": "twins"} if fault.inject is leave_to_twins else None
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # the table also has the faults that an entry does not tolerate
        with gs.simulate(cls, NODES, seed=SEED, latency=0.01, byzantine=byzantine, hashed=False) as cluster:
            cluster.disable_recording()
            has_progress = cluster.run(endure(cluster, assumptions_of(cls), fault))
            is_regular = problem_of(cls).consistency == "regular"
            is_safe = gs.check(
                cluster.history, gs.check.replied(no_overwritten_value_is_read) if is_regular else "register"
            )
    if not is_safe:
        return NEITHER
    return BOTH if has_progress else SAFETY


def measure_row(cls):
    """Return an entry's cells. Parentheses mark a fault against which the entry's model promises nothing."""
    model = assumptions_of(cls)
    cells = []
    for fault in FAULTS:
        if fault.promise(model):
            cells.append(outcome(cls, fault))
        elif fault.inject is leave_to_twins:  # one behaviour of a Byzantine node would prove nothing
            cells.append("–")
        else:
            cells.append(f"({outcome(cls, fault)})")
    return cells


def published_rows():
    """Return the cells of the manual's table by entry."""
    lines = TABLE.search(PAGE.read_text("utf-8"))[0].splitlines()[2:]
    rows = [[cell.strip(" `") for cell in line.split("|")[1:-1]] for line in lines]
    return {name: cells for names, *cells in rows for name in names.split("`, `")}


def write_table(names):
    rows = published_rows()
    for name in names:
        rows[name] = measure_row(getattr(gs.algorithms, name))
        print(name, *rows[name], flush=True)
    lines = [["entry", *(fault.name for fault in FAULTS)]]
    alike = {}
    for name in filter(rows.__contains__, REPLICATION_ENTRIES):
        alike.setdefault(tuple(rows[name]), []).append(f"`{name}`")
    lines += [[", ".join(entries), *cells] for cells, entries in alike.items()]
    text = [f"| {' | '.join(line)} |\n" for line in lines]
    text.insert(1, "|---" * len(lines[0]) + "|\n")
    PAGE.write_text(TABLE.sub("".join(text), PAGE.read_text("utf-8")), "utf-8")


if __name__ == "__main__":
    write_table(sys.argv[1:] or REPLICATION_ENTRIES)
