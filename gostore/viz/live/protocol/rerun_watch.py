"""Follows a simulation that is repeated for a film, and reads only the nodes that have changed.

No other code can reach the nodes of such a run. A node's state therefore changes only in its own callbacks, or through
a fault or another intervention. A selector may also depend on the time, so one that reads a clock is always evaluated.
"""

from __future__ import annotations

from typing import Any

from gostore.protocol.driver import Driver
from gostore.protocol.state_outline import Field, Outline, outline_of
from gostore.sim.protocol.control import ProtocolControl
from gostore.sim.protocol.rerun import Rerun
from gostore.viz.live.protocol.protocol_watch import ProtocolWatch
from gostore.viz.protocol_state.step_narrator import Step


class RerunWatch(ProtocolWatch):
    """Follows ``rerun``, and draws it like ``style``."""

    def __init__(self, rerun: Rerun, style: ProtocolWatch) -> None:
        super().__init__(rerun.cluster, style.encodings, rerun)
        self.adopt_choices(style)
        self._rerun = rerun
        self._outlines: dict[str, Outline] = {}
        self._outlined_at: dict[str, tuple[Driver, int]] = {}
        """The driver of each node and the number of its callbacks, when its fields were read."""
        self._reported_at: dict[str, tuple[Driver, int, int]] = {}
        self._clock_readers: set[str] = set()

    def forget_states(self) -> None:
        """Read all nodes again. An intervention may have changed their peers or links without a callback."""
        self._outlined_at.clear()
        self._reported_at.clear()
        self._names = set(self.cluster.nodes)

    def skim(self) -> tuple[Step, str] | None:
        """Return the latest step and its reason, if a picture would tell them. This reads no node's fields."""
        self._end_step(self._rerun)
        self._read_network(self._rerun)
        step = self._narrator.latest
        if step is None or not self._narrator.has_acted or (self._is_finished and self._awaits_first_request):
            return None
        return step, self._narrator.reason(self.encodings.hidden)

    def own_reason(self, step: Step) -> str:
        return self._narrator.own_reason(step, self.encodings.hidden)

    @property
    def has_outcome(self) -> bool:
        """Whether the run has finished, or violates an invariant."""
        return self._is_finished or any(outcome == "violated" for _, outcome, _ in self.verdicts())

    def shown_values(self) -> dict[str, list[tuple[str, str]]]:
        """Return the path and the text of each running node's fields."""
        outlines = self._read_outlines(self._rerun)
        return {node: [(one.path, one.text) for one in outline.fields] for node, outline in outlines.items()}

    def follow(self) -> None:
        """Note the changes of a step that gets no picture, so that later pictures list them."""
        self._take_in(self._read_outlines(self._rerun), self._rerun.now_s)
        self._end_step(self._rerun)

    def _read_snapshot(self) -> dict[str, Any]:
        self.read()
        drivers = self._rerun.cluster.drivers()
        versions = {node: (driver, driver.figures.callbacks, driver.sent) for node, driver in drivers.items()}
        unchanged = {node for node, version in versions.items() if self._reported_at.get(node) == version}
        self._reported_at = versions
        snapshot = self._rerun.snapshot(unchanged)
        for node in snapshot["nodes"]:
            node["attributes"] = ()  # A picture would list them, and then replace that list with the outline.
        return snapshot

    def _read_outlines(self, control: ProtocolControl) -> dict[str, Outline]:
        drivers = control.cluster.drivers()
        apps = control.cluster.running_instances()
        for node, app in apps.items():
            driver = drivers[node]
            version = driver, driver.figures.callbacks
            if self._outlined_at.get(node) != version or node in self._clock_readers:
                self._outlined_at[node] = version
                self._outlines[node] = outline_of(driver, self._read_fields(node, app))
            elif (known := self._outlines[node]).timers or known.requests:
                self._outlines[node] = outline_of(driver, known.fields)
        return {node: self._outlines[node] for node in apps}

    def _read_fields(self, node: str, app: Any) -> tuple[Field, ...]:
        fields, has_read_clock = self._rerun.inspect(node, lambda: self._fields_of(node, app))
        if has_read_clock:
            self._clock_readers.add(node)
        return fields
