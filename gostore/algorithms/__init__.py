"""The library of distributed algorithms: ``gs.simulate(gs.algorithms.Raft, 5)``.

Each entry is an ordinary protocol class that uses only the public API, so it runs in every engine, can be a layer of
another class, and can be subclassed. It declares its assumptions with ``gs.assumes``, and its ``example()`` returns a
small specification. ``docs/protocols/algorithms.md`` lists the entries.

The package is flat so that an algorithm is found by its name. A module is imported when its class is first used.
"""

from typing import TYPE_CHECKING

from gostore.lazy import lazy

if TYPE_CHECKING:
    # isort: off
    # Layers

    # Graphs

    # Election and mutual exclusion

    # Agreement

    # Replication

    # Overlays

    pass
    # isort: on

# The module of each entry. tests/algorithms/entries/ has the data with which it is tested and listed in the manual.
MODULES: dict[str, str] = {
    # Layers
    # Graphs
    # Election and mutual exclusion
    # Agreement
    # Replication
    # Overlays
}

__all__ = list(MODULES)

__getattr__, __dir__ = lazy(__name__, {name: f"{__name__}.{module}" for name, module in MODULES.items()})
