"""Files of sweeps that earlier releases wrote open whole, and keep their rows when a sweep computes them again."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

import gostore as gs
from tests.support.modules import load

HERE = Path(__file__).with_name("sweep")


@pytest.mark.parametrize(("name", "release"), [("rows", "9659c0beb1e8"), ("rows_with_inputs", "0f04d817a107")])
def test_the_rows_of_an_earlier_release_are_read(name: str, release: str) -> None:
    table = gs.read_sweep(HERE / f"{name}.jsonl")
    assert list(table.gostore_release) == 16 * [f"gostore {release}, python 3.11"]
    assert table["answer"].sum() == pytest.approx(sum((3, 6)) * 8 + 0.1 * 8)
    assert len(table[["nodes", "loss", "protocol", "seed"]].drop_duplicates()) == 16


@pytest.mark.parametrize("name", ["rows.jsonl", "rows_with_inputs.jsonl"])
def test_the_rows_of_an_earlier_release_are_computed_again_and_kept(name: str, tmp_path: Path) -> None:
    file = Path(shutil.copy(HERE / name, tmp_path))
    table = load(HERE / "study.py").sweep(file)
    assert (table.attrs["reused"], sum(table.attrs["recomputed"].values())) == (0, 16)
    assert file.read_bytes().startswith((HERE / name).read_bytes())
    assert list(gs.read_sweep(file).gostore_release.value_counts()) == [16, 16]


def test_rows_that_record_their_inputs_are_reused_on_request(tmp_path: Path) -> None:
    study = load(HERE / "study.py")
    file = shutil.copy(HERE / "rows_with_inputs.jsonl", tmp_path)
    settings = {"nodes": [1, 3], "loss": [0, 0.1], "protocol": [study.Echo, study.Twice], "label": "a"}
    table = gs.sweep(study.answers, seeds=2, file=file, reuse_other_releases=True, **settings)
    assert table.reused_from.str.contains("0f04d817a107").sum() == 16
