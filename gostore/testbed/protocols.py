"""A cluster whose nodes run a class of the user instead of the store: requests, deliveries, failures and figures."""

from __future__ import annotations

import copy
import logging
from abc import abstractmethod
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from gostore.check.history import History
from gostore.client.conditions import Missing, Statuses, good_ones, silent
from gostore.client.nodes import Life
from gostore.client.snapshot import SCHEMA_VERSION
from gostore.core.errors import BadRequest, NotSupported, RequestFailed, Timeout
from gostore.core.events import Event
from gostore.core.twins import Runner, sync_twin
from gostore.lazy_views import load_view
from gostore.recordings.recording import Recording
from gostore.testbed.base import STATUS_TIMEOUT_S, Cluster, check_number
from gostore.usercode.failures import line_below, note_failure

ASK_TIMEOUT_S: Final = 10.0

DELIVERIES_KEPT_MAX: Final = 500_000
"""The oldest are dropped beyond this, and checks of deliveries say that they do not know. Each takes about half a
kilobyte; the journal keeps fewer events, of all kinds."""

PRINTED_MAX: Final = 200
"""Texts of the nodes that are shown under the cell; all others are in the diagrams only."""

MODEL: Final = "requests"
"""The model of a protocol cluster's history: the meaning of its requests is not known yet."""

_ATOMS: Final = frozenset({str, int, float, bool, bytes, type(None)})
"""Values that cannot change, and need no copy."""

_log = logging.getLogger("gostore.protocol")


@dataclass(frozen=True, slots=True)
class Delivery:
    """A value that a node delivered to the application. ``time_s``: since the start.

    ``event``: the event that recorded it.
    """

    node: str
    value: Any
    time_s: float
    event: Event


class Deliveries(list[Delivery]):
    """Those of all nodes, in the order of their arrival. ``forgotten``: how many older ones were dropped."""

    def __init__(self, kept: Iterable[Delivery], forgotten: int) -> None:
        super().__init__(kept)
        self.forgotten = forgotten


@dataclass(frozen=True, slots=True)
class Failure:
    """An exception in the user's class. ``line`` (0 if raised elsewhere) and ``text``: the source.

    ``seed``: of the run.
    """

    node: str
    callback: str
    error: str
    line: int
    text: str
    time_s: float
    seed: int | str | None
    event: Event

    def __str__(self) -> str:
        run = "" if self.seed is None else f" [seed {self.seed!r}]"
        where = line_below(f"line {self.line}" if self.line else "", self.text)
        return f"{self.node} failed in {self.callback} at {self.time_s:.3f} s{run}: {self.error}{where}"


