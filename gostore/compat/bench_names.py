"""The names under which the cases of benchmarks were first released. Programs select a case of ``--json`` by them."""

from __future__ import annotations

from typing import Final

_RELEASED_AS: Final = {"create a simulation": "fresh world", "memory per node": "memory a node"}


def released_case_name(name: str) -> str:
    """Return the released name of the case ``name``, which may end with details such as the number of nodes."""
    renamed = (old + name.removeprefix(new) for new, old in _RELEASED_AS.items() if name.startswith(new))
    return next(renamed, name)
