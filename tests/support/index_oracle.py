"""Checks a simulated store's graphs, and the table of its live view, against its disks and state machines."""

from __future__ import annotations

from typing import Any

import msgpack
import networkx as nx

from tests.support.store_oracle import files_on, intact_chunks


def chunks_on_disks(cluster: Any) -> dict[str, set[str]]:
    """The intact chunks on the disk of each simulated node, whether or not it runs."""
    return {name: set(intact_chunks(files_on(cluster.sim.node(name).disk._root))) for name in cluster.nodes}


class Holdings:
    """What the nodes hold and believe at one moment. It uses no report, and no code of the index."""

    def __init__(self, cluster: Any, *, is_quiet: bool = True) -> None:
        self.names = list(cluster.nodes)
        self.up = {name: node for name, node in cluster.running().items() if cluster.process_state(name) == "running"}
        self.starting = [name for name in self.names if cluster.process_state(name) == "starting"]
        self.disks = chunks_on_disks(cluster)
        if not is_quiet:  # A chunk's file counts from the end of its write until the start of its deletion.
            for name, node in self.up.items():
                self.disks[name] = set(filter(node.fs.holder._blobs.has, self.disks[name]))
        self.view = max((node.cls.view for node in self.up.values()), key=lambda view: view.epoch)

    def silent(self, name: str) -> tuple[str, ...]:
        """The cells that are true of a node that does not answer."""
        return ("down", "unknown") if name in self.starting else ("down",)

    def replicas(self, shard: int) -> dict[str, Any]:
        replicas = {name: node.db.replicas[shard] for name, node in self.up.items()}
        return {name: replica for name, replica in replicas.items() if replica.replication.role != "idle"}

    def files(self) -> dict[str, tuple[int, list[str]]]:
        """The shard and the chunks of each file whose path the most advanced running replicas know."""
        entries = {}
        for shard in range(len(next(iter(self.up.values())).db.replicas)):
            machines = [replica.machine for replica in self.replicas(shard).values()]
            for machine in sorted(machines, key=lambda machine: machine.applied)[-1:]:
                for container in machine.store.containers():
                    if container.startswith("fs@"):
                        rows = machine.store.rows(container)
                        entries |= {row.key: (shard, msgpack.unpackb(row.packed)) for row in rows}
        files = {}
        folders = [("root", "")]
        for folder, path in folders:
            for key, (shard, header) in entries.items():
                parent, _, name = key.partition("/")
                if parent == folder and name and header["kind"] == "dir":
                    folders.append((header["id"], f"{path}/{name}"))
                elif parent == folder and name:
                    files[f"{path}/{name}"] = shard, [digest.hex() for digest, _ in header.get("chunks", ())]
        return files

    def belief(self, observer: str, subject: str) -> str | None:
        cls = self.up[observer].cls
        if subject in cls.suspected():
            return "suspect"
        return str(cls.view.members[subject].state) if subject in cls.view.members else None

    def lacking(self, chunk: str) -> set[str]:
        owners = self.view.ring().owners(chunk.encode())
        return {name for name in owners if name in self.up and chunk not in self.disks[name]}

    def check_chunk(self, chunk: str, cells: dict[str, str]) -> None:
        expected = {name: "held" for name in self.up if chunk in self.disks[name]}
        expected |= dict.fromkeys(self.lacking(chunk), "missing")
        assert {name: cell for name, cell in cells.items() if name in self.up} == expected, (chunk, cells, expected)
        assert all(cell in self.silent(name) for name, cell in cells.items() if name not in self.up), (chunk, cells)
        # An owner that went down before it got its copy has no cell.
        owners = self.view.ring().owners(chunk.encode())
        assert cells.keys() >= {name for name in owners if chunk in self.disks[name]}, (chunk, cells)

    def check_shard(self, shard: int, cells: dict[str, str]) -> None:
        replicas = self.replicas(shard)
        owners = self.view.ring().owners(b"shard:%d" % shard)
        for name in self.names:
            cell = cells.get(name)
            where = (shard, name, cells)
            if name not in self.up:
                assert cell in self.silent(name) or (cell is None and name not in owners), where
            elif cell in ("held", "leader"):
                assert name in replicas, where
                assert cell == "held" or replicas[name].replication.role == "primary", where
            else:
                assert cell == ("missing" if name in owners else None), where
                assert not self.has_whole_replica(shard, name), where

    def has_whole_replica(self, shard: int, name: str) -> bool:
        """A learner or a former member has a part of the log, but is not a voter for all replicas."""
        replicas = self.replicas(shard)
        is_voter = all(name in replica.replication.status().members for replica in replicas.values())
        is_ready = name in replicas and replicas[name].replication.role != "recovering"
        return bool(is_ready and is_voter and replicas[name].machine.store.objects)

    def check_replica_counts(self, name: str, counts: dict[str, int], shown: dict[int, dict[str, str]]) -> None:
        """Check a node's summary of all shards. ``shown`` has the cells of those that the selection does not hide.

        An owner's incomplete replica counts either as held or as missing, and only a shown cell says which.
        """
        total = missing_min = missing_max = 0
        for shard in range(len(self.up[name].db.replicas)):
            has_replica = name in self.replicas(shard)
            if shard in shown:
                must_miss = may_miss = shown[shard].get(name) == "missing"
            else:
                is_owner = name in self.view.ring().owners(b"shard:%d" % shard)
                may_miss = is_owner and not self.has_whole_replica(shard, name)
                must_miss = may_miss and not has_replica
            total += has_replica or must_miss
            missing_min += must_miss
            missing_max += may_miss
        assert counts["count"] + counts["missing"] == total, (name, counts)
        assert missing_min <= counts["missing"] <= missing_max, (name, counts)

    def has_leader(self, shard: int) -> bool:
        return any(replica.replication.role == "primary" for replica in self.replicas(shard).values())


