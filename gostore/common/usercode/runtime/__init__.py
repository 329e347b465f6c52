"""Loads and runs user code on a node, with virtual time, seeded randomness and resource limits.

The package is flat because each module replaces or instruments one part of Python, and the loader combines them all.
"""
