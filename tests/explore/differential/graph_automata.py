"""Random automata on random graphs, and their reachable states by a naive explorer that shares no code with GoStore.

A node's state is (value, fuel). :func:`react` decides every transition from a hash of all that the node knows. A
transition that sends or asks for a round costs fuel, so every execution ends.
"""

import zlib
from itertools import product

UNORDERED = ("reliable", "lossy")

SPARE_DUPLICATE = ("", "", 0)
"""Stays among the messages in flight until the network has made its one duplicate."""


def react(salt, state, peers, event):
    """Return the next state, the (receiver, message) pairs to send, and whether another round is needed."""
    bits = zlib.crc32(repr((salt, state, event)).encode()) * 2_654_435_761 >> 16
    value, fuel = bits % 5, state[1]
    if not fuel or bits >> 3 & 3 == 0:
        return (value, fuel), [], False
    receivers = [peer for place, peer in enumerate([*peers, *peers[:1]]) if bits >> 6 + place & 1]
    return (value, fuel - 1), [(peer, bits >> 14 + at & 1) for at, peer in enumerate(receivers)], bool(bits >> 5 & 1)


class Automaton:
    """Reacts to its start, to a request, and to a timer with a coin toss."""

    def on_start(self):
        self.state = 0, self.me.data["fuel"]
        if self.me.data["has_timer"]:
            self.me.timer("once", 0.015)
        self.step("start")

    def on_request(self, request):
        self.step("request")
        request.reply()

    def on_timer(self, name):
        self.step(("timer", self.me.random.choice([0, 1])))

    def step(self, event):
        self.state, sends, is_needed = react(self.me.data["salt"], self.state, self.me.peers, event)
        for peer, message in sends:
            self.me.send(peer, message + self.me.edge(peer)["weight"])
        return is_needed


class OnMessage(Automaton):
    def on_message(self, sender, message):
        self.step((sender, message))


class OnRound(Automaton):
    def on_round(self, inbox):
        return self.step(inbox)


class OnBoth(OnMessage, OnRound):
    pass


class Awaiting(Automaton):
    async def on_start(self):
        super().on_start()
        while self.step(await self.me.round()):
            pass


class Reference:
    """The transition system. A node is (state, interest in the next round, pending events), or None after a crash."""

    def __init__(self, graph, classes, channels, crashes, asked):
        self.graph, self.classes, self.channels, self.crashes, self.asked = graph, classes, channels, crashes, asked
        self.duplicates = "unlimited" if channels == "lossy" else 0

    def reachable(self, limit):
        """Return each reachable combination of the nodes' states, or None if there are over ``limit`` global states."""
        nodes, sent = {}, [SPARE_DUPLICATE] * (self.duplicates == 1)
        for name, data in self.graph.nodes(data=True):
            pending = ("timer",) * data["has_timer"] + ("request",) * (name in self.asked)
            nodes[name] = (0, data["fuel"]), "none" if self.classes[name] is OnMessage else "needs", pending
            self.step(nodes, sent, name, "start")
        queue, seen = [(nodes, sent)], set()
        while queue and len(seen) <= limit:
            nodes, sent = queue.pop()
            sent = set(sent) if self.duplicates == "unlimited" else sent
            sent = sorted(sent, key=None if self.channels in UNORDERED else lambda message: message[:2])
            if (key := (tuple(nodes.values()), tuple(sent))) not in seen:
                seen.add(key)
                queue += self.local_events(nodes, sent)
                queue += self.rounds(nodes, sent) if self.channels == "synchronous" else self.deliveries(nodes, sent)
        return None if queue else {tuple(node and node[0] for node in nodes) for nodes, _ in seen}

    def step(self, nodes, sent, name, event):
        edges = self.graph[name]
        state, sends, is_needed = react(self.graph.nodes[name]["salt"], nodes[name][0], sorted(edges), event)
        nodes[name] = state, *nodes[name][1:]
        sent += [(name, peer, message + edges[peer]["weight"]) for peer, message in sends]
        return is_needed

    def local_events(self, nodes, sent):
        for name, node in nodes.items():
            for kind in node[2] if node else ():
                for event in [("timer", 0), ("timer", 1)] if kind == "timer" else [kind]:
                    after = {**nodes, name: (*node[:2], tuple(one for one in node[2] if one != kind))}, list(sent)
                    self.step(*after, name, event)
                    yield after

    def deliveries(self, nodes, sent):
        """Yield the state after each delivery. A lost message is one that is never chosen."""
        for index, (sender, to, message) in enumerate(sent):
            if to and (self.channels in UNORDERED or (sender, to) not in [earlier[:2] for earlier in sent[:index]]):
                remainders = [list(sent) if self.duplicates == "unlimited" else sent[:index] + sent[index + 1 :]]
                if SPARE_DUPLICATE in sent:
                    remainders.append([one for one in sent if one != SPARE_DUPLICATE])
                for remainder in remainders:
                    after = dict(nodes), remainder
                    self.step(*after, to, (sender, message))
                    yield after

    def rounds(self, nodes, sent):
        alive = [name for name in nodes if nodes[name]]
        for name in alive if len(nodes) - len(alive) < self.crashes else ():
            queues = [[one for one in sent if one[:2] == (name, to)] for to in nodes]
            for kept in product(*([queue[:count] for count in range(len(queue) + 1)] for queue in queues)):
                yield {**nodes, name: None}, sum(kept, [one for one in sent if one[0] != name])
        if not sent and all(nodes[name][1] != "needs" for name in alive):
            return
        after, following = dict(nodes), []
        for name in alive:
            inbox, cls = [(sender, message) for sender, to, message in sent if to == name], self.classes[name]
            for message in inbox if issubclass(cls, OnMessage) else ():
                self.step(after, following, name, message)
            if nodes[name][1] != "none":
                otherwise = "none" if cls is Awaiting else "listens"
                interest = "needs" if self.step(after, following, name, inbox) else otherwise
                after[name] = after[name][0], interest, after[name][2]
        yield after, following
