"""The timeline of a rumour: its cause, the first suspicion, any election, the decision, and the last node to hear it.

Each row is an event. Its bar is the wait since the row before, to scale, and is labelled with what was awaited.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from gostore.trace.followed_write import format_duration
from gostore.viz.graphs.sketch import ACCENT, Box, Sketch
from gostore.viz.graphs.wording import fit
from gostore.viz.palette import GONE, INK, LINE, MUTED
from gostore.viz.status.recent_events import affected_nodes, is_healed
from gostore.viz.status.state import ARRIVING
from gostore.viz.svg_text import TROUBLE, text_px

if TYPE_CHECKING:
    from gostore.core.events import Event
    from gostore.trace.rumour import Rumour
    from gostore.viz.graphs.scene import Scene

ROW_PX: Final = 18
TIME_PX: Final = 42
BAR_PX_MIN: Final = 120
"""With less room beside the labels, each bar is drawn behind its label."""

_FAILURES: Final = {
    "kill": "crashes",
    "power_cut": "loses power",
    "lose_disk": "loses its disk",
    "pause": "is paused",
    "isolate": "is cut off",
    "partition": "is cut off",
}
# What a bar waits for, in the longest wording that fits.
_PROBE: Final = ("a probe to go unanswered", "a failed probe", "a probe")
_VOTES: Final = ("the votes of a majority", "the election", "votes")
_TIMEOUT: Final = ("the suspicion to time out", "a timeout")
_JOIN: Final = ("the node to join", "the join")
_GOSSIP: Final = ("the gossip to spread", "the gossip")


class Step(NamedTuple):
    """One row. ``victim`` is the node that fails in it."""

    event: Event
    words: str
    awaited: tuple[str, ...] = ()
    victim: str = ""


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
        awaited = _TIMEOUT if rumour.state == "offline" else _JOIN
        words = f"{decision.node} declares {rumour.member} {'gone' if rumour.state == 'left' else rumour.state}"
        steps.sort(key=lambda step: self._past.clock.order(step.event))
        self.steps = [*map(self._name_master, steps), Step(decision, words, awaited)]
        for last in rumour.arrivals[1:][-1:]:
            words = f"{last.node} is the {'last' if is_complete else 'latest'} to hear"
            self.steps.append(Step(last.event, words, _GOSSIP))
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
        return [Step(fault, f"{member} {_FAILURES[fault.data['fault']]}", victim=member) for fault in chosen]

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
        return failure + [Step(one, f"{one.node} suspects {member} first", _PROBE) for one in doubts[:1]]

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

    def _name_master(self, step: Step) -> Step:
        return (
            step._replace(words=f"master {step.words}") if step.victim and step.victim == self.former_master else step
        )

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
        for number, step in enumerate(self.steps):
            y = box.top + ROW_PX * (number + 1.5)
            time = _format_time(times_s[number], times_s[-1]) if clock.has_durations else f"{number + 1}."
            sketch.text(words_x - 6, y, time, MUTED, "end")
            sketch.text(words_x, y, fit(step.words, box.right - words_x), TROUBLE if step.victim else INK)
            if step.victim:
                sketch.target("node", step.victim, Box(words_x, y - 8, words_x + text_px(step.words), y + 8))
            if has_waits and number and step.awaited:
                shares = [time_s / (times_s[-1] or 1) for time_s in times_s[number - 1 : number + 1]]
                _draw_wait(sketch, Box(wait_x, y - 5, box.right, y + 5), step, shares if clock.has_durations else [])


def _draw_wait(sketch: Sketch, row: Box, step: Step, shares: list[float]) -> None:
    """Write what a step has waited for, and draw its bar between two shares of the whole time, if there are any."""
    label = next((words for words in step.awaited if text_px(words) <= row.right - row.left - 2), step.awaited[-1])
    track = row._replace(left=row.left + text_px(_TIMEOUT[0]) + 12)
    is_beside = track.right - track.left >= BAR_PX_MIN
    track = track if is_beside else Box(row.left, row.top - 2, row.right, row.bottom + 2)
    sketch.text(row.left + 2, (row.top + row.bottom) / 2, label, MUTED if is_beside else INK)
    if shares:
        start, end = (track.left + share * (track.right - track.left - 2) for share in shares)
        sketch.line(complex(track.left, track.bottom), complex(track.right, track.bottom), LINE, 0.6)
        bar = track._replace(left=start, right=max(end, start + 2))
        sketch.rect(bar, ACCENT if step.awaited == _GOSSIP else GONE, fill_opacity=None if is_beside else 0.45)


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
