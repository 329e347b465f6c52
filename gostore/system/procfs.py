"""Reads process and CPU information from Linux's ``/proc`` and cgroups, with limited fallbacks on other systems."""

from __future__ import annotations

import contextlib
import math
import os
import sys
import time
from pathlib import Path
from typing import Final

STAT_BYTES_MAX: Final = 4096
"""The number of bytes to read from ``/proc/PID/stat``: several times its longest possible line."""

_SCHEDULED: Final = 2
"""Linux's ``CPUCLOCK_SCHED``: selects the per-process clock that counts the CPU time that the process has used."""

_QUOTAS: Final = (("cpu.max",), ("cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us"))
"""The cgroup files (v2, then v1) that hold a container's CPU quota and the period to which it applies."""


def processors(system: Path = Path("/")) -> int:
    """Return the number of CPU cores that this process may use, given its affinity and its cgroup's quota."""
    allowed = getattr(os, "sched_getaffinity", None)
    limits = [len(allowed(0)) if allowed is not None else os.cpu_count() or 1]
    for files in _QUOTAS:
        with contextlib.suppress(OSError, ValueError):
            quota, period = (int(word) for file in files for word in _words(system / "sys/fs/cgroup" / file))
            limits += [math.ceil(quota / period)] if quota > 0 else []
    return min(limits)


def free_processors(system: Path = Path("/")) -> int:
    """Return the number of idle CPU cores that are available for further processes, in addition to this one."""
    try:
        running = int(_words(system / "proc/loadavg")[3].partition("/")[0])
    except (OSError, ValueError, IndexError):
        running = round(os.getloadavg()[0]) if hasattr(os, "getloadavg") else 1
    return max(0, min(processors(system) - 1, (os.cpu_count() or 1) - running))


def _words(file: Path) -> list[str]:
    return file.read_text(encoding="ascii").split()


def stat_of(process: int | str) -> list[str]:
    """Return the fields of ``/proc/PID/stat`` after the program's name, or an empty list if the process is gone.

    These are the fields from 3 on in ``proc_pid_stat(5)``.
    """
    try:
        with open(f"/proc/{process}/stat", "rb", buffering=0) as file:
            return file.read(STAT_BYTES_MAX).rpartition(b")")[2].decode().split()
    except OSError:
        return []


def processor_s(pid: int) -> float | None:
    """Return the CPU time that a process has used, in seconds, or None if it is gone or the system cannot report it."""
    if sys.platform == "linux":
        with contextlib.suppress(OSError, OverflowError):  # A sandbox may lack such clocks.
            return time.clock_gettime(~pid << 3 | _SCHEDULED)  # Python lacks clock_getcpuclockid(3), so compute the id.
    stat = stat_of(pid)
    return (int(stat[11]) + int(stat[12])) / os.sysconf("SC_CLK_TCK") if stat else None


def children() -> dict[int, list[int]]:
    """Return the ids of the child processes of every process on the machine, by parent id."""
    by_parent: dict[int, list[int]] = {}
    for name in os.listdir("/proc") if sys.platform == "linux" else []:
        if name.isdigit() and (stat := stat_of(name)):
            by_parent.setdefault(int(stat[1]), []).append(int(name))
    return by_parent


def descendants(pid: int) -> list[int]:
    """Return the ids of all descendants of a process: its children, their children, and so on."""
    by_parent = children()
    pids = list(by_parent.get(pid, []))
    for descendant in pids:
        pids += by_parent.get(descendant, [])
    return pids
