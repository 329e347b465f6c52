"""Reads the cells of an edge list's attributes. All numbers of a file have the same decimal mark."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final

from gostore.cli.graph_formats.table_layout import MISSING, is_measure

_NUMBERS: Final = {
    mark: re.compile(
        rf"[-+\u2212]?(inf|(?=\{mark}?\d)(\d*|[1-9]\d{{0,2}}([{other}\s'\u2019]\d{{2,3}})*[{other}\s'\u2019]\d{{3}})"
        rf"(\{mark}\d*)?(e[-+]?\d+)?)",
        re.IGNORECASE,
    )
    for mark, other in (".,", ",.")
}
"""Matches a number with each decimal mark. The other mark, a space or an apostrophe may group its digits."""

_QUANTITY: Final = re.compile(r"[-+~<>≈$€£¥]{0,2}\s?\d[\d.,\s]*([^\W\d]|[%/°$€£¥*]){0,7}|#[A-Z/0]+[!?]")
"""Matches a number with a unit or a sign such as ``~``, and a spreadsheet's error such as ``#REF!``."""
_DOTTED_NAME: Final = re.compile(r"(0|[1-9]\d*)(\.(0|[1-9]\d*)){2,}|\d\d?\.\d\d?\.\d+")
"""Matches an address, a version or a date."""
_BOOLEANS: Final = {"true": True, "false": False}
_EXACT_INTEGERS: Final = range(-(1 << 53), 1 << 53)
"""The integers that a float holds exactly."""


def read_values(columns: Mapping[str, list[str]], lines: Sequence[int], separator: str) -> dict[str, list[Any]]:
    """Return the values of the columns, whose cells are in these ``lines``. Raises ``ValueError``."""
    numeric = [name for name, cells in columns.items() if has_numbers(name, cells)]
    places: dict[str, str] = {}
    for name in numeric:
        for line, cell in zip(lines, columns[name], strict=True):
            if cell not in MISSING:
                places.setdefault(cell, f"the {name} {cell!r:.40} in line {line}")
    mark = _decimal_mark(places, separator)
    values: dict[str, list[Any]] = {}
    for name, cells in columns.items():
        if name in numeric:
            values[name] = [None if cell in MISSING else _number_in(cell, mark) for cell in cells]
        elif all(cell.lower() in _BOOLEANS for cell in cells if cell):
            values[name] = [_BOOLEANS.get(cell.lower()) for cell in cells]
        else:
            values[name] = [cell or None for cell in cells]
    return values


def has_numbers(name: str, cells: Sequence[str]) -> bool:
    """Return whether a column is meant to hold numbers, even if some cells are none."""
    present = [cell for cell in cells if cell not in MISSING]
    count = sum(bool(_marks_of(cell) or _QUANTITY.fullmatch(cell)) for cell in present)
    is_meant = 2 * count >= len(present) or is_measure(name)
    return count > 0 and is_meant and (is_measure(name) or not all(map(_DOTTED_NAME.fullmatch, present)))


def _marks_of(cell: str) -> str:
    """Return the decimal marks with which a cell is a number."""
    return "".join(mark for mark, number in _NUMBERS.items() if number.fullmatch(cell))


def _decimal_mark(places: Mapping[str, str], separator: str) -> str:
    """Return the decimal mark of a file. ``places`` describes each of its numbers. Raises ``ValueError``."""
    proofs: dict[str, str] = {}
    for cell, place in places.items():
        proofs.setdefault(_marks_of(cell), place)
    if "" in proofs:
        raise ValueError(f"{proofs['']} is no number; put a unit into the header, and leave a missing number empty")
    if "." in proofs and "," in proofs:
        raise ValueError(f"{proofs['.']} needs a decimal point, but {proofs[',']} a decimal comma; use one of them")
    if "." in proofs or "," in proofs:
        return "." if "." in proofs else ","
    # Spreadsheets separate by semicolons where the comma is decimal, and by tabs everywhere. No program that writes
    # 612 without decimals writes 1.41 with a final zero.
    has_integers = any(map(str.isdecimal, places))
    for cell, place in places.items():
        is_point_doubtful = separator in ";\t" or (has_integers and cell.endswith("0"))
        if ("," in cell and separator != ";") or ("." in cell and is_point_doubtful):
            remedy = f"write {re.sub('[.,]', '', cell)} for each such number, or {cell}0 for this one"
            raise ValueError(f"{place} may have a decimal mark or group thousands; {remedy}")
    return "," if separator == ";" else "."


def _number_in(cell: str, mark: str) -> float:
    text = re.sub(rf"[^-+\w{mark}]", "", cell.replace("\u2212", "-")).replace(mark, ".")
    is_large_integer = re.fullmatch(r"[+-]?\d{1,400}", text) and int(text) not in _EXACT_INTEGERS
    return int(text) if is_large_integer else float(text)