def check_graphs(cluster: Any) -> None:
    """Raise ``AssertionError`` unless every node and edge of the three graphs is true."""
    ring, replicas, gossip = (cluster.graph(kind) for kind in ("ring", "replicas", "gossip"))
    truth = Holdings(cluster)
    tokens = getattr(truth.view.ring(), "tokens", None)
    if tokens is not None:
        assert [(int(token, 16), node) for token, node in ring.nodes(data="node")] == tokens
    assert list(ring.edges) == list(nx.utils.pairwise(ring, cyclic=True) if ring else ())
    beliefs = {(a, b): truth.belief(a, b) for a in truth.up for b in truth.names if a != b}
    assert nx.get_edge_attributes(gossip, "belief") == {pair: belief for pair, belief in beliefs.items() if belief}
    _check_replicas(replicas, truth)


def _check_replicas(graph: nx.DiGraph, truth: Holdings) -> None:
    files = truth.files()
    health = {data["health"] for _, data in graph.nodes(data=True) if data["kind"] == "shard"}
    if health <= {"healthy", "under-replicated"}:  # Otherwise the graph may remember more files, or know fewer.
        assert {name for name, kind in graph.nodes(data="kind") if kind == "file"} == set(files)
    for name, data in graph.nodes(data=True):
        cells = {node: "leader" if edge.get("leader") else edge.get("state") for node, edge in graph[name].items()}
        if name in files:
            shard, chunks = files[name]
            assert set(graph[name]) == {f"shard {shard}", *(f"chunk {chunk[:12]}" for chunk in chunks)}, name
        elif data["kind"] == "shard":
            truth.check_shard(data["shard"], cells)
            counts = [replica.machine.store.objects for replica in truth.replicas(data["shard"]).values()]
            assert data["keys"] in counts or not {"held", "leader"} & set(cells.values()), (name, data)
        elif data["kind"] == "chunk":
            truth.check_chunk(data["chunk"], cells)
            present = [node for node in truth.up if str(truth.view.members[node].state) != "offline"]
            copies = sum(data["chunk"] in truth.disks[node] for node in present)
            absent = "lost" if len(present) == len(truth.names) else "unreachable"
            assert data["health"] == [absent, "under-replicated", "under-replicated", "healthy"][min(copies, 3)], data


CHECKED_ELSEWHERE = ("value", "role", "entry", "request")
"""The kinds of line that belong to a followed key, which have oracles of their own."""

WORDS = {"online": "up", "offline": "down", "connecting": "joining", "disconnecting": "leaving"}


