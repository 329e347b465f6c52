"""Reads a user's protocol or service for a picture, and moves between the steps and runs of a simulation.

``protocol_watch`` reads a bounded outline of each node (``protocol/state_outline.py``), which ``viz/protocol_state/``
draws with the user's encodings or its own defaults. ``sim/protocol/control.py`` lets it single-step a simulation, drop
messages and trigger timeouts. To step backwards, ``sim/protocol/rerun.py`` re-executes the run in a second cluster,
from its seed and its logged requests and faults. The re-execution reads the results of the user's timing functions and
invariants from logs (``sim/machines/duration_log.py``, ``sim/protocol/invariant_log.py``), because calling these again
could change their state. ``step_films`` films a simulated protocol by re-executing it.
"""
