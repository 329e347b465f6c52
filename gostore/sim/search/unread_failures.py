"""Fails a pytest test that ignores a fault search in which ``pytest.fail`` was called.

The search turns that call into a violation, so that it can shrink the faults and tell the story. But the author of the
test expects the call to fail the test by itself. It still does, unless the test reads the search's result.
"""

from __future__ import annotations

import os
import sys
from typing import Final

_unread: Final[dict[int, object]] = {}
"""The results that the running test has not read, by their ``id``."""


def require_reading(result: object, failure: BaseException | None) -> None:
    """Remember the result of a search within a pytest test, if its ``failure`` is a call of ``pytest.fail``."""
    pytest = sys.modules.get("pytest")
    if pytest is not None and "PYTEST_CURRENT_TEST" in os.environ and isinstance(failure, pytest.fail.Exception):
        _unread[id(result)] = result


def note_reading(result: object) -> None:
    _unread.pop(id(result), None)


def fail_if_unread() -> None:
    """Fail the test with the reports that it has not read. :mod:`gostore.viz.nbval_plugin` calls this at its end."""
    reports = [repr(result) for result in list(_unread.values())]
    _unread.clear()
    if reports:
        sys.modules["pytest"].fail("\n\n".join(reports), pytrace=False)
