"""A protocol whose named tuples and ``IntEnum`` members release 0.1.0 sent as plain values.

That release has recorded ``v1_3/plain_values.gsrec`` with it in a simulation of two nodes: n1 writes 1, two seconds
pass, n1 writes 2, and n2 reads.
"""

import enum
from typing import NamedTuple


class Entry(NamedTuple):
    kind: int
    value: int


class Kind(enum.IntEnum):
    SET = 1


class Timer(enum.Enum):
    SEND = 1


class Late:
    """A register that replies before it has told the other nodes."""

    value = None

    def on_request(self, request):
        if request.kind == "write":
            self.value = request.args[0]
            self.me.timer(Timer.SEND, 1.0)
        request.reply(self.value)

    def on_timer(self, name):
        self.me.send("n2", Entry(Kind.SET, self.value))

    def on_message(self, sender, message):
        self.value = message[1]
        self.me.save(message)
