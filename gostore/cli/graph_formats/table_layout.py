"""Decides which rows of an edge list are titles or a header, and which two columns hold the ends of the edges.

Each rule decides only on evidence. A row or column that can be read in two ways is refused, with the option that
decides.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from gostore.cli.graph_formats.labels import integer_in
from gostore.cli.graph_formats.table_rows import SPACE, Row, Table

TITLES_MAX: Final = 20
"""The number of first rows among which a header is looked for."""

NUMBER: Final = re.compile(r"[+-]?(\d[\d.,]*|[.,]\d+)([eE][+-]?\d+)?|[+-]?inf", re.IGNORECASE)
MISSING: Final = frozenset(
    {"", "-", "?", "NA", "<NA>", "N/A", "n/a", "#N/A", "n.a.", "NaN", "nan", "null", "NULL", "None"}
)
"""The cells that stand for a missing number. Words that may well name a node, such as ``na``, are left out."""

_SOURCES: Final = frozenset({"source", "src", "from", "origin", "sender"})
_TARGETS: Final = frozenset({"target", "tgt", "dst", "dest", "destination", "to", "receiver"})
_PAIRS: Final = {("u", "v"), ("i", "j"), ("start", "end"), ("tail", "head"), ("parent", "child"), ("source", "sink")}
"""Names of the two ends that are also plausible as nodes, like those that differ only in a final 1 and 2."""
_INDEXES: Final = frozenset({"", "unnamed0", "index", "id", "row", "no", "nr", "edge", "link", "edgeid", "linkid"})
_MEASURES: Final = re.compile(r"weight|cost|length|dist|latency|delay|loss|bandwidth|capacity|value|count|time")
_ARROW: Final = re.compile(r"<?[-=]+>?|[:\u2013\u2014\u2190\u2192\u2194]")

_HEADER_OPTIONS: Final = "pass --header to skip it, or --no-header to read it as an edge"


@dataclass(frozen=True, slots=True)
class Layout:
    """The rows that hold edges, the names of their columns, the two columns of the ends, and the skipped rows."""

    rows: list[Row]
    names: list[str]
    ends: tuple[int, int]
    index_columns: list[int]
    skipped: list[Row]


def find_layout(table: Table, has_header: bool | None, ends: Sequence[str], *, is_csv: bool) -> Layout:
    """Return the layout of a table. Raises ``ValueError``.

    ``has_header`` and ``ends`` are the user's options, and ``is_csv`` says whether the file has that suffix.
    """
    rows = table.rows
    titles = next((index for index, row in enumerate(rows) if row.filled > 1), len(rows))
    start = titles + _count_header_rows(rows[titles:], has_header, ends)
    body = rows[start:]
    if incomplete := next((row for row in body or rows if row.filled < 2), None):
        raise ValueError(f"{incomplete} does not name two nodes; if this is an adjacency list, call it FILE.adjlist")
    if not body:
        raise ValueError("it has no edges")
    _refuse_doubtful_rows(rows[: max(start - 1, titles)], body)
    width = max(len(row.cells) for row in body)
    header = rows[start - 1] if start > titles else table.comment
    names = _column_names(header, body, width, is_certain=start > titles)
    if not ends:
        _refuse_matrix(names, body)
    indexes = [column for column, name in enumerate(names[:2]) if _is_index(name, _column(body, column), width)]
    if ends:
        columns = _chosen_ends(ends, names, width)
    elif names:
        columns = _ends_by_header(names, body, indexes)
    else:
        columns = _ends_without_header(body, width, table.separator)
        indexes = list(range(columns[0]))
    # pandas is hardly ever asked for spaces, and plain edge lists often begin with 0 1.
    is_first_line = table.first_line.replace('"', "").split(table.separator) == body[0].cells
    may_be_from_pandas = is_first_line and (table.separator != SPACE or is_csv) and len(body) > 1
    if has_header is None and may_be_from_pandas and _has_default_names(body[0]):
        raise ValueError(f"{body[0]} may be pandas's default header or an edge; {_HEADER_OPTIONS}")
    if not ends and names and (earlier := _earlier_ends(names, body, columns, indexes)):
        one, other = (f"{names[a]} and {names[b]} (pass --ends {a + 1},{b + 1})" for a, b in (earlier, columns))
        raise ValueError(f"the nodes may be in the columns {one}, or in {other}")
    return Layout(body, names, columns, indexes, rows[:start])


def _refuse_doubtful_rows(titles: list[Row], body: list[Row]) -> None:
    """Raise ``ValueError`` if a row above the header may be an edge, or one below it may be none."""
    nodes = _ends_of(body)
    for title in titles:
        words = " ".join(title.cells).split()[:3]
        if len(words) > 1 and (nodes.issuperset(words[:2]) or (title.filled > 1 and is_numeric(words))):
            raise ValueError(f"{title} looks like an edge, but is above the header or has another separator")
    if all(row.cells[0].endswith(":") for row in body):
        raise ValueError("it looks like an adjacency list; remove its colons, and call it FILE.adjlist")
    last = body[-1]
    if last.cells[0].lower().rstrip(":") in ("total", "sum") and last.cells[0] not in _ends_of(body[:-1]):
        raise ValueError(f"{last} looks like a sum instead of an edge; delete it")


def _ends_of(rows: list[Row]) -> set[str]:
    return {cell for row in rows for cell in row.cells[:2]}


def _column(rows: Sequence[Row], column: int) -> list[str]:
    return [row.cells[column] if column < len(row.cells) else "" for row in rows]


def is_numeric(cells: Sequence[str]) -> bool:
    """Return whether a column has numbers, and otherwise only missing values."""
    present = [cell for cell in cells if cell not in MISSING]
    return bool(present) and all(map(NUMBER.fullmatch, present))


def is_measure(name: str) -> bool:
    """Return whether a column is called like a measurement, such as ``Length (km)``."""
    return any(map(_MEASURES.fullmatch, re.findall(r"[a-z]+", name.lower())))


def _key(name: str) -> str:
    return re.sub(r"[\W_]", "", name.lower())


def _named_ends(names: Sequence[str]) -> tuple[int, int] | None:
    """Return the columns that are called like the ends of an edge, such as ``source`` and ``ToNodeId``."""
    for decoration in ("$", r"node|vertex|id$|name$|label$"):  # "source" takes precedence over "source_name"
        keys = [re.sub(decoration, "", _key(name)) for name in names]
        sources = [column for column, key in enumerate(keys) if key in _SOURCES]
        targets = [column for column, key in enumerate(keys) if key in _TARGETS]
        if sources and targets:
            return sources[0], targets[0]
    return None


def _paired_ends(names: Sequence[str]) -> tuple[int, int] | None:
    """Return two adjacent columns whose names form a pair, such as ``u`` and ``v``, or ``city_1`` and ``city_2``."""
    keys = [_key(name) for name in names]
    for column in range(len(keys) - 1):
        one, other = keys[column : column + 2]
        has_one_stem = len(one) > 1 and one[:-1] == other[:-1] and one[-1] + other[-1] in ("12", "01", "ab", "az")
        has_direction = one.startswith(tuple(_SOURCES)) and other.startswith(tuple(_TARGETS))
        if (one, other) in _PAIRS or has_one_stem or has_direction:
            return column, column + 1
    return None


# the header


def _count_header_rows(rows: list[Row], has_header: bool | None, ends: Sequence[str]) -> int:
    """Return the number of rows up to and including the header, or 0 if there is none."""
    if has_header is False or not rows:
        return 0
    for index, row in enumerate(rows[:TITLES_MAX]):
        if ends and not ends[0].isdecimal() and set(ends) <= set(row.cells):
            return index + 1
        if (named := _named_ends(row.cells)) is not None and row.attributes is None:
            others = {cell for other in rows if other is not row for cell in other.cells[:2]}
            if has_header is None and not others.isdisjoint(row.cells[column] for column in named):
                raise ValueError(f"{row} looks like a header, but its words are nodes elsewhere; {_HEADER_OPTIONS}")
            return index + 1
    if has_header:
        return 1
    if len(rows) == 1 or rows[0].attributes is not None:
        return 0
    return _count_words_above_numbers(rows) or int(_is_header(rows[0], rows[1:]))


def _count_words_above_numbers(rows: list[Row]) -> int:
    """Return the number of first rows that have distinct words where all others have numbers."""
    count = next((index for index, row in enumerate(rows) if is_numeric(row.cells[:2])), len(rows))
    words = [cell for row in rows[:count] for cell in row.cells[:2]]
    has_numbers_below = count < len(rows) and all(is_numeric(row.cells[:2]) for row in rows[count:])
    are_words = len(set(words)) == len(words) and not any(map(NUMBER.fullmatch, words))
    return count if has_numbers_below and are_words and count <= TITLES_MAX else 0


def _is_header(first: Row, body: list[Row]) -> bool:
    if not first.cells[0]:  # pandas leaves the name of its index empty
        return True
    for column, cell in enumerate(first.cells[2:], 2):
        if cell not in MISSING and not NUMBER.fullmatch(cell) and is_numeric(_column(body, column)):
            return True
    nodes = _ends_of(body)
    if is_numeric(first.cells):
        return _has_counts(first, body, nodes) or _numbers_the_columns(first, body, nodes)
    if _counts_rows(_column([first, *body], 0)):
        return False
    unknown = [cell for cell in first.cells[:2] if cell not in nodes]
    is_word_among_numbers = bool(unknown) and is_numeric(list(nodes))
    if len(unknown) < 2 and not is_word_among_numbers:
        return False
    stems = {re.sub(r"\d+", "0", node) for node in nodes}
    if all(re.sub(r"\d+", "0", cell) in stems for cell in unknown):  # such as "node1" above "node3"
        return False
    if _paired_ends(first.cells) is not None and min(map(len, nodes)) > 1:
        return True
    if len(first.cells) > 2 and is_numeric(first.cells[2:]):
        return False
    raise ValueError(f"{first} may be a header or an edge; {_HEADER_OPTIONS}")


def _has_default_names(row: Row) -> bool:
    """Return whether a row is 0, 1, ..., as pandas names the columns of a table that was made from a list."""
    return row.attributes is None and row.cells == list(map(str, range(len(row.cells))))


def _numbers_the_columns(first: Row, body: list[Row], nodes: set[str]) -> bool:
    """Return whether the rows below show that the first one has pandas's default names.

    Raises ``ValueError`` if they only make it likely.
    """
    if not _has_default_names(first):
        return False
    # pandas writes every float with a point or a comma, so a bare integer does not belong to a column of floats.
    are_floats = [_are_floats(_column(body, column)) for column in range(len(first.cells))]
    if not any(map(NUMBER.fullmatch, nodes)) or any(are_floats[:2]):
        return True
    is_unconnected = nodes.isdisjoint(first.cells[:2]) and len(body) > 1
    if is_unconnected or (any(are_floats) and len(body) > 2):
        raise ValueError(f"{first} may be pandas's default header or an edge; {_HEADER_OPTIONS}")
    return False


def _are_floats(cells: Sequence[str]) -> bool:
    return is_numeric(cells) and not any(cell.lstrip("+-").isdecimal() for cell in cells)


def _has_counts(first: Row, body: list[Row], nodes: set[str]) -> bool:
    """Return whether a row of numbers gives the numbers of nodes and edges. Raises ``ValueError`` if it may."""
    numbers = [integer_in(cell) for cell in first.cells]
    if numbers[-1] != len(body) or numbers[0] is None or numbers[0] < len(nodes):
        return False
    if len(numbers) > 2 and numbers[1] != numbers[0]:  # a matrix has its rows, its columns and its entries
        return False
    fits_as_edge = not nodes.isdisjoint(first.cells[:2]) and len(first.cells) == len(body[0].cells)
    if fits_as_edge and len(body) == 1:
        return False
    if numbers[0] == len(nodes) and (not fits_as_edge or numbers[0] == numbers[1]):
        return True
    raise ValueError(f"{first} may give the numbers of nodes and edges, or be an edge; {_HEADER_OPTIONS}")


def _column_names(header: Row | None, body: list[Row], width: int, *, is_certain: bool) -> list[str]:
    """Return a name for each column, or an empty list if ``header`` is only a title, a comment or counts."""
    if header is None or (is_numeric(header.cells) and header.cells[0]):
        return []
    names = header.cells
    if len(names) == width - 1 and _counts_rows(_column(body, 0)) and is_certain and not _is_path(body):
        return ["", *names]  # R gives the column of its row numbers no cell in the header
    if not is_certain:
        return names if len(names) == width and _named_ends(names) else []
    if len(names) < width and (_named_ends(names) or _paired_ends(names)) and width > 3:
        longest = max(body, key=lambda row: len(row.cells))
        raise ValueError(f"{longest} has more cells than the header; put labels with separators in quotes")
    return names if len(names) >= width else []


def _counts_rows(cells: Sequence[str]) -> bool:
    return cells[0] in ("0", "1") and cells == [str(int(cells[0]) + number) for number in range(len(cells))]


def _is_path(body: list[Row]) -> bool:
    """Return whether each row continues at the node where the previous one ends, as a ring's rows do."""
    return len(body) > 1 and _column(body, 0)[1:] == _column(body, 1)[:-1]


