"""The RPC services of a node: membership, database, file system, administration and user-defined services."""
