"""Experiments built on the public interface of clusters: the demo, seeded fault-injection runs, and parameter sweeps.

:mod:`gostore.experiments.simulation` runs a simulated cluster under load and faults, and
:mod:`gostore.experiments.replay` reproduces such a run from its replay token. ``gs.check_store``
(:mod:`gostore.experiments.store_check`) performs the same runs with a user's policies.

A seed determines a run of the store. ``experiments/simulation.py`` creates the simulated cluster,
``consistency_workload.py`` sends requests, ``faults/generators.py`` chooses faults, ``faults/nemesis.py`` injects them,
and ``run_checks.py`` checks the result. Under the profile ``admin``, ``administration.py`` chooses and injects the
faults. A *replay token* (``replay.py``) contains everything that determines a run;
``gs.replay(token).at(n)`` stops it before its n-th callback. Observers do not affect a run: the trace covers callbacks,
packets and faults, not the journal.
"""
