"""Seeded random executions, for ``gs.find_bugs`` and the random mode of the model checker.

The package is flat because the searches, the schedulers, healing and shrinking all work on one class,
:class:`gostore.explore.sampling.execution.Execution`, and a kind of run adds a module that uses several of them.
"""
