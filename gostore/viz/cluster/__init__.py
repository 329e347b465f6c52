"""Renders the state of a cluster at one moment: its ring, partitions, Raft groups and headline."""
