"""The benchmark of the stores gives each of them the same number of clients."""

from __future__ import annotations

import importlib.util
import io
import json
import shutil
from typing import Any

import pytest

from gostore.bench import db as bench_db
from gostore.bench import db_defaults, store_adapters


class Even:
    """A store all of whose client processes work."""

    name, processes, operations = "redis", store_adapters.PROCESSES, store_adapters.OPERATIONS

    def specs(self, processes: int) -> list[Any]:
        return [0] * processes

    def syncs(self) -> int | None:
        return None


@pytest.mark.parametrize("clients", bench_db.CLIENTS)
def test_every_store_gets_all_clients(monkeypatch: pytest.MonkeyPatch, clients: int) -> None:
    specs: list[dict[str, Any]] = []

    class Load:
        """A client process that has nothing to do."""

        def __init__(self, command: list[str], **_: Any) -> None:
            specs.append(json.loads(command[-1]))
            self.stdin = io.StringIO()
            self.stdout = io.StringIO('{}\n{"operations": 8, "seconds": 4.0, "latency_ms": [1.0, 2.0]}\n')

        def kill(self) -> None: ...
        def communicate(self) -> None: ...

    monkeypatch.setattr(bench_db.subprocess, "Popen", Load)
    monkeypatch.setattr(store_adapters, "need_module", lambda *_: None)
    bench_db.measure(Even(), "put", clients)
    assert sum(spec["clients"] for spec in specs) == clients
    specs.clear()
    bench_db.measure(store_adapters.PySyncObj(None, None), "put", clients)  # type: ignore[arg-type]
    assert [spec["clients"] for spec in specs] == [
        clients
    ] * store_adapters.MEMBERS  # one leads, and only that one works


@pytest.mark.parametrize("number", [0, 1, 127, 128, 300, 2**40])
def test_a_number_survives_protobuf(number):
    encoded = store_adapters.encode_protobuf_field(4, number)
    assert list(store_adapters.decode_protobuf_fields(encoded)) == [(4, number)]


@pytest.mark.slow
@pytest.mark.parametrize("with_etcd", [False, True])
def test_the_default_cases_report_rate_and_cpu_time(monkeypatch, with_etcd):
    if with_etcd and not (shutil.which("etcd") and importlib.util.find_spec("grpc")):
        pytest.skip("etcd or grpcio is not installed")
    monkeypatch.setattr(db_defaults, "SECONDS", 0.1)
    monkeypatch.setattr(db_defaults, "ACCOUNTS", db_defaults.ACCOUNTS[:40])  # so that transfers conflict
    rows = db_defaults.bench_defaults(with_etcd=with_etcd, rounds=1, progress=lambda text: None)
    assert len({row["name"] for row in rows}) == len(db_defaults.CASES)
    assert all("cpu_ms" in row and ("peer_cpu_ms" in row) == with_etcd for row in rows)
