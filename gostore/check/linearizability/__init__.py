"""The linearizability checker for histories of operations on one object or key-value store."""
