"""The simulated store on the course's first page. ``store_worker.js`` runs it, and ``build.py`` draws its still."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

import gostore as gs
from gostore.clusters import SEEN, SEEN_MESSAGES_A_S
from gostore.viz.live.page_controller import PageController

NODES = 7
"""More than the five voters of the masters' group, so that rumours spread by gossip too."""


def start_store() -> Any:
    """Return a settled cluster with a few files, whose copies are repaired when a node is killed."""
    cluster = gs.simulate(NODES, seed=7, db={"shards": 8}).start_sync()
    for number in range(6):
        cluster.fs.write_sync(f"/photos/{number}.jpg", bytes([number]) * 10_000)
    cluster.wait_settled_sync()
    return cluster


def serve(post: Callable[[str], None]) -> Callable[[str], None]:
    """Run the store's live view. It sends JSON with ``post``, and receives JSON through the returned function."""
    cluster = start_store()
    cluster.watch_sync(*SEEN, messages_per_s=SEEN_MESSAGES_A_S)
    view = PageController(cluster, lambda update: post(json.dumps(update)), show_values=True)
    view.controls.play()
    return lambda message: view.receive(json.loads(message))
