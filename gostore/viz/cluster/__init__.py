"""Renders the state of a cluster at one instant: its token ring, network partitions, Raft groups and a text summary."""
