"""The base class of simulated clusters, their fault injection, and the simulated store.

``base.py`` has what all simulated clusters share, and ``store_cluster.py`` runs the store's nodes. A call of the user's
program runs on a simulated client machine (``client_runner.py``), and virtual time advances until it returns.
"""
