"""Foundations without I/O: errors, events, addresses, timestamps, key-value types and environment interfaces."""
