"""A simulated operating system for ordinary Python programs (:func:`gostore.simulate_hosts`).

A *process* (``process``) has threads, which are greenlets: a blocking call suspends its thread and returns to the
simulator's scheduler. Above them run CPython's own event loop and transports (``event_loop``), on simulated sockets
(``sockets``) and files (``files``). While hosts run, ``patches`` sends the standard library's calls to the running
process, and ``audit`` refuses whatever would still reach the real machine. Only ``cpython`` knows the interpreter's
memory layout.

The package is flat because most of its modules are peers: each simulates one part of the system for a ``process``.
``cluster`` puts these hosts into a simulated cluster, and ``program`` describes what a host runs.

The standard library's function objects are redirected in place. SQLite runs on the simulated files. An object with a
finalizer is attributed to the process that created it, and is finalized nowhere else (``sim/hosts/finalizers.py``). A
browser lacks greenlet, so calls there cannot be interrupted (``sim/hosts/inline.py``).
"""
