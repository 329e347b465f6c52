"""Says how far a rumour has spread among the nodes that run, and why the others have not heard it."""

from __future__ import annotations

from statistics import median
from typing import TYPE_CHECKING, Final

from gostore.core.plural import plural
from gostore.services.membership.gossip import PROFILES
from gostore.trace.followed_write import format_duration
from gostore.viz.cluster.headline import names_of
from gostore.viz.cluster.recent_events import HARMLESS, affected_nodes
from gostore.viz.graphs.scene import NAMED_MAX, Scene
from gostore.viz.graphs.wording import has, in_order

if TYPE_CHECKING:
    from gostore.core.events import Event
    from gostore.trace.rumour import Rumour

CUT_OFF: Final = "cut off by a partition"
WAITING: Final = "not reached yet"
UNTRACED: Final = "heard; path unknown"
ROUND_S: Final = 0.8 * min(tunables.period_s for tunables in PROFILES.values())
"""A hop that takes this much longer than usual has waited for the next round of gossip."""
HALVED_MIN: Final = 8
"""From this many nodes on, the headline tells when half of them had heard."""
NOTES_MAX: Final = 3

_REASONS: Final = {"cut off": CUT_OFF, "paused": "paused", "silent": "no answer"}


class RumourReport:
    """The words on a rumour. ``missed`` lists the running nodes without an arrival, by the reason."""

    def __init__(self, scene: Scene, rumour: Rumour) -> None:
        self._scene = scene
        self._rumour = rumour
        self.times = {arrival.node: arrival.time_s for arrival in rumour.arrivals}
        self.sources = {arrival.node: arrival.source for arrival in rumour.arrivals}
        running = [name for name in scene.graph if self._is_running(name)]
        self.missed: dict[str, list[str]] = {}
        for name in in_order(rumour.uninformed if scene.is_old_news else set(running).difference(self.times)):
            self.missed.setdefault("no report" if scene.is_old_news else self._reason(name), []).append(name)
        self.total = len(self.times) + sum(map(len, self.missed.values()))
        self._noun = "running node" if not scene.is_old_news and self.times.keys() <= set(running) else "node"

    def _is_running(self, name: str) -> bool:
        return self._scene.faults.get(name) not in ("down", "stopped") and not self._scene.is_removed(name)

    def _reason(self, name: str) -> str:
        fault = self._scene.faults.get(name)
        if fault not in ("paused", "silent") and (self._scene.graph.nodes[name]["epoch"] or 0) >= self._rumour.epoch:
            return UNTRACED
        return _REASONS.get(fault or "", WAITING)

    def count_heard(self, heard: int) -> str:
        """Return the sentence that this many nodes have heard the news."""
        who = f"{heard} of {plural(self.total, self._noun)} {has(heard)}"
        if heard == self.total:
            who = {1: f"The only {self._noun} has", 2: f"Both {self._noun}s have"}.get(
                heard, f"All {heard} {self._noun}s have"
            )
        return f"{'In the past: ' * self._scene.is_old_news}{who} heard the news “{self._rumour.news}”."

    def story(self) -> tuple[str, str]:
        heard = len(self.times) + len(self.missed.get(UNTRACED, ()))
        head, more = self.count_heard(heard), self._tell_times()
        if cut := self.missed.get(CUT_OFF):
            head, more = f"A network partition stops the news from reaching {names_of(cut, NAMED_MAX)}.", head
        if self._scene.selected:
            head, more = self._tell_node(self._scene.selected), head
        return head, more

    def _tell_times(self) -> str:
        arrivals = self._rumour.arrivals
        last = arrivals[-1]
        if len(arrivals) == 1:
            return f"{last.node}, the master, has decided it."
        half = (self.total + 1) // 2
        has_half = self.total >= HALVED_MIN and half < len(arrivals)
        start = f"Half had heard it after {format_duration(arrivals[half - 1].time_s)}. " if has_half else ""
        latest = "last" if len(arrivals) == self.total else "most recently"
        return f"{start}{last.node} heard it {latest}, after {format_duration(last.time_s)}{self._lateness(last.node)}."

    def _lateness(self, name: str) -> str:
        hops = {
            node: self.times[node] - self.times[source] for node, source in self.sources.items() if source in self.times
        }
        usual = median(hops.values()) if len(hops) > 2 else min(hops.values(), default=0.0)
        if hops.get(name, 0.0) < usual + ROUND_S or usual > ROUND_S / 2:
            return ""
        has_delays = any(link.get("delay_s") for link in self._scene.cluster.snapshot.get("links", ()))
        return ", in a later round" + (
            " or over a slow link" if has_delays or self._scene.has_regions else " of gossip"
        )

    def _tell_node(self, name: str) -> str:
        if name == self._rumour.arrivals[0].node:
            return f"{name}, the master, has decided the news."
        if name in self.times:
            source = self.sources[name] or "the log of the masters"
            return f"{name} heard it from {source}, after {format_duration(self.times[name])}{self._lateness(name)}."
        reason = next((reason for reason, names in self.missed.items() if name in names), None)
        return f"{name}: {reason}." if reason else f"{name} is not among the nodes that could hear it."

    def _tell_origin(self, fault: Event) -> list[str]:
        """Return the master's other decisions since a fault, or else the suspicion that has led to this one."""
        scene = self._scene
        member = self._rumour.member
        decisions = (one.data for one in scene.decisions if one.stamp > fault.stamp)
        decided = in_order({data["member"] for data in decisions if data["state"] == "offline"})
        if len(decided) > 1:
            who = names_of(decided, NAMED_MAX)
            return [f"The master has declared {who} offline. This is the latest of {len(decided)} decisions."]
        doubt = scene.doubts.get(member)
        if doubt is None or doubt.stamp < fault.stamp:
            return []
        waited = format_duration(scene.cluster.past.seconds(doubt) - scene.cluster.past.seconds(fault))
        return [f"{doubt.node} was the first to suspect {member}, {waited} after the fault."]

    def notes(self) -> list[str]:
        """Return sentences on the origin of the news, and on what the nodes believe that have not heard it."""
        if self._scene.is_old_news:
            return []
        rumour = self._rumour
        past = self._scene.cluster.past
        decision = rumour.arrivals[0].event
        harmful = (one for one in past.injected if one.stamp < decision.stamp and one.data["fault"] not in HARMLESS)
        blows = [one for one in harmful if rumour.member in affected_nodes(one.data["arguments"])]
        notes = self._tell_origin(blows[-1]) if blows and rumour.state == "offline" else []
        beliefs: dict[str, list[str]] = {}
        for name in (*self.missed.get(CUT_OFF, ()), *self.missed.get(WAITING, ())):
            if self._scene.graph.has_edge(name, rumour.member):
                beliefs.setdefault(self._scene.graph.edges[name, rumour.member]["belief"], []).append(name)
        for belief, names in beliefs.items():
            opinion = describe_belief(belief, rumour.member, is_plural=len(names) > 1)
            notes.append(f"{names_of(names, NAMED_MAX)} still {opinion}.")
        return notes[:NOTES_MAX]


def describe_belief(belief: str, subjects: str, *, is_plural: bool = False) -> str:
    """Return a predicate such as "suspects n3" or "believe n3 to be offline"."""
    ending = "" if is_plural else "s"
    return f"suspect{ending} {subjects}" if belief == "suspect" else f"believe{ending} {subjects} to be {belief}"
