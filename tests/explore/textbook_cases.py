"""Textbook protocols with clocks, draws, IDs, Byzantine nodes and graphs, in the idioms that users choose.

Each class is correct for its scenario in ``CASES``, and violates it with ``bug=True``.
"""

import math
import time
import uuid
from collections import Counter
from datetime import UTC, datetime, timedelta

import networkx as nx

import gostore as gs


class Node:
    def __init__(self, me, bug):
        self.me, self.bug = me, bug

    def broadcast(self, message):
        for peer in self.me.peers:
            self.me.send(peer, message)


# clocks


class TokenBucket(Node):
    """Admits one request per second."""

    def on_start(self):
        self.tokens, self.refilled, self.admitted = 1.0, time.monotonic(), []

    def on_request(self, request):
        now = time.monotonic()
        self.tokens = min(2 if self.bug else 1, self.tokens + (now - self.refilled))
        self.refilled = now
        if self.tokens >= 1:
            self.tokens -= 1
            self.admitted.append(now)
        return True


def keeps_rate(nodes):
    times = nodes["n1"].admitted
    return all(times[index] - times[index - 1] > 0.9 for index in range(1, len(times)))


class HybridClock(Node):
    stamp, is_causal = (0, 0), True

    def tick(self, *seen):
        wall, count = max([self.stamp, *seen])
        physical = int(time.time() * 1000)
        self.stamp = (physical, 0) if physical > wall else (wall, count + 1)

    def on_request(self, request):
        self.tick()
        self.broadcast(self.stamp)
        return True

    def on_message(self, sender, message):
        self.tick(*([] if self.bug else [message]))
        self.is_causal &= self.stamp > message


class MillisecondLease(Node):
    until_ms = 0

    def now_ms(self):
        return int(self.me.now() * 1000)

    async def on_request(self, request):
        asked_ms = self.now_ms()
        await self.me.call("n2", "lease")
        self.until_ms = (self.now_ms() if self.bug else asked_ms) + 9_000
        return True

    def on_call(self, sender, message):
        self.until_ms = self.now_ms() + 10_000

    def is_valid(self):
        return self.now_ms() < self.until_ms


def server_outlasts_client(nodes):
    return nodes["n2"].is_valid() or not nodes["n1"].is_valid()


class Session(Node):
    expires = None

    async def on_request(self, request):
        asked = datetime.now(UTC)
        await self.me.call("n2", "open")
        self.expires = asked + timedelta(minutes=30 if self.bug else 25)
        return True

    def on_call(self, sender, message):
        self.expires = datetime.now(UTC) + timedelta(minutes=30)

    def is_valid(self):
        return self.expires is not None and datetime.now(UTC) < self.expires


class Cristian(Node):
    """Estimates the offset of the server's clock, which is 0, within half the round trip."""

    offset = 0.0

    async def on_request(self, request):
        sent = self.me.now()
        remote = await self.me.call("n2", "time?")
        received = self.me.now()
        self.offset = remote + (0 if self.bug else (received - sent) / 2) - received
        return True

    def on_call(self, sender, message):
        return self.me.now()


class CommitWait(Node):
    """Spanner: a commit is reported only after its timestamp has certainly passed."""

    stamp, is_ordered = None, True

    async def on_request(self, request):
        self.stamp = float(self.me.now()) + 0.007
        await self.me.sleep(0.007 if self.bug else 0.014)
        self.broadcast(self.stamp)
        return True

    def on_message(self, sender, message):
        self.is_ordered &= self.me.now() - 0.006 > message


class CircuitBreaker(Node):
    opened, closed_early = None, False

    def on_request(self, request):
        if self.opened is None:
            self.opened = time.time()
        elif (math.ceil if self.bug else math.floor)(time.time() - self.opened) >= 30:
            self.closed_early = time.time() - self.opened < 29.5
        return True


class TimestampedFlood(Node):
    """Identifies each message by its origin and the time."""

    def on_start(self):
        self.seen = set()

    def on_request(self, request):
        self.on_message(self.me.name, (self.me.name, self.me.now(), request.args[0]))
        return True

    def on_message(self, sender, message):
        key = message[0] if self.bug else message[:2]
        if key not in self.seen:
            self.seen.add(key)
            self.me.deliver(message[2])
            self.broadcast(message)


class Fischer(Node):
    """Fischer's mutual exclusion, with the shared variable at n3."""

    owner, is_inside = None, False

    async def on_request(self, request):
        if await self.me.call("n3", "read") is None:
            await self.me.call("n3", "write")
            await self.me.sleep(0.15 if self.bug else 0.25)
            self.is_inside = await self.me.call("n3", "read") == self.me.name
        return True

    def on_call(self, sender, message):
        if message == "write":
            self.owner = sender
        return self.owner


