"""The rule by which a client ends an attempt and tries another node. The router of a node follows it too.

The rule
--------
A call has a deadline, by default after 30 s. Until then it makes *attempts*, each at one node. It asks the leader of
its data first, and nodes that have recently failed or been late last. After a round of all nodes it pauses briefly.

1. **An attempt ends with the node's answer.** A result ends the call, and so does an error about the data, such as
   ``NotFound``. An error about the node or the shard, such as ``Unavailable``, leads to the next attempt.
2. **An attempt leaves a node that is gone.** Once a call has waited for 0.2 s, its node is probed. A node that then
   answers nothing for 1.2 s is gone. This holds for all calls, including the long polls of watches.
3. **An attempt leaves a node that is cut off** from the majority, which it notices within about a second. A mutation
   of data that has certainly had no effect yet waits up to 1.5 s for the node's refusal, so its error stays definite.
4. **An attempt ends when its allowance is used up.** That is at least 1.5 s, or four times as long as its function has
   recently taken. Unless the node or the shard's leader has failed, the next attempt gets at least four times as much,
   so that a call which is slow everywhere succeeds. A *long* call, such as a file write, has no allowance.
5. **Every mutation has a request id,** so repeating it is safe: under Raft, the store executes each id at most once.
   If an earlier attempt has taken effect, the call returns that attempt's result, which the node reads from the store.
   If it cannot, or if 1,024 newer clients have displaced this one, the call raises an indefinite error at once.
6. **At the deadline, the call raises the last error.** It is indefinite if any attempt was sent but not refused.

A call with ``via=``, or in a cluster of one node, has nowhere else to go, so it waits for its node until the deadline.

:mod:`gostore.store.comm.call_table` says which calls are reads, mutations and long.
:mod:`gostore.store.comm.call_constants` has the numbers, which grow on a busy machine, and :meth:`.Connection._ask` is
the loop.

How a node is watched
---------------------
:class:`Presence` sends one series of probes for all calls that wait for a node. A probe is a hello, which every release
answers without queueing it. Any answer to anything shows that the node is there, and so does a progressing transfer.
If it is there, a request or its reply may have been lost, so the oldest requests are retransmitted at once. If another
node reaches a silent one, the link is *cut*, and that node relays (:mod:`gostore.store.db.relays`).

A node that stops gracefully tells all its peers, clients included. They regard it as silent until it has restarted.
"""

from __future__ import annotations

import asyncio
import contextvars
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from gostore.common import retry_hints
from gostore.common.errors import GoStoreError, Timeout, Unavailable, Unreachable
from gostore.store.comm.call_constants import (
    DOUBT_S,
    GONE_S,
    HOPS,
    LATE,
    PATIENCE_S,
    PING_S,
    POLL_PROBE_S,
    PROBE_AFTER_S,
    PROBE_S,
    RESENT_MAX,
    SILENT_S,
    SLOW_LINK_BYTES_S,
    SMOOTHING,
    USED_UP,
)
from gostore.store.comm.calls import Leave, OutCall
from gostore.store.comm.wire import HELLO, Frame

if TYPE_CHECKING:
    from gostore.store.comm.endpoint import Endpoint
    from gostore.store.comm.peer_directory import Directory
    from gostore.store.comm.peers import Peer
    from gostore.store.comm.rpc_client import RpcClient
    from gostore.store.comm.send_path import Outbox

PROBE_IDS_FROM: Final = 1 << 48
"""A probe's id is this number plus its time in milliseconds, so that its answer tells the round-trip time."""

STOPPED: Final = "stopped answering"
CUT_OFF: Final = "lost contact with a majority of the nodes"


@dataclass(slots=True)
class _Doubt:
    """What is known about a node while it is probed. ``relay`` is a node that reaches it although it is silent."""

    peer: Peer
    until_s: float = 0.0
    is_silent: bool = False
    is_cut_off: bool = False
    relay: str | None = None
    ping_s: float = 0.0  # the earliest time of the next ping
    resend_s: float = 0.0  # the earliest time of the next retransmission


