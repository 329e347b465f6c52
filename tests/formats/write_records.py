"""Freezes the *records* of a release: its dataclasses and named tuples.

Run it with the interpreter of that release, as ``python -m tests.formats.write_records postN``. It writes two files
into the release's folder ``saved``, unless they exist:

- ``results.pickle.gz`` has a pickle of each result of :func:`results`.
- ``fields.json`` has the fields of each record that is public, that a public function returns, or that a result holds.
"""

from __future__ import annotations

import dataclasses
import gzip
import inspect
import io
import pickle
import pkgutil
import re
import sys

import networkx as nx

import gostore as gs
from gostore import check, lab
from gostore.cluster.ring import HashRing
from gostore.config import NodeConfig
from gostore.faults.generators import FaultModel
from gostore.sim.machines.links import Link
from gostore.sim.machines.loop import Processor
from gostore.sim.machines.net import NetConfig
from tests.formats.write_corpus import CORPUS, store
from tests.formats.write_table import ROOT, public_paths


def is_record(kind):
    is_ours = isinstance(kind, type) and kind.__module__.startswith("gostore.")
    return is_ours and (dataclasses.is_dataclass(kind) or hasattr(kind, "_fields"))


def fields_of(kind):
    return [field.name for field in dataclasses.fields(kind)] if dataclasses.is_dataclass(kind) else list(kind._fields)


def records_in(value):
    """Return the records that a pickle of this value would hold."""
    found = []

    class Collector(pickle.Pickler):
        def persistent_id(self, part):
            if is_record(type(part)):
                found.append(part)

    Collector(io.BytesIO()).dump(value)
    return found


def returned_kinds(definition):
    """Yield the classes in the return annotations of a function, or of a class's public methods and properties."""
    members = [definition]
    if isinstance(definition, type):
        members = [inspect.getattr_static(definition, name) for name in dir(definition) if not name.startswith("_")]
    for member in members:
        function = inspect.unwrap(getattr(member, "fget", member))
        if inspect.isfunction(function):
            names = re.findall(r"\w+", str(function.__annotations__.get("return", "")))
            yield from (function.__globals__.get(name) for name in names)


async def expect_a_missing_key(cluster):
    await cluster.db.create_container("bank")
    assert await cluster.db.get("bank", "alice")


def results_of_the_store():
    with gs.simulate(3, seed=1, db={"shards": 1}) as cluster, cluster.cls.watch() as members:
        cluster.db.create_container_sync("bank")
        yield "followed write", cluster.follow_write_sync("/note", b"text")
        yield "attempted write", cluster.try_write_sync("n1")
        with cluster.db.watch("bank", key="bob") as watch:
            transaction = cluster.db.transaction()
            transaction.set("bank", "bob", 8)
            yield "commit", transaction.commit_sync()
            yield "changes", watch.poll_sync()
        yield "page", cluster.db.scan_page_sync("bank")
        election = cluster.db.election("chair")
        election.campaign_sync("ada")
        yield "leader", election.leader_sync()
        election.resign_sync()
        cluster.faults.delay_sync(0.001)
        yield "links", cluster.faults.links()
        cluster.add_node_sync()
        cluster.wait_settled_sync()
        yield "members", members.poll_sync()
        yield "rumour", cluster.follow_rumour()
        yield "events", cluster.events.of_kind("node_started")
        yield "journal", check.judge_journal(cluster.events)
        yield "schedule", cluster.random_faults_sync(2)
    yield "story", gs.search_faults(1, expect_a_missing_key, db={"shards": 1}, seeds=1).story


def results_of_protocols():
    raft = gs.algorithms.Raft
    with gs.simulate(raft, 3, seed=1) as cluster:
        cluster.ask_sync("n1", "write", "x", 1)
        cluster.ask_sync("n2", "read", "x")
        yield "operations", list(cluster.history)
        yield "linearizability", check.check_linearizable([], "register")
        yield "recording", cluster.recording_sync()
    with gs.simulate(gs.algorithms.EagerReliableBroadcast, 2, seed=1) as cluster:
        cluster.ask_sync("n1", "broadcast", 1)
        yield "in flight", cluster.messages_in_flight()
        cluster.sleep_sync(1)
        yield "deliveries", (cluster.deliveries, cluster.submissions())
    yield "rules", gs.rules(gs.algorithms.TwoPhaseCommit)
    yield "specification", gs.algorithms.TwoPhaseCommit.example()
    yield "determinism", gs.check_determinism(lambda seed: gs.simulate(raft, 1, seed=seed).stop_sync(), 1)
    yield "cost", gs.run(gs.algorithms.GHS, nx.path_graph(3)).cost


def results():
    """Yield the name and the value of results that users get, and may therefore have pickled.

    A result that holds its run or its code, as that of a search does, cannot be pickled. Only its fields are frozen.
    """
    yield (
        "settings",
        (NodeConfig(name="n1", secret="s" * 16, data_dir="n1"), NetConfig(), Processor(), Link(), FaultModel()),
    )
    yield "arcs", HashRing({"n1": 1, "n2": 1}, 2, 2).arcs()
    yield "check", check.CheckResult("holds", "no stale read")
    yield "serializability", check.check_serializable([])
    hashing = lab.load_lab(ROOT / "labs", "01_consistent_hashing")
    yield "grade", lab.grade(hashing, hashing.folder / "wrong.py")
    yield from results_of_the_store()
    yield from results_of_protocols()


def main():
    folder = CORPUS / sys.argv[1] / "saved"
    folder.mkdir(exist_ok=True)
    if (folder / "fields.json").exists():
        return
    values = dict(results())
    pickles = {name: pickle.dumps(value) for name, value in values.items()}
    (folder / "results.pickle.gz").write_bytes(gzip.compress(pickle.dumps(pickles), mtime=0))
    public = [pkgutil.resolve_name(path) for path in public_paths() if ":" in path]
    kinds = [*public, *map(type, records_in(values))]
    kinds += [kind for definition in public for kind in returned_kinds(definition)]
    fields = {f"{kind.__module__}:{kind.__qualname__}": fields_of(kind) for kind in filter(is_record, kinds)}
    store(folder / "fields.json", dict(sorted(fields.items())))


if __name__ == "__main__":
    main()
