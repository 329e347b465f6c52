"""Skips a test that needs more than ``make setup-dev`` installs, and names the command that installs it."""

import sys
from pathlib import Path

import pytest


def import_or_skip(module, extra):
    """Import a module that needs an extra of pyproject.toml."""
    __tracebackhide__ = True
    return pytest.importorskip(module, reason=f"{module} needs the extra {extra}: run `make setup-{extra}`")


def axe_source():
    """Return the source of axe-core, the checker of accessibility."""
    __tracebackhide__ = True
    file = Path(sys.prefix, "front-end/node_modules/axe-core/axe.min.js")
    if not file.exists():
        pytest.skip("axe-core is not installed: install npm, and run `make setup-npm`")
    return file.read_text("utf-8")
