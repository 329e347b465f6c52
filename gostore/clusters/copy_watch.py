"""Finds the variables that the user's code outside the nodes reads, although only the nodes' copies of them change."""

from __future__ import annotations

from gostore.common.system.lazy import OWN_MODULES

__lazy_modules__ = OWN_MODULES

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from gostore.check.node_globals import NodeGlobals
from gostore.clusters.caller_watch import CallerWatch, note_unseen
from gostore.common.default_seed import checks_of_row
from gostore.common.errors import ConfigError

if TYPE_CHECKING:
    from gostore.clusters.base import Cluster


class CopyWatch:
    """Applies the rule of :mod:`gostore.check.node_globals` to one cluster. ``of_hosts``: its nodes run programs."""

    def __init__(self, cluster: Cluster, *, of_hosts: bool) -> None:
        self._cluster = cluster
        self._of_hosts = of_hosts
        self._row_checks = checks_of_row()
        self.callers = CallerWatch() if of_hosts or self._row_checks is not None else None
        """Watches what the user's code reads after its calls, in a test of hosts and in a sweep."""

    def start(self) -> None:
        """Begin to watch the callers of a cluster that starts."""
        if self.callers is not None:
            self.callers.begin(self.watch)
        if self._row_checks is not None:
            self._row_checks[id(self)] = self.report_to_callers  # A row need not stop its cluster.

    def stop(self) -> None:
        """Withdraw the check at the end of a sweep's row, because the cluster has stopped and reports itself."""
        if self._row_checks is not None:
            self._row_checks.pop(id(self), None)

    def watch(self, readers: Iterable[object], of_displays: bool = False) -> NodeGlobals:
        """Return a watch of the variables that the ``readers`` use, although each node has its own copy of them."""
        return NodeGlobals(readers, self._cluster.node_code(), of_hosts=self._of_hosts, of_displays=of_displays)

    def why_unseen(self, watch: NodeGlobals, reader: str | None = None) -> str:
        """Return why the readers of ``watch`` cannot see what the nodes have done to a variable, or ""."""
        if watch:
            self._cluster.show_copies(watch)
        return watch.reason(reader)

    @contextmanager
    def refusing_unseen(self, readers: Iterable[object]) -> Iterator[None]:
        """Raise :class:`ConfigError` after the block if the ``readers``, or watched callers, miss the nodes' changes.

        An error of the block gets a note instead, because the unseen change may be its cause.
        """
        watch = self.watch(readers)
        self.add_callers()
        try:
            yield
        except Exception as error:
            if reason := self.why_unseen(watch):
                note_unseen(error, reason)
            raise
        if reason := self.why_unseen(watch):
            raise ConfigError(reason)
        self.report_to_callers(is_last=False)

    def add_callers(self) -> None:
        """Also watch the user's functions that are running now, if callers are watched."""
        if self.callers is not None:
            self.callers.add_callers()
            self.callers.begin(self.watch)

    def show_to_callers(self, *, is_last: bool = True) -> None:
        """Let the callers' watches see the copies of the running nodes."""
        if self.callers is not None and self._cluster.is_running:
            for watch in self.callers.watches():
                self._cluster.show_copies(watch, is_last=is_last)

    def report_to_callers(self, error: BaseException | None = None, *, is_last: bool = True) -> None:
        """Raise :class:`ConfigError` if the watched callers miss the nodes' changes, or add that to their ``error``."""
        if self.callers is not None:
            self.show_to_callers(is_last=is_last)
            self.callers.report(error)
