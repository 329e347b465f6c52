"""A pytest plugin that connects Jupyter kernels through Unix sockets, for tests that run in parallel.

Jupyter chooses a kernel's TCP ports and releases them, and the kernel binds them a second later. If another test has
taken one meanwhile, the kernel dies or never responds.
"""

import itertools
import tempfile

import pytest
from jupyter_client import KernelManager


def pytest_configure(config):
    folder = tempfile.TemporaryDirectory(prefix="kernels")
    numbers, initialize = itertools.count(), KernelManager.__init__

    def with_unix_sockets(manager, **options):
        initialize(manager, transport="ipc", ip=f"{folder.name}/{next(numbers)}", **options)

    patch = pytest.MonkeyPatch()
    patch.setattr(KernelManager, "__init__", with_unix_sockets)
    config.add_cleanup(folder.cleanup)
    config.add_cleanup(patch.undo)
