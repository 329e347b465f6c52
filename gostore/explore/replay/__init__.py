"""Replays a counterexample in a simulated cluster."""
