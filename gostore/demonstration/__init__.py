"""Demonstrations of an algorithm (``gs.demo``), and its rules with the mistakes that break them (``gs.rules``)."""
