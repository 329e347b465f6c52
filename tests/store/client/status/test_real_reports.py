"""Three states of real processes, in which the reports are compared with the files in the data directories."""

from __future__ import annotations

import hashlib
import json
import subprocess
import sys
import urllib.request
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import pytest

import gostore as gs
from tests.support.store_oracle import intact_chunks

pytestmark = pytest.mark.processes

CONTENTS = {f"/{number}": b"page %d " % number * 2000 for number in range(40)}
SMALL = b"<the content of a small file>"


class RealStore:
    def __init__(self, cluster: Any, root: Path) -> None:
        self.cluster = cluster
        self.root = root

    def files(self, node: str) -> list[tuple[str, bytes]]:
        return [(file.as_posix(), file.read_bytes()) for file in (self.root / node).rglob("*") if file.is_file()]

    def keepers(self) -> set[str]:
        return {node for node in self.cluster.nodes if any(SMALL in data for _, data in self.files(node))}

    def holders(self) -> dict[str, set[str]]:
        disks = {node: intact_chunks(self.files(node)) for node in self.cluster.nodes}
        keys = {path: hashlib.sha256(data).hexdigest() for path, data in CONTENTS.items()}
        return {path: {node for node in disks if key in disks[node]} for path, key in keys.items()}

    def inject(self, nodes: Iterable[str], *faults: str) -> None:
        for fault in faults:
            for node in sorted(nodes):
                getattr(self.cluster.faults, f"{fault}_sync")(node)

    def command(self, *words: str) -> subprocess.CompletedProcess[str]:
        command = [Path(sys.executable).with_name("gostore"), *words, "--at", self.root]
        return subprocess.run(command, capture_output=True, text=True, check=False, timeout=120)

    def status(self) -> tuple[int, dict[str, Any]]:
        ended = self.command("status", "--json")
        return ended.returncode, json.loads(ended.stdout.splitlines()[-1])

    def rest(self, path: str) -> bytes:
        headers = {"Authorization": f"Bearer {self.command('token').stdout.strip()}"}
        request = urllib.request.Request(self.cluster.rest_url_sync() + path, headers=headers)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as reply:
            return reply.read()


@pytest.fixture
def store(tmp_path: Path) -> Iterator[RealStore]:
    with gs.launch(8, path=tmp_path / "store", db={"shards": 1}) as cluster:
        cluster.wait_settled_sync()
        cluster.fs.write_many_sync({**CONTENTS, "/small": SMALL}.items())
        cluster.wait_settled_sync()
        yield RealStore(cluster, tmp_path / "store")


def test_a_healthy_store_names_the_disks_that_hold_its_data(store: RealStore) -> None:
    code, status = store.status()
    assert (code, status["health"]["state"]) == (0, "healthy")
    assert set(store.cluster.locate_file_sync("/small")["owners"]) == store.keepers()
    assert set(json.loads(store.rest("/small?part=place"))["owners"]) == store.keepers()
    for path, holders in store.holders().items():
        assert set(store.cluster.fs.stat_sync(path)["place"]["chunks"][0]["held"]) == holders


def test_files_whose_disks_were_all_wiped_are_lost_until_they_are_deleted(store: RealStore) -> None:
    groups = [set(group["voters"]) for group in store.cluster.snapshot_sync()["groups"]]
    spare = (
        nodes for nodes in store.holders().values() if all(2 * len(nodes & group) < len(group) for group in groups)
    )
    store.inject(next(spare), "kill", "lose_disk", "restart")
    store.cluster.wait_settled_sync()
    lost = sorted(path for path, holders in store.holders().items() if not holders)
    code, status = store.status()
    assert (code, status["complete"], status["health"]["chunks"]["lost"]) == (1, True, len(lost))
    assert [problem.split()[0] for problem in status["problems"]] == lost
    assert f'gostore_chunks_lost{{node="n1"}} {len(lost)}\n' in store.rest("/?part=metrics").decode()
    for path in lost:
        store.cluster.fs.delete_sync(path)
    assert store.status()[0] == 0


def test_a_shard_whose_replicas_are_all_dead_is_unreachable(store: RealStore) -> None:
    store.inject(store.keepers(), "kill")
    with pytest.raises(gs.GoStoreError, match="shard 0 of 1 has no replica"):
        store.cluster.wait_settled_sync(timeout_s=5)
    code, status = store.status()
    assert (code, status["health"]["shards"][0]["state"]) == (1, "unreachable")
    assert store.cluster.db.shards_sync()[0]["primary"] is None