# the columns


def _is_index(name: str, cells: Sequence[str], width: int) -> bool:
    return width > 2 and _key(name) in _INDEXES and len(set(cells)) == len(cells)


def _may_begin_with_index(body: list[Row]) -> bool:
    """Return whether the first column counts the rows, and the next two may be the ends of edges."""
    first, second, third = (_column(body, column) for column in range(3))
    if len(body) < 2 or not _counts_rows(first):
        return False
    # The second column of a path or a ring counts too. Read as the end of an edge, no weight would meet another edge.
    is_weighted_path = _is_path(body) and len({*second, *third}) == 2 * len(body)
    are_alike = None not in map(integer_in, third) and _are_floats(second) == _are_floats(third)
    has_loops = any(one == other for one, other in zip(first, second, strict=True))
    fits_worse = has_loops or (set(first).isdisjoint(second) and not set(second).isdisjoint(third))
    return fits_worse or (are_alike and not is_weighted_path)


def _refuse_matrix(names: list[str], body: list[Row]) -> None:
    cells = [row.cells for row in body]
    has_labels = len(body) > 1 and names[1:] == _column(body, 0) and all(is_numeric(row[1:]) for row in cells)
    is_square = len(body) > 2 and all(len(row) == len(body) and is_numeric(row) for row in cells)
    if is_square:
        has_zero_diagonal = all(integer_in(row[index]) == 0 for index, row in enumerate(cells))
        is_square = has_zero_diagonal or all(integer_in(cell) in (0, 1) for row in cells for cell in row)
    if has_labels or is_square:
        raise ValueError("it looks like an adjacency matrix; if it lists edges, name their columns with --ends 1,2")


