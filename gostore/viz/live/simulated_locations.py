"""Locates keys and files in a simulated store by reading its nodes, without a message and in no virtual time.

A view updates its marker from a thread, at moments that depend on the machine's load. A request at such a moment would
change the run. The reader is a coroutine for ``cluster.run``, so that no other thread advances the nodes meanwhile.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from gostore.core.errors import Unavailable
from gostore.core.ring_tokens import shard_key, shard_location, shard_of, token_of
from gostore.services.fs.header import Header
from gostore.services.fs.namespace.sharding import ENTRIES, ROOT_ID, entry_key

if TYPE_CHECKING:
    from gostore.node import Node
    from gostore.sim.cluster import SimCluster


async def relocate(cluster: SimCluster, found: Mapping[str, Any]) -> Mapping[str, Any]:
    """Bring a result of ``locate`` or ``locate_file`` up to date. Raises :class:`Unavailable` if no node can tell."""
    nodes = {name: node for name, node in cluster.running().items() if cluster.process_state(name) == "running"}
    if not nodes:
        raise Unavailable("no node is running")
    view = max((node.cls.view for node in nodes.values()), key=lambda view: view.epoch)

    def place(key: str) -> dict[str, Any]:
        return {"token": f"{token_of(key.encode()):016x}", "owners": list(view.resolve(key.encode()).owners)}

    def holders(key: str) -> list[str]:
        return [name for name in view.online if name in nodes and nodes[name].fs.holder.has(key)]

    async def shard_place(shard: int) -> dict[str, Any]:
        health = (await cluster.snapshot())["health"]["shards"][shard]
        return shard_location(shard, health, view.resolve(shard_key(shard)).owners)

    if "container" in found:
        return {**found, **await shard_place(found["shard"])}
    if "key" in found:
        return {**found, **place(found["key"])}
    keys = [chunk["chunk"] for chunk in found["chunks"]]
    shard = found["shard"]
    if entry := _read_entry(nodes, found["path"]):  # The file may have been overwritten.
        directory_id, header = entry
        shard = shard_of(directory_id, None, len(view.founders))
        keys = [chunk.key for chunk in header.chunks]
    chunks = [{"chunk": key, **place(key), "held": holders(key)} for key in keys]
    return {**found, **await shard_place(shard), "chunks": chunks}


def _read_entry(nodes: Mapping[str, Node], path: str) -> tuple[str, Header] | None:
    """Return the ID of a path's parent and its header from the most advanced replicas, or None if they lack it."""
    directory_id = ROOT_ID
    header = Header("/", 0, directory_id=ROOT_ID)
    for name in filter(None, path.split("/")):
        directory_id = header.directory_id
        copies = (node.db.local(ENTRIES, entry_key(directory_id, name)) for node in nodes.values())
        latest = max((copy for copy in copies if copy is not None), key=lambda copy: copy.index, default=None)
        if latest is None or not latest.found:
            return None
        header = Header.from_value(path, latest.value)
    return directory_id, header
