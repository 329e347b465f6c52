"""The common interface to real and simulated clusters, used by notebooks, views, labs, checks and experiments.

:mod:`gostore.clusters.base` defines the operations that every cluster has. Two modules build on it:
:mod:`gostore.clusters.store_cluster` for clusters that run the full store, and
:mod:`gostore.clusters.user_code_cluster` for clusters that run the user's own code.
:mod:`gostore.clusters.protocol_cluster` extends the latter for a protocol.

The package is flat on purpose: nearly every other module implements one job of these classes.

``Cluster`` is the base class of every cluster: ``Testbed`` adds the store, and ``UserCodeCluster`` the history,
failures and statistics of a user's own code. On that, ``ProtocolCluster`` builds a protocol's requests and deliveries,
and ``SimHostCluster`` the hosts of ordinary programs. Notebooks, views, labs and checks use only these interfaces.
These classes declare the public methods, and delegate each job to a part that owns its state. Every cluster has
``NodeReports`` (``clusters/node_reports.py``), ``EventFeed`` (``clusters/event_feed.py``) and ``FailureLog``
(``clusters/failure_log.py``). A store adds ``StoreObserver`` (``clusters/store_observer.py``) and ``Loads``
(``clusters/store_load/loads.py``).

A node reports what each of its objects and layers assumes, and each message that is slower than that
(``protocol/node_models.py``). The cluster's ``ModelWatch`` (``clusters/model_watch.py``) compares these models with its
network, faults and joins. It only observes, except that it decides when the nodes must be told their first set
(``protocol/fixed_membership.py``).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from gostore.clusters.base import Cluster, check_arguments
from gostore.clusters.event_feed import SEEN, SEEN_MESSAGES_A_S
from gostore.common.system.lazy import lazy

if TYPE_CHECKING:
    from gostore.clusters.store_cluster import Testbed

__all__ = ["SEEN", "SEEN_MESSAGES_A_S", "Cluster", "Testbed", "check_arguments"]

# Imported lazily: a protocol cluster needs neither the store's client nor the encryption library.
__getattr__, __dir__ = lazy(__name__, {"Testbed": "gostore.clusters.store_cluster"})
