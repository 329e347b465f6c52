"""Fault injection: the faults, and the nemesis, which draws schedules of faults from a seed."""

from gostore.core.link_fault import NO_FAULT, LinkFault
from gostore.faults.generators import PROFILES, draw
from gostore.faults.nemesis import Nemesis, Step
from gostore.faults.vocabulary import WORDS, Fault, Faults, Link, NodeLike, UnknownFault

__all__ = [
    "NO_FAULT", "PROFILES", "WORDS", "Fault", "Faults", "Link", "LinkFault", "Nemesis", "NodeLike", "Step",
    "UnknownFault", "draw",
]  # fmt: skip
