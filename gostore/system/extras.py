"""The installation hint for a missing optional dependency. GoStore is installed from a clone of its repository."""

from __future__ import annotations

import re
from importlib.metadata import PackageNotFoundError, requires
from typing import Final

_REQUIREMENT: Final = re.compile(r"""([\w.-]+).*;.*\bextra == ['"]([\w-]+)['"]""")

_FOR_USERS: Final = ("notebook", "bench", "peers")
"""The extras that features need, smallest first. The others are for developers."""


def how_to_install(extra: str = "") -> str:
    """Return the pip instruction that ends an error message. ``extra`` names a dependency group in pyproject.toml."""
    target = f"'.[{extra}]'" if extra else "."
    return f"run in the clone of GoStore's repository: pip install {target}"


def missing_extra(error: BaseException) -> str:
    """Return what to install if ``error`` says that a package of one of GoStore's extras is missing, or else ``""``."""
    if not isinstance(error, ModuleNotFoundError) or not error.name:
        return ""
    package = error.name.partition(".")[0]
    try:
        matches = [_REQUIREMENT.match(requirement) for requirement in requires("gostore") or ()]
    except PackageNotFoundError:  # a source tree that is on the path without being installed
        return ""
    extras = {match[2] for match in matches if match and match[1].lower() == package.lower()}
    for extra in _FOR_USERS:
        if extra in extras:
            return f"needs {package}; {how_to_install(extra)}"
    return ""
