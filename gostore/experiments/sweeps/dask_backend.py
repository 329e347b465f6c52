"""The dask backend of ``gs.sweep``: computes the rows on the machines of a dask cluster.

Each dask task computes a batch of jobs in a GoStore worker process, just as a local sweep does, so the rows are the
same. The same version of GoStore must be installed on those machines.
"""

from __future__ import annotations

import threading
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any, Final

from gostore.core.errors import GoStoreError, NotSupported
from gostore.experiments.sweeps.worker import Job, Outcome, load_job_runner
from gostore.system.extras import how_to_install
from gostore.system.process_pool import LostJob, Worker
from gostore.usercode.capture.pickled_function import PickledFunction

TASKS_EACH: Final = 8
"""Target number of dask tasks per cluster thread: few enough for low overhead, enough for an even load."""

JOBS_MAX: Final = 100

_mine = threading.local()


def compute_batch(
    parcel: PickledFunction, jobs: Sequence[Job], timeout_s: float | None
) -> list[tuple[Job, Outcome | LostJob]]:
    """Compute a batch of jobs in a thread of a dask worker, and return each job with its outcome.

    The thread keeps its worker process for the next batch of the same sweep.
    """
    if getattr(_mine, "parcel", None) != parcel:
        if hasattr(_mine, "worker"):
            _mine.worker.stop()
        _mine.parcel, _mine.worker = parcel, Worker(partial(load_job_runner, parcel))
    outcomes: list[tuple[Job, Outcome | LostJob]] = []
    while len(outcomes) < len(jobs):
        outcomes += _mine.worker.run(jobs[len(outcomes) :], timeout_s)
    return outcomes


def run_on_dask(
    client: Any, parcel: PickledFunction, jobs: Sequence[Job], timeout_s: float | None
) -> Iterator[tuple[Job, Outcome | LostJob]]:
    """Run ``jobs`` on the dask ``client``, and yield ``(job, outcome)`` pairs as they complete.

    The pairs are the same as those of a local :class:`~gostore.system.process_pool.Pool`.
    """
    try:
        from distributed import as_completed
    except ImportError:
        raise NotSupported(f"client= needs dask.distributed; {how_to_install('bench')}") from None
    threads = max(1, sum(client.nthreads().values()))
    size = max(1, min(JOBS_MAX, len(jobs) // (threads * TASKS_EACH)))
    batches = [list(jobs[start : start + size]) for start in range(0, len(jobs), size)]
    shared = client.scatter(parcel, broadcast=True)
    futures = [client.submit(compute_batch, shared, batch, timeout_s, pure=False) for batch in batches]
    batch_by_key = {future.key: batch for future, batch in zip(futures, batches, strict=True)}
    try:
        for future in as_completed(futures):  # type: ignore[no-untyped-call]
            error = future.exception()
            if isinstance(error, GoStoreError):
                raise error
            if error is None:
                yield from future.result()
            else:
                lost = LostJob(f"the dask cluster lost this row: {error!r:.200}", 0.0)
                yield from ((job, lost) for job in batch_by_key[future.key])
    finally:
        client.cancel(futures)