class Presence:
    """Finds out whether the nodes for which an endpoint waits are there, and ends the calls that may leave them."""

    def __init__(self, endpoint: Endpoint, directory: Directory, requests: RpcClient, outbox: Outbox) -> None:
        self._endpoint = endpoint
        self._directory = directory
        self._requests = requests
        self._outbox = outbox
        self._loop = asyncio.get_running_loop()
        self._context = contextvars.copy_context()  # The timer serves all calls, and must inherit nothing from one.
        self._is_armed = False
        self._doubts: dict[str, _Doubt] = {}
        self.on_silent: Callable[[str], None] = lambda name: None
        """Is called with each probe of a silent node."""

    def forget(self, name: str) -> None:
        """Stop probing a node that the directory has dropped. Its silence says nothing about its next process."""
        self._doubts.pop(name, None)

    def forget_reply_times(self) -> None:
        for peer in self._directory:
            callee = peer.conversation
            callee.round_trip_s = callee.usual_s = callee.deviation_s = 0.0

    def is_silent(self, name: str) -> bool:
        doubt = self._doubts.get(name)
        return (doubt is not None and doubt.is_silent and doubt.peer.conversation.quiet_s > 0) or self.has_stopped(name)

    def announce_stop(self) -> None:
        """Tell all peers that this node is about to stop. Whoever misses the message finds out by probing."""
        for peer in self._directory:
            self._endpoint.cast(peer.name, "cls", "stopping")

    def note_stop(self, name: str) -> None:
        """Record a peer's announcement that it stops."""
        self._directory.find(name).has_stopped = True

    def has_stopped(self, name: str) -> bool:
        peer = self._directory.others.get(name)
        return peer is not None and peer.has_stopped

    def has_failed(self, name: str) -> bool:
        """Return whether a node is silent or cut off."""
        return self.is_silent(name) or (name in self._doubts and self._doubts[name].is_cut_off)

    def relay(self, name: str) -> str | None:
        """Return a node that reaches ``name``, if the direct link is known to be cut."""
        relay = self._doubts[name].relay if self.is_silent(name) and not self.has_stopped(name) else None
        return None if relay is None or self.is_silent(relay) else relay

    def is_unreachable(self, name: str) -> bool:
        """Return whether a node is silent, and has no relay."""
        return self.is_silent(name) and self.relay(name) is None

    def set_relay(self, name: str, relay: str | None) -> None:
        """Record that a probed node is silent, and which node reaches it, if any. Its next answer ends both."""
        if doubt := self._doubts.get(name):
            doubt.is_silent = True
            doubt.relay = relay
            doubt.peer.conversation.quiet_s += PROBE_S

    def doubt(self, name: str) -> None:
        """Probe a node until it answers, for at most :data:`DOUBT_S` from now."""
        with suppress(Unreachable, Unavailable):  # A call to this node fails at once.
            self._doubt(self._directory.find(name))

    def _doubt(self, peer: Peer) -> None:
        if peer.name not in self._doubts or self._doubts[peer.name].peer is not peer:
            self._doubts[peer.name] = _Doubt(peer)
            peer.conversation.quiet_s = 0.0
            self._probe(peer)
            self.arm()
        self._doubts[peer.name].until_s = self._loop.time() + DOUBT_S

    def arm(self) -> None:
        """Start the timer that looks for waiting calls, unless it runs."""
        if not self._is_armed:
            self._is_armed = True
            self._loop.call_later(PROBE_S, self._on_timer, context=self._context)

    def _probe(self, peer: Peer) -> None:
        peer.conversation.quiet_s += PROBE_S
        if peer.conversation.quiet_s < peer.conversation.round_trip_s:  # Answers to many clients could fill its link.
            return
        probe_id = PROBE_IDS_FROM + int(self._loop.time() * 1000)
        self._outbox.send(peer, Frame(HELLO, probe_id, remaining_ms=self._outbox.founding))

    def on_probe_answered(self, peer: Peer, probe_id: int) -> None:
        peer.conversation.round_trip_s = self._loop.time() - (probe_id - PROBE_IDS_FROM) / 1000

    def _on_timer(self) -> None:
        self._is_armed = False
        if self._outbox.closed:
            return
        now_s = self._loop.time()
        watched = [call for call in self._requests.caller.outstanding() if call.leave is not Leave.UNWATCHED]
        waiting: dict[str, list[OutCall]] = {}
        for call in watched:
            if now_s - call.start_s >= PROBE_AFTER_S:
                waiting.setdefault(call.payload.peer.name, []).append(call)
        for name, doubt in list(self._doubts.items()):
            is_back = not (doubt.peer.conversation.quiet_s or doubt.is_cut_off)
            if name not in waiting and (is_back or now_s >= doubt.until_s):
                self.forget(name)
            else:
                self._examine(doubt, waiting.get(name, []), now_s)
        for calls in waiting.values():
            self._doubt(calls[0].payload.peer)
        if watched or self._doubts:
            self.arm()

    def _examine(self, doubt: _Doubt, waiting: list[OutCall], now_s: float) -> None:
        """Judge a node by its answers since the last probe, act on the calls that wait for it, and probe it again."""
        name = doubt.peer.name
        callee = doubt.peer.conversation
        is_progressing = now_s - callee.arriving_s < GONE_S
        if now_s - callee.arriving_s <= PROBE_S:
            callee.quiet_s = 0.0
        # A probe may be queued behind a large request.
        slack_s = max((call.payload.frame.size_bytes for call in waiting), default=0) / SLOW_LINK_BYTES_S
        slow_s = HOPS / 2 * max(callee.round_trip_s, self._endpoint.pace.delay_s)
        if not callee.quiet_s:
            doubt.is_silent = False
            doubt.relay = None
            awaited = [call for call in waiting if Leave.POLL not in call.leave]
            is_idle = bool(waiting) and not (awaited or doubt.is_cut_off)
            if is_idle and now_s < doubt.ping_s:
                return
            if not is_progressing:
                self._resend(doubt, awaited, now_s)
            if now_s >= doubt.ping_s and (doubt.is_cut_off or any(Leave.PINGED in call.leave for call in waiting)):
                doubt.ping_s = now_s + (POLL_PROBE_S if is_idle else PING_S) + callee.round_trip_s
                with suppress(RuntimeError):  # The node is stopping.
                    self._endpoint.env.tasks.start(self._ping(doubt), name=f"ping {name}")
        # A client only asks a silent node last. A node would act on it, so it first lets a transfer pause.
        elif callee.quiet_s >= max(SILENT_S, slow_s) + slack_s and (self._endpoint._client or not is_progressing):
            doubt.is_silent = True
            self.on_silent(name)
        gone_s = max(GONE_S, slow_s) + slack_s
        if callee.quiet_s >= gone_s:
            self._leave([call for call in waiting if now_s - call.start_s >= gone_s], Leave.GONE, STOPPED)
        if self.relay(name):
            self._leave(waiting, Leave.CUT_LINK, f"cannot be reached from {self._endpoint.name}")
        if doubt.is_cut_off:
            self._leave(waiting, Leave.CUT_OFF, CUT_OFF)
            # A mutation with the usual allowance has been refused by now. Any other must not wait longer.
            patience_s = self._endpoint.pace.at_least(PATIENCE_S, HOPS)
            expired = [call for call in waiting if call.repeatable and now_s - call.start_s >= patience_s]
            self._leave([call for call in expired if not call.done], Leave.PINGED, CUT_OFF)
        self._probe(doubt.peer)

    def _resend(self, doubt: _Doubt, waiting: list[OutCall], now_s: float) -> None:
        pause_s = PROBE_AFTER_S + HOPS / 2 * doubt.peer.conversation.round_trip_s
        if now_s >= doubt.resend_s:
            doubt.resend_s = now_s + pause_s
            for call in waiting[:RESENT_MAX]:
                if now_s - call.start_s >= pause_s and (call.attempts_left > 0 or call.at_work):
                    self._requests.act(self._requests.caller.nudge(call, now_s), call)

    async def _ping(self, doubt: _Doubt) -> None:
        with suppress(GoStoreError):  # The probes decide whether the node is silent.
            reply = await self._endpoint.call(doubt.peer.name, "admin", "ping", timeout_s=DOUBT_S, attempts=1)
            doubt.is_cut_off = bool(reply.value.get("cut_off"))

    def _leave(self, waiting: list[OutCall], reason: Leave, text: str) -> None:
        """End those calls that may leave their node for this reason. The error is definite if one was not sent."""
        for call in waiting:
            if reason in call.leave:
                name = call.payload.peer.name
                message = f"{name} {text} during {call.payload.frame.route.decode()}"
                error = Timeout(message, definite=not call.bound).with_hint(retry_hints.LEFT, [name, text])
                self._requests.fail(call, error)


