"""Finds what a row depends on by reading the swept function instead of observing it: named files and omitted seeds."""
