"""A pytest plugin that keeps nbval from comparing the saved picture of a live view.

That picture has a random id, and is rewritten while later cells run, which nbval does not follow. The cell's other
outputs are still compared.

pytest loads this file into every run, so it is installed as the top-level module ``gostore_nbval``, and imports nothing
of GoStore. ``-p no:gostore_nbval`` disables it.
"""

from __future__ import annotations

from typing import Any, Final

PATTERNS: Final = {
    r"(?s)<gostore-view (?:(?!</gostore-view>).)*<p data-saved-view>.*?</gostore-view>": "LIVE VIEW",
    r'(?s)<svg data-saved-view="".*</svg>': "LIVE VIEW",
    r"<ClusterView of [\d,]+ nodes?>": "LIVE VIEW",
}


def pytest_addhooks(pluginmanager: Any) -> None:
    """Keep pytest from rewriting GoStore's assertions, which it does to every package that comes with a plugin.

    That would slow down each import. pytest has no public way to undo it, so a change in pytest is tolerated.
    """
    getattr(pluginmanager.rewrite_hook, "_must_rewrite", set()).discard("gostore")


def pytest_collectstart(collector: Any) -> None:
    """Add the patterns to those of a notebook that nbval has collected."""
    if hasattr(collector, "sanitize_patterns"):
        collector.sanitize_patterns.update(PATTERNS)
