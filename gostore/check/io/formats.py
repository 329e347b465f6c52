"""Detect the format of a history file and read it: GoStore's own, or that of another tool.

The readers take lines, not paths; the caller opens the file. The text may be UTF-8, UTF-16 or UTF-32, with or without a
byte-order mark, with any line endings and with blank lines. The format is detected from the first operation.

* ``gostore``: the format of :mod:`gostore.check.history`, or other tools' operations as JSON objects.
* ``jepsen``: the output of Jepsen, Knossos, Elle and Maelstrom (:mod:`gostore.check.io.jepsen`): EDN maps,
  ``history.txt`` or a log.
* ``key-value``: EDN maps such as ``{:process 0, :type :invoke, :f :append, :key "k", :value "v"}``. ``:f`` is get, put
  or append, the invocation of a get has the value nil, and every key starts as the empty string.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, Final

import gostore.check.builtin_models  # noqa: F401 - adds its models
from gostore.check.custom_model import CustomModel
from gostore.check.history import History, line_error
from gostore.check.io.invocation_pairing import HistoryReadOptions
from gostore.check.io.jepsen import (
    LOG_LINE,
    MAP_LINE,
    history_of,
    is_log_line,
    read_log,
    read_maps,
    read_objects,
)
from gostore.check.models import MODELS
from gostore.check.request_mapping import MODEL as REQUESTS
from gostore.check.txn.transactions import MODEL as TRANSACTIONS
from gostore.check.txn.transactions import transaction_of
from gostore.core.encoding_detection import encoding_of
from gostore.core.errors import BadRequest

LINE_CHARACTERS_MAX: Final = 1 << 20


_COMMENT: Final = re.compile(r"\s*(?:;|//|#(?:[\s!#]|$))")
"""Matches a comment line: EDN's ``;``, or the ``//`` and ``#`` that people add to history files."""

_LOG_MODELS: Final = ("register", "lock", "queue", "set", "transactions")
_MAP_MODELS: Final = ("key_value", *_LOG_MODELS)


def _read_foreign(
    lines: Iterable[str], name: str, reading: HistoryReadOptions, *, models: tuple[str, ...], expected: str
) -> History:
    """Read a history that another tool wrote as EDN maps or as a text log. ``expected`` describes a valid line.

    Like the other readers here, this raises :class:`BadRequest` with the file name, the line number and the expected
    form.
    """
    text = "\n".join(lines)
    entries = read_maps(text, name) if text.lstrip()[:1] in ("{", "[", "(", "#", ";") else read_log(text, name)
    if isinstance(reading.model, str) and reading.model not in (*MODELS, TRANSACTIONS):
        raise BadRequest(f"there is no model {reading.model!r}; there are {', '.join(MODELS)}")
    if not entries and reading.model is None:
        raise BadRequest(
            f"{name}: expected a history; it has no operation of a client (if that is right, name the model)"
        )
    return history_of(entries, name, expected, models=models, reading=reading)


def _read_gostore(lines: Iterable[str], name: str, reading: HistoryReadOptions) -> History:
    """Read a history in GoStore's format and validate it against its model, or read other tools' JSON operations."""
    lines = list(lines)
    objects = _json_operations(lines)
    if objects is not None:
        return history_of(read_objects(objects, name), name, MAP_LINE, models=_MAP_MODELS, reading=reading)
    history = History.load(lines, name)
    if history.model == REQUESTS or isinstance(reading.model, CustomModel):
        return history
    if history.model != TRANSACTIONS and history.model not in MODELS:
        known = ", ".join([*MODELS, TRANSACTIONS])
        raise BadRequest(
            f"{name}:1: expected one of the models {known}; found {history.model!r:.60}", file=name, line=1
        )
    translate = transaction_of if history.model == TRANSACTIONS else MODELS[history.model].call
    for operation in history:
        try:
            translate(operation)
        except BadRequest as error:
            # The non-blank lines are the header, followed by one line for each position in the history.
            position = 1 + (operation.invoked if operation.returned is None else operation.returned)
            line = [number for number, text in enumerate(lines, 1) if text.strip()][position]
            raise BadRequest(f"{name}:{line}: {error.message}", file=name, line=line) from None
    return history


def _json_operations(lines: list[str]) -> list[tuple[int, Any]] | None:
    """Parse other tools' JSON operations into (line number, object) pairs.

    Return None if the lines are in GoStore's own format, or are not JSON.
    """
    first = next((line for line in lines if line.strip()), "")
    try:
        if first.lstrip().startswith("["):
            items = json.loads("\n".join(lines))
            return [(1, item) for item in items] if isinstance(items, list) and items else None
        first_object = json.loads(first)
    except (ValueError, RecursionError):
        return None
    if (
        not isinstance(first_object, dict)
        or "gostore_history" in first_object
        or not {"f", "process", "value"} & set(first_object)
    ):
        return None
    objects = []
    for number, line in enumerate(lines, 1):
        try:
            objects += [(number, json.loads(line))] if line.strip() else []
        except (ValueError, RecursionError):
            objects.append((number, line))
    return objects


