"""Experiments built on the public testbed interface: the demo, seeded fault-injection runs, and parameter sweeps.

:mod:`gostore.experiments.simulation` runs a simulated cluster under load and faults, and
:mod:`gostore.experiments.replay` reproduces such a run from its replay token.
"""
