"""GoStore works with the oldest release of each dependency that ``pyproject.toml`` allows.

A release counts only if it has a wheel for this Python, because older sources do not compile for it. The tests
need a package index.
"""

import subprocess
import sys

import pytest

from tests.project.newest_dependencies import KERNEL, ROOT, build_wheel, install, run_readme

pytestmark = [
    pytest.mark.slow,
    pytest.mark.processes,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(sys.platform == "win32", reason="the environments have the folders of POSIX"),
]

WITHOUT_WHEELS = ("pysyncobj", "yattag")
"""Pure Python packages that are published only as source."""

ROUND_TRIP = """
import dask.dataframe as dd
import fsspec
import pandas as pd
from dask.distributed import Client, LocalCluster

import gostore as gs

if __name__ == "__main__":
    with (
        LocalCluster(n_workers=1, host="127.0.0.1", dashboard_address="127.0.0.1:0") as workers,
        Client(workers) as client,
        gs.launch(1, on=client, db={"shards": 1}, timeout_s=180) as cluster,
    ):
        options = {"at": cluster.fs.at}
        pd.DataFrame({"x": range(4)}).to_csv("gostore://in/a[1].csv", storage_options=options)
        files = fsspec.filesystem("gostore", **options)
        files.get("/in/a[1].csv", "b[1].csv")
        files.put("b[1].csv", "/in/")
        files.mv("/in/b[1].csv", "/out/c.csv")
        files.rm("/in", recursive=True)
        assert files.find("/") == ["/out/c.csv"]
        workers.scale(2)
        client.wait_for_workers(2)
        (late,) = set(client.nthreads()) - set(cluster.workers.values())
        assert dd.read_csv("gostore://out/*.csv", storage_options=options).x.sum().compute(workers=[late]) == 6
"""


@pytest.fixture(scope="module")
def wheel(tmp_path_factory):
    return build_wheel(tmp_path_factory.mktemp("wheel"))


def install_lowest(place, wheel, *options):
    """Create an environment with the newest kernel, and then lower each dependency as far as the others allow."""
    install(place, KERNEL)
    lowest = ["--requirements", ROOT / "pyproject.toml", "--resolution=lowest-direct", "--only-binary=:all:"]
    return install(place, [wheel, *lowest, *(f"--no-binary={name}" for name in WITHOUT_WHEELS), *options])


def test_the_readme_runs_without_extras(wheel, tmp_path):
    # The extras raise some of these bounds.
    assert run_readme(install_lowest(tmp_path / "venv", wheel), tmp_path / "cells")


def test_the_readme_fsspec_and_dask_work_with_all_extras(wheel, tmp_path):
    variables = install_lowest(tmp_path / "venv", wheel, "--all-extras")
    assert run_readme(variables, tmp_path / "cells")
    (tmp_path / "round_trip.py").write_text(ROUND_TRIP, encoding="utf-8")
    subprocess.run(["python", "round_trip.py"], cwd=tmp_path, env=variables, check=True)
