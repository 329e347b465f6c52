"""Merges the states of a node that differ only in ways which neither its callbacks nor the properties can observe."""
