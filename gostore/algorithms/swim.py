"""SWIM: a failure detector whose load on each node does not grow with the group."""

from __future__ import annotations

import math
from collections.abc import Hashable, Mapping
from dataclasses import dataclass
from enum import IntEnum
from typing import Final, NamedTuple

import gostore as gs
from gostore.algorithms.failure_detector import FailureDetector
from gostore.algorithms.overlays import check_size
from gostore.algorithms.parameters import check_seconds

UPDATES_MAX: Final = 6
"""The most updates that one message spreads."""

PORTION_MAX: Final = 64
"""The most members that a node lists for its next probes. Lists of all members would take quadratic memory."""


class Health(IntEnum):
    """What is known of a member. Within one incarnation, a higher value overrides a lower one."""

    ALIVE = 0
    SUSPECT = 1
    FAILED = 2


class Status(NamedTuple):
    """A member's health in one of its incarnations. The greater of two statuses is the newer."""

    incarnation: int
    health: Health


@dataclass(frozen=True)
class Ping:
    """Asks ``target`` for a sign of life on behalf of ``origin``. Any other receiver passes it on."""

    origin: str
    target: str
    updates: dict[str, Status]


@dataclass(frozen=True)
class Ack:
    """The sign of life of ``target``. It returns to ``origin`` by the way that the ping came."""

    origin: str
    target: str
    updates: dict[str, Status]


