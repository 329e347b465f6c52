"""How much memory this machine and this container still have."""

from __future__ import annotations

import contextlib
from pathlib import Path
from typing import Final

_CGROUPS: Final = (
    ("sys/fs/cgroup", "memory.max", "memory.current", ("active_file", "inactive_file")),
    (
        "sys/fs/cgroup/memory", "memory.limit_in_bytes", "memory.usage_in_bytes",
        ("total_active_file", "total_inactive_file"),
    ),
)  # fmt: skip
"""Of containers and systemd's units, in both versions of control groups: where they are, the files with the limit and
the use, and what ``memory.stat`` calls the cached files in it, which the kernel gives back when memory is short."""


def free_bytes(system: Path = Path("/")) -> int:
    """Memory that this machine and this container still have; a lot where neither tells."""
    found, root = [1 << 62], system.as_posix().rstrip("/")
    with contextlib.suppress(OSError, ValueError, IndexError):
        found.append(int(_text(f"{root}/proc/meminfo").partition("MemAvailable:")[2].split(maxsplit=1)[0]) << 10)
    for folder in _groups(root):
        for top, limit, used, cached in _CGROUPS:
            with contextlib.suppress(OSError, ValueError):
                group = f"{root}/{top}/{folder}"
                free = int(_text(f"{group}/{limit}")) - int(_text(f"{group}/{used}"))
                if free < min(found):
                    found.append(free + _cached_bytes(f"{group}/memory.stat", cached))
    return max(0, min(found))


def _text(file: str) -> str:
    """Read without pathlib, which is slower: each simulation of a protocol reads these files."""
    with open(file, "rb", buffering=0) as opened:
        return opened.readall().decode(errors="replace")


def _groups(root: str) -> dict[str, None]:
    """The control groups of this process, each of which may have a limit; a container's own is the topmost."""
    found = {"": None}
    with contextlib.suppress(OSError):
        for line in _text(f"{root}/proc/self/cgroup").splitlines():
            path = line.split(":", 2)[-1].strip("/")
            while path:
                found[path] = None
                path = path.rpartition("/")[0]
    return found


def _cached_bytes(file: str, names: tuple[str, ...]) -> int:
    try:
        counts = dict(line.split() for line in _text(file).splitlines())
        return sum(int(counts.get(name, 0)) for name in names)
    except (OSError, ValueError):
        return 0
