"""What the loads of one store share."""

from __future__ import annotations

from gostore.common.system.lazy import OWN_MODULES

__lazy_modules__ = OWN_MODULES

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from gostore.clusters.load import LoadOptions
from gostore.clusters.store_load.generator import StoreLoadGenerator
from gostore.clusters.store_load.workloads import YCSB_READ_SHARES, YCSB_SKEW
from gostore.common.errors import NotSupported
from gostore.store.api.results.snapshot import LoadSnapshot

if TYPE_CHECKING:
    from gostore.clusters.store_cluster import Testbed


class Loads:
    """Creates the loads of a cluster, and knows which of them must not run at the same time."""

    def __init__(self, cluster: Testbed) -> None:
        self._cluster = cluster
        self._count = 0
        self.ycsb_writers = 0  # the running loads that write YCSB's records
        self.recorded: StoreLoadGenerator | None = None  # the running load that writes the cluster's history
        self.report: Callable[[], LoadSnapshot] | None = None  # describes the latest background load

    async def prepare(
        self, to: Any, request: Any, *, skew: float | None, record: bool, **given: Any
    ) -> StoreLoadGenerator:
        """Validate the arguments of ``Testbed.load``, and return a load that is ready to run."""
        if skew is None:
            skew = YCSB_SKEW if isinstance(request, str) and request in YCSB_READ_SHARES else 0.0
        options = LoadOptions(skew=skew, **given)
        if options.region is not None and self._cluster.network_model() is None:
            raise NotSupported("region: only a simulated store has regions; give gs.simulate a table as latency=")
        self._cluster.check_running()
        self._count += 1
        generator = StoreLoadGenerator(self._cluster, to, request, options, self._count)
        await generator.prepare(record=record)
        return generator
