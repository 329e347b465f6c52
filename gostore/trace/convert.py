"""Converts events to the output formats of the command ``gostore trace``."""

from __future__ import annotations

from collections.abc import Sequence

from gostore.core.events import Event
from gostore.trace.causality import Causality
from gostore.trace.export import perfetto_json, shiviz_lines
from gostore.trace.tables import table


def convert(events: Sequence[Event], form: str) -> str:
    """Return the events as text in the format ``form``: ``shiviz``, ``perfetto`` or ``table`` (CSV).

    Raises :class:`NotSupported` for ``table`` if pandas is not installed.
    """
    causality = Causality(events)
    if form == "shiviz":
        return "\n".join(shiviz_lines(causality))
    if form == "perfetto":
        return perfetto_json(causality)
    return str(table(causality, range(len(causality))).to_csv()).rstrip("\n")
