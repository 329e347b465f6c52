"""Seeds that are derived from the commit, so that slow tests and sweeps also try new runs. No other test uses them."""

from __future__ import annotations

import hashlib

from gostore.experiments.code_version import commit

COUNT = 12


def of_this_commit(count: int = COUNT) -> list[int]:
    """The same in all processes of a test run. They are above the seeds that other tests use."""
    name = commit().rstrip("+")
    return [
        1_000_000 + int.from_bytes(hashlib.sha256(f"{name} {number}".encode()).digest()[:3], "big")
        for number in range(count)
    ]
