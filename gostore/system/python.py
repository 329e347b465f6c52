"""Starts another Python that finds GoStore where this one has it, and no file of the user's instead of Python's own."""

from __future__ import annotations

import os
import sys

from gostore.system.package_root import PACKAGE_ROOT

# The root of this very package comes first if it is not found anyway: a notebook may have it from a path of its own.
_BOOT = "import sys; root = sys.argv.pop(1); root in sys.path or sys.path.insert(0, root); "


def command(code: str, *arguments: str) -> list[str]:
    """The command line that runs ``code`` with these arguments in ``sys.argv``."""
    # -P: a `random.py` in the working directory is the user's, not ours.
    return [sys.executable, "-P", "-c", _BOOT + code, str(PACKAGE_ROOT.resolve().parent), *arguments]


def places() -> list[str]:
    """Where this process finds modules. They come last in another one, until it has loaded what it needs itself."""
    return [os.path.abspath(place) for place in sys.path if os.path.isdir(place or ".")]
