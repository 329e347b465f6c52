"""Another correct solution of lab 07: the node that holds the token may enter.

Suzuki and Kasami: "A Distributed Mutual Exclusion Algorithm" (TOCS 3(4), 1985), where the token is called PRIVILEGE.
Here it also counts its hops, so that a node can recognize a duplicate.
"""

from typing import NamedTuple


class Request(NamedTuple):
    number: int


class Token(NamedTuple):
    hops: int
    served: dict  # the paper's LN: node -> the number of its latest completed request
    queue: list


class Turn:
    def __init__(self, me):
        self.me = me
        self.requested = dict.fromkeys(sorted(me.nodes()), 0)  # the paper's RN: node -> its highest request number
        self.token = Token(0, dict(self.requested), []) if me.name == min(me.nodes()) else None
        self.hops = 0
        self.request = None
        self.in_critical_section = False

    def on_request(self, request):
        if request.kind == "enter":
            self.requested[self.me.name] += 1
            self.request = request
            if self.token is not None:
                self.enter()
            else:
                for peer in self.me.peers:
                    self.me.send(peer, Request(self.requested[self.me.name]))
        else:
            self.in_critical_section = False
            self.token.served[self.me.name] = self.requested[self.me.name]
            self.pass_token()
            request.reply()

    def on_message(self, sender, message):
        match message:
            case Request(number):
                self.requested[sender] = max(self.requested[sender], number)
                if self.token is not None and not self.in_critical_section:
                    self.pass_token()
            case Token(hops) if hops > self.hops:
                self.hops = hops
                self.token = message
                self.enter()

    def enter(self):
        self.in_critical_section = True
        self.request.reply()

    def pass_token(self):
        hops, served, queue = self.token
        for node, number in self.requested.items():
            if number > served[node] and node not in queue:
                queue.append(node)
        if queue:
            self.token = None
            successor = queue.pop(0)
            self.me.send(successor, Token(hops + 1, served, queue))
