"""Gives a notice if a notebook's cell has read an original that only the hosts of an earlier cell have changed.

Such a cell need not call the cluster, so the rule of :mod:`gostore.check.node_globals` is applied when it has ended.
Only the latest cluster of hosts is watched, and only in the variables that the notebook has left as they were.
"""

from __future__ import annotations

import weakref
from typing import TYPE_CHECKING, Any, NamedTuple

from gostore.check.calling_code import CallingCode
from gostore.check.reachable_code import Variable, VariableKey, reachable_from
from gostore.check.value_contents import contents_of
from gostore.check.variable_uses import WHOLE
from gostore.common.notebook_markup import running_shell
from gostore.common.system.notices import give_notice
from gostore.sim.hosts.main_thread import HostCopies
from gostore.sim.hosts.own_variables import OwnVariables

if TYPE_CHECKING:
    from gostore.sim.hosts.cluster import SimHostCluster


def watch_later_cells(cluster: SimHostCluster) -> None:
    """Watch the cells after the present one for this cluster, instead of for an earlier one."""
    if (shell := running_shell()) is None:
        return
    for callback in list(shell.events.callbacks["post_run_cell"]):
        if isinstance(callback, _CellWatch):
            shell.events.unregister("post_run_cell", callback)
    if cluster.copy_watch.callers:
        shell.events.register("post_run_cell", _CellWatch(shell, cluster))


class _CopiesOfUntouched(NamedTuple):
    """A host's ``copies`` of the ``untouched`` variables. Any other may differ because the notebook has changed it."""

    copies: OwnVariables
    untouched: list[Variable]

    def value_of(self, key: VariableKey, variable: Variable) -> object:
        is_untouched = any(one.home is variable.home and one.name == variable.name for one in self.untouched)
        return self.copies.value_of(variable) if is_untouched else variable.get()

    def copy_of(self, value: object) -> object:
        return self.copies.copy_of(value) if any(one.get() is value for one in self.untouched) else value


class _CellWatch:
    """The callback after each cell. It does not keep the cluster alive."""

    def __init__(self, shell: Any, cluster: SimHostCluster) -> None:
        self._shell = shell
        self._cluster = weakref.ref(cluster)
        self._callers_seen = 0
        variables = reachable_from(cluster.node_code()).variables.values()
        self._originals = [(one, one.get(), contents_of(one.get(), [WHOLE])) for one in variables]
        self._copies: list[OwnVariables] = []
        cluster.on_stop(self._keep_copies)

    def _keep_copies(self) -> None:
        """Note the copies of a running cluster's hosts, which its end would discard."""
        if (cluster := self._cluster()) is not None and not cluster.sim.scheduler.dead:
            hosts = HostCopies.of(cluster.sim.scheduler.loops)
            self._copies = [one.process.variables for one in hosts if one.process.variables is not None]

    def __call__(self, result: Any) -> None:
        cluster = self._cluster()
        if cluster is None or result is None or not cluster.copy_watch.callers:
            return
        if (
            len(cluster.copy_watch.callers) > self._callers_seen
        ):  # The cell has called the cluster, which has watched it.
            self._callers_seen = len(cluster.copy_watch.callers)
            return
        cell = CallingCode.of_cell(self._shell.transform_cell(result.info.raw_cell), self._shell.user_ns)
        self._keep_copies()
        for watch in filter(None, (cluster.copy_watch.watch([cell], of_displays) for of_displays in (False, True))):
            untouched = self._untouched()
            watch.compare((_CopiesOfUntouched(one, untouched) for one in self._copies), is_last=True)
            if reason := watch.reason():
                give_notice(reason)
                return

    def _untouched(self) -> list[Variable]:
        return [
            variable
            for variable, value, contents in self._originals
            if variable.get() is value and contents_of(value, [WHOLE]) == contents
        ]
