"""The next step of a node in a Chandy-Lamport snapshot: what it has recorded when its last marker arrives."""

from __future__ import annotations

from functools import cache
from random import Random
from typing import Final

from gostore.algorithms.chandy_lamport import ChandyLamport, Marker, Payload
from gostore.lab.exam.lone_node import LoneNode, Receipt
from gostore.lab.exam.questions import Question, draw_until, letters_part, listed, numbers_part

PEERS: Final = ("n2", "n3", "n4")
VALUES: Final = "uvwxyz"

_TEXT: Final = (
    "Four nodes take a Chandy-Lamport snapshot on FIFO channels. Another node has started it. The figure shows all "
    "messages that n1 receives; a Payload is a message of the application. With the last step, n1 completes its part."
)


@cache
def _node() -> LoneNode:
    return LoneNode(ChandyLamport, 4)


def draw_marker_step(rng: Random) -> Question:
    """Ask for the local snapshot that a node delivers. Some messages follow the marker of their channel."""

    def draw() -> Question | None:
        *markers, last_marker = (Receipt(peer, Marker(1)) for peer in rng.sample(PEERS, len(PEERS)))
        payloads = [Receipt(rng.choice(PEERS), Payload(value)) for value in VALUES]
        inputs = [*rng.sample([*markers, *payloads], len(markers) + len(payloads)), last_marker]
        *_, last = _node().run(inputs)
        (snapshot,) = last.delivered
        received = -snapshot.state  # the library's default state counts the sent messages minus the received ones
        in_flight = [value for values in snapshot.channels.values() for value in values]
        if len(in_flight) not in (2, 3) or received + len(in_flight) == len(VALUES):
            return None
        parts = (
            numbers_part(
                "How many Payloads had n1 received when it recorded its own state?",
                [received],
                f"n1 records its state at its first marker, which is step {received + 1}.",
            ),
            letters_part(
                "Which values does n1 report as in flight, on all its incoming channels together?",
                in_flight,
                "A channel's state is what arrives on it after n1 has recorded its state, and before its marker.",
                *(f"From {peer}: {listed(values)}." for peer, values in snapshot.channels.items()),
                among=VALUES,
            ),
        )
        return Question("A Chandy-Lamport snapshot", (_TEXT,), _node().figure(inputs), parts)

    return draw_until(draw)