class Allowances:
    """Learns how long one caller's functions take, and gives each attempt its time, at least ``least_s``."""

    def __init__(self, endpoint: Endpoint, least_s: float) -> None:
        self._endpoint = endpoint
        self._least_s = least_s
        self._usual_s: dict[str, float] = {}
        endpoint.pace.on_forget.append(self._usual_s.clear)

    def allowance_s(self, function: str, late: int = 0, size_bytes: int = 0) -> float:
        """Return the time that an attempt may take, if ``late`` earlier attempts have used up their allowances."""
        least_s = self._endpoint.pace.at_least(self._least_s, HOPS) + size_bytes / SLOW_LINK_BYTES_S
        return max(least_s, LATE * self._usual_s.get(function, 0.0)) * LATE**late

    def record(self, function: str, took_s: float, *, may_jump: bool = False) -> None:
        """Record the duration of a successful attempt. ``may_jump``: a longer one becomes the usual one at once."""
        usual_s = self._usual_s.get(function, 0.0)
        self._usual_s[function] = max(usual_s + SMOOTHING * (took_s - usual_s), took_s if may_jump else 0.0)

    def was_late(self, node: str, error: GoStoreError, took_s: float, allowance_s: float) -> bool:
        """Return whether a failed attempt needs more time, rather than another node or a leader."""
        if error.details.get(retry_hints.NO_LEADER) or self._endpoint.presence.has_failed(node):
            return False
        return took_s >= USED_UP * allowance_s
