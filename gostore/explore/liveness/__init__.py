"""Checks the liveness property ``eventually``: a predicate becomes true in every fair execution once faults stop."""
