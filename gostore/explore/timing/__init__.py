"""Real time in the model checker, for ``clock_drift=``: timers expire on time, and clocks drift within a bound.

Messages, requests and restarts still take any amount of time, including none; callbacks and saves take none. A class
that uses only timers is checked in continuous time (:mod:`~gostore.explore.timing.zones`). A clock reading is a plain
number, so for a class that reads its clock, time advances in steps (:mod:`~gostore.explore.timing.ticks`).

Without ``clock_drift=``, time is not measured. :mod:`~gostore.explore.timing.running_clocks` then confirms the
counterexamples of a class that reads its clock.
"""
