"""Keeps labs exercises although ``gs.algorithms`` has their answers."""
