"""Checks a simulated store's graphs, and the table of its live view, against its disks and state machines."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from typing import Any

import msgpack
import networkx as nx


def _contents(directory: Any) -> Iterator[tuple[str, Any]]:
    for name, inode in directory.cached.items():
        if isinstance(inode.cached, dict):
            yield from _contents(inode)
        else:
            yield name, inode.cached


class Holdings:
    """What the nodes hold and believe at one moment. It uses no report, and no code of the index."""

    def __init__(self, cluster: Any) -> None:
        self.names = list(cluster.nodes)
        self.up = {name: node for name, node in cluster.running().items() if cluster.process_state(name) == "running"}
        self.disks = {}
        for name in self.names:
            files = _contents(cluster.sim.node(name).disk._root)
            self.disks[name] = {key for key, data in files if key == hashlib.sha256(data).hexdigest()}
        self.view = max((node.cls.view for node in self.up.values()), key=lambda view: view.epoch)

    def replicas(self, shard: int) -> dict[str, Any]:
        replicas = {name: node.db.replicas[shard] for name, node in self.up.items()}
        return {name: replica for name, replica in replicas.items() if replica.replication.role != "idle"}

    def files(self) -> dict[str, tuple[int, list[str]]]:
        """The shard and the chunks of each file whose path the most advanced running replicas know."""
        entries = {}
        for shard in range(len(next(iter(self.up.values())).db.replicas)):
            machines = [replica.machine for replica in self.replicas(shard).values()]
            for machine in sorted(machines, key=lambda machine: machine.applied)[-1:]:
                for container, rows in machine.store._containers.items():
                    if container.startswith("fs@"):
                        entries |= {key: (shard, msgpack.unpackb(row.packed)) for key, row in rows.items()}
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
        assert {cell for name, cell in cells.items() if name not in self.up} <= {"down"}, (chunk, cells)
        assert cells.keys() >= set(self.view.ring().owners(chunk.encode())), (chunk, cells)

    def check_shard(self, shard: int, cells: dict[str, str]) -> None:
        replicas = self.replicas(shard)
        owners = self.view.ring().owners(b"shard:%d" % shard)
        for name in self.names:
            cell = cells.get(name)
            where = (shard, name, cells)
            if name not in self.up:
                assert cell == "down" or (cell is None and name not in owners), where
            elif cell in ("held", "leader"):
                assert name in replicas, where
                assert cell == "held" or replicas[name].replication.role == "primary", where
            else:
                assert cell == ("missing" if name in owners else None), where
                # A learner or a former member has a part of the log, but is not a voter for all replicas.
                is_voter = all(name in replica.replication.status().members for replica in replicas.values())
                assert not (name in replicas and is_voter and replicas[name].machine.store.objects), where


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
