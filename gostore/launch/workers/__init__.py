"""Runs the nodes of the store or of a protocol on the machines of a dask cluster: ``gs.launch(..., on=client)``.

Theory of operation
-------------------
Each worker that gets a node runs an ordinary supervisor (:mod:`gostore.launch.supervisor`) for this cluster, and a
``keeper``. The nodes' ``disks`` are in one directory for each machine. The *owner*, the process that has called
``gs.launch``, reaches that machine in three ways:

* dask carries the supervisor's commands and events, and the nodes' log files. Its end in the worker is an ``agent``,
  and its end in the owner is a ``link``. ``encryption`` keeps the secret out of these messages.
* GoStore's own transport carries the messages, the requests and the journal, as on one machine.
* The ``lifeline``, an idle TCP connection, tells the keeper that the owner exists. It works without dask.

**A worker's death is a crash.** The supervisor ends with its worker, and kills its nodes. The keeper outlives both,
reports this to the owner, and keeps the disks. A restart asks the workers which of them sees the node's disk.

**Silence deletes nothing.** A silent worker is given up only if dask has dropped it, or if a call must end one of its
nodes. Its nodes then crash. Only a keeper deletes temporary disks: when the owner has closed the lifeline, by a stop or
by its death, or has been silent for the grace period.

``pool`` presents all links as one supervisor. ``cluster_base`` places the nodes, and its subclasses run a protocol
(``cluster``) or the store (``store``, with ``store_pool``, ``store_node`` and ``reopening``). ``software`` and
``probes`` are the checks before the start. :mod:`gostore.launch.machine_clock` corrects the nodes' times.

No module needs dask to be imported: they call the methods of the user's client (``dask_client``).
"""
