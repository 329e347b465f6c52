"""The installation hint for a missing optional dependency. GoStore is installed from a clone of its repository."""

from __future__ import annotations

import re
from typing import Final

_REQUIREMENT: Final = r"""(?P<package>[\w.-]+)(?P<options>\[.*?\])?.*;.*\bextra == ['"](?P<extra>[\w-]+)['"]"""

_FOR_USERS: Final = ("notebook", "bench", "peers")
"""The extras that features need, smallest first. The others are for developers."""

_NOTEBOOK_SOFTWARE: Final = ("ipykernel", "jupyterlab")
"""Colab has its own kernel and server, whose dependencies an installation of these packages would replace."""


def how_to_install(extra: str = "") -> str:
    """Return the pip instruction that ends an error message. ``extra`` names a dependency group in pyproject.toml."""
    target = f"'.[{extra}]'" if extra else "."
    if _is_colab():
        # The extra's lower bounds would replace packages that Colab pins. Without bounds, pip keeps what is installed.
        if packages := _packages_for_colab(extra):
            return f"run in a cell: %pip install {' '.join(packages)}"
        target = "."
    return f"run in the clone of GoStore's repository: pip install {target}"


def _is_colab() -> bool:
    """Return whether Colab's own package is installed, which pins the versions of many others."""
    from importlib.metadata import distributions  # at the top, it would triple the time of ``import gostore``

    return any(True for _ in distributions(name="google-colab"))


def _packages_for_colab(extra: str) -> list[str]:
    """Return the packages of an extra without their versions, and without the notebook software."""
    return [
        requirement["package"] + (requirement["options"] or "")
        for requirement in _optional_requirements()
        if requirement["extra"] == extra and requirement["package"] not in _NOTEBOOK_SOFTWARE
    ]


def _optional_requirements() -> list[re.Match[str]]:
    """Return the requirements of all extras, as matches of ``_REQUIREMENT``."""
    from importlib.metadata import PackageNotFoundError, requires

    try:
        requirements = requires("gostore") or []
    except PackageNotFoundError:  # a source tree that is on the path without being installed
        return []
    return [match for requirement in requirements if (match := re.match(_REQUIREMENT, requirement))]


def missing_extra(error: BaseException) -> str:
    """Return what to install if ``error`` says that a package of one of GoStore's extras is missing, or else ``""``."""
    if not isinstance(error, ModuleNotFoundError) or not error.name:
        return ""
    package = error.name.partition(".")[0]
    extras = {match["extra"] for match in _optional_requirements() if match["package"].lower() == package.lower()}
    for extra in _FOR_USERS:
        if extra in extras:
            return f"needs {package}; {how_to_install(extra)}"
    return ""
