"""The facts that a card's page gives about its algorithm."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from types import ModuleType

from gostore.explore.demonstration.rules import Rules
from tests.algorithms.entry import Cost


@dataclass(frozen=True, kw_only=True)
class Subject:
    """An algorithm of the library, or a mechanism of the store."""

    name: str
    """The name of the card's script and of its page."""
    family: str
    """The key of its group in ``docs/navigation.toml``."""
    guarantee: str
    description: str
    """A docstring in the form of the library's, with paragraphs such as "Assumptions:" and "Cost:"."""
    cost: str
    measure: Callable[[], Iterable[Cost]]
    modules: tuple[ModuleType, ...]
    """The module that implements it, and then those of its base classes."""
    class_name: str = ""
    scenario_rows: Callable[[], Iterable[tuple[str, ...]]] | None = None
    """Returns the table of its scenarios for the model checker."""
    rules: Rules | None = None
