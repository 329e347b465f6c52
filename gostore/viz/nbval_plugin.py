"""A pytest plugin that keeps nbval from comparing the saved picture of a live view.

That picture has a random id, and is rewritten while later cells run, which nbval does not follow. The cell's other
outputs are still compared. Enable it with ``pytest --nbval -p gostore.viz.nbval_plugin``.
"""

from __future__ import annotations

from typing import Any, Final

PATTERNS: Final = {
    r"(?s)<gostore-view (?:(?!</gostore-view>).)*<p data-saved-view>.*?</gostore-view>": "LIVE VIEW",
    r'(?s)<svg data-saved-view="".*</svg>': "LIVE VIEW",
    r"<ClusterView of [\d,]+ nodes?>": "LIVE VIEW",
}


def pytest_collectstart(collector: Any) -> None:
    """Add the patterns to those of a notebook that nbval has collected."""
    if hasattr(collector, "sanitize_patterns"):
        collector.sanitize_patterns.update(PATTERNS)
