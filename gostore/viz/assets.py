"""Assembles the front end's JavaScript module and style sheet from the files in ``static/view``.

anywidget loads a single module from a blob URL, which cannot import other files. The files are therefore concatenated
in the order given here and share one scope. There is no build step: the browser runs the files as they are.
"""

from __future__ import annotations

import json
from functools import cache
from pathlib import Path
from typing import Final

from gostore.core.glossary import MEANINGS
from gostore.viz.palette import TYPE_COLORS

HOME: Final = Path(__file__).parent / "static" / "view"
SCRIPTS: Final = (
    "base", "words", "stage", "nodes", "columns", "ring", "links", "pulses", "panels", "consensus", "election",
    "rewind", "scenes", "beside", "clock", "walkthrough", "arrows", "protocol_stage", "protocol_panels", "view",
    "tools", "dock", "places", "mount",
)  # fmt: skip
STYLES: Final = (
    "frame", "stage", "panels", "consensus", "words", "rewind", "walkthrough", "lecture", "scenes", "protocol",
)  # fmt: skip
_PALETTE: Final = f"const TYPE_COLORS = {json.dumps(TYPE_COLORS)};\n"


@cache
def script() -> str:
    """Return the live view's JavaScript module, whose default export is anywidget's ``{initialize, render}``."""
    glossary = f"const GLOSSARY = {json.dumps(MEANINGS)};\n"
    return glossary + _PALETTE + _joined([HOME / f"{name}.js" for name in SCRIPTS])


@cache
def style() -> str:
    """Return the live view's CSS style sheet."""
    return _joined([HOME / f"{name}.css" for name in STYLES])


def build_widget_module(*scripts: Path) -> str:
    """Return the JavaScript module of a small widget. The last of ``scripts`` must define ``show(model, element)``."""
    return _PALETTE + _joined([HOME / "places.js", *scripts, HOME / "small.js"])


def _joined(paths: list[Path]) -> str:
    return "\n".join(path.read_text(encoding="utf-8") for path in paths)
