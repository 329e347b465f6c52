"""Runs the nodes of the store or of a protocol on the machines of a dask cluster: ``gs.launch(..., on=client)``.

Theory of operation
-------------------
Each worker that gets a node runs an ordinary supervisor (:mod:`gostore.launch.supervisor`) for this cluster, in a
temporary directory. The *owner*, the process that has called ``gs.launch``, has three connections to that machine:

* dask carries the supervisor's commands and events, and the nodes' log files. Its end in the worker is an ``agent``,
  and its end in the owner is a ``link``.
* GoStore's own transport carries the messages, the requests and the journal, as on one machine.
* The ``lifeline``, an idle TCP connection from the owner to the supervisor, tells each of them that the other exists.

When the lifeline closes, the supervisor kills its nodes and deletes its directory. That is the only way in which a
worker's nodes end together, whether the cluster stops, the owner dies, or the owner gives up on a frozen worker. It
needs neither dask nor the worker. In the other direction, a closed lifeline tells the owner that the worker has died.

``pool`` presents all links as one supervisor. ``cluster_base`` places the nodes, and its subclasses run a protocol
(``cluster``) or the store (``store``, with ``store_pool`` and ``store_node``). ``software`` and ``probes`` are the
checks before the start. :mod:`gostore.launch.machine_clock` corrects the nodes' times.

No module needs dask to be imported: they call the methods of the user's client (``dask_client``).
"""
