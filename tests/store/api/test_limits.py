"""What is too large is refused before it costs memory."""

from __future__ import annotations

import asyncio
import tracemalloc
from typing import Any

import msgpack
import pytest
from hypothesis import given
from hypothesis import strategies as st

import gostore as gs
from gostore.common.errors import TooLarge
from gostore.store.api.limits import WIDEST, Limits, size_at_least
from gostore.store.api.optimistic_transaction import Transaction

LIMITS = Limits(
    value_size_bytes_max=1000, transaction_operations_max=10, transaction_size_bytes_max=3000, key_size_bytes_max=1024
)

values = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**63), 2**64 - 1) | st.text(max_size=30) | st.binary(max_size=30),
    lambda inner: st.lists(inner, max_size=5) | st.dictionaries(st.text(max_size=5), inner, max_size=5),
    max_leaves=20,
)


@given(values)
def test_the_bound_is_never_above_the_packed_size(value: Any) -> None:
    assert 0 < size_at_least(value, 1 << 20) <= len(msgpack.packb(value))


class Store:
    """Takes commits, and has limits."""

    limits = LIMITS

    async def commit(self, reads: Any, writes: Any, *, timeout_s: float | None = None) -> int:
        return len(writes)


def test_a_value_is_refused_without_a_copy() -> None:
    large = bytes(20_000_000)
    tracemalloc.start()
    try:
        for value in (large, [large], {"a": {"b": large}}, [0] * 1_000_000):
            before = tracemalloc.get_traced_memory()[0]
            tracemalloc.reset_peak()
            with pytest.raises(TooLarge, match="value_size_bytes_max"):
                Transaction(Store()).set("c", "k", value)  # type: ignore[arg-type]
            assert tracemalloc.get_traced_memory()[1] - before < 100_000
    finally:
        tracemalloc.stop()


def test_a_transaction_is_refused_at_the_write_that_is_too_much() -> None:
    transaction: Any = Transaction(Store())  # type: ignore[arg-type]
    for _ in range(100):
        transaction.set("c", "same", "x" * 900)  # each replaces the one before
    for number in range(9):
        transaction.add("c", f"k{number}", 1)
    transaction.set("c", "same", 1)
    with pytest.raises(TooLarge, match="11 reads and writes; db.transaction_operations_max allows 10"):
        transaction.set("c", "another", 1)
    assert asyncio.run(transaction.commit()) == 10
    transaction = Transaction(Store())  # type: ignore[arg-type]
    for number in range(3):
        transaction.set("c", str(number), "x" * 900)
    with pytest.raises(TooLarge, match="more than 3000 bytes"):
        transaction.set("c", "one more", "x" * 900)


def test_limits_travel() -> None:
    assert Limits.from_wire(LIMITS.to_wire()) == LIMITS
    assert WIDEST.value_size_bytes_max >= 16 * 1024 * 1024


def test_a_refusal_before_the_first_status_states_the_true_limit_or_none() -> None:
    large = "x" * 20_000_000
    simulation = gs.simulate(1, db={"shards": 1, "value_size_bytes_max": 200_000})
    with simulation as cluster, pytest.raises(TooLarge, match="more than 200000 bytes"):
        cluster.db.set_sync("c", "k", large)
    for refused in (lambda: WIDEST.size_of(large), lambda: WIDEST.check_operations(200_000)):
        with pytest.raises(TooLarge) as raised:
            refused()
        assert "16777216" not in str(raised.value)
        assert "100000" not in str(raised.value)


def test_the_limits_survive_the_wire() -> None:
    assert Limits.from_wire(Limits(1000, 10, 3000, 16).to_wire()).key_size_bytes_max == 16
