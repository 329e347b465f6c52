"""Foundations without I/O: errors, events, addresses, timestamps, key-value types and environment interfaces.

The package is flat although it is large: its modules are small and mostly independent of each other, so subpackages
would only lengthen the imports that every other package has.
"""