class Standby(Node):
    """n1 stops serving without acknowledgements, before n2 takes over."""

    def on_start(self):
        self.contact, self.is_active = self.me.now(), self.me.name == "n1"
        self.me.timer("tick", 1)

    def on_timer(self, name):
        silence = self.me.now() - self.contact
        if self.me.name == "n1":
            self.is_active &= silence < 1.5
            self.broadcast(self.me.now())
        elif silence > (1.5 if self.bug else 2.8):
            self.is_active = True
        self.me.timer("tick", 1)

    def on_message(self, sender, message):
        if self.me.name == "n1":
            self.contact = max(self.contact, message)
        elif not self.is_active:
            self.contact = self.me.now()
            self.me.send(sender, message)


# draws


class JitteredRetry(Node):
    attempt, is_done = 0, False

    def on_request(self, request):
        self.on_timer("retry")
        return True

    def on_timer(self, name):
        self.broadcast("ping")
        self.attempt = min(self.attempt + 1, 2)
        if not self.bug or self.attempt < 2:
            self.me.timer("retry", self.me.random.uniform(0.5, 1) * 2**self.attempt)

    def on_message(self, sender, message):
        if message == "ping":
            self.me.send(sender, "pong")
        else:
            self.is_done = True
            self.me.cancel("retry")


class RootContention(Node):
    """IEEE 1394: two nodes toss coins until they differ."""

    is_root = False

    def on_start(self):
        self.coin = self.me.random.randrange(0, 1 if self.bug else 2)
        self.broadcast(self.coin)

    def on_message(self, sender, message):
        if message == self.coin:
            self.on_start()
        else:
            self.is_root = self.coin > message


class StoredTimeout(Node):
    """One term of Raft's election. Each node draws its timeout once."""

    def on_start(self):
        self.timeout = self.me.random.uniform(0.15, 0.3)
        self.voted, self.leads = None, False
        self.me.timer("election", self.timeout)

    def on_timer(self, name):
        if self.voted is None:
            self.voted = self.me.name
            self.broadcast("ask")

    def on_message(self, sender, message):
        if message == "vote":
            self.leads = True
        elif self.voted is None or self.bug:
            self.voted = sender
            self.me.send(sender, "vote")
            self.me.timer("election", self.timeout)


# IDs


class IdempotentDeposit(Node):
    def on_start(self):
        self.balance, self.applied = 0, set()

    async def on_request(self, request):
        key = uuid.uuid4().hex
        for _ in range(2):
            try:
                return await self.me.call("n2", uuid.uuid4().hex if self.bug else key, timeout_s=1)
            except TimeoutError:
                continue
        return False

    def on_call(self, sender, message):
        self.balance += message not in self.applied
        self.applied.add(message)
        return True


class ObservedRemoveSet(Node):
    def on_start(self):
        self.tags, self.removed = set(), set()

    def on_request(self, request):
        message = ("add", [str(uuid.uuid4())]) if request.kind == "add" else ("remove", sorted(self.tags))
        self.on_message(self.me.name, message)
        self.broadcast(message)
        return True

    def on_message(self, sender, message):
        kind, tags = message
        if kind == "add":
            self.tags |= set(tags) - (set() if self.bug else self.removed)
        else:
            self.tags -= set(tags)
            self.removed |= set(tags)


class RandomIdElection(Node):
    """The node with the highest random ID leads."""

    leads = False

    def on_start(self):
        self.number = self.me.random.getrandbits(64)

    async def on_request(self, request):
        others = self.me.peers[:1] if self.bug else self.me.peers
        asked = [self.me.name, *others]
        self.leads = self.number == max((await self.me.quorum("id?", len(asked), nodes=asked)).values())
        return True

    def on_call(self, sender, message):
        return self.number


def one_leader(nodes):
    return sum(node.leads for node in nodes.values()) <= 1


# Byzantine nodes


class EchoBroadcast(Node):
    def on_start(self):
        self.echoes, self.has_delivered = {}, False

    def on_request(self, request):
        self.broadcast(("send", request.args[0]))
        self.on_message(self.me.name, ("send", request.args[0]))
        return True

    def on_message(self, sender, message):
        kind, value = message
        if kind == "send" and self.me.name not in self.echoes:
            self.broadcast(("echo", value))
        self.echoes.setdefault(self.me.name if kind == "send" else sender, value)
        if not self.has_delivered and list(self.echoes.values()).count(value) >= (2 if self.bug else 3):
            self.has_delivered = True
            self.me.deliver(value)


class OralMessages(Node):
    """Lamport, Shostak and Pease's OM(1). n1 is the commander."""

    async def on_start(self):
        if self.me.name == "n1":
            self.broadcast(self.me.random.choice(["attack", "retreat"]))
            return
        order = dict(await self.me.round()).get("n1", "retreat")
        self.broadcast(order)
        orders = [order, *(value for _, value in await self.me.round())]
        self.me.deliver(order if self.bug else Counter(orders).most_common(1)[0][0])


class VouchedRead(Node):
    """Accepts a value that f + 1 replicas report."""

    value = None

    async def on_request(self, request):
        replies = await self.me.quorum("read", 2 if self.bug else 3, nodes=self.me.peers)
        self.value = Counter(replies.values()).most_common(1)[0][0]
        return True

    def on_call(self, sender, message):
        return "true"