class ProtocolCluster(Cluster):
    """A cluster that runs the user's protocol. ``gs.simulate`` and ``gs.launch`` create it if ``protocol=`` is given.

    ``history``: all requests with their replies, ready for ``gs.check``.
    """

    protocol: str
    """The name of the class that the nodes run."""
    channels: str

    def __init__(self, name: str, runner: Runner) -> None:
        super().__init__(name, runner)
        self.history = History(MODEL, now=lambda: self._time()[0])
        """The requests of clients and their results."""
        self.history.run = self
        self.failures: list[Failure] = []
        """Exceptions in the class, in the order of their arrival."""
        # Apart from the journal, in which other events would displace them: checks need all.
        self._delivered: deque[Delivery] = deque(maxlen=DELIVERIES_KEPT_MAX)
        self._delivered_total = 0
        self.printed = 0
        """How many texts of the nodes were shown. Set it to :data:`PRINTED_MAX` to show none."""
        self._busy: dict[str, None] = {}
        self._seed: int | str | None = None

    # requests

    async def ask(
        self, node: str, kind: str, *args: Any, timeout_s: float = ASK_TIMEOUT_S, client: str | None = None
    ) -> Any:
        """Send a request to a node's ``on_request`` and return its reply. Both are recorded in :attr:`history`.

        ``client``: name of the client in the history; by default the name of the node, and ``n1/2``, ``n1/3``, ... for
        simultaneous requests to it. Raises :class:`RequestFailed` if the node refused, :class:`Unavailable` if it is
        not running, and :class:`Timeout`; the request may have taken effect then.
        """
        if node not in self.nodes:
            raise BadRequest(f"there is no node {node!r}; there are {', '.join(self.nodes)}")
        if not isinstance(kind, str):
            raise BadRequest(f"ask({node!r}, {kind!r}): the kind of a request is a string, such as 'enter'")
        check_number("timeout_s", timeout_s)
        self._check_running()
        process = client or self._client_at(node)
        self._busy[process] = None
        try:
            operation = self.history.invoke(process, kind, None, {"node": node, "args": _copied(list(args))})
            try:
                result = await self._ask(node, operation.id, kind, args, timeout_s)
            except BaseException as error:
                self.history.raised(operation, error)
                raise
            self.history.ok(operation, _copied(result))
            return result
        finally:
            self._busy.pop(process, None)

    ask_sync = sync_twin(ask)

    def _unanswered(self, node: str, kind: str, timeout_s: float) -> Timeout:
        why = self._trouble()
        well = not self.faults.active and all(self.life_of(name) is Life.RUNNING for name in self.nodes)
        if not why and well and not self.events.of_kind("send", node=node):
            why = "`return None` in on_request is no answer; request.reply() answers with None"
        return Timeout("\n".join(filter(None, (f"{node} has not answered {kind} after {timeout_s:g} s", why))))

    def _client_at(self, node: str) -> str:
        name, number = node, 1
        while name in self._busy:
            number += 1
            name = f"{node}/{number}"
        return name

    @abstractmethod
    async def _ask(self, node: str, operation: int, kind: str, args: tuple[Any, ...], timeout_s: float) -> Any:
        """The reply. ``operation``: its number in the history."""

    # what the nodes did

    @property
    def deliveries(self) -> Deliveries:
        """All values that the nodes have delivered; the latest :data:`DELIVERIES_KEPT_MAX`, if there are more."""
        kept = self._delivered.copy()
        return Deliveries(kept, self._delivered_total - len(kept))

    def delivered(self, node: str) -> list[Any]:
        """The values that one node has delivered, in order."""
        return [delivery.value for delivery in self.deliveries if delivery.node == node]

    async def totals(self) -> dict[str, Any]:
        """The figures of :meth:`statistics`, added up over all nodes."""
        return added_up((await self.statistics()).values())

    totals_sync = sync_twin(totals)

    async def attributes(self) -> dict[str, dict[str, str]]:
        """The attributes of the user's object on every node, as short texts."""
        return attributes_in(good_ones(await self._ask_all("status", STATUS_TIMEOUT_S)))

    attributes_sync = sync_twin(attributes)

    @abstractmethod
    async def recording(self) -> Recording:
        """What its nodes were given so far: messages, timers, requests, saved values, clocks and random numbers.

        ``recording.save("run.gsrec")`` writes a file; ``gs.replay("run.gsrec", Turn)`` repeats the run anywhere, and
        ``gs.play`` and ``gs.explore`` go on from any moment of it. A cluster that has stopped still has its recording.
        """

    recording_sync = sync_twin(recording)

    def situations(self, check: Any = None) -> Any:
        """What happened in this run, and what never did. ``check``: what the class promises, as for ``gs.check``."""
        return load_view("situations_of", "situations")(self, check)

    def apps(self) -> dict[str, Any]:
        """The user's objects; only a simulation has them in this process."""
        raise NotSupported("the objects are in the nodes' processes: use attributes(), or gs.simulate(...)")

    def always(self, function: Callable[[Mapping[str, Any]], object]) -> None:
        """Check an invariant after every step; only a simulation has steps."""
        raise NotSupported("real processes cannot be stopped after every step: use gs.simulate(...)")

    def _on_event(self, event: Event) -> None:
        if event.kind == "deliver":
            if len(self._delivered) == self._delivered_total == self._delivered.maxlen:
                _log.warning("more than %s deliveries: the oldest are dropped", f"{self._delivered_total:,}")
            self._delivered.append(Delivery(event.node, event.data["value"], event.time_s, event))
            self._delivered_total += 1
        if event.kind == "note" and not _log.disabled and self.printed < PRINTED_MAX:
            self.printed += 1
            print(f"{event.node} {event.time_s:.3f} s: {event.data['text']}")
            if self.printed == PRINTED_MAX:
                print(f"What the nodes print from now on is only in the diagrams: {PRINTED_MAX} texts were shown.")
        if event.kind == "node_failed":
            data = event.data
            failure = Failure(
                event.node,
                data["callback"],
                data["error"],
                data["line"],
                data["text"],
                event.time_s,
                self._seed,
                event,
            )
            self.failures.append(failure)
            note_failure(str(failure))
            _log.error("%s", failure)

    async def stop(self) -> None:
        """Stop all nodes. Calling it again has no effect."""
        if self._running:
            for name in self.nodes:
                if self.life_of(name) is Life.CRASHED and not self._failure_of(name):  # its process could say nothing
                    note_failure(f"{name} {self.why_ended(name)}")
        await super().stop()

    def _trouble(self) -> str:
        return str(self.failures[0]) if self.failures else ""

    def _failure_of(self, node: str) -> str:
        """Why a node ended, when it was by an exception."""
        return next((str(failure) for failure in reversed(self.failures) if failure.node == node), "")

    # pictures

    def _not_ready(self, statuses: Statuses) -> Missing:
        return silent(statuses)

    async def _look(self) -> dict[str, Any]:
        return self._take(good_ones(await self._ask_all("status", STATUS_TIMEOUT_S)))

    def _recall(self) -> dict[str, Any]:
        return self._take({})

    def _take(self, fresh: Mapping[str, Mapping[str, Any]]) -> dict[str, Any]:
        time_s, started_ms = self._time()
        nodes = [self._describe(name, fresh) for name in self.nodes]
        return {
            "version": SCHEMA_VERSION,
            "kind": "protocol",
            "protocol": self.protocol,
            "channels": self.channels,
            "name": self.name,
            "world": self.world,
            "time_s": round(time_s, 3),
            "started_ms": started_ms,
            "running": self._running,
            "nodes": nodes,
            "arcs": [],
            "groups": [],
            "links": self._links(),
            "messages": messages_of(self._statuses.values()),
            "delivered": sum(node["counters"].get("delivered", 0) for node in nodes),
        }

    def _describe(self, name: str, fresh: Mapping[str, Mapping[str, Any]]) -> dict[str, Any]:
        life, status = self.life_of(name), self._statuses.get(name, {})
        figures = status.get("figures", {})
        return {
            "name": name,
            "state": "online" if life.alive else "offline",
            "alive": life.alive,
            "paused": life is Life.PAUSED,
            "stale": life.answers and name not in fresh,
            "incarnation": status.get("life", 0),
            "pid": self.pid_of(name),
            "protocol": status.get("protocol", self.protocol),
            "attributes": status.get("attributes", []),
            "delivered": status.get("delivered", []),
            "counters": {key: figures[key] for key in ("sent", "received", "saves", "delivered") if key in figures},
        }


