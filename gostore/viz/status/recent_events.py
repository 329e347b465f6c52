"""Queries over a cluster's recent events, from which the live view derives its headline and "why?" explanations.

The module is pure: its only input is events. Displayed times are relative to the start of the cluster.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any, Final

from gostore.clusters.journal.event_clock import EventClock
from gostore.clusters.journal.rumour import is_decision
from gostore.common.events import Event
from gostore.faults.injector import NETWORK_FAULTS

KINDS: Final = ("fault", "suspect", "refute", "member", "master", "raft_leader", "node_started", "node_stopping",
                "repair_started", "repair_done", "lost_majority", "disk_failed", "node_failed")  # fmt: skip
"""The kinds of events that the headline and the explanations use. All others are ignored."""
EVENTS_MAX: Final = 2000
CAUSE_S: Final = 60.0
"""A fault is considered as the cause of an election only if it happened less than this many seconds earlier."""
DEADLY: Final = ("kill", "stop", "power_cut")
CUTS: Final = ("partition", "isolate")
HARMLESS: Final = ("heal", "link", "restart", "resume")
_IS_ACTIVE: Final[dict[str, Callable[[Mapping[str, Any]], object]]] = {
    "full_disk": lambda given: given.get("free_bytes", 0) >= 0,
    "fail_syncs": lambda given: given.get("failing"),
    "slow_disk": lambda given: given.get("sync_s"),
    "busy": lambda given: given.get("wait_s"),
    "skew": lambda given: given.get("offset_s") or given.get("drift"),
}
"""The faults of a machine, which last until the next of their kind. Each has a test of whether arguments set it."""


class RecentEvents:
    """A searchable list of a cluster's latest fault, membership and leadership events, at most ``EVENTS_MAX``.

    ``clock`` gives the events their times and their order. By default it reads their stamps, from ``started_ms`` on.
    """

    def __init__(self, events: Iterable[Event] = (), *, started_ms: int = 0, clock: EventClock | None = None) -> None:
        self.clock = clock or EventClock(started_ms)
        ordered = sorted((e for e in events if e.kind in KINDS), key=self.clock.order)
        self.events = ordered[-EVENTS_MAX:]
        self.injected = [event for event in ordered if event.kind == "fault" and not _is_echo(event)]
        """The faults and their ends, oldest first. Other events do not push them out."""
        self._by_kind: dict[str, list[Event]] = {}
        for event in self.events:
            self._by_kind.setdefault(event.kind, []).append(event)

    @cached_property
    def in_force(self) -> list[Event]:
        """The faults of the network and of machines that have not ended, and the kills without a restart."""
        network: list[Event] = []
        of_nodes: dict[tuple[str, str], Event] = {}
        for event in self.injected:
            kind = event.data["fault"]
            given = event.data.get("arguments") or {}
            if kind in NETWORK_FAULTS and given.get("probability") != 0:
                network.append(event)
            elif kind == "heal":
                network = [fault for fault in network if not is_healed(fault, event)]
            elif kind in (*DEADLY, "lose_disk", "restart", *_IS_ACTIVE):
                key = kind if kind in _IS_ACTIVE else "process", str(given.get("node"))
                before = of_nodes.pop(key, None)
                if kind == "skew" and before:  # The shifts of a clock add up.
                    given = {**given, "offset_s": round(given["offset_s"] + before.data["arguments"]["offset_s"], 9)}
                if _IS_ACTIVE[kind](given) if kind in _IS_ACTIVE else kind != "restart":
                    of_nodes[key] = replace(event, data={"fault": kind, "arguments": given})
        return sorted([*network, *of_nodes.values()], key=self.clock.order)

    @cached_property
    def joins_and_leaves(self) -> list[Event]:
        """The master's decisions that a node is joining or has left, oldest first."""
        changes = (event for event in self._by_kind.get("member", ()) if event.data["state"] in ("joining", "left"))
        return list(filter(is_decision, changes))

    def first_leader(self, group: str, *, after_term: int) -> Event | None:
        """Return the first election in a Raft group for a term after this one, or None."""
        elections = (event for event in self._by_kind.get("raft_leader", ()) if event.data["group"] == group)
        return next((event for event in elections if event.data["term"] > after_term), None)

    def at(self, event: Event) -> str:
        """Format an event's time since the start of the cluster, such as ``02:14.0``."""
        return format_clock(self.seconds(event), digits=1)

    def seconds(self, event: Event) -> float:
        return self.clock.seconds(event)

    def precedes(self, first: Event, second: Event) -> bool:
        return self.clock.order(first) < self.clock.order(second)

    def last(self, kind: str, before: Event | None = None, **fields: Any) -> Event | None:
        """Return the latest event of this kind with these field values, optionally before another event; or None."""
        for event in reversed(self._by_kind.get(kind, ())):
            if fields.items() <= event.data.items() and (before is None or self.precedes(event, before)):
                return event
        return None

    def blow(self, node: str, before: Event | None = None) -> Event | None:
        """Return the latest event that injected a harmful fault into a node, optionally up to ``before``; or None."""
        for event in reversed(self._by_kind.get("fault", ())):
            earlier = before is None or not self.precedes(before, event)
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
        return restart is not None and (fault is None or self.precedes(fault, restart))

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
        return heal if cut and heal and self.precedes(cut, heal) and not self.cuts() else None

    def deposed(self, old: str, new: str, before: Event, won: Event) -> Event | None:
        """Return the injected fault that explains why ``new`` replaced ``old`` as the leader of a Raft group, or None.

        ``before`` and ``won`` are the events of their elections. The fault must have been injected between the two.
        """
        fault = self.blow(old, won)
        if fault is None or self.precedes(fault, before) or self.seconds(won) - self.seconds(fault) >= CAUSE_S:
            return None
        arguments = fault.data.get("arguments") or {}
        if any(old in group and new in group for group in arguments.get("groups", ())):
            return None  # both nodes were on the same side of the partition
        if fault.data["fault"] in DEADLY:
            return fault
        over = self.last("fault", before=won, fault="resume" if fault.data["fault"] == "pause" else "heal")
        return fault if over is None or self.precedes(over, fault) else None


def _is_echo(fault: Event) -> bool:
    """Return whether an event is only one node's part of a network fault or of a heal."""
    kind = fault.data["fault"]
    return bool(kind == "link" or (kind == "heal" and "node" in (fault.data.get("arguments") or {})))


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
