"""Chooses the tests that a change affects, for ``make check`` and CI.

Theory of operation
-------------------
*Recording.* :mod:`.recorder` runs tests under :mod:`.probe`, which notes every function that starts, in the test's
process and in its descendants. :mod:`.record` keeps the result in one file of the repository: for each test its
functions, its cost, and the commit at which it passed. A function is known by its file and qualified name, so the
record stays useful while the code changes. :mod:`.renewal` carries a result over the commits that cannot change it.

*Choosing.* :mod:`.changes` compares the syntax trees of two versions and names the functions that differ.
:mod:`.rules` maps the other files to tests by their paths. :mod:`.ranking` puts the tests in order, and :mod:`.plugin`
runs them in that order until :mod:`.time_limit` ends the run. The order matters more than the choice, because a change
to a central function affects hours of tests.

Line coverage, on which pytest-testmon builds, cannot do this job. A node runs a copy of its class that is compiled
from generated source, so no line of the class's file is executed. The copy keeps its qualified names.
"""
