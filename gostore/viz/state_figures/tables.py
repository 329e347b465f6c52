"""Lays out the figures that have a row for each node: tallies and tables."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from gostore.figures import Row, Tally
from gostore.viz.state_figures.shapes import BOX_PX, LINE_PX, ROWS_MAX, Drawing, Part
from gostore.viz.svg_text import text_px

NAME_SHARE_MAX: Final = 1 / 3
COUNT_PX: Final = 62
"""The room for "3 needed" behind a tally."""
VOTE_PX: Final = (22, 56)
"""The least and the usual width of a vote's box. More votes than fit are drawn as one bar."""
CELL_PX_MIN: Final = 26
CELL_PX_SHORTENED: Final = 60
"""Columns are shortened down to this width, before the first ones are left out."""


def draw_tallies(drawing: Drawing, parts: Sequence[Part[Tally]], labels: Mapping[str, str]) -> None:
    """Draw a row of boxes for each node, with a bar behind the box that completes the quorum."""
    names = [labels.get(part.node, part.node) for part in parts[:ROWS_MAX]]
    left = _width_of_names(drawing, names)
    for name, (_, tally, _) in zip(names, parts, strict=False):
        top = drawing.bottom + 3
        room = drawing.width - left - COUNT_PX
        longest_px = max((text_px(text) for vote in tally.votes.items() for text in vote), default=0)
        pitch = min(room / max(tally.among, 1), max(VOTE_PX[1], longest_px + 8))
        has_boxes = pitch >= VOTE_PX[0]
        height = BOX_PX + LINE_PX * (has_boxes and any(tally.votes.values()))
        if has_boxes:
            _draw_votes(drawing, complex(left, top), pitch, tally, labels)
        else:
            drawing.box(complex(left, top), room, "empty")
            drawing.box(complex(left, top), pitch * tally.count, "full")
        quorum = complex(left + pitch * tally.needed - 2 * has_boxes, top)
        drawing.line([quorum - 3j, quorum + 1j * (height + 3)], "bar")
        count = f"{tally.count} of {tally.needed}"
        remark = f"{tally.needed} needed" if has_boxes else count
        drawing.text(complex(0, top + 13), drawing.fitted(name, left))
        if tally.is_quorum:
            drawing.text(complex(drawing.width, top + 13), "✓ quorum", "accent", "end")
        else:
            drawing.text(complex(drawing.width, top + 13), remark, "ink", "end")
        drawing.sentences.append(f"{name} has {count} needed")
        drawing.bottom = top + height + 5
    _count_omitted(drawing, len(parts) - ROWS_MAX, "rows")


def _draw_votes(drawing: Drawing, corner: complex, pitch: float, tally: Tally, labels: Mapping[str, str]) -> None:
    has_values = any(tally.votes.values())
    for number, (voter, value) in enumerate(tally.votes.items()):
        name = labels.get(voter, voter)
        drawing.box(corner + pitch * number, pitch - 4, "full", [name, value] if has_values else [name])
    for number in range(tally.count, tally.among):
        drawing.box(corner + pitch * number, pitch - 4, "empty", ["", ""] if has_values else [])


def draw_table(drawing: Drawing, parts: Sequence[Part[Row]], labels: Mapping[str, str]) -> None:
    """Draw the rows with aligned columns. If these do not fit, the first are left out."""
    rows = [part.element for part in parts[:ROWS_MAX]]
    names = [_name_of_row(part, labels) for part in parts[:ROWS_MAX]]
    left = _width_of_names(drawing, names)
    has_headings = any(row.has_headings for row in rows)
    wanted = _wanted_widths(rows, has_headings=has_headings)
    widths = _fitted_widths(wanted, drawing.width - left)
    drawing.is_cut |= len(widths) < len(wanted)
    if has_headings and widths:
        x = left
        for heading, width in widths.items():
            at = complex(x + width / 2 - 1, drawing.bottom + 10)
            drawing.text(at, drawing.fitted(labels.get(heading, heading), width), "muted", "middle")
            x += width
        drawing.bottom += LINE_PX
    for name, (_, row, is_down) in zip(names, parts, strict=False):
        drawing.text(complex(0, drawing.bottom + 13), drawing.fitted(name, left), "muted" if is_down else "ink")
        x = left
        for heading, width in widths.items():
            text = row.cells.get(heading)
            if text is not None:
                drawing.box(complex(x, drawing.bottom), width - 3, "full" if heading in row.marked else "open", [text])
            elif has_headings or heading in row.cells:
                drawing.box(complex(x, drawing.bottom), width - 3, "empty")
            x += width
        if not row.cells and not (has_headings and widths):
            drawing.text(complex(left, drawing.bottom + 13), "empty", "muted")
        drawing.sentences.append(f"{name}: {_words_of(row)}")
        drawing.bottom += BOX_PX + 3
    _count_omitted(drawing, len(parts) - ROWS_MAX, "rows")
    _count_omitted(drawing, len(wanted) - len(widths), "earlier columns")


def _name_of_row(part: Part[Row], labels: Mapping[str, str]) -> str:
    if part.element.name is not None:
        return part.element.name
    return labels.get(part.node, part.node) + " down" * part.is_down


def _words_of(row: Row) -> str:
    cells = []
    for heading, text in row.cells.items():
        if text is not None:
            cells.append(f"{heading} " * row.has_headings + text + " (filled)" * (heading in row.marked))
    return ", ".join(cells) or "empty"


def _width_of_names(drawing: Drawing, names: Sequence[str]) -> float:
    return min(max(map(text_px, names)) + 8, NAME_SHARE_MAX * drawing.width)


def _wanted_widths(rows: Sequence[Row], *, has_headings: bool) -> dict[str, float]:
    """Return the width that each column needs. Numbered columns are sorted, and others keep the order of a full row."""
    fullest_first = sorted(rows, key=lambda row: -len(row.cells))
    headings = list(dict.fromkeys(heading for row in fullest_first for heading in row.cells))
    if all(heading.isdecimal() for heading in headings):
        headings.sort(key=int)
    widths = {}
    for heading in headings:
        texts = [heading * has_headings, *(row.cells.get(heading) or "" for row in rows)]
        widths[heading] = max(max(map(text_px, texts)) + 10, CELL_PX_MIN)
    return widths


def _fitted_widths(wanted: Mapping[str, float], room: float) -> dict[str, float]:
    kept = list(wanted)
    while sum(min(wanted[heading], CELL_PX_SHORTENED) for heading in kept) > room:
        del kept[0]
    # The narrow columns get what they need, and the wide ones share the rest.
    widths = {}
    for number, heading in enumerate(sorted(kept, key=wanted.__getitem__)):
        widths[heading] = min(wanted[heading], room / (len(kept) - number))
        room -= widths[heading]
    return {heading: widths[heading] for heading in kept}


def _count_omitted(drawing: Drawing, count: int, what: str) -> None:
    if count > 0:
        drawing.paragraph(f"{what} not drawn: {count:,}", "muted")
