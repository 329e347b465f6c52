"""Runs the nodes of random executions as live cores, without copying or comparing their states.

Each node has its own copy of the protocol's code, as in every engine. Loading that copy takes as long as dozens of
callbacks, so a node keeps it, and each start only resets its variables to the values that they had after loading.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Hashable, Sequence
from typing import Any, Final

from gostore.check.run_records import Crash, Entry, GrowingRecords, with_records
from gostore.explore.model.copying.hidden_state import is_immutable
from gostore.explore.model.copying.state_copy import UncomparableValue, key_of
from gostore.explore.model.copying.state_recipes import FrozenState
from gostore.explore.model.node_instance import HiddenStateFound, NodeInstance
from gostore.explore.model.transitions import CUTS_MAX, NodeTransitions
from gostore.explore.sampling.abstract_state import IS_DOWN, LATEST_WRITE, Abstraction, AbstractState
from gostore.explore.sampling.nodes import CrashPoint, Effects, choose_cut
from gostore.explore.sampling.seeded_draws import SeededDraws
from gostore.explore.search_config import Setup
from gostore.protocol.actions import Action, Deliver, Failed, Reply, Send, Write
from gostore.protocol.byzantine import is_byzantine
from gostore.protocol.durable_state import state_after
from gostore.protocol.node import Core
from gostore.protocol.rounds import ROUND_TIMER
from gostore.protocol.suspending_core import InputHistory
from gostore.protocol.topology import peers_for, topology_in

_RESULTS: Final = frozenset({Deliver, Reply})


def can_run_live(config: Setup) -> bool:
    """Return whether the nodes can be live cores. A sandbox, ``start`` and ``peek`` all need copies of states."""
    return config.is_local and config.start is None and config.peek is None


class _LiveNode:
    """One node: its copy of the code, its core and its disk."""

    def __init__(self, config: Setup, index: int, draws: SeededDraws) -> None:
        self._on_clock_read: Callable[[], None]
        self._peers: tuple[str, ...]
        self.name = config.names[index]
        self.core: Core
        self.writes: list[bytes] = []
        self.life = 0
        self.clock_s = 0.0
        self._index = index
        self._log = config.parts.log
        self._program = config.programs[index]
        self._draws = draws
        self._changing: set[tuple[str, str]] = set()
        """The variables that a callback has assigned, which a reset must therefore restore."""
        self._instance: NodeInstance | None = None
        self._loaded: FrozenState | None = None
        """The variables as they are after loading, or None if only loading again can restore them."""
        self._parameters: object = None

    def begin(self, peers: tuple[str, ...], on_clock_read: Callable[[], None]) -> None:
        """Prepare the first start of an execution, whose graph may differ from that of the previous one."""
        if self._instance is not None and peers is not self._peers:
            self.core.set_first_peers(peers)
        self._peers = peers
        self._on_clock_read = on_clock_read
        self.writes = []
        self.life = 0

    def start(self) -> list[Action]:
        """Start the next incarnation from the disk, and return its actions."""
        self.life += 1
        if not self._reset():
            self._load()
        core = self.core
        core.life = self.life
        core.saved = state_after(None, *self.writes)
        core.failed = False
        core.cancel_write()
        return core.start()

    def _reset(self) -> bool:
        """Discard the previous incarnation, and restore the variables. Return False if the code must be loaded."""
        instance = self._instance
        if instance is None or self._loaded is None or self._key_of_parameters() != self._parameters:
            return False
        try:
            instance.compare()
        except HiddenStateFound as found:
            self._changing.add(found.what)
            return False
        instance.begin_callback()
        instance.thaw(self._loaded)
        return True

    def _load(self) -> None:
        self.core = self._new_core()
        self._instance = NodeInstance(self._index, self.core, self._changing, self._draws, self._new_core)
        self._parameters = self._key_of_parameters()
        # The draws of top-level statements belong to each start.
        self._loaded = None if self._draws.draws else self._instance.freeze()

    def _new_core(self) -> Core:
        with contextlib.nullcontext() if is_byzantine(self._program) else self._log.lines.probing():
            core = self._program.core(
                self.name, self._peers, life=self.life, rng=self._draws, clock=self._read_clock,
                saved=None, note=lambda text: None,
            )  # fmt: skip
        self._log.add_class(core)
        if core.modules is not None:
            self._log.installed |= core.modules.installed
        if isinstance(history := getattr(core, "history", None), InputHistory):
            history.drop()
        return core

    def _read_clock(self) -> float:
        self._on_clock_read()
        return self.clock_s

    def _key_of_parameters(self) -> object:
        """Return a value that differs once the protocol has changed one of its parameters in place."""
        mutable = [value for value in self.core.parameters.values() if not is_immutable(value)]
        with contextlib.suppress(UncomparableValue):
            return key_of(mutable) if mutable else None
        return object()


class NodePool:
    """The loaded nodes of several configurations, which run one execution at a time and share their activity log."""

    def __init__(self) -> None:
        self.draws = SeededDraws()
        self._nodes: dict[Hashable, _LiveNode] = {}

    def node(self, config: Setup, index: int) -> _LiveNode:
        """Return the node of ``config`` with this ``index``."""
        key = (id(config.programs[index]), config.names[index], index)  # The node keeps its program alive.
        if key not in self._nodes:
            self._nodes[key] = _LiveNode(config, index, self.draws)
        return self._nodes[key]


def _peers_of(name: str, config: Setup) -> tuple[str, ...]:
    others = tuple(other for other in config.names if other != name)
    return peers_for(name, others, topology_in(config.names), config.channels)


class LiveNodes:
    """The :class:`~gostore.explore.sampling.nodes.Nodes` of ``config`` as live cores."""

    def __init__(
        self,
        config: Setup,
        transitions: NodeTransitions,
        on_clock_read: Callable[[], None],
        pool: NodePool | None = None,
    ) -> None:
        pool = pool or NodePool()
        self._on_clock_read = on_clock_read
        self._names = config.names
        self._requests = transitions.requests
        self._monitor = transitions.records
        self._records: dict[str, list[Entry]] = {}
        """Each node's requests, replies, deliveries and crashes, if a property reads them."""
        self._is_lossy = config.channels == "lossy"
        self._draws = pool.draws
        self._nodes = [pool.node(config, index) for index in range(len(config.names))]
        self._peers = [_peers_of(name, config) for name in config.names]
        self._running: list[_LiveNode] = []
        self.abstraction = Abstraction()
        self._source = GrowingRecords(self._records)
        self._recorded: dict[str, Any] | None = None
        """Caches :meth:`objects`, and with it the properties' view, until a record or the running nodes change."""

    def begin(self, node: int, seed: int, cut: int) -> Effects:
        if not node:
            self._draws.taken_ids.clear()
            self._running = []
            self._records = {name: [] for name in self._names}
            self._source = GrowingRecords(self._records)
        self._nodes[node].begin(self._peers[node], self._on_clock_read)
        return self.handle(node, "start", None, 0.0, seed, cut)

    def handle(self, node: int, kind: str, what: Any, clock_s: float, seed: int, cut: int) -> Effects:
        live = self._nodes[node]
        live.clock_s = clock_s
        self._draws.begin_callback(seed)
        if kind == "message":
            actions = live.core.message(self._names[what.sender], what.data)
        elif kind == "timer":
            actions = live.core.timer(what)
        elif kind == "request":
            actions = live.core.request(*self._requests[what])
        elif kind == "round":
            actions = live.core.timer(ROUND_TIMER)
        else:
            actions = live.start()
            self._recorded = None
            self._running = [one for one in self._nodes if one is live or one in self._running]
        draws = tuple(self._draws.draws)
        actions, cut = self._save(live, actions, cut) if live.core.is_writing else (actions, 0)
        if self._monitor is not None and (kind == "request" or not _RESULTS.isdisjoint(map(type, actions))):
            self._recorded = None
            delivered = [action.data for action in actions if type(action) is Deliver]
            replies = [(int(action.request), action.ok, action.data) for action in actions if type(action) is Reply]
            packed = self._monitor.extended((), what if kind == "request" else None, delivered, replies, is_up=True)
            self._records[live.name] += self._monitor.decoded(live.name, packed)
        return Effects(actions, draws, cut)

    def _save(self, live: _LiveNode, actions: list[Action], cut: int) -> tuple[list[Action], int]:
        """Complete the writes of a callback, or crash during one. Return all its actions, and the crash point or 0."""
        batches = [actions]
        while live.core.is_writing:
            batches.append(live.core.written())
        actions = [action for batch in batches for action in batch]
        points = _crash_points(batches) if cut else []
        if cut := choose_cut(points, cut, is_lossy=self._is_lossy):
            actions = points[cut - 1].done
        live.writes += [action.data for action in actions if type(action) is Write]
        return actions, cut

    def set_clocks(self, values_s: Sequence[float]) -> None:
        """Let the clocks of all nodes show these values, which a property may read between two callbacks."""
        for live, value_s in zip(self._nodes, values_s, strict=True):
            live.clock_s = value_s

    def crash(self, node: int) -> None:
        self._running.remove(self._nodes[node])
        self._records[self._names[node]].append(Crash())
        self._recorded = None

    def objects(self) -> dict[str, Any]:
        if self._recorded is not None:
            return self._recorded
        objects = {live.name: live.core.app for live in self._running}
        if self._monitor is None:
            return objects
        recorded = with_records(objects, self._names, self._source)
        if recorded.topology is None:  # On a graph, it also holds copies of the nodes' attributes.
            self._recorded = recorded
        return recorded

    def abstract_state(self) -> AbstractState:
        # The last state of a crashed node counts too: it shows what that node knew and the others do not.
        state = self.abstraction.state_of({live.name: live.core.app for live in self._nodes})
        latest_writes = [live.writes[-1:] for live in self._nodes]
        state[LATEST_WRITE] = tuple(map(latest_writes.count, latest_writes))
        if len(self._running) == len(self._nodes):
            return state
        return {IS_DOWN: tuple(live not in self._running for live in self._nodes), **state}


def _crash_points(batches: list[list[Action]]) -> list[CrashPoint]:
    """Return a callback's crash points in the model's order. Each batch waits for the write of the previous one."""
    before_writes = []
    after_writes = []
    done: list[Action] = []
    for writes, batch in enumerate(batches[:CUTS_MAX]):
        if any(type(action) is Failed for action in batch):
            return []
        if writes and (withheld := tuple(action for action in batch if isinstance(action, Send | Deliver))):
            after_writes.append(CrashPoint(writes, done, withheld))
        if writes + 1 < len(batches):
            unsaved = [action for action in batch if type(action) is not Write]
            before_writes.append(CrashPoint(writes + 1, done + unsaved, ()))
        done = done + batch
    return before_writes + after_writes
