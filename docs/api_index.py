"""The tables of the API's first page: the main names, the main members of a cluster, and all other names by topic."""

from __future__ import annotations

import inspect
import pkgutil
import re
import sys
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, Final

import gostore as gs

REFERENCE: Final = Path(__file__).parent / "reference"

Rows = list[tuple[str, ...]]

ONE_LINE_NAMES: Final = ("run", "find_bugs", "demo")

MAIN_NAMES: Final = ("simulate", "launch", "explore", "check", "replay", "algorithms", "role", "lab", "sweep", "plot")

STORE_MEMBERS: Final = {
    "fs": ('await cluster.fs.write("/a.txt", "text")', "The replicated file system."),
    "db": ('await cluster.db.set("bank", "bob", 30)', "The database: objects, transactions, watches and locks."),
    "cls": ("await cluster.cls.members()", "The membership: which nodes are online, and which is the master."),
    "view": ("cluster.view()", "The live view of the ring, the replicas and the gossip."),
    "faults": ('await cluster.faults.kill("n2")', "Inject a fault. By itself, it displays the active faults."),
    "locate": ('await cluster.locate("bob", container="bank")', "The shard and the replicas of a key."),
    "path": ("cluster.path", "The directory of a launched cluster, for `gs.connect` and the command line's `--at`."),
}
"""The members of a store's cluster that most programs need, each with an example and its purpose."""

MAIN_MEMBERS: Final = {
    "ask": ('await cluster.ask("n1", "read")', "Send a request to a node, and return its reply."),
    "faults": ('await cluster.faults.kill("n2")', "Inject a crash, a partition or another fault."),
    "sleep": ("await cluster.sleep(5)", "Let the cluster run for some seconds."),
    "wait_settled": ("await cluster.wait_settled()", "Let the cluster run until its nodes are idle."),
    "view": ("cluster.view()", "Show the cluster live in a notebook."),
    "deliveries": ("cluster.deliveries", "The values that all nodes have delivered."),
    "delivered": ('cluster.delivered("n1")', "The values that one node has delivered."),
    "history": ("cluster.history", "The requests and their replies, for `gs.check`."),
    "instances": ('cluster.instances()["n1"]', "The nodes' objects, in a simulation."),
    "nodes": ('cluster.nodes["n1"]', "A handle for each node's process."),
}
"""The members of a protocol's cluster that most programs need, each with an example and its purpose."""

MEMBER_PAGES: Final = {
    "faults": "api-clusters.md#faults",
    **{name: f"api-store.md#cluster{name}" for name in ("fs", "db", "cls")},
    **dict.fromkeys(("sleep", "view", "nodes", "path"), "api-clusters.md#every-cluster"),
}
"""The main members whose entry is not with that of their cluster's class."""

_ENTRY: Final = re.compile(r"^\.\. auto(?:function|class|module):: ([\w.]+)", re.MULTILINE)


def _documented(name: str) -> Any:
    """Return the object behind a name of ``gs``. For a callable package, that is its function."""
    member = getattr(gs, name)
    return member.__call__ if inspect.ismodule(member) and callable(member) else member


def _pages_by_name() -> dict[str, Path]:
    """Map each name of ``gs`` to the page that has its entry."""
    pages = {}
    for page in sorted(REFERENCE.glob("api*.md")):
        for entry in _ENTRY.findall(page.read_text(encoding="utf-8")):
            pages[pkgutil.resolve_name(entry)] = page
    members = {name: _documented(name) for name in gs.__all__}
    # An entry may cover a whole module.
    return {name: pages.get(member) or pages[sys.modules[member.__module__]] for name, member in members.items()}


def _topic_of(page: Path) -> str:
    if page.name == "api.md":
        return "Specifications and errors"
    topic = page.read_text(encoding="utf-8").partition("\n")[0].removeprefix("# API: ")
    return topic[0].upper() + topic[1:]


def _member_rows(members: dict[str, tuple[str, str]], page: str) -> Rows:
    rows: Rows = [("member", "example", "purpose")]
    for name, (example, purpose) in members.items():
        rows.append((f"[`{name}`]({MEMBER_PAGES.get(name, page)})", f"`{example}`", purpose))
    return rows


def tables(summary_of: Callable[[object], str]) -> dict[str, Rows]:
    """Return the rows of each table, beginning with its header, by the word in the table's mark."""
    pages = _pages_by_name()

    def rows_of(names: Iterable[str]) -> Rows:
        return [(f"[`gs.{name}`]({pages[name].name})", summary_of(_documented(name))) for name in names]

    topics: dict[str, list[str]] = {}
    for name in sorted(set(pages) - {*ONE_LINE_NAMES, *MAIN_NAMES}, key=str.lower):
        topics.setdefault(_topic_of(pages[name]), []).append(name)
    others: Rows = [("topic", "name", "summary")]
    for topic, names in sorted(topics.items()):
        others += [("" if index else topic, *row) for index, row in enumerate(rows_of(names))]
    return {
        "one line": [("name", "summary"), *rows_of(ONE_LINE_NAMES)],
        "names": [("name", "summary"), *rows_of(MAIN_NAMES)],
        "store": _member_rows(STORE_MEMBERS, "api-store.md"),
        "members": _member_rows(MAIN_MEMBERS, "api-protocol-clusters.md"),
        "topics": others,
    }
