"""A pytest plugin that connects Jupyter kernels through Unix sockets, for tests that run in parallel.

Jupyter chooses a kernel's TCP ports and releases them, and the kernel binds them a second later. If another test has
taken one meanwhile, the kernel dies or never responds.
"""

import itertools
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest
from jupyter_client import KernelManager


def run_nbval(notebook):
    """Check a notebook in a separate pytest with this plugin, and return the finished process."""
    command = [sys.executable, "-m", "pytest", "-q", "--nbval", "--nbval-current-env", "-p", __name__, notebook.name]
    environment = os.environ | {"PYTHONPATH": str(Path(__file__).parents[2])}
    return subprocess.run(command, cwd=notebook.parent, env=environment, capture_output=True, text=True, check=False)


def pytest_configure(config):
    if sys.platform == "win32":  # Jupyter has no Unix sockets there.
        return
    folder = tempfile.TemporaryDirectory(prefix="kernels")
    numbers, initialize = itertools.count(), KernelManager.__init__

    def with_unix_sockets(manager, **options):
        initialize(manager, transport="ipc", ip=f"{folder.name}/{next(numbers)}", **options)

    patch = pytest.MonkeyPatch()
    patch.setattr(KernelManager, "__init__", with_unix_sockets)
    config.add_cleanup(folder.cleanup)
    config.add_cleanup(patch.undo)
