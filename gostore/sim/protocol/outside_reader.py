"""Lets another thread read a simulated cluster without changing its run."""

from __future__ import annotations

from gostore.sim.clusters.base import SimulatedCluster


class OutsideReader:
    """The ``lock`` that keeps a simulation at one moment, and the context ``reading``, which also refuses requests."""

    def __init__(self, cluster: SimulatedCluster) -> None:
        self.lock = cluster.runner._turn
        self.reading = cluster.runner.reading
        self.observe_in = cluster.runner.observe_in
        self.observers = cluster.runner.observers
