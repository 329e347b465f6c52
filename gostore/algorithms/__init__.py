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
    from gostore.algorithms.paxos import Paxos as Paxos
    from gostore.algorithms.raft import Raft as Raft
    from gostore.algorithms.multi_paxos import MultiPaxos as MultiPaxos
    from gostore.algorithms.viewstamped_replication import ViewstampedReplication as ViewstampedReplication
    from gostore.algorithms.abd import ABD as ABD
    from gostore.algorithms.dynamo import Dynamo as Dynamo
    from gostore.algorithms.streamlet import Streamlet as Streamlet
    from gostore.algorithms.nakamoto import Nakamoto as Nakamoto
    from gostore.algorithms.regions import FIVE_REGIONS as FIVE_REGIONS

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
    "Paxos": "paxos",
    "Raft": "raft",
    "MultiPaxos": "multi_paxos",
    "ViewstampedReplication": "viewstamped_replication",
    "ABD": "abd",
    "Dynamo": "dynamo",
    "Streamlet": "streamlet",
    "Nakamoto": "nakamoto",
    "FIVE_REGIONS": "regions",
    # Overlays
}

__all__ = list(MODULES)

__getattr__, __dir__ = lazy(__name__, {name: f"{__name__}.{module}" for name, module in MODULES.items()})
