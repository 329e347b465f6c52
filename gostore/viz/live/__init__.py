"""The live view of a running cluster, as a notebook widget or a web page.

The live view of a protocol reads a bounded outline of each node (``protocol/state_outline.py``), which
``viz/protocol_state/`` draws with the user's encodings or its own defaults. ``sim/protocol/control.py`` lets it
single-step a simulation, drop messages and trigger timeouts. To step backwards, ``sim/protocol/rerun.py`` re-executes
the run in a second cluster, from its seed and its logged requests and faults. The re-execution reads the results of the
user's timing functions and invariants from logs (``sim/machines/duration_log.py``, ``sim/protocol/invariant_log.py``),
because calling these again could change their state. A view records its frames in one ``Film``
(``viz/film/frames.py``), which serves its time bar, its stored output and saved pages; ``viz/live/step_films.py`` films
a simulated protocol by re-executing it. New front-end code is in ``viz/static/modules/``: ES modules that
``viz/assets.py`` links and ``make front-end`` checks.

The package is flat, because a view makes its films and the films are drawn by the view's own parts.
"""
