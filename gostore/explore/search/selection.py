"""Selects the search algorithm that is sound for a transition system."""

from __future__ import annotations

from typing import Any

from gostore.explore.model.global_state import Rules
from gostore.explore.model.network import Network
from gostore.explore.search.fifo_search import FifoSearch
from gostore.explore.search.reference import ReferenceSearch
from gostore.explore.search.state_checker import StateChecker
from gostore.explore.search.subsumption_search import Search

AnySearch = Search | ReferenceSearch


def can_pack(rules: Rules) -> bool:
    """Return whether :class:`Search` and its subclasses apply, which know neither queues nor nodes that stay down."""
    return rules.network.is_lossy or (rules.network is Network.RELIABLE and not rules.budget.crashes)


def unpacked_search(rules: Rules, **options: Any) -> ReferenceSearch:
    """Return a search that takes every step of ``rules``, and so knows exactly which messages are in flight."""
    return (FifoSearch if rules.network is Network.FIFO else ReferenceSearch)(rules, **options)


def safety_search(rules: Rules, *, checker: StateChecker, **options: Any) -> Search | ReferenceSearch:
    """Return the fastest search that reaches every state that ``checker`` and the clients can tell apart."""
    search = Search if can_pack(rules) and not checker.of_messages else unpacked_search
    return search(rules, checker=checker, **options)