FORMATS: Final[dict[str, Callable[..., History]]] = {
    "gostore": _read_gostore,
    "jepsen": partial(_read_foreign, models=_LOG_MODELS, expected=LOG_LINE),
    "key-value": partial(_read_foreign, models=_MAP_MODELS, expected=MAP_LINE),
}


def read_history(
    lines: Iterable[str | bytes],
    name: str = "history",
    format: str = "auto",
    *,
    refused_cas: bool = False,
    nil_unknown: bool = False,
    model: str | CustomModel | None = None,
) -> History:
    """Read a history from the lines of a file in one of :data:`FORMATS`. ``auto`` detects the format.

    The keyword arguments apply to histories of other tools. With ``refused_cas``, a ``:fail`` of a ``:cas`` means that
    the register held a different value. By default it follows Jepsen's rule: the operation did not take place, for
    whatever reason. With ``nil_unknown``, a read that returned nil gives no information, as in Knossos; by default it
    observed an absent value. ``model`` selects the model if the names of the operations are ambiguous.

    Raises :class:`BadRequest` for a line that cannot be read, with ``name``, the line number and the expected form.
    """
    if format != "auto" and format not in FORMATS:
        raise BadRequest(f"there is no format {format!r}; there are auto, {', '.join(FORMATS)}")
    texts = _without_comments(_texts(lines, name))
    number = next((number for number, text in enumerate(texts, 1) if text.strip()), None)
    if number is None:
        raise BadRequest(f"{name}: expected a history; the file is empty")
    if format == "auto":
        format = _format_of(texts[number - 1], name, number)
    return FORMATS[format](texts, name, HistoryReadOptions(refused_cas, nil_unknown, model))


def _without_comments(texts: list[str]) -> list[str]:
    """Return the lines with comment lines blanked, which keeps the line numbers.

    In EDN, only comments before the first operation are blanked, because a later one may be inside a multi-line string.
    """
    cleaned: list[str] = []
    edn = False
    for text in texts:
        cleaned.append("" if not edn and _COMMENT.match(text) else text)
        edn = edn or (text.lstrip()[:1] in ("{", "[", "(", "#") and cleaned[-1] != "" and '"' not in text[:3])
    return cleaned


def _texts(lines: Iterable[str | bytes], name: str) -> list[str]:
    """Decode the input and return its lines without line endings. Raises :class:`BadRequest` for an overlong line."""
    raw_lines = list(lines)
    if any(isinstance(line, bytes) for line in raw_lines):
        text = _decoded(b"".join(line if isinstance(line, bytes) else line.encode() for line in raw_lines), name)
    else:
        text = "".join(line if line.endswith("\n") else f"{line}\n" for line in raw_lines if isinstance(line, str))
    texts = text.removeprefix("\ufeff").replace("\r\n", "\n").replace("\r", "\n").split("\n")
    for number, line in enumerate(texts, 1):
        if len(line) > LINE_CHARACTERS_MAX and line.lstrip()[:1] not in ("[", "("):
            raise BadRequest(f"{name}:{number}: expected at most {LINE_CHARACTERS_MAX:,} characters in a line")
    return texts


def _decoded(data: bytes, name: str) -> str:
    """Decode the bytes, detecting the encoding from a byte-order mark or from zero bytes. The default is UTF-8."""
    try:
        return data.decode(encoding_of(data) or "utf-8")
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        excerpt = repr(data.split(b"\n")[line - 1][:60])
        raise line_error(name, line, "text in UTF-8 (or UTF-16 with a byte-order mark)", excerpt) from None


def _format_of(first: str, name: str, number: int) -> str:
    text = first.strip()
    if text.startswith(('{"', '[{"', "{ ")) or text in ("[", "{"):
        return "gostore" if '"' in text or text == "[" else "key-value"
    if text.startswith(("{", "[", "(", "#", ";")):
        return "key-value"
    if is_log_line(text) or text.startswith(("INFO", "DEBUG", "WARN")) or text[:4].isdigit() or "jepsen.util" in text:
        return "jepsen"
    expected = f'the first line of a history: {{"gostore_history": 1, ...}}, {LOG_LINE}, or {MAP_LINE}'
    raise line_error(name, number, expected, first)
