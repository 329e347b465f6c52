"""Renders the state of a cluster at one instant: its token ring, network partitions, Raft groups and a text summary.

The package is flat, because its pictures share their layouts, annotations and SVG helpers.
"""
