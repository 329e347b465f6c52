"""Symmetry reduction: a search visits one of the global states that differ only in the names of interchangeable nodes.

The symmetry is verified, not assumed. :mod:`~gostore.explore.symmetry.groups` decides which nodes the scenario treats
alike. :mod:`~gostore.explore.symmetry.renaming` checks that every transition commutes with the exchange of two of them,
and :mod:`~gostore.explore.symmetry.invariance` that the invariant does.
:mod:`~gostore.explore.symmetry.representatives` chooses the state that the search visits.
"""
