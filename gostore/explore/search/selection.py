"""Selects the search algorithm that is sound for a transition system."""

from __future__ import annotations

from typing import Any

from gostore.explore.model.global_state import Rules
from gostore.explore.model.network import DOUBLES, Network
from gostore.explore.search.fifo_search import FifoSearch
from gostore.explore.search.reference import ReferenceSearch
from gostore.explore.search.round_search import RoundSearch
from gostore.explore.search.state_checker import StateChecker
from gostore.explore.search.subsumption_search import Search
from gostore.explore.search.timed_search import TimedSearch

AnySearch = Search | ReferenceSearch


def can_pack(rules: Rules) -> bool:
    """Return whether :class:`Search` and its subclasses apply, which know no time, queues or nodes that stay down."""
    if rules.timing is not None or rules.may_lose_nodes or _is_plain(rules):
        return False
    return rules.network.is_lossy or (rules.network is Network.RELIABLE and not rules.budget.crashes)


def _is_plain(rules: Rules) -> bool:
    """Return whether every step must go through the rules: the user says so, or they prune or rewrite messages."""
    steering = rules.steering
    return not steering.reductions or steering.prune_with_messages is not None or steering.renumbers_calls


def unpacked_search(rules: Rules, **options: Any) -> ReferenceSearch:
    """Return a search that takes every step of ``rules``, and so knows exactly which messages are in flight.

    The most specialized search that applies is chosen. ``options`` are those of :class:`ReferenceSearch`.
    """
    if rules.timing is not None:
        return TimedSearch(rules, **options)
    if _is_plain(rules):
        return ReferenceSearch(rules, **options)
    if rules.rounds is not None:
        return RoundSearch(rules, **options)
    if rules.network is Network.FIFO and not rules.steering.has_lossy_queues:
        return FifoSearch(rules, **options)
    return ReferenceSearch(rules, **options)


def unpacked_searches(rules: Rules, checker: StateChecker) -> list[ReferenceSearch]:
    """Return an :func:`unpacked_search` for each network model that can cover the duplicates of these channels.

    For lossy channels, these are the one with unlimited duplicates, if it applies, and the one with :data:`DOUBLES`.
    """
    if not rules.network.is_lossy:
        return [unpacked_search(rules, checker=checker)]
    once = unpacked_search(rules.again(Network.ONCE, rules.budget._replace(doubles=DOUBLES)), checker=checker)
    if once.has_losses or rules.checks_end or rules.is_symbolic:  # these must know which messages have arrived
        return [once]
    return [unpacked_search(rules.again(Network.GROWING, rules.budget), checker=checker), once]


def safety_search(rules: Rules, *, checker: StateChecker, **options: Any) -> Search | ReferenceSearch:
    """Return the fastest search that reaches every state that ``checker`` and the clients can tell apart."""
    if can_pack(rules) and not checker.of_messages:
        return Search(rules, checker=checker, **options)
    return unpacked_search(rules, checker=checker, **options)
