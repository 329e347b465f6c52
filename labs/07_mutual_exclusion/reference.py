"""The reference solution of lab 07.

Ricart and Agrawala: "An Optimal Algorithm for Mutual Exclusion in Computer Networks" (CACM 24(1), 1981).
"""

from typing import NamedTuple


class Request(NamedTuple):
    stamp: list  # [sequence number, node]: the lesser one has priority


class Reply(NamedTuple):
    stamp: list  # of the request, so that a late duplicate cannot grant the next one


class Turn:
    def __init__(self, me):
        self.me = me
        self.clock = 0  # the highest sequence number seen
        self.stamp = None  # of this node's request, until it leaves the critical section
        self.granted = set()
        self.deferred = []
        self.request = None

    def on_request(self, request):
        if request.kind == "enter":
            self.clock += 1
            self.stamp = [self.clock, self.me.name]
            self.granted = set()
            self.request = request
            for peer in self.me.peers:
                self.me.send(peer, Request(self.stamp))
        else:
            self.stamp = None
            for peer, stamp in self.deferred:
                self.me.send(peer, Reply(stamp))
            self.deferred = []
            request.reply()

    def on_message(self, sender, message):
        match message:
            case Request(stamp):
                self.clock = max(self.clock, stamp[0])
                has_priority = self.stamp is not None and self.stamp < stamp
                if not has_priority:
                    self.me.send(sender, Reply(stamp))
                elif [sender, stamp] not in self.deferred:
                    self.deferred.append([sender, stamp])
            case Reply(stamp) if stamp == self.stamp:
                self.granted.add(sender)
                if len(self.granted) == len(self.me.peers) and self.request is not None:
                    self.request.reply()
                    self.request = None