def check_table(cluster: Any, table: dict[str, Any], truth: Holdings | None = None) -> None:
    """Raise ``AssertionError`` unless every cell of a view's table is true. The cluster has at most 12 nodes."""
    truth = truth or Holdings(cluster)
    files = truth.files()
    rows = table["rows"]
    assert table["columns"] == truth.names
    path = None
    for line in rows["files"]["lines"]:
        path = line.get("follow", path)
        if path in files and "cells" in line:
            shard, chunks = files[path]
            assert line["id"] in (f"shard {shard}", *chunks), line
    for row in rows.values():
        for line in row["lines"]:
            if "cells" in line and line["kind"] not in CHECKED_ELSEWHERE:
                _check_line(cluster, truth, line)
    shards = [line for line in rows["database"]["lines"] if line["kind"] == "shard"]
    shown = {int(line["id"].split()[1]): line["cells"] for line in shards}
    hidden = set(range(len(next(iter(truth.up.values())).db.replicas))) - shown.keys()
    assert not hidden or table["selection"]
    assert sorted(line["id"] for line in rows["members"]["lines"] if line["kind"] == "belief") == sorted(truth.names)
    referenced = {chunk for _, chunks in files.values() for chunk in chunks}
    may_hide_trouble = hidden and ("alarm" in rows["database"]["ring"] or not all(map(truth.has_leader, hidden)))
    knows_all_files = not may_hide_trouble and not any(line["is_troubled"] for line in shards)
    if knows_all_files:
        assert rows["files"]["ring"]["total"][0] == f"{len(referenced):,}"
        listed = {line.get("follow") for line in rows["files"]["lines"]} & set(files)
        assert hidden or len(listed) >= min(len(files), 5)
    for name in truth.names:
        chunks, replicas, epoch = (rows[row]["summary"][name] for row in ("files", "database", "members"))
        if name not in truth.up:
            assert "count" not in {**chunks, **replicas, **epoch}
            continue
        truth.check_replica_counts(name, replicas, shown)
        assert epoch["count"] == truth.up[name].cls.view.epoch
        assert chunks["count"] == len(truth.disks[name])
        assert not knows_all_files or chunks["missing"] == sum(name in truth.lacking(chunk) for chunk in referenced)


def _check_line(cluster: Any, truth: Holdings, line: dict[str, Any]) -> None:
    cells = line["cells"]
    if line["kind"] == "chunk":
        truth.check_chunk(line["id"], cells)
    elif line["kind"] == "belief":
        beliefs = {name: truth.belief(name, line["id"]) for name in truth.up}
        assert cells == {name: WORDS.get(belief, belief) for name, belief in beliefs.items() if belief}, line
    elif line["id"] == "masters":
        for name, cell in cells.items():
            assert (cell in truth.silent(name)) == (name not in truth.up), line
            if cell in ("held", "leader"):
                roles = [group["role"] for group in truth.up[name].groups.described() if group["name"] == "masters"]
                assert roles == ["leader"] or (roles and cell == "held"), (name, line)
    elif line["kind"] == "shard":
        shard = int(line["id"].removeprefix("shard "))
        truth.check_shard(shard, cells)
        applied = {name: replica.machine.applied for name, replica in truth.replicas(shard).items() if name in cells}
        for name, note in line["notes"].items():
            if note == "former replica":
                assert name in truth.replicas(shard), line
                continue
            assert min(int(note[1:].rstrip("+")), 99) == min(max(applied.values()) - applied[name], 99), line
    else:
        _check_news(cluster, truth, line)


def _check_news(cluster: Any, truth: Holdings, line: dict[str, Any]) -> None:
    """Compare a line about the latest rumour with the nodes' views and their own events."""
    events = cluster.events.of_kind("member")
    decisions = (event for event in reversed(events) if event.data["path"] == [event.node])
    decision = max(decisions, key=lambda event: event.data["epoch"])
    epoch = decision.data["epoch"]
    reports = [e for e in events if e.data["member"] == decision.data["member"] and e.data["epoch"] >= epoch]
    for name, cell in line["cells"].items():
        heard = next((event for event in reports if event.node == name and event.data["path"]), None)
        if cell == "not yet":
            assert name not in truth.up or truth.up[name].cls.view.epoch < epoch, (name, line)
        elif line["id"] == "source":
            source = ["decided", *heard.data["path"]][-2]
            assert cell == ("log" if source == name else source), line
        else:
            scale = 1000 if "ms" in line["label"] else 1
            assert abs(float(cell) - scale * (heard.time_s - decision.time_s)) <= (0.051 if "." in cell else 0.51), line
