"""Notebook 03 constructs its anomalies, so they appear at any seed."""

import asyncio
import json
from pathlib import Path

import pytest

from docs.examples import run_cell
from tests.support.seeds import then_sweep

NOTEBOOK = Path(__file__).parents[2] / "notebooks" / "03_primary_backup_and_quorums.ipynb"


@pytest.mark.slow
@pytest.mark.parametrize("seed", then_sweep(range(2, 4), 8))
def test_each_anomaly_appears_and_raft_has_none(seed, tmp_path):
    cells = json.loads(NOTEBOOK.read_text(encoding="utf-8"))["cells"]
    *sources, _exercise = ("".join(cell["source"]) for cell in cells if cell["cell_type"] == "code")
    assert "seed=1" in sources[0]
    names = {"__name__": "__main__"}
    states = []
    requests = []

    async def run_all():
        for number, source in enumerate(sources):
            await run_cell(source.replace("seed=1", f"seed={seed}"), names, tmp_path / f"cell{number}.py")
            if "live" in source:
                names["view"].pause()
                lines = names["view"].picture["table"]["rows"]["database"]["lines"]
                requests.extend(next(iter(line["notes"].values())) for line in lines if line["kind"] == "request")
                looks = {line.get("looks", {}).get(names["first"]) for line in lines}
                states.append(looks & {"stale", "stored", "overwritten"})
            if "raft" in names:
                assert (names["lesson"].drawable, names["raft"].is_violated) == (True, False)
        names["view"].close()
        await names["live"].stop()

    asyncio.run(run_all())
    assert states == [{"stale"}, {"stale", "stored"}, {"overwritten"}]
    assert requests[:2] == ["→ ok", "→ 'old', stale"]
    assert requests[2].endswith("maybe done")
    assert requests[-1] == "→ 3"
    assert names["lesson"].diagram()
