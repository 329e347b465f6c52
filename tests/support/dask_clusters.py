"""Local dask clusters, of which several can run at the same time."""

import pytest


def local_cluster(workers, **options):
    """Return a cluster of single-threaded workers that listens only on free ports of the loopback interface.

    The scheduler always starts an HTTP server. With ``dashboard_address=None``, that server would take port 8787.
    """
    defaults = {
        "threads_per_worker": 1,
        "host": "127.0.0.1",
        "dashboard_address": "127.0.0.1:0",
        "scheduler_kwargs": {"dashboard": False},
        "silence_logs": 50,
    }
    return pytest.importorskip("distributed").LocalCluster(n_workers=workers, **defaults | options)


def in_process_cluster(workers, **options):
    """Return a cluster whose workers are in this process, which is much cheaper than separate processes."""
    return local_cluster(workers, processes=False, protocol="tcp", **options)
