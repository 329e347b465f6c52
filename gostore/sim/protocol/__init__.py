"""Simulated clusters that run a user's protocol, and runs that are checked against a specification.

Begin with ``cluster.py``. The package is flat, because most modules are parts of that one cluster, and share the
records of its nodes (``process.py``). Small datagrams take a fast path that gives the same run (``direct_driver.py``),
and so do saves (``direct_save.py``) and the messages of a round (``round_driver.py``).

``WatchedRun`` (``watched_run.py``) evaluates a specification's properties after every callback or replayed step, and
refuses a field that it does not know. ``SpecifiedRun`` (``specified_run.py``) adds the clients of ``ask``. The fault
search, the second opinion, both replays and the labs' runs of a specification derive from these classes, and only
choose what happens. A runner that chooses single messages, timers or clock readings, the labs' adversary included, does
so through ``steering.py``.
"""
