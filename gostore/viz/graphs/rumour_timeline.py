"""The timeline of a rumour: its cause, the first suspicion, any election, the decision, and the last node to hear it.

Each row is an event. Its bar is the wait that the event has ended, to scale, and is labelled with what was awaited.
The other failures of the episode have rows too, which neither begin nor end a wait.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from gostore.clusters.journal.followed_write import format_duration
from gostore.viz.graphs.sketch import ACCENT, Box, Sketch
from gostore.viz.graphs.wording import first_fitting, fit, in_order
from gostore.viz.palette import GONE, INK, LINE, MUTED
from gostore.viz.status.headline import named_zones, names_of
from gostore.viz.status.node_names import zone_label
from gostore.viz.status.recent_events import affected_nodes, is_healed
from gostore.viz.status.state import ARRIVING
from gostore.viz.svg_text import TROUBLE, text_px

if TYPE_CHECKING:
    from gostore.clusters.journal.rumour import Rumour
    from gostore.common.events import Event
    from gostore.viz.graphs.scene import Scene

ROW_PX: Final = 18
TIME_PX: Final = 42
BAR_PX_MIN: Final = 120
"""With less room beside the labels, each bar is drawn beneath its label."""
TOGETHER_S: Final = 0.1
"""Failures of one kind share a row if they follow the first of them within this time."""
OTHER_ROWS_MAX: Final = 2
VICTIMS_NAMED_MAX: Final = 2

# The predicate for one node, and for several.
_FAILURES: Final = {
    "kill": ("crashes", "crash"),
    "stop": ("stops", "stop"),
    "power_cut": ("loses power", "lose power"),
    "lose_disk": ("loses its disk", "lose their disks"),
    "pause": ("is paused", "are paused"),
    "isolate": ("is cut off", "are cut off"),
    "partition": ("is cut off", "are cut off"),
}
# What a bar waits for, in the longest wording that fits.
_PROBE: Final = ("a probe to go unanswered", "a failed probe", "a probe")
_VOTES: Final = ("the votes of a majority", "the election", "votes")
_TIMEOUT: Final = ("the suspicion to time out", "a timeout")
_FINAL_PROBE: Final = ("the master's final probe", "a final probe", "a probe")
_JOIN: Final = ("the node to join", "the join")
_GOSSIP: Final = ("the gossip to spread", "the gossip")


class Step(NamedTuple):
    """One row. ``victims`` are the nodes that fail in it."""

    event: Event
    words: str
    awaited: tuple[str, ...] = ()
    victims: tuple[str, ...] = ()


class Timeline:
    """The ``steps`` of a rumour in order. ``former_master`` has been replaced during them, if it is not ""."""

    def __init__(self, scene: Scene, rumour: Rumour, *, is_complete: bool) -> None:
        self._scene = scene
        self._past = scene.cluster.past
        self._rumour = rumour
        self._decision = decision = rumour.arrivals[0].event
        self.former_master = ""
        steps = []
        if rumour.state == "offline":
            steps = self._find_detection(rumour.member)
        elif rumour.state in (*ARRIVING, "online"):
            steps = self._find_return(rumour.member)
        steps += self._find_election(steps)
        steps += self._find_other_failures(steps)
        verdict = _FINAL_PROBE if scene.class_in("detector") else _TIMEOUT
        awaited = verdict if rumour.state == "offline" else _JOIN
        words = f"{decision.node} declares {rumour.member} {'gone' if rumour.state == 'left' else rumour.state}"
        steps.sort(key=lambda step: self._past.clock.order(step.event))
        self.steps = [*self._merge_failures(steps), Step(decision, words, awaited)]
        for last in rumour.arrivals[1:][-1:]:
            words = f"{last.node} is the {'last' if is_complete else 'latest'} to hear"
            self.steps.append(Step(last.event, words, self._awaited("gossip", "to spread it", _GOSSIP)))
        self.height = ROW_PX * (len(self.steps) + 1)

    def _since_decision(self, events: list[Event], member: str, state: str) -> list[Event]:
        """Return the events before this rumour that have followed the last decision that a member has a state."""
        past = self._past
        earlier = [one for one in self._scene.decisions if past.precedes(one, self._decision)]
        matching = [one for one in earlier if (one.data["member"], one.data["state"]) == (member, state)]
        start = max(matching, key=past.clock.order, default=None)
        later = [one for one in events if start is None or past.precedes(start, one)]
        return [one for one in later if past.precedes(one, self._decision)]

    def _find_failure(self, member: str) -> list[Step]:
        """Return the step in which an injected fault has silenced a member, if there is one."""
        faults = self._since_decision(self._past.injected, member, "online")
        silencing = [fault for fault in faults if _silences(fault, member, self._decision.node)]
        lasting = [fault for fault in silencing if not any(_ends(one, fault) for one in faults[faults.index(fault) :])]
        chosen = lasting[:1] or silencing[-1:]
        return [Step(fault, "", victims=(member,)) for fault in chosen]

    def _find_detection(self, member: str) -> list[Step]:
        """Return a member's failure and its first suspicion, as far as they are known."""
        failure = self._find_failure(member)
        # The scene keeps a first suspicion that a flood of others has pushed out of the recent events.
        events = [*self._past.events, *self._scene.doubts.values()]
        doubts = [one for one in events if one.kind == "suspect" and one.data["member"] == member]
        doubts = self._since_decision(doubts, member, "online")
        doubts = [one for one in doubts if all(self._past.precedes(step.event, one) for step in failure)]
        # A refutation raises the incarnation, and so ends the earlier suspicions.
        doubts.sort(key=lambda one: (-one.data["incarnation"], self._past.clock.order(one)))
        awaited = self._awaited("detector", "to suspect it", _PROBE)
        return failure + [Step(one, f"{one.node} suspects {member} first", awaited) for one in doubts[:1]]

    def _awaited(self, slot: str, action: str, default: tuple[str, ...]) -> tuple[str, ...]:
        """Return the wordings for a wait that the user's class in ``slot`` decides, if there is one."""
        name = self._scene.class_in(slot)
        return (f"{name} {action}", name, slot) if name else default

    def _find_return(self, member: str) -> list[Step]:
        """Return the latest event that has let a member join or come back, if there is one."""
        events = [one for one in self._past.events if one.kind == "node_started" and one.node == member]
        events = self._since_decision([*events, *self._past.injected], member, "offline")
        absent = {one.data["member"] for one in self._scene.decisions if one.data["state"] == "offline"}
        for event in sorted(events, key=self._past.clock.order, reverse=True):
            if event.kind == "node_started":
                return [Step(event, f"{member} starts")]
            if event.data["fault"] == "resume" and event.data["arguments"]["node"] == member:
                return [Step(event, f"{member} resumes")]
            if event.data["fault"] == "heal" and member in absent:
                return [Step(event, "the network heals")]
        return []

    def _find_election(self, causes: list[Step]) -> list[Step]:
        """Return the election of the deciding master, and its predecessor's failure, if they belong to this rumour."""
        past = self._past
        won = past.last("raft_leader", self._decision, group="masters")
        if won is None or won.node != self._decision.node:
            return []
        before = past.last("raft_leader", won, group="masters")
        former = before.node if before is not None and before.node != won.node else ""
        # After an unannounced crash of the master, the election may be the first sign of it.
        is_about_former = (former, "offline") == (self._rumour.member, self._rumour.state)
        is_first_sign = is_about_former and self._since_decision([won], former, "online")
        if not is_first_sign and not (causes and past.precedes(causes[0].event, won)):
            return []
        self.former_master = former
        failure = self._find_failure(former) if former not in ("", self._rumour.member) else []
        return [*failure, Step(won, f"{won.node} is elected master", _VOTES)]

    def _find_other_failures(self, causes: list[Step]) -> list[Step]:
        """Return the failures of further nodes that belong to the episode, or were undecided when it began."""
        scene = self._scene
        if self._rumour.state != "offline" or scene.is_old_news:
            return []
        start = causes[0].event if causes else self._decision
        earlier = [one for one in scene.decisions if self._past.precedes(one, start)]
        states = {one.data["member"]: one.data["state"] for one in sorted(earlier, key=self._past.clock.order)}
        others = in_order(scene.faults.keys() - {self._rumour.member, self.former_master})
        recent = [name for name in others if name in scene.changed or states.get(name) != "offline"]
        return [step for name in recent for step in self._find_failure(name)]

    def _merge_failures(self, steps: list[Step]) -> list[Step]:
        """Join simultaneous failures, give each failure its words, and keep only the latest of the unrelated ones."""
        merged: list[Step] = []
        for step in steps:
            if merged and self._fail_together(merged[-1], step):
                merged[-1] = merged[-1]._replace(victims=merged[-1].victims + step.victims)
            else:
                merged.append(step)
        omitted = [step for step in merged if self._is_unrelated(step)][:-OTHER_ROWS_MAX]
        kept = [step for step in merged if step not in omitted]
        return [step._replace(words=self._tell_failure(step)) if step.victims else step for step in kept]

    def _fail_together(self, first: Step, second: Step) -> bool:
        if not (first.victims and second.victims) or first.event.data["fault"] != second.event.data["fault"]:
            return False
        return self._past.clock.between(first.event, second.event) <= TOGETHER_S

    def _is_unrelated(self, step: Step) -> bool:
        """Return whether a step is a failure, but neither that of the rumour's subject nor of the former master."""
        return bool(step.victims) and {self._rumour.member, self.former_master}.isdisjoint(step.victims)

    def _tell_failure(self, step: Step) -> str:
        singular, several = _FAILURES[step.event.data["fault"]]
        names = in_order(step.victims)
        if len(names) == 1:
            return f"master {names[0]} {singular}" if names[0] == self.former_master else f"{names[0]} {singular}"
        cluster = self._scene.cluster
        zones = list(named_zones(cluster, dict.fromkeys(names, singular)))
        if len(zones) == 1 and all(cluster.zones.get(name) == zones[0] for name in names):
            return f"zone {zone_label(zones[0])} {singular}"
        return f"{names_of(names)} {several}" if len(names) <= VICTIMS_NAMED_MAX else f"{len(names)} nodes {several}"

    def _tell_age(self) -> str:
        """Return the age of the decision, so coarsely that an idle picture seldom changes."""
        age_s = int(self._scene.age_s(self._decision))
        if age_s < 10:
            return "just now"
        return f"{age_s // 10 * 10} s ago" if age_s < 60 else f"{age_s // 60} min ago"

    def draw(self, sketch: Sketch, box: Box) -> None:
        clock = self._past.clock
        title = f"timeline ({self._tell_age()})" if clock.has_durations else "order of events"
        sketch.text(box.left, box.top + ROW_PX / 2, title, bold=True)
        times_s = [clock.between(self.steps[0].event, step.event) for step in self.steps]
        words_x = box.left + (TIME_PX + 6 if clock.has_durations else 16)
        wait_x = max(words_x + max(text_px(step.words) for step in self.steps), box.left + text_px(title, 11, 600)) + 8
        has_waits = len(self.steps) > 1 and box.right - wait_x >= text_px("waiting for")
        if has_waits:
            sketch.text(wait_x + 2, box.top + ROW_PX / 2, "waiting for", MUTED)
        before = None
        for number, step in enumerate(self.steps):
            y = box.top + ROW_PX * (number + 1.5)
            time = _format_time(times_s[number], times_s[-1]) if clock.has_durations else f"{number + 1}."
            sketch.text(words_x - 6, y, time, MUTED, "end")
            sketch.text(words_x, y, fit(step.words, box.right - words_x), TROUBLE if step.victims else INK)
            if len(step.victims) == 1:
                sketch.target("node", step.victims[0], Box(words_x, y - 8, words_x + text_px(step.words), y + 8))
            if has_waits and before and step.awaited:
                self._draw_wait(sketch, Box(wait_x, y - 5, box.right, y + 5), before, step)
            if not self._is_unrelated(step):
                before = step

    def _draw_wait(self, sketch: Sketch, row: Box, before: Step, step: Step) -> None:
        """Write what a step has waited for since an earlier one, and draw its bar if the nodes share a clock."""
        clock = self._past.clock
        labels = step.awaited
        if not clock.has_durations and before.event.node == step.event.node:  # One node's own clock is reliable.
            wait = format_duration(clock.between(before.event, step.event))
            labels = (*(f"{words} ({wait})" for words in labels), wait)
        sketch.text(row.left + 2, (row.top + row.bottom) / 2, first_fitting(labels, row.right - row.left - 2), MUTED)
        if not clock.has_durations:
            return
        track = row._replace(left=row.left + text_px(_TIMEOUT[0]) + 12)
        if track.right - track.left < BAR_PX_MIN:
            track = Box(row.left, row.bottom + 1, row.right, row.bottom + 4)
        first = self.steps[0].event
        px_per_s = (track.right - track.left - 2) / (clock.between(first, self.steps[-1].event) or 1)
        start = track.left + px_per_s * clock.between(first, before.event)
        end = track.left + px_per_s * clock.between(first, step.event)
        sketch.line(complex(track.left, track.bottom), complex(track.right, track.bottom), LINE, 0.6)
        sketch.rect(track._replace(left=start, right=max(end, start + 2)), ACCENT if step.awaited == _GOSSIP else GONE)


def _format_time(time_s: float, total_s: float) -> str:
    """Format a time with enough digits to tell the gossip's few milliseconds from the decision."""
    if not time_s:
        return "0 s"
    if total_s < 0.1:
        return format_duration(time_s)
    return f"{time_s:.{max(4 - len(str(int(total_s))), 0)}f} s"


def _silences(fault: Event, member: str, master: str) -> bool:
    """Return whether a fault keeps a member from answering the master."""
    arguments = fault.data["arguments"]
    if fault.data["fault"] == "partition":
        sides = {name: number for number, group in enumerate(arguments["groups"]) for name in group}
        return sides.keys() >= {member, master} and sides[member] != sides[master]
    return fault.data["fault"] in _FAILURES and member in affected_nodes(arguments)


def _ends(event: Event, fault: Event) -> bool:
    if fault.data["fault"] in ("isolate", "partition"):
        return event.data["fault"] == "heal" and is_healed(fault, event)
    is_same_node = affected_nodes(event.data["arguments"]) == affected_nodes(fault.data["arguments"])
    return event.data["fault"] in ("restart", "resume") and is_same_node
