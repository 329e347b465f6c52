"""Splits the text of an edge list into rows of cells: finds its separator, and drops comments and empty cells."""

from __future__ import annotations

import ast
import csv
import re
from dataclasses import dataclass, field
from typing import Any, Final

from gostore.common.system.files import user_text

SPACE: Final = " "
SEPARATORS: Final = user_text.SEPARATORS | {SPACE: "spaces"}
"""In the order in which they are tried."""

_DICTIONARY: Final = re.compile(r"""[\s,;|]"?(\{(?:\s*\}|\s*['"\d].*\}))"?[\s,;]*$""")
_TUPLE: Final = re.compile(r"(?:^|(?<=[\s,;|]))\((?:[^()]|\([^()]*\))*,(?:[^()]|\([^()]*\))*\)(?=$|[\s,;|])")
_RULE: Final = re.compile(r"(?=.*[-=]{2})[-=:+|,;\s]+|\s*\|(\s*:?-:?\s*\|)+\s*")
"""Matches a horizontal line of a table in Markdown, reStructuredText or the output of a database's shell."""
_SPACES_AND_DECIMAL_COMMAS: Final = re.compile(r"[^\s,]+ +[^\s,]+( +-?\d+(,\d+)?)+")


@dataclass(slots=True)
class Row:
    """The cells of a line, and the dictionary of attributes with which networkx ends one, if any."""

    line: int
    cells: list[str]
    attributes: dict[Any, Any] | None = None

    @property
    def filled(self) -> int:
        """The number of cells that are not empty."""
        return sum(map(bool, self.cells))

    def __str__(self) -> str:
        return f"line {self.line} ({' '.join(filter(None, self.cells)):.60})"


@dataclass(slots=True)
class Table:
    """The rows of a file. ``comment`` is the last comment before them, which may name the columns."""

    separator: str
    first_line: str
    rows: list[Row] = field(default_factory=list)
    comment: Row | None = None


def split_table(text: str) -> Table:
    """Return the rows of a text that are neither empty nor comments. Raises ``ValueError``."""
    lines = ["" if _RULE.fullmatch(line) else line for line in text.split("\n")]
    declared = re.fullmatch(r'"?sep=([\t;,|])"?', lines[0])  # Excel's way to state the separator
    if declared:
        lines[0] = ""
    # "#python,#java" is an edge between two labels, unless a "#" only ever begins a line.
    has_hashtags = any(re.match(r'"?[^\s,;|]+[\s,;|]+"?#\w', line) for line in lines)
    comment = re.compile(r'\s*"?(%|//|#(?!\w))' if has_hashtags else r'\s*"?(%|//|#(?![\t;,]))')
    data = [(number, line) for number, line in enumerate(lines, 1) if line.strip(" \t,;") and not comment.match(line)]
    if not data:
        raise ValueError("it has no edges")
    prepared = {number: _without_attributes(number, line) for number, line in data}
    separator = declared[1] if declared else _find_separator([line for line, _ in prepared.values()])
    table = Table(separator, lines[0], _rows_of(prepared, separator))
    if comments := [line for line in lines[: data[0][0] - 1] if comment.match(line)]:
        table.comment = Row(data[0][0] - 1, _cells_of(comments[-1].lstrip("#%/ "), separator))
    # A table need not begin in a spreadsheet's first column.
    margin = min(next((index for index, cell in enumerate(row.cells) if cell), 0) for row in table.rows)
    for row in table.rows:
        del row.cells[:margin]
    return table


def _without_attributes(number: int, line: str) -> tuple[str, dict[Any, Any] | None]:
    """Return a line without a final comment or dictionary, and with its tuples in quotes, and that dictionary."""
    attributes = None
    if '"' not in line:
        line = re.sub(r"\s+#(\s[^,;\t{]*)?$", "", line)
    if match := _DICTIONARY.search(line):
        try:
            attributes = dict(ast.literal_eval(re.sub(r"\bnp\.\w+\(([^()]*)\)", r"\1", match[1])))
        except ValueError, TypeError, SyntaxError, RecursionError:
            raise ValueError(f"line {number} ends with {match[1]:.60}, which is no dictionary of literals") from None
        line = line[: match.start()]
    return (line if '"' in line else _TUPLE.sub(r'"\g<0>"', line)), attributes


def _find_separator(lines: list[str]) -> str:
    """Return the first separator that divides the last line, and at least half of all. The others may be titles."""
    if _SPACES_AND_DECIMAL_COMMAS.fullmatch(lines[-1].strip()):
        return SPACE
    lines = [re.sub(r'"[^"]*"', "x", line) for line in lines]
    for separator in SEPARATORS:
        undivided = [line for line in lines if sum(map(bool, _cells_of(line, separator))) < 2]
        has_edge_among_them = any(re.match(r"\s*\d+\s+\d+(\s|$)", line) for line in undivided)
        is_mixed = separator == "\t" and has_edge_among_them  # tabs in some lines, and spaces in others
        if lines[-1] not in undivided and 2 * len(undivided) <= len(lines) and not is_mixed:
            return separator
    for separator in SEPARATORS:  # a malformed line is reported later, with its number
        if any(separator in line for line in lines):
            return separator
    return SPACE


def _cells_of(line: str, separator: str) -> list[str]:
    return _trimmed(next(csv.reader([_normalized(line, separator)], delimiter=separator, skipinitialspace=True), []))


def _normalized(line: str, separator: str) -> str:
    if separator == SPACE:
        return line.replace("\t", SPACE).replace("\xa0", SPACE).strip(" ,;")
    return line.rstrip("; ")


def _trimmed(cells: list[str]) -> list[str]:
    cells = [cell.strip() for cell in cells]
    while cells and not cells[-1]:
        cells.pop()
    return cells


def _rows_of(lines: dict[int, tuple[str, dict[Any, Any] | None]], separator: str) -> list[Row]:
    texts = [_normalized(line, separator) + "\n" for line, _ in lines.values()]
    rows = []
    for number, cells in user_text.read_cells(texts, list(lines), separator):
        if any(cell.endswith("\n") for cell in cells):
            raise user_text.UnclosedQuote(number)
        rows.append(Row(number, _trimmed(cells), lines[number][1]))
    return [row for row in rows if row.cells]