def attributes_in(statuses: Mapping[str, Mapping[str, Any]]) -> dict[str, dict[str, str]]:
    """Node -> attributes, of the statuses that nodes have reported."""
    return {name: dict(status["attributes"]) for name, status in statuses.items() if "attributes" in status}


def _copied(value: Any) -> Any:
    """A copy for the history, as the client may change its arguments and results."""
    if type(value) in _ATOMS:
        return value
    if type(value) is list and _ATOMS.issuperset(map(type, value)):
        return value.copy()
    try:
        return copy.deepcopy(value)
    except Exception:  # it cannot be sent either, and is refused with a reason
        return value


def messages_of(statuses: Any) -> list[dict[str, Any]]:
    """What nodes sent, by type, over all of them; the most frequent first."""
    totals = added_up(status.get("figures", {}) for status in statuses)["messages"]
    rows = [{"type": label, **row} for label, row in totals.items()]
    return sorted(rows, key=lambda row: (-row["sent"], row["type"]))


def added_up(figures: Any) -> dict[str, Any]:
    """Nested figures of several nodes, added number by number."""
    total: dict[str, Any] = {"messages": {}, "requests": {}}
    for one in figures:
        _add(total, one)
    return total


def _add(total: dict[str, Any], more: Mapping[str, Any]) -> None:
    for key, value in more.items():
        if isinstance(value, Mapping):
            _add(total.setdefault(key, {}), value)
        else:
            total[key] = total.get(key, 0) + value


def reply_of(node: str, kind: str, ok: bool, value: Any) -> Any:
    """What the client gets. Raises :class:`RequestFailed` for a refusal.

    A program in another language refuses with a code, which says whether the request surely had no effect.
    """
    if ok:
        return value
    if isinstance(value, dict):
        raise RequestFailed(
            f"{node} refused {kind}: {value['text']}", node=node, reason=value, definite=value["definite"]
        )
    raise RequestFailed(f"{node} refused {kind}: {value}", node=node, reason=value)
