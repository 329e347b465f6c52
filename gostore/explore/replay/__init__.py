"""Replays a counterexample or a recorded run in a simulated cluster."""
