"""The serializability checker for histories of transactions."""
