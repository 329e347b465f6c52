"""Access to functions of the C library that Python's standard library does not expose."""

from __future__ import annotations

import sys
from typing import Any


def function(name: str) -> Any:
    """Return the C library's function with this name, or None if it is missing or the system is not Linux."""
    if not sys.platform.startswith("linux"):
        return None
    try:
        import ctypes

        return getattr(ctypes.CDLL(None), name)
    except (ImportError, OSError, AttributeError):
        return None
