"""Queries over a cluster's recent events, from which the live view derives its headline and "why?" explanations.

The module is pure: its only input is events. Displayed times are relative to the start of the cluster.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from gostore.core.events import Event
from gostore.core.hlc import stamp_wall_ms

KINDS: Final = ("fault", "suspect", "refute", "member", "master", "raft_leader", "node_started", "node_stopping",
                "repair_started", "repair_done", "lost_majority", "disk_failed", "node_failed")  # fmt: skip
"""The kinds of events that the headline and the explanations use. All others are ignored."""
EVENTS_MAX: Final = 2000
CAUSE_S: Final = 60.0
"""A fault is considered as the cause of an election only if it happened less than this many seconds earlier."""
DEADLY: Final = ("kill", "power_cut")
CUTS: Final = ("partition", "isolate")
HARMLESS: Final = ("heal", "link", "restart", "resume")


class RecentEvents:
    """A searchable list of a cluster's latest fault, membership and leadership events, at most ``EVENTS_MAX``."""

    def __init__(self, events: Iterable[Event] = (), *, started_ms: int = 0) -> None:
        self.started_ms = started_ms
        self.events = sorted((e for e in events if e.kind in KINDS), key=lambda e: e.stamp)[-EVENTS_MAX:]
        self._by_kind: dict[str, list[Event]] = {}
        for event in self.events:
            self._by_kind.setdefault(event.kind, []).append(event)

    def at(self, event: Event) -> str:
        """Format an event's time since the start of the cluster, such as ``02:14.0``."""
        return format_clock(self.seconds(event), digits=1)

    def seconds(self, event: Event) -> float:
        return (stamp_wall_ms(event.stamp) - self.started_ms) / 1000

    def last(self, kind: str, before: Event | None = None, **fields: Any) -> Event | None:
        """Return the latest event of this kind with these field values, optionally before another event; or None."""
        for event in reversed(self._by_kind.get(kind, ())):
            earlier = before is None or event.stamp < before.stamp
            if earlier and all(event.data.get(key) == fields[key] for key in fields):
                return event
        return None

    def blow(self, node: str, before: Event | None = None) -> Event | None:
        """Return the latest event that injected a harmful fault into a node, optionally up to ``before``; or None."""
        for event in reversed(self._by_kind.get("fault", ())):
            earlier = before is None or event.stamp <= before.stamp
            if (
                earlier
                and event.data["fault"] not in HARMLESS
                and node in affected_nodes(event.data.get("arguments") or {})
            ):
                return event
        return None

    def restarted(self, node: str) -> bool:
        """Return whether a restart of the node was requested after its latest fault."""
        restart = self.last("fault", fault="restart", arguments={"node": node})
        fault = self.blow(node)
        return restart is not None and (fault is None or fault.stamp < restart.stamp)

    def life(self, node: str) -> list[Event]:
        """Return the kept events of all nodes since ``node`` last started, or all kept events if that is unknown."""
        started = self.started(node)
        return self.events[self.events.index(started) :] if started else self.events

    def started(self, node: str) -> Event | None:
        """Return the latest ``node_started`` event of a node, or None."""
        starts = self._by_kind.get("node_started", ())
        return next((event for event in reversed(starts) if event.node == node), None)

    def said_goodbye(self, node: str) -> bool:
        """Return whether the node's latest incarnation shut down gracefully, rather than being killed."""
        events = self.life(node)
        left = any(
            e.kind == "member" and e.data["member"] == node and e.data["state"].lower() == "disconnecting"
            for e in events
        )
        return left and not any(
            e.kind == "fault" and e.data["fault"] in DEADLY and node in affected_nodes(e.data.get("arguments") or {})
            for e in events
        )

    def cuts(self) -> list[Event]:
        """Return the ``partition`` and ``isolate`` faults that have not been healed, oldest first."""
        cuts: list[Event] = []
        for event in self._by_kind.get("fault", ()):
            if event.data["fault"] in CUTS:
                cuts.append(event)
            elif event.data["fault"] == "heal":
                cuts = [cut for cut in cuts if not is_healed(cut, event)]
        return cuts

    def cut(self, node: str) -> Event | None:
        """Return the latest unhealed partition that names the node, otherwise the latest unhealed one, or None."""
        cuts = self.cuts()
        candidates = [event for event in cuts if node in affected_nodes(event.data.get("arguments") or {})] or cuts
        return candidates[-1] if candidates else None

    def healed(self) -> Event | None:
        """Return the event that healed the last partition, or None if there was none or one is still active."""
        cut = next((e for e in reversed(self._by_kind.get("fault", ())) if e.data["fault"] in CUTS), None)
        heal = self.last("fault", fault="heal")
        return heal if cut and heal and heal.stamp > cut.stamp and not self.cuts() else None

    def deposed(self, old: str, new: str, before: Event, won: Event) -> Event | None:
        """Return the injected fault that explains why ``new`` replaced ``old`` as the leader of a Raft group, or None.

        ``before`` and ``won`` are the events of their elections. The fault must have been injected between the two.
        """
        fault = self.blow(old, won)
        if fault is None or fault.stamp < before.stamp or self.seconds(won) - self.seconds(fault) >= CAUSE_S:
            return None
        arguments = fault.data.get("arguments") or {}
        if any(old in group and new in group for group in arguments.get("groups", ())):
            return None  # both nodes were on the same side of the partition
        if fault.data["fault"] in DEADLY:
            return fault
        over = self.last("fault", before=won, fault="resume" if fault.data["fault"] == "pause" else "heal")
        return fault if over is None or over.stamp < fault.stamp else None


def is_healed(fault: Event, heal: Event) -> bool:
    """Return whether the event of a heal ends the fault of the event ``fault``.

    A heal without arguments ends all faults. Otherwise it names the kind of fault and, except in journals of earlier
    releases, has the fault's event as its cause. A heal that names a node is that node's part of another event.
    """
    arguments = heal.data.get("arguments") or {}
    if "fault" not in arguments:
        return "node" not in arguments
    names_one = heal.cause is not None and heal.cause[0] == heal.node
    return bool(arguments["fault"] == fault.data["fault"]) and (not names_one or heal.cause == fault.id)


def affected_nodes(arguments: Mapping[str, Any], nodes: Sequence[str] = ()) -> list[str]:
    """Return the nodes that a fault affects, according to its arguments.

    If ``nodes`` is given, the result is limited to them, and a fault that names no node affects them all.
    """
    names = [str(arguments["node"])] if "node" in arguments else []
    names += [str(name) for group in arguments.get("groups", ()) for name in group]
    names += [str(name) for end in ("source", "target") for name in arguments.get(end) or ()]
    return [node for node in nodes if not names or node in names] if nodes else names


def format_clock(seconds: float, *, digits: int = 0) -> str:
    """Format seconds as minutes and seconds: ``02:14`` or, with two digits, ``02:14.31``."""
    minutes, rest = divmod(max(seconds, 0.0), 60)
    # Truncate instead of rounding: 59.999 s is not yet the next minute.
    scale = 10**digits
    rest = int(rest * scale) / scale
    return f"{int(minutes):02d}:{rest:0{2 if digits == 0 else 3 + digits}.{digits}f}"