@gs.solves(
    "failure detection",
    query="suspected",
    refuses_unknown=True,
    suspects_after_s="(1 + suspicion_periods) * period_s",
    settles_within_s="(n + suspicion_periods) * period_s",
    cost="messages ~ 2 * n * time_s / period_s",
)
@gs.assumes(
    channels="lossy",
    topology="complete",
    faults="crash-recovery",
    tolerates="all but one",
    stable_storage=False,
    timely_delay_s=("period_s", 1 / 6),
)
@gs.shows("gostore.algorithms.demos.swim")
class SWIM(FailureDetector):
    """Detects failures by probing one member in each period, and spreads the results on the probes.

    If the target of a probe is silent, a few other members ping it too. If it stays silent, it becomes a suspect, and
    has some periods to refute that with a higher incarnation number. As a ``detector``, this class reports only the
    members that it has declared failed.

    Assumptions: partial synchrony: from some time on, a message takes less than a sixth of a period.

    Guarantee: eventually, ``suspected`` holds exactly the crashed members at every running node.

    Cost: 2n messages in each period without failures. On average, a crashed member is first probed in the 1.58th
    period after its crash.

    Left out: joining and leaving. A failed member stays in the list and is still probed, so that it can return.

    Source: Das, Gupta and Motivala, "SWIM: scalable weakly-consistent infection-style process group membership
    protocol", DSN 2002, sections 3 and 4.

    Args:
        period_s: The time between two probes of a node. The first comes at a random time within one period.
        helpers: The number of members that ping a silent target.
        suspicion_periods: How long a suspect has to refute the suspicion.
    """

    def __init__(self, me: gs.Me, period_s: float = 0.3, helpers: int = 3, suspicion_periods: int = 5) -> None:
        super().__init__(me)
        self.period_s = check_seconds("period_s", period_s)
        self.helpers = check_size("helpers", helpers, least=0)
        self.suspicion_periods = check_size("suspicion_periods", suspicion_periods)
        self.statuses: dict[str, Status] = {}  # a missing member is alive in incarnation 0
        self.to_spread: dict[str, int] = {}  # how many more messages carry each member's status
        self.unprobed: list[str] = []
        self.portion: int | None = None  # the number of the portion of the members that is being probed
        self.target: str | None = None  # of the probe that has no acknowledgement yet

    def status_of(self, member: str) -> Status:
        return self.statuses.get(member, Status(0, Health.ALIVE))

    # Failure detection (section 3.1)

    def on_start(self) -> None:
        self.me.timer("period", self.me.random.uniform(0, self.period_s))

    def on_timer(self, name: Hashable) -> None:
        match name:
            case "period":
                self.begin_period()
            case "silence" if self.target is not None:
                self.ask_helpers(self.target)
            case ("suspicion", str(member)):
                self.me.explain("declares {} failed: it has not refuted the suspicion", member)
                self.learn(member, self.status_of(member)._replace(health=Health.FAILED))

    def begin_period(self) -> None:
        self.me.timer("period", self.period_s)
        if self.target is not None:
            self.me.explain("suspects {}, which has answered no ping in this period", self.target)
            self.learn(self.target, self.status_of(self.target)._replace(health=Health.SUSPECT))
        if not self.unprobed:  # round-robin in a random order bounds the time until each member is probed (section 4.3)
            self.unprobed = self.next_portion()
        if self.unprobed:
            self.target = self.unprobed.pop()
            self.me.explain("pings {}", self.target)
            self.me.send(self.target, Ping(self.me.name, self.target, self.updates_for(self.target)))
            self.me.timer("silence", self.period_s / 3)

    def next_portion(self) -> list[str]:
        """Return the next members to probe, in a random order. A small group has only one portion."""
        members = self.me.peers
        portions = math.ceil(len(members) / PORTION_MAX)
        if portions > 1:
            previous = self.me.random.randrange(portions) if self.portion is None else self.portion
            self.portion = (previous + 1) % portions
            members = members[self.portion :: portions]
        return self.me.random.sample(members, len(members))

    def ask_helpers(self, target: str) -> None:
        self.me.explain("has no answer from {}, and asks others to ping it", target)
        others = [peer for peer in self.me.peers if peer != target and peer not in self.suspected]
        for helper in self.me.random.sample(others, min(self.helpers, len(others))):
            self.me.send(helper, Ping(self.me.name, target, self.updates_for(helper)))

    def on_message(self, sender: str, message: Ping | Ack) -> None:
        for member, status in message.updates.items():
            self.learn(member, status)
        match message:
            case Ping(origin, self.me.name):
                self.me.explain("answers the ping of {}", origin)
                self.me.send(sender, Ack(origin, self.me.name, self.updates_for(sender)))
            case Ping(origin, target):
                self.me.explain("pings {} on behalf of {}", target, origin)
                self.me.send(target, Ping(origin, target, self.updates_for(target)))
            case Ack(self.me.name, self.target):
                self.target = None
                self.me.explain("has an answer, so {} is alive", message.target)
                self.me.cancel("silence")
            case Ack(origin, target) if origin != self.me.name:
                self.me.explain("relays the answer of {} to {}", target, origin)
                self.me.send(origin, Ack(origin, target, self.updates_for(origin)))

    # Suspicion and dissemination (sections 4.1 and 4.2)

    def learn(self, member: str, status: Status) -> None:
        """Adopt and spread a member's status, if it is newer than the known one."""
        if status <= self.status_of(member):
            return
        if member == self.me.name:
            status = self.refutation_of(status)
            self.me.explain("hears news about itself, and refutes any doubt")
        self.statuses[member] = status
        self.me.explain("spreads the news: {} is {} in incarnation {}", member, status.health, status.incarnation)
        self.to_spread[member] = 3 * math.ceil(math.log2(len(self.me.peers) + 2))
        if status.health is Health.SUSPECT:
            self.me.timer(("suspicion", member), self.suspicion_periods * self.period_s)
        else:
            self.me.cancel(("suspicion", member))
        if status.health is Health.FAILED:
            self.suspect(self.suspected | {member})
        else:
            self.suspect(self.suspected - {member})

    def refutation_of(self, status: Status) -> Status:
        """Return this node's answer to news about itself. Only a member raises its own incarnation number."""
        return Status(status.incarnation + (status.health is not Health.ALIVE), Health.ALIVE)

    def updates_for(self, receiver: str) -> dict[str, Status]:
        """Return the least spread updates.

        The statuses of the sender and the receiver always go along. A member that was cut off or has restarted thus
        hears that it counts as failed, even after that rumour has died out.
        """
        members = sorted(self.to_spread, key=lambda member: (-self.to_spread[member], member))[:UPDATES_MAX]
        for member in members:
            self.to_spread[member] -= 1
            if not self.to_spread[member]:
                del self.to_spread[member]
        members += [self.me.name, receiver]
        return {member: self.statuses[member] for member in members if member in self.statuses}

    @classmethod
    def example(cls) -> gs.Specification:
        """Two members, of which n1 may time out early and suspect n2 wrongly."""
        return gs.problems.specify(
            cls,
            2,
            timers={"n1": 3, "n2": 0},
            crashes=1,
            restarts=False,
            channels="reliable",
            always=no_member_doubts_itself,
        )


def no_member_doubts_itself(nodes: Mapping[str, SWIM]) -> bool | gs.check.Unmet:
    return gs.check.none_of(
        f"{name} does not list itself as alive"
        for name, node in nodes.items()
        if node.status_of(name).health is not Health.ALIVE
    )
