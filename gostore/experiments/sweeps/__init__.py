"""Parameter sweeps: run a function for every combination of settings and seeds, and collect the results in a table.

- :mod:`gostore.experiments.sweeps.run` plans a sweep and gathers its rows.
- :mod:`gostore.experiments.sweeps.sources` fingerprints the code that produces a row.
- :mod:`gostore.experiments.sweeps.records` stores finished rows in a file.
- :mod:`gostore.experiments.sweeps.compute` computes rows in worker processes.
- :mod:`gostore.experiments.sweeps.elsewhere` distributes them over a dask cluster.
- :mod:`gostore.experiments.sweeps.plot` plots the table.
- :mod:`gostore.experiments.sweeps.compare` compares it with published results.

This package imports nothing itself, because a worker needs only one of its modules.
"""
