"""A protocol class that only follows a script, so that it can break exactly one rule of a problem."""

from typing import NamedTuple

REFUSE = "refuse the request"
IGNORE = "ignore the request"


class Part(NamedTuple):
    """A node's part of a snapshot."""

    number: int
    state: int
    channels: dict


def of_node(values, node, default=None):
    """Return a node's entry of a dictionary, in which "*" stands for all other nodes."""
    return values.get(node, values.get("*", default))


class Puppet:
    """Follows the ``script`` of its subclass; see ``cases.Case``."""

    def __init__(self, me, size=2, room=4):
        self.me = me
        self.size = size
        self.room = room
        self.requests = 0

    def on_start(self):
        for attribute, values in self.script["state"].items():
            setattr(self, attribute, of_node(values, self.me.name))
        self.on_message(None, of_node(self.script["delivers"], self.me.name, []))
        if self.script["ticks"]:
            self.on_timer("tick")

    def on_timer(self, name):
        self.me.timer("tick", 0.5)

    def on_message(self, sender, message):
        for value in message:
            self.me.deliver(value)

    def on_request(self, request):
        steps = [step for step in self.script["steps"] if step["request"][0] == self.me.name]
        reply = self.script["reply"]
        if self.requests < len(steps):
            reply = steps[self.requests]["returns"]
            for node, values in steps[self.requests]["delivers"].items():
                if node == self.me.name:
                    self.on_message(node, values)
                else:
                    self.me.send(node, values)
            self.requests += 1
        if reply == REFUSE:
            request.fail("no")
        elif reply != IGNORE:
            request.reply(reply)

    def is_privileged(self, predecessor):
        return self.value == 1
