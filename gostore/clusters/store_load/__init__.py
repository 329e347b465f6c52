"""Loads on the store.

``generator`` extends the load generator of :mod:`gostore.clusters.load` to calls of ``db`` and ``fs``, and
``workloads`` has the named ones, such as YCSB's. ``recording`` enters the calls in the cluster's history.
``background`` runs a load beside the user's cells, and keeps its timeline. ``loads`` has what they share.
"""
