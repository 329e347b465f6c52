"""The benchmark of the stores gives each of them the same number of clients."""

from __future__ import annotations

import io
import json
from typing import Any

import pytest

from gostore.bench import db as bench_db
from gostore.bench import store_adapters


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
