"""Makes SVG documents of a message diagram: one with all rows for a page, or one for each row for the player."""

from __future__ import annotations

import math
from collections.abc import Collection, Sequence
from dataclasses import replace
from html import escape
from typing import Final

from gostore.viz.messages.geometry import TEXT_SIZE, measure
from gostore.viz.messages.labels import LINE_PX, wrap
from gostore.viz.messages.rows import DiagramRow, cut_rows
from gostore.viz.messages.svg import INDENT_PX, MARGIN_PX, SYMBOLS, Drawing, RowPainter, text_element
from gostore.viz.palette import TYPE_COLORS
from gostore.viz.svg_colors import FONT, dark_style_sheet, ink, printable

SCOPE: Final = "gsm"
WIDTH_PX_MIN: Final = 420
NOTE_WIDTH_PX_MAX: Final = 720
ROW_GAP_PX: Final = 22
PLAYER_WIDTH_PX: Final = 456
"""The room beside the nodes of a film, in a notebook on a screen of 1366 x 768 pixels."""


def rows_of(drawing: Drawing, width_px: float, *, fills_last: bool = False) -> list[DiagramRow]:
    """Return the rows of a diagram that is at most ``width_px`` wide, with the names of its lanes."""
    return cut_rows(drawing.geometry.edges, max(width_px, WIDTH_PX_MIN) - _frame_px(drawing), fills_last=fills_last)


def _frame_px(drawing: Drawing) -> float:
    return drawing.names_px + INDENT_PX + MARGIN_PX


def svg_of(drawing: Drawing, row_px: float = math.inf, *, follows_reader: bool = True) -> str:
    """Return the whole diagram. With ``follows_reader``, a browser in dark mode shows it in dark colours."""
    rows = rows_of(drawing, row_px)
    width = max(round(_frame_px(drawing) + max(row.offset(row.end) for row in rows)), WIDTH_PX_MIN)
    title = wrap(drawing.title, width - 2 * MARGIN_PX, 15 * 1.12)
    parts = [text_element(MARGIN_PX, 20 + 20 * index, line, ink("title")) for index, line in enumerate(title)]
    top = 6.0 + 20 * len(title)
    symbols: set[str] = set()
    for row in rows:
        painter = RowPainter(drawing, row, top, width, lane_px=44, lanes_px=560)
        elements, bottom = painter.paint()
        parts.append(elements)
        symbols |= painter.symbols
        top = bottom + ROW_GAP_PX
    notes, height = _notes(symbols, drawing.notes, top - ROW_GAP_PX, width)
    about = _describe(drawing, DiagramRow(0, math.inf))
    return _document("".join(parts) + notes, width, height, about, follows_reader=follows_reader)


def player_rows(drawing: Drawing) -> str:
    """Return an element with a document for each row. They have no reasons, which are the film's headlines."""
    headings = [replace(heading, reasons=[]) for heading in drawing.wording.headings]
    geometry = measure(drawing.selection, drawing.columns, headings)
    drawing = replace(drawing, wording=replace(drawing.wording, headings=headings), geometry=geometry)
    documents = []
    for row in rows_of(drawing, PLAYER_WIDTH_PX, fills_last=True):
        painter = RowPainter(drawing, row, 0, PLAYER_WIDTH_PX, lane_px=30, lanes_px=200)
        elements, bottom = painter.paint()
        notes, height = _notes(painter.symbols, [drawing.title], bottom, PLAYER_WIDTH_PX)
        about = _describe(drawing, row)
        document = _document(elements + notes, PLAYER_WIDTH_PX, height, about, follows_reader=True)
        documents.append(f'<row begin-s="{painter.begin_s:.9f}">{document}</row>')
    return f"<rows>{''.join(documents)}</rows>"


def _notes(symbols: Collection[str], notes: Sequence[str], top: float, width: int) -> tuple[str, int]:
    """Return the key to the symbols and the notes, and the height of the document."""
    key = "  ·  ".join(text for name, text in SYMBOLS.items() if name in symbols)
    lines = [line for note in (key, *notes) for line in wrap(note, min(width - 2 * MARGIN_PX, NOTE_WIDTH_PX_MAX))]
    parts = [text_element(MARGIN_PX, top + LINE_PX * index, line, ink("muted")) for index, line in enumerate(lines, 1)]
    return "".join(parts), math.ceil(top + LINE_PX * len(lines) + 4)


def _describe(drawing: Drawing, row: DiagramRow) -> str:
    columns = zip(drawing.wording.headings, drawing.geometry.edges, strict=False)
    titles = [heading.title for heading, left in columns if heading.label and row.has(left)]
    phases = f"Phases: {', '.join(titles)}." if titles else "No message."
    return " ".join([f"{drawing.title or 'Message diagram'}.", phases, *drawing.notes])


def _document(elements: str, width: int, height: int, about: str, *, follows_reader: bool) -> str:
    tones = tuple((f"t{index}", color) for index, color in enumerate(TYPE_COLORS["dark"]))
    style = f"<style>{dark_style_sheet(SCOPE, tones)}</style>" if follows_reader else ""
    size = f'width="{width}" height="{height}"'
    return printable(
        f'<svg xmlns="http://www.w3.org/2000/svg" class="{SCOPE}" viewBox="0 0 {width} {height}" {size} {FONT} '
        f'font-size="{TEXT_SIZE}" role="img" aria-label="{escape(about)}">'
        f"{style}<rect {ink('paper')} {size}/>{elements}</svg>"
    )
