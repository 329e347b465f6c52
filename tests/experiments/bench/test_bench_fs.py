import shutil

import pytest

from gostore.common.errors import BadRequest, NotSupported
from gostore.experiments.bench import fs as bench_fs

WHY_NO_WEED = (
    "SeaweedFS is not installed: run `.ci/run slow`, which installs it"
    if shutil.which("micromamba")
    else "CI installs SeaweedFS only where it finds micromamba"
)
NEEDS_WEED = [pytest.mark.slow, pytest.mark.skipif(not shutil.which("weed"), reason=WHY_NO_WEED)]


@pytest.mark.processes
@pytest.mark.parametrize("peers", [[], pytest.param(["seaweedfs"], marks=NEEDS_WEED)], ids=["alone", "seaweedfs"])
def test_every_case_is_measured_on_a_small_scale(monkeypatch, peers):
    monkeypatch.setattr(bench_fs, "FILES", {"large": (1, 3 * 2**20), "small": (40, 20_000)})
    monkeypatch.setattr(bench_fs, "QUIET_S", 0.01)
    cases = bench_fs.bench_fs(peers, rounds=2, progress=print)
    assert [case["name"] for case in cases] == ["write large", "read large", "write small", "read small"]
    for case in cases:
        assert 0 <= case["spread"][0] <= case["ours"] <= case["spread"][1]
        assert case["peer_name"] == next(iter(peers), None)
        assert (case["ratio"] is not None) == bool(peers)


def test_an_unknown_or_missing_peer_is_refused(monkeypatch):
    with pytest.raises(BadRequest, match="known are seaweedfs"):
        bench_fs.bench_fs(["nfs"], rounds=1, progress=print)
    monkeypatch.setenv("PATH", "")
    with pytest.raises(NotSupported, match="conda-forge seaweedfs"):
        bench_fs.bench_fs(["seaweedfs"], rounds=1, progress=print)
