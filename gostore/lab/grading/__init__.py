"""Runs a lab's checks on a submission and computes its grade."""
