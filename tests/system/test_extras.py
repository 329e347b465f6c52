"""The installation hints for optional dependencies."""

from __future__ import annotations

import pytest

from gostore.system.extras import how_to_install, missing_extra


@pytest.fixture
def colab(tmp_path, monkeypatch):
    (tmp_path / "google_colab-1.0.0.dist-info").mkdir()
    monkeypatch.syspath_prepend(tmp_path)


def test_the_hint_names_the_extra():
    assert missing_extra(ModuleNotFoundError(name="pandas.io")).endswith("pip install '.[notebook]'")


@pytest.mark.parametrize(("extra", "needed"), [("notebook", "anywidget"), ("bench", "dask[distributed]")])
def test_a_hint_in_colab_upgrades_no_installed_package(colab, extra, needed):
    packages = how_to_install(extra).partition("%pip install ")[2].split()
    assert needed in packages
    assert not {"ipykernel", "jupyterlab"} & set(packages)
    assert not set("".join(packages)) & set("<>=")


def test_colab_gets_no_extra_if_the_requirements_are_unknown(colab, monkeypatch):
    monkeypatch.setattr("importlib.metadata.requires", lambda name: None)
    assert how_to_install("notebook").endswith("pip install .")