def _chosen_ends(ends: Sequence[str], names: list[str], width: int) -> tuple[int, int]:
    known = {str(column + 1): column for column in range(width)}
    known |= {name: column for column, name in enumerate(names) if not name.isdecimal()}
    if len(ends) != 2 or ends[0] == ends[1] or not known.keys() >= set(ends):
        raise ValueError(f"--ends {','.join(ends)}: expected two of the columns {', '.join(filter(None, known)):.200}")
    return known[ends[0]], known[ends[1]]


def _ends_by_header(names: list[str], body: list[Row], indexes: list[int]) -> tuple[int, int]:
    if (ends := _named_ends(names) or _paired_ends(names)) is not None:
        return ends
    columns = [column for column in range(len(names)) if column not in indexes]
    unmeasured = [column for column in columns if not _MEASURES.search(_key(names[column]))]
    first, second, *others = unmeasured if len(unmeasured) > 1 else range(len(names))
    values = {column: set(_column(body, column)) for column in (first, second, *others)}
    is_doubtful = _counts_rows(_column(body, first)) or values[first].isdisjoint(values[second])
    has_other_nodes = any(values[other] & (values[first] | values[second]) for other in others)
    if (is_doubtful and has_other_nodes) or is_measure(names[second]):
        raise ValueError(f"its columns are {', '.join(names):.200}; name those of the two nodes with --ends A,B")
    return first, second


