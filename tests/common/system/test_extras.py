"""The installation hints for optional dependencies."""

from __future__ import annotations

from importlib.metadata import requires

from packaging.requirements import Requirement

from gostore.common.system.extras import how_to_install, missing_extra


def test_the_hint_names_the_package_so_that_it_needs_no_clone():
    assert missing_extra(ModuleNotFoundError(name="pandas.io")).endswith('pip install "pandas>=2.3"')
    assert how_to_install("bench").endswith('pip install "dask[distributed]>=2025.5"')
    assert missing_extra(ModuleNotFoundError(name="hypothesis")) == ""


def test_a_plain_installation_has_the_views_and_leaves_the_kernel():
    plain = {one.name for one in map(Requirement, requires("gostore")) if "extra" not in str(one.marker)}
    assert plain >= {"ipywidgets", "anywidget", "networkx", "matplotlib"}
    assert "ipykernel" not in plain


def test_a_hint_replaces_no_notebook_software():
    hint = how_to_install("notebook")
    assert "pandas" in hint
    assert "ipykernel" not in hint
    assert "jupyterlab" not in hint


def test_the_hint_names_no_extra_if_the_requirements_are_unknown(monkeypatch):
    monkeypatch.setattr("importlib.metadata.requires", lambda name: None)
    assert how_to_install("notebook").endswith("pip install .")
