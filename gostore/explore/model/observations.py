"""The record of what the property monitors have seen, from which a search tells whether it has checked anything."""

from __future__ import annotations

from dataclasses import dataclass, field

from gostore.explore.model.approximations import Approximations
from gostore.explore.model.object_states import HiddenStateFound

DeliveryState = tuple[tuple[int, tuple[bytes, ...]], ...]
"""The deliveries of an execution so far: (index of a node, its packed values in order), sorted by node."""


class AssumptionRevised(HiddenStateFound):
    """Raised when an observation changes how a monitor must judge states that it has seen. The search restarts."""

    def __init__(self) -> None:
        super().__init__(("", "observations"))


@dataclass(slots=True)
class Observations:
    """The facts that the property monitors of one search have seen in at least one execution.

    All of these monitors share one instance. Requests are given by number.
    """

    approximations: Approximations = field(default_factory=Approximations)
    """What the search has left out. The monitors and the nodes' transitions add to it."""
    answered: set[int] = field(default_factory=set)
    """The requests that got any reply."""
    completed: set[int] = field(default_factory=set)
    """The requests that got a reply other than a refusal."""
    peek_answered: bool = False
    """Whether a node has answered the request ``peek`` with a value other than None."""
    peek_error: str = ""
    """A clause about the first exception that the request ``peek`` has caused, or ""."""
    delivered: bool = False
    """Whether any node has delivered a value."""
    related: bool = False
    """Whether a delivery had to follow another one (FIFO and causal order), or was compared with proposals."""
    deliveries: set[DeliveryState] = field(default_factory=set)
    """The states that the check of agreement has reached."""
    quiescent: set[DeliveryState] = field(default_factory=set)
    """Those of ``deliveries`` in which an execution ended."""
    learners: set[int] = field(default_factory=set)
    """The nodes that have delivered a value. Agreement does not apply to the others, such as the acceptors of Paxos."""
    conflicts_last: bool | None = None
    """Whether nodes whose deliveries conflict fail to agree later; None until the first conflict occurs.

    See :mod:`gostore.explore.model.agreement`.
    """
