"""Entries that run without a cluster, on a substitute for ``me`` with only the members that this release used."""

import abc
import random

import gostore as gs
from gostore.algorithms.state_machines import Command


class FakeMe:
    def __init__(self, name, peers):
        self.name = name
        self.peers = peers
        self.storage = {}
        self.random = random.Random(1)
        self.sent = []
        self.delivered = []

    def nodes(self):
        return tuple(sorted([self.name, *self.peers]))

    def name_of(self, node):
        return node

    def send(self, to, message):
        self.sent.append((to, type(message).__name__))

    def deliver(self, value):
        self.delivered.append(value)

    def timer(self, name, seconds):
        pass

    def cancel(self, name):
        pass


def program_raft():
    me = FakeMe("n1", ())
    raft = gs.algorithms.Raft(me)
    raft.on_start()
    raft.on_timer("heartbeat")
    raft.submit(Command(1, "n1", "write", (5,)))
    return raft.term, raft.is_leader, me.sent, me.delivered


def program_election():
    me = FakeMe("n1", ("n2", "n3"))
    gs.algorithms.Raft(me).on_timer("heartbeat")
    return me.sent


def program_kademlia():
    node = gs.algorithms.Kademlia(FakeMe("n1", ("n2", "n3")), is_joined=True)
    node.refresh()
    return sorted(node.known_nodes()), node.me.sent


class Greeting:
    text = "hello"


class Combining:
    def on_request(self, request):
        return type("Abstract", (Greeting, abc.ABC), {})().text


def program_class_made_by_type():
    with gs.simulate(Combining, 1) as cluster:
        return cluster.ask_sync("n1", "greet")
