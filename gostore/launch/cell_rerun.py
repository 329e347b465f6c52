"""Stops the clusters that a notebook cell launched earlier when the cell is run again.

After a rerun, the cell's variable refers to the new cluster. The old one may still be referenced by its view or by
IPython's output history, so its processes would run until the kernel exits. When a cell launches a cluster again, those
of its earlier runs are therefore stopped, unless a variable still refers to them (a cell may append each cluster to a
list, for example).
"""

from __future__ import annotations

import asyncio
import os
import sys
import weakref
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from gostore.common.system.files.local_paths import expand_home
from gostore.store.client.io_thread import client_thread

if TYPE_CHECKING:
    from gostore.launch.process_cluster import ProcessClusterBase

_HISTORY = ("In", "Out", "exit", "quit", "get_ipython")


class CellClusterTracker:
    """Tracks which notebook cell launched which clusters, in order to stop those that a rerun replaces."""

    def __init__(self, shell: Any) -> None:
        self._shell = shell
        self._launched: dict[Any, list[tuple[int, weakref.ref[ProcessClusterBase]]]] = {}
        self._ending: dict[asyncio.Task[None], None] = {}
        self._run = 0
        """The number of cell executions since the first launch. It identifies the current execution."""
        shell.events.register("post_run_cell", lambda _: self.end_replaced())

    def _cell(self) -> Any:
        """Return a key that identifies the running cell across reruns: its id, or its source if it has no id."""
        get_parent = getattr(self._shell, "get_parent", None)
        cell_id = (get_parent() or {}).get("metadata", {}).get("cellId") if get_parent is not None else None
        return cell_id or self._shell.user_ns.get("In", [""])[-1]

    def _earlier(self, cell: Any) -> list[ProcessClusterBase]:
        """Return the clusters that earlier runs of this cell launched and that are still running."""
        clusters = [reference() for run, reference in self._launched.get(cell, ()) if run != self._run]
        return [cluster for cluster in clusters if cluster is not None and not cluster.is_released]

    def make_room(self, path: str | os.PathLike[str] | None) -> None:
        """Stop any cluster in ``path`` that an earlier run of this cell launched, to free the directory."""
        if path is not None:
            for cluster in self._earlier(self._cell()):
                if cluster.path == Path(expand_home(path)).absolute():
                    cluster.stop_sync()

    def launched(self, cluster: ProcessClusterBase) -> None:
        """Record that the running cell has launched this cluster."""
        runs = self._launched.setdefault(self._cell(), [])
        runs[:] = [entry for entry in runs if entry[1]() is not None]
        runs.append((self._run, weakref.ref(cluster)))

    def end_replaced(self) -> None:
        """After a cell has run, stop the clusters that it replaced, without waiting."""
        cell = self._cell()
        if any(run == self._run for run, _ in self._launched.get(cell, ())):
            for cluster in self._earlier(cell):
                if not _is_named(cluster, self._shell.user_ns):
                    client_thread().loop.call_soon_threadsafe(self._end, cluster)
        self._run += 1

    def _end(self, cluster: ProcessClusterBase) -> None:
        task = asyncio.get_running_loop().create_task(cluster.stop())
        self._ending[task] = None
        task.add_done_callback(self._ending.pop)


def _is_named(thing: object, names: Mapping[str, Any]) -> bool:
    """Return whether a notebook variable refers to the object, directly or as an item or attribute of its value."""
    for name, value in list(names.items()):
        if name.startswith("_") or name in _HISTORY:
            continue
        held: Any = ()
        if isinstance(value, dict):
            held = value.values()
        elif isinstance(value, list | tuple | set | frozenset):
            held = value
        # An instance of a class that the notebook defines.
        elif not isinstance(value, type) and type(value).__module__ == "__main__":
            held = getattr(value, "__dict__", {}).values()
        if value is thing or any(item is thing for item in held):
            return True
    return False


_cells: CellClusterTracker | None = None


def cells() -> CellClusterTracker | None:
    """Return the tracker of which notebook cell launched which clusters, or None if IPython is not running."""
    global _cells  # noqa: PLW0603 - a process has one notebook
    shell = sys.modules["IPython"].get_ipython() if "IPython" in sys.modules else None
    if shell is None:
        return None
    if _cells is None or _cells._shell is not shell:
        _cells = CellClusterTracker(shell)
    return _cells
