"""Replication protocols in miniature: only the rules that one classic mistake concerns, so that they fit on a sheet.

The library's entries of the same names have request IDs, retries and several timers, which nobody can write out by
hand. Each module has the classes, and next to them their rules as a sheet prints them. An exam's file stores the
facts as they are worded here.
"""