def _earlier_ends(
    names: list[str], body: list[Row], ends: tuple[int, int], indexes: list[int]
) -> tuple[int, int] | None:
    """Return the first two columns, with or without the indexes, if they could be the nodes instead of ``ends``."""
    unindexed = [column for column in range(len(names)) if column not in indexes]
    for pair in ([0, 1], unindexed[:2]):
        others = set(pair) - set(ends)
        if len(pair) < 2 or others <= set(indexes):
            continue
        if not all(_may_hold_nodes(names[column], _column(body, column)) for column in others):
            continue
        first, second = (set(_column(body, column)) for column in pair)
        is_constant = len(body) > 1 and len(first) == len(second) == 1
        # A single column before the ends, or one beside an index, is usually an attribute. It needs more evidence.
        needs_common_node = len(others - set(indexes)) == 1
        if not is_constant and not (needs_common_node and first.isdisjoint(second)):
            return pair[0], pair[1]
    return None


def _may_hold_nodes(name: str, cells: Sequence[str]) -> bool:
    """Return whether a column is filled, and holds no measurements, to judge by its name and its fractions."""
    has_fractions = is_numeric(cells) and any(re.fullmatch(r"[+-]?\d*[.,]\d*[1-9]0*", cell) for cell in cells)
    return all(cells) and not is_measure(name) and not has_fractions


def _ends_without_header(body: list[Row], width: int, separator: str) -> tuple[int, int]:
    if width == 2:
        return 0, 1
    longest = max(body, key=lambda row: len(row.cells))
    first, second, third = (_column(body, column) for column in range(3))
    if all(map(_ARROW.fullmatch, second)):
        raise ValueError(f"its rows have {second[0]} between the nodes; pass --ends 1,3, and --directed for arrows")
    has_numeric_ends = is_numeric(first + second)
    are_numbers = all(is_numeric(row.cells[2:]) for row in body if len(row.cells) > 2)
    if longest.attributes is not None or (separator == SPACE and not are_numbers and not has_numeric_ends):
        raise ValueError(f"{longest} has more than two words; put labels with spaces in quotes, or use commas")
    if width > 3 and any(len(row.cells) != width for row in body):
        raise ValueError("its rows differ in length; if this is an adjacency list, call it FILE.adjlist")
    if _counts_rows(first) and not any(map(NUMBER.fullmatch, second + third)) and len(body) > 1:
        return 1, 2
    names_nodes_later = not is_numeric(third) and not set(third).isdisjoint(first + second)
    if _may_begin_with_index(body) or names_nodes_later:
        raise ValueError("its third column may hold nodes; name the columns of the two nodes with --ends 1,2 or 2,3")
    return 0, 1
