"""Wrote ``workers_v1``, the disks of a store on dask workers. Do not run it again."""

import json
import shutil
import tempfile
from pathlib import Path

from distributed import Client

import gostore as gs
from tests.support.dask_clusters import local_cluster

TARGET = Path(__file__).with_name("workers_v1")


def write_store() -> None:
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "store")
        with (
            local_cluster(3) as workers,
            Client(workers) as client,
            gs.launch(3, on=client, path=path, secret="the secret of a sample", db={"shards": 1}) as cluster,
        ):
            cluster.fs.write_sync("/file", b"file" * 2000)
            cluster.db.create_container_sync("table")
            cluster.db.set_sync("table", "key", "value")
            cluster.wait_settled_sync()
        shutil.copytree(path, TARGET, ignore=shutil.ignore_patterns("*.log", ".*", "place", "anchor", "lock"))
    for file in TARGET.rglob("cluster.json"):
        record = json.loads(file.read_text("utf-8")) | {"place": None}
        record.pop("foreign", None)
        for node in record["nodes"].values():
            node["ports"] = {}
        file.write_text(json.dumps(record, indent=1), "utf-8")


if __name__ == "__main__":
    write_store()
