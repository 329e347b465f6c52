"""Checks the liveness properties in every fair execution once faults stop.

The predicate of ``eventually`` must become true, and that of ``eventually_always`` must also stay true from some point
on. Either is called the *goal*.
"""
