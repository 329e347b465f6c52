"""A sweep on dask returns its table when workers die, batches are cancelled or the client closes."""

from __future__ import annotations

import os

import psutil
import pytest

import gostore as gs
from gostore.experiments.sweeps import dask_backend, run
from tests.support.dask_clusters import in_process_cluster, local_cluster

dask = pytest.importorskip("dask")
distributed = pytest.importorskip("distributed")

pytestmark = pytest.mark.slow


def sweep_with_fault(client, fault, monkeypatch, folder):
    """Run a sweep, and call ``fault`` after its first row. The other rows cannot finish before the fault is over."""
    gate = str(folder / "gate")

    def gated(seed):
        import os
        import time

        deadline = time.monotonic() + 60
        while not os.path.exists(gate):
            try:
                os.mkdir(gate + ".first")
                break
            except FileExistsError:
                assert time.monotonic() < deadline
                time.sleep(0.01)
        return seed

    class Faulty(run.Progress):
        def step(self, *, failed):
            super().step(failed=failed)
            if not os.path.exists(gate):
                fault()
                os.mkdir(gate)

    monkeypatch.setattr(run, "Progress", Faulty)
    return gs.sweep(gated, seeds=8, client=client)


def test_no_row_is_lost_when_all_workers_die(monkeypatch, tmp_path):
    with (
        dask.config.set({"distributed.scheduler.allowed-failures": 0}),  # as after several deaths
        local_cluster(1) as cluster,
        distributed.Client(cluster) as client,
    ):
        (pid,) = client.run(os.getpid).values()
        table = sweep_with_fault(client, psutil.Process(pid).kill, monkeypatch, tmp_path)
    assert list(table["error"]) == [""] * 8
    assert list(table["value"]) == list(range(1, 9))


@pytest.mark.parametrize(("fault", "says"), [("cancel", "Cancelled"), ("close", ""), ("no workers", "no workers")])
def test_batches_that_cannot_finish_become_rows_with_an_error(fault, says, monkeypatch, tmp_path):
    monkeypatch.setattr(dask_backend, "POLL_S", 0.05)
    with (
        in_process_cluster(1) as cluster,
        # A default client that is closed inside its `with` would remain the scheduler of later tests.
        distributed.Client(cluster, set_as_default=False) as client,
    ):

        def cancel():
            client.cancel([distributed.Future(key, client) for key in list(client.futures)])

        def remove_workers():
            monkeypatch.setattr(dask_backend, "NO_WORKERS_S", 0.2)
            client.sync(cluster.workers[0].close, executor_wait=False)

        faults = {"cancel": cancel, "close": client.close, "no workers": remove_workers}
        table = sweep_with_fault(client, faults[fault], monkeypatch, tmp_path)
    lost = table[table["error"] != ""]
    assert (len(table), len(lost)) == (8, 7)
    assert all(error.startswith("the dask cluster lost this row") and says in error for error in lost["error"])
