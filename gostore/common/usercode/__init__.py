"""Capture the source code of a user's class, send it to other processes, and run it there within resource limits.

Theory of operation
-------------------
A student or researcher writes a class in a notebook, a script or a module. Nodes, graders and the workers of a sweep
run that class in other processes. A simulated node also runs its own copy, because it must share no state with the
user's program. **The copy equals the class that the program has in memory at this moment**, including changes made
after the class was defined.

*Capture.* The result is always a :class:`~gostore.common.policy_slots.PolicySource`: source code that defines the class
and its dependencies, with a map from its lines to the user's cells. There are two ways to obtain it.

:mod:`gostore.common.usercode.capture.from_object` starts from a class object in a running program, and treats that
object as authoritative. :mod:`gostore.common.usercode.capture.source_lookup` searches for its source in its file and in
the notebook's cells, including cells that ran under a magic. :mod:`gostore.common.usercode.capture.source_match`
accepts a candidate only if it compiles to the bytecode of the live functions, and lists the attributes and defaults
that were assigned later. :mod:`gostore.common.usercode.capture.dependencies` gathers the dependencies and repeats those
assignments. :mod:`gostore.common.usercode.capture.shared_references` preserves aliasing, so that two names for one list
still refer to one list. If no source matches, the error explains how to define the class.

:mod:`gostore.common.usercode.capture.from_text` starts from a submitted notebook or file and executes nothing. It
selects the statements that define the names which the class uses.

*Serialization.* The source is ordinary Python. The user's own modules are appended to it
as comments (:mod:`gostore.common.usercode.capture.module_collection`, :mod:`gostore.common.usercode.module_bundle`),
together with the values that the program has assigned in them
(:mod:`gostore.common.usercode.capture.module_assignments`). Nodes therefore import the modules as the program had them,
even if the files have changed since. A function for the workers of a sweep is pickled with the source of its classes
(:mod:`gostore.common.usercode.capture.pickled_function`). :mod:`gostore.common.usercode.capture.value_identity`
computes a hash of the code that produced a row of a sweep.

A policy class of GoStore's own is stored by its name instead (:mod:`gostore.common.usercode.builtin_classes`).

*Loading.* :mod:`gostore.common.usercode.runtime.loader` compiles a source once and executes it in a fresh module each
time a node starts. :mod:`gostore.common.usercode.runtime.environment` provides the environment of that code: the node's
clocks (:mod:`gostore.common.usercode.runtime.virtual_time`), its random generators
(:mod:`gostore.common.usercode.runtime.virtual_random`), private copies of the modules that are protocol code
(:mod:`gostore.common.usercode.protocol_code`, :mod:`gostore.common.usercode.runtime.module_isolation`), and errors for
files, sockets and threads.

*Sets.* :mod:`gostore.common.usercode.runtime.set_iteration` gives them the same order in every process.

*Limits.* :mod:`gostore.common.usercode.runtime.step_limit` counts loop iterations, calls and caught exceptions, so an
infinite loop in a callback is stopped at the same step on every machine.
:mod:`gostore.common.usercode.runtime.bounded_iterators` does the same for iterators that a single C function consumes.
:mod:`gostore.common.usercode.runtime.resource_limits` limits memory, and the CPU time spent in C code.

*Errors.* :mod:`gostore.common.usercode.runtime.error_reports` describes an exception and locates it in the user's own
cell or file.

This package knows nothing about clusters. The part that the store loads inside its nodes
(:mod:`gostore.common.usercode.runtime.loader` and its imports) performs no I/O.

*Protocol code*, of which each node has its own instrumented copy, is the user's modules, the entries of the library,
and installed modules that define a protocol class.
"""
