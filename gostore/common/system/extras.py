"""The installation hint for a missing dependency.

It names the packages themselves, because GoStore is in no package index, and the user may have no clone of it.
"""

from __future__ import annotations

import re
from typing import Final

from gostore.common.notebook_markup import running_shell

_REQUIREMENT: Final = (
    r"(?P<package>[\w.-]+)(?P<options>\[.*?\])?(?P<versions>[^;]*)"
    r"""(?:;.*\bextra == ['"](?P<extra>[\w-]+)['"])?"""
)

_FOR_USERS: Final = (None, "notebook", "bench", "peers")
"""The ordinary dependencies, and the extras that features need. The other extras are for developers."""

_NOTEBOOK_SOFTWARE: Final = ("ipykernel", "jupyterlab")
"""The user's Jupyter has its own versions of these, which the installation of another package must not replace."""


def how_to_install(extra: str = "", module: str | None = None) -> str:
    """Return the pip instruction that ends an error message.

    It installs the package of the missing ``module`` if that is known, or else the packages of ``extra``, a dependency
    group in pyproject.toml. Without either, it installs GoStore.
    """
    package = (module or "").partition(".")[0]
    group = [one for one in _requirements() if one["extra"] == extra and one["package"] not in _NOTEBOOK_SOFTWARE]
    wanted = _requirements_for(package)[:1] or group
    targets = ["".join(one[part] or "" for part in ("package", "options", "versions")) for one in wanted]
    if not targets:
        return f"run: pip install {package}" if package else "run in the clone of GoStore's repository: pip install ."
    command = "run: pip" if running_shell() is None else "run in a cell: %pip"
    return f"{command} install " + " ".join(f'"{target}"' for target in targets)


def _requirements_for(package: str) -> list[re.Match[str]]:
    return [one for one in _requirements() if one["package"].lower() == package.lower() and one["extra"] in _FOR_USERS]


def _requirements() -> list[re.Match[str]]:
    """Return all of GoStore's requirements, as matches of ``_REQUIREMENT``."""
    from importlib.metadata import PackageNotFoundError, requires

    try:
        requirements = requires("gostore") or []
    except PackageNotFoundError:  # a source tree that is on the path without being installed
        return []
    return [match for requirement in requirements if (match := re.match(_REQUIREMENT, requirement))]


def missing_extra(error: BaseException) -> str:
    """Return what to install if ``error`` says that a package that GoStore uses is missing, or else ``""``."""
    if not isinstance(error, ModuleNotFoundError) or not error.name:
        return ""
    package = error.name.partition(".")[0]
    return f"needs {package}; {how_to_install(module=package)}" if _requirements_for(package) else ""
