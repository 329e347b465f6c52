"""Checkers for consistency models that are weaker than linearizability: sequential, causal and session guarantees."""
