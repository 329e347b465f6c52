"""Real time in the model checker: timers expire on time, clocks drift within a bound, and delays may have a maximum.

Requests and restarts take any amount of time; callbacks and saves take none. There are three models:

* :mod:`~gostore.explore.timing.continuous_time` covers all times at once, with zones and symbolic clock readings.
  Exhaustive searches use it.
* :mod:`~gostore.explore.timing.exact_time` gives each step one time. Counterexamples and simulations use it.
* :mod:`~gostore.explore.timing.ticks` samples time, for users who ask for that and for the interactive game.

By default, time is not measured. :mod:`~gostore.explore.timing.running_clocks` then confirms the counterexamples of a
class that reads its clock.
"""
