"""The format of a table-driven protocol.

A rule maps (node, event, state) to a sequence of actions. A rule for the state ``None`` applies in every state that has
no rule of its own, and a node ignores an event for which it has no actions. An event is ``"start"`` or the name of a
message, timer or request. Its *payload* is the number that the message or request carries, or else 0.

=================================  ==============================================================================
``("goto", value)``                change the state
``("send", node, name, value)``    send a message
``("timer", name, ticks)``         set or restart a timer; a tick is half a second
``("cancel", name)``               cancel a timer
``("save",)``                      save the state and the decided values; a restart begins with them
``("deliver", value)``             deliver a value
``("decide", value)``              deliver a value, unless the node remembers that it has decided it
``("reply", value)``               answer the oldest open request, if any: a read with the value, a write with True
=================================  ==============================================================================

A value is a number, ``"state"``, ``"payload"``, or ``"next"`` for the state plus 1, modulo 4.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True)
class Table:
    """A protocol with its scenario and its property.

    ``check`` is ``"register"``, ``"agreement"``, ``"consensus"``, ``"once"``, or None for invariants. Each node
    remembers the last ``memory`` events that it has acted on, which lets an invariant observe their order.
    """

    rules: Mapping[tuple[str, str, int | None], tuple[tuple, ...]]
    nodes: int = 2
    ask: Mapping[str, tuple[tuple, ...]] = field(default_factory=dict)
    check: str | None = None
    channels: str = "lossy"
    timers: int = 0
    crashes: int = 0
    memory: int = 0

    @property
    def names(self) -> tuple[str, ...]:
        return tuple(f"n{number}" for number in range(1, self.nodes + 1))
