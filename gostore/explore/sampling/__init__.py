"""Seeded random executions, for ``gs.find_bugs`` and the random mode of the model checker.

The package is flat because the searches, the schedulers, healing and shrinking all work on one class,
:class:`gostore.explore.sampling.execution.Execution`, and a kind of run adds a module that uses several of them.

The path of a random run
------------------------
1. ``gs.find_bugs`` makes instances, and shares seeded batches of runs among forks (``explore/bugs/instances.py``,
   ``explore/bugs/parallel.py``).
2. A run continues an earlier one that has reached a rare situation, by taking its moves again
   (``explore/sampling/random_search.py``, ``explore/sampling/coverage.py``). The instances of a class share these
   situations, and their runs also have failovers, duels and final reads (``explore/bugs/class_search.py``,
   ``explore/sampling/shared_search.py``, ``explore/sampling/failovers.py``, ``explore/sampling/duels.py``). A
   specification gets none of these, so a lab's seeded check gives the same grade in every release.
3. The scheduler chooses moves, phase by phase, and live cores take them (``explore/sampling/phases.py``,
   ``explore/sampling/scheduler.py``, ``explore/sampling/execution.py``, ``explore/sampling/live_nodes.py``).
4. With clocks, whatever is due precedes the scheduler's move, and most runs have long outages
   (``explore/sampling/timed_execution.py``, ``explore/sampling/outages.py``).
5. With Byzantine nodes, most phases are lasting partitions (``explore/sampling/scenes.py``).
6. Some runs continue without faults, to check progress, and a long stall is followed until it repeats
   (``explore/sampling/healing.py``, ``explore/liveness/lassos.py``).
7. A run that looks wrong is shrunk, and repeated by the model, which makes the counterexample
   (``explore/sampling/shrinking.py``, ``explore/sampling/model_checks.py``).
"""
