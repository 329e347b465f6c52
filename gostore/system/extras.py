"""The installation hint for a missing optional dependency. GoStore is installed from a clone of its repository."""

from __future__ import annotations


def how_to_install(extra: str = "") -> str:
    """Return the pip instruction that ends an error message. ``extra`` names a dependency group in pyproject.toml."""
    target = f"'.[{extra}]'" if extra else "."
    return f"run in the clone of GoStore's repository: pip install {target}"
