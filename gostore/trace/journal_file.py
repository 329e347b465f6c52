"""The file format of a run's event journal: JSON lines with a header, then one event per line in order of arrival.

    {"format": "gostore journal", "version": 1, "events": 2, "position": 2, "sampled": 0, "gaps": []}
    {"node": "n1", "seq": 1, "kind": "node_started", "stamp": 115, "time_s": 0.1, "cause": null, "data": {...}}

Bytes in the fields of an event are written as hexadecimal digits. A malformed file is rejected with the number of the
faulty line; the reader never guesses.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Final

from gostore.core.errors import BadRequest
from gostore.core.events import KINDS, Event
from gostore.protocol.value_json import from_json_field, to_json_field

FORMAT: Final = "gostore journal"
VERSION: Final = 1

_FIELDS: Final = ("node", "seq", "kind", "stamp", "time_s", "cause", "data")
_EVENT: Final = "an event: a JSON object with node, seq, kind, stamp, time_s, cause and data"


def write(path: Path, header: Mapping[str, Any], events: Iterable[Event]) -> None:
    """Write an event journal file: a line with the metadata ``header``, then the events. Raises ``OSError``."""
    with path.open("w", encoding="utf-8") as file:
        file.write(json.dumps({"format": FORMAT, "version": VERSION, **header}) + "\n")
        for event in events:
            fields = dict(zip(_FIELDS, event.to_wire(), strict=True))
            if event.kind == "deliver":
                fields["data"] = {name: to_json_field(part) for name, part in event.data.items()}
            file.write(json.dumps(fields, default=encode_json_fallback) + "\n")


def read(path: Path) -> tuple[dict[str, Any], list[Event]]:
    """Read an event journal file and return the metadata in its first line, and its events.

    Raises ``OSError``, or a :class:`BadRequest` that names the file, the line and what was expected there.
    """
    events = []
    with path.open("rb") as file:
        header = _header(path, file.readline())
        for number, line in enumerate(file, 2):
            events.append(_event(path, number, line))
    if len(events) != header["events"]:
        raise _format_error(
            path, len(events) + 2, f"event {len(events) + 1} of {header['events']}", "the end of the file"
        )
    return header, events


def encode_json_fallback(value: Any) -> Any:
    """Convert a value that JSON cannot encode to a string: hexadecimal digits for bytes, otherwise ``str(value)``."""
    return bytes(value).hex() if isinstance(value, bytes | bytearray | memoryview) else str(value)


def _header(path: Path, line: bytes) -> dict[str, Any]:
    expected = f'the header of a journal, {{"format": "{FORMAT}", "version": {VERSION}, ...}}'
    header = _json(path, 1, line, expected)
    if header.get("format") != FORMAT:
        raise _format_error(path, 1, expected, _shown(line))
    if header.get("version") != VERSION:
        raise _format_error(path, 1, f"version {VERSION}, the only one there is", f"version {header.get('version')!r}")
    match header:
        case {"events": int(), "position": int(), "sampled": int(), "gaps": list(gaps)}:
            for gap in gaps:
                match gap:
                    case [str(), int(), int(), int() | None, str()]:
                        continue
                raise _format_error(path, 1, "gaps: lists of node, incarnation, after, upto and reason", repr(gap))
            return header
    raise _format_error(path, 1, f"{expected} with events, position, sampled and gaps", _shown(line))


def _event(path: Path, number: int, line: bytes) -> Event:
    match _json(path, number, line, _EVENT):
        case {
            "node": str(node), "seq": int(seq), "kind": str(kind), "stamp": int(stamp),
            "time_s": float() | int() as time_s, "cause": [str(), int()] | None as cause, "data": dict(data),
        }:  # fmt: skip
            if kind not in KINDS:
                raise _format_error(path, number, f"one of the kinds {', '.join(sorted(KINDS))}", f"the kind {kind!r}")
            if kind == "deliver":
                try:
                    data = {name: from_json_field(part) for name, part in data.items()}
                except ValueError:
                    raise _format_error(path, number, "a delivered value", _shown(line)) from None
            return Event(node, seq, kind, stamp, float(time_s), tuple(cause) if cause else None, data)
    raise _format_error(path, number, _EVENT, _shown(line))


def _json(path: Path, number: int, line: bytes, expected: str) -> dict[str, Any]:
    try:
        value = json.loads(line)
    except ValueError:  # invalid JSON or invalid UTF-8
        raise _format_error(path, number, expected, _shown(line)) from None
    if not isinstance(value, dict):
        raise _format_error(path, number, expected, _shown(line))
    return value


def _shown(line: bytes) -> str:
    text = line.decode(errors="replace").strip()
    return repr(text if len(text) <= 80 else text[:79] + "…") if text else "an empty line"


def _format_error(path: Path, line: int, expected: str, actual: str) -> BadRequest:
    return BadRequest(f"{path}, line {line}: expected {expected}; found {actual}")
