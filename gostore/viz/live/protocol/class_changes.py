"""Notices when a notebook redefines a class that a cluster runs, or something that the class uses."""

from __future__ import annotations

import sys

from gostore.clusters.cluster_origin import ClusterOrigin
from gostore.common.errors import GoStoreError
from gostore.common.usercode.capture.from_object import policy_source


class ClassChanges:
    """Compares the classes of a cluster with those that have their names now."""

    def __init__(self, origin: ClusterOrigin | None) -> None:
        classes = origin.classes() if origin else ()
        self._sources = {cls: _source_of(cls) for cls in classes}
        self.redefined: dict[type, type] = {}
        """Maps each outdated class to its current definition."""
        self.check()

    def has_class(self, name: str) -> bool:
        return any(cls.__name__ == name for cls in self._sources)

    def check(self) -> None:
        """Update :attr:`redefined`. Running a class's cell again without an edit is no change."""
        redefined = {}
        for cls, source in self._sources.items():
            current = getattr(sys.modules.get(cls.__module__), cls.__qualname__, None)
            if isinstance(current, type) and _source_of(current) != source:
                redefined[cls] = current
        self.redefined = redefined


def _source_of(cls: type) -> str | None:
    try:
        return policy_source(cls).source
    except GoStoreError:  # a restart reports what is wrong with the class
        return None