class Forger:
    def on_call(self, sender, message):
        return "forged"


# graphs


class BellmanFord(Node):
    distance = math.inf

    def on_start(self):
        if self.me.label == 0:
            self.on_message(self.me.name, 0)

    def on_message(self, sender, message):
        if self.distance == math.inf or (message < self.distance and not self.bug):
            self.distance = message
            self.broadcast(message + 1)


class IndependentSet(Node):
    """One phase of Luby's algorithm."""

    has_joined = False

    async def on_start(self):
        rank = self.me.random.randrange(3)
        self.broadcast(rank)
        best = max(value for _, value in await self.me.round())
        self.has_joined = rank >= best if self.bug else rank > best


def is_independent(nodes):
    return not any(node.has_joined and nodes[peer].has_joined for node in nodes.values() for peer in node.me.peers)


class TimedFlood(Node):
    """Waits for as long as a flood needs to cross the graph."""

    def on_start(self):
        self.highest, self.began = self.me.label, self.me.now()
        self.broadcast(self.highest)
        self.me.timer("decide", 1.5 if self.bug else 2.5)

    def on_message(self, sender, message):
        if message > self.highest:
            self.highest = message
            self.broadcast(message)

    def on_timer(self, name):
        print(f"decided after {self.me.now() - self.began:.1f} s")
        self.me.deliver(self.highest)


ONE = {"n1": ["go"]}
TWO = {"n1": ["go"], "n2": ["go"]}
TWO_VALUES = {"n1": [("broadcast", "a"), ("broadcast", "b")]}

CASES = {
    TokenBucket: (1, {"ask": {"n1": ["go"] * 3}, "always": keeps_rate}),
    HybridClock: (2, {"ask": TWO, "always": lambda nodes: nodes["n2"].is_causal, "clock_drift": 0.01}),
    MillisecondLease: (2, {"ask": ONE, "always": server_outlasts_client, "clock_drift": 0.01}),
    Session: (2, {"ask": ONE, "always": server_outlasts_client, "clock_drift": 0.01}),
    Cristian: (2, {"ask": ONE, "always": lambda nodes: abs(nodes["n1"].offset) < 0.06, "max_delay_s": 0.1}),
    # Commit wait assumes a bounded offset between the clocks, and any drift makes the offset grow without a limit.
    CommitWait: (2, {"ask": ONE, "always": lambda nodes: nodes["n2"].is_ordered, "clock_drift": 0}),
    CircuitBreaker: (1, {"ask": {"n1": ["go"] * 2}, "always": lambda nodes: not nodes["n1"].closed_early}),
    TimestampedFlood: (2, {"ask": TWO_VALUES, "check": "reliable-broadcast", "channels": "reliable"}),
    Fischer: (
        3,
        {
            "ask": TWO,
            "always": lambda nodes: sum(node.is_inside for node in nodes.values()) <= 1,
            "channels": "reliable",
            "max_delay_s": 0.1,
        },
    ),
    Standby: (2, {"always": lambda nodes: sum(node.is_active for node in nodes.values()) <= 1}),
    JitteredRetry: (2, {"ask": ONE, "eventually": lambda nodes: nodes["n1"].is_done}),
    RootContention: (2, {"eventually": lambda nodes: nodes["n1"].is_root != nodes["n2"].is_root, "channels": "fifo"}),
    StoredTimeout: (3, {"always": one_leader}),
    IdempotentDeposit: (2, {"ask": ONE, "always": lambda nodes: nodes["n2"].balance <= 1}),
    ObservedRemoveSet: (
        2,
        {
            "ask": {"n1": ["add", "remove"], "n2": ["add"]},
            "eventually": lambda nodes: nodes["n1"].tags == nodes["n2"].tags,
            "channels": "reliable",
        },
    ),
    RandomIdElection: (3, {"ask": {"n2": ["go"], "n3": ["go"]}, "always": one_leader}),
    EchoBroadcast: (4, {"ask": TWO_VALUES, "check": "consensus", "byzantine": {"n1": "twins"}}),
    OralMessages: (4, {"check": "consensus", "channels": "synchronous", "byzantine": {"n1": "twins"}}),
    VouchedRead: (4, {"ask": ONE, "always": lambda nodes: nodes["n1"].value != "forged", "byzantine": {"n2": Forger}}),
    BellmanFord: (
        nx.cycle_graph(4),
        {"eventually": lambda nodes: [node.distance for node in nodes.values()] == [0, 1, 2, 1], "channels": "fifo"},
    ),
    IndependentSet: (nx.path_graph(3), {"always": is_independent, "channels": "synchronous"}),
    TimedFlood: (nx.path_graph(3), {"check": "consensus", "channels": "reliable", "max_delay_s": 1}),
}
"""The nodes and the other fields of each class's specification."""


def specification(protocol, *, bug):
    nodes, fields = CASES[protocol]
    if isinstance(nodes, int):
        return gs.Specification({"n": gs.role(protocol, nodes, bug=bug)}, **fields)
    return gs.Specification(gs.role(protocol, bug=bug), nodes, **fields)
