"""The life cycle of a cluster, as the views of :mod:`gostore.viz` read it.

A view may read any member of a cluster that has no underscore. These functions do so for any source of a view, such as
a recorded journal, which never stops.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any

from gostore.clusters.base import Cluster


def has_stopped(source: object) -> bool:
    """Return whether a cluster was stopped. One that has not started yet was not."""
    return isinstance(source, Cluster) and source.has_stopped


def is_running(source: object) -> bool:
    """Return whether a cluster has started, and has not stopped."""
    return isinstance(source, Cluster) and source.is_running


def run_sync(cluster: Cluster, coroutine: Coroutine[Any, Any, None]) -> None:
    """Run a coroutine on the cluster's event loop, and wait for its end."""
    cluster.runner.run_sync(coroutine)


def has_index(source: object) -> bool:
    """Return whether this is a cluster of the store, without loading the store's modules."""
    return isinstance(source, Cluster) and hasattr(source, "queries")


def last_looks(source: object) -> list[Callable[[], None]]:
    """Return the functions that a cluster calls just before it stops its nodes. A view adds and removes its own."""
    return source.last_looks if isinstance(source, Cluster) else []
