"""The stored disks of a store on dask workers open whole on other workers."""

import shutil
import sys
from pathlib import Path

import pytest

import gostore as gs
from tests.support.dask_clusters import in_process_cluster

SAMPLE = Path(__file__).with_name("workers_v1")


@pytest.mark.processes
@pytest.mark.skipif(sys.platform == "win32", reason="a worker on Windows is refused")
def test_the_disks_alone_reopen_the_store(tmp_path):
    path = tmp_path / "store"
    shutil.copytree(SAMPLE, path)
    (path / "cluster.json").unlink()  # as for a notebook on another machine
    with (
        in_process_cluster(3, local_directory=str(tmp_path)) as workers,
        pytest.importorskip("distributed").Client(workers, set_as_default=False) as client,
        gs.launch(on=client, path=path) as cluster,
    ):
        assert list(cluster.nodes) == ["n1", "n2", "n3"]
        assert cluster.fs.read_sync("/file") == b"file" * 2000
        assert cluster.db.get_sync("table", "key") == "value"
