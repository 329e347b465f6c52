"""The labels of events and messages in space-time diagrams."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from gostore.core.events import Event
from gostore.protocol.message_labels import text_of_content
from gostore.viz.cluster.fault_labels import fault_words
from gostore.viz.cluster.view_model import format_bytes, plural
from gostore.viz.svg_colors import printable

PROTOCOL: Final = "protocol"
"""The value of the ``service`` field in the events for messages of a user-defined protocol."""

KEYS_SHOWN: Final = 3

ENTER: Final = frozenset({"acquire", "enter", "lock"})
LEAVE: Final = frozenset({"release", "leave", "unlock"})
"""Request names that release a lock. ``ENTER`` holds those that acquire one."""


def grants_lock(event: Event, acquiring: frozenset[str] = ENTER) -> bool:
    """Return whether an event is a reply that grants a lock to a client, for a request named in ``acquiring``."""
    data = event.data
    return event.kind == "reply" and data["name"] in acquiring and data["ok"] and data["value"] != "False"


def describe_diagram_event(event: Event, send: Event | None = None) -> str:
    """Describe an event in a few words for a space-time diagram, without its node.

    For a receive, ``send`` is the matching send.
    """
    data = event.data
    if event.kind == "send":
        return f"{label_of(event) or _frame(data)} → {data.get('to') or 'an address'}"
    if event.kind == "recv":
        return f"{label_of(send or event) or _frame(data)} ← {data.get('from')}"
    if (describe := _WORDS.get(event.kind)) is not None:
        return describe(data)
    fields = [f"{name} {_list(value) if isinstance(value, list | tuple) else value}" for name, value in data.items()]
    return ", ".join([event.kind.replace("_", " "), *fields])


def label_of(event: Event) -> str:
    """Return the label of a message's arrow in a space-time diagram.

    The label is the content of a user protocol's message, and "" for the messages of GoStore's own services.
    """
    if event.data.get("service") != PROTOCOL:
        return ""
    return text_of_content(event.data.get("content", b"")) or str(event.data["function"])


def _frame(data: Mapping[str, Any]) -> str:
    called = f" {data['service']}.{data['function']}" if data.get("function") else ""
    return f"{data.get('frame', 'message')}{called}"


def _list(values: Sequence[Any]) -> str:
    few = " ".join(str(value) for value in values[:KEYS_SHOWN])
    return few if len(values) <= KEYS_SHOWN else f"{few} and {len(values) - KEYS_SHOWN} more"


def describe_reply_event(data: Mapping[str, Any]) -> str:
    """Describe a node's reply to a client, given its event's data: "answers read: 3", or "may enter" for a lock.

    An example is "may enter".
    """
    value = str(data["value"])
    if not data["ok"]:
        return f"refuses {data['name']}: {value}"
    if data["name"] in ENTER:
        return "may not enter" if value == "False" else "may enter"
    return f"answers {data['name']}" + ("" if value == "None" else f": {value}")


_WORDS: Final[dict[str, Callable[[Mapping[str, Any]], str]]] = {
    "drop": lambda d: f"dropped ({d.get('reason')}), to or from {d.get('peer')}",
    "member": lambda d: f"{d['member']} is {d['state']}, epoch {d['epoch']}",
    "view": lambda d: f"view of epoch {d['epoch']}: {_list(d['online'])}",
    "master": lambda d: f"master is {d['member']}, epoch {d['epoch']}",
    "suspect": lambda d: f"suspects {d['member']}",
    "refute": lambda d: f"{d['member']} is alive after all",
    "node_started": lambda d: f"starts, life {d['incarnation']}",
    "commit": lambda d: f"commit {d['container']} {_list(d['keys'])}, shard {d['shard']}, index {d['index']}",
    "conflict": lambda d: f"conflict {d['container']} {d['key']}, shard {d['shard']}",
    "shard_primary": lambda d: f"serves shard {d['shard']}, generation {d['generation']}: {_list(d['replicas'])}",
    "raft_leader": lambda d: f"leads {d['group']}, term {d['term']}",
    "raft_snapshot": lambda d: f"snapshot of {d['group']}, index {d['index']}, {format_bytes(d['bytes'])}",
    "raft_configuration": lambda d: f"members of {d['group']}, index {d['index']}: {_list(d['voters'])}",
    "transaction_recovered": lambda d: f"{d['outcome']} of {d['transaction']}, abandoned by its coordinator",
    "wal_sync": lambda d: f"sync of {plural(d['records'], 'record')}, {d['duration_s'] * 1000:.1f} ms",
    "fs_write": lambda d: f"wrote {d['path']}, {format_bytes(d['size'])}",
    "request": lambda d: f"is asked: {d['name']} {', '.join(d['args'])}".rstrip(),
    "reply": describe_reply_event,
    "deliver": lambda d: f"delivers {d['value']}",
    "saved": lambda d: f"has saved {format_bytes(d['bytes'])}",
    "note": lambda d: f"prints {printable(d['text'])}",
    "node_failed": lambda d: f"failed in {d['callback']}: {d['error']}" + (f", line {d['line']}" if d["line"] else ""),
    "fault": fault_words,
}


def short(name: str, characters: int) -> str:
    """Shorten a name to ``characters`` by keeping its end, which is where node names differ."""
    return name if len(name) <= characters else f"…{name[-(characters - 1) :]}"
