"""What Linux tells of other processes, and how many processors they leave free; little on other systems."""

from __future__ import annotations

import contextlib
import math
import os
import sys
import time
from pathlib import Path
from typing import Final

STAT_BYTES_MAX: Final = 4096
"""Several times the longest line of ``/proc/PID/stat``."""

_SCHEDULED: Final = 2
"""Of the clocks that Linux has for each process, the one that counts how long it has run."""

_QUOTAS: Final = (("cpu.max",), ("cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us"))
"""Files of a container with the processor time that it may use in a period, and that period; in both versions of
control groups."""


def processors(system: Path = Path("/")) -> int:
    """Those that this process may use: a container or a batch system may allow fewer than there are."""
    allowed = getattr(os, "sched_getaffinity", None)
    found = [len(allowed(0)) if allowed is not None else os.cpu_count() or 1]
    for files in _QUOTAS:
        with contextlib.suppress(OSError, ValueError):
            quota, period = (int(word) for file in files for word in _words(system / "sys/fs/cgroup" / file))
            found += [math.ceil(quota / period)] if quota > 0 else []
    return min(found)


def free_processors(system: Path = Path("/")) -> int:
    """How many more processes could compute now, beside this one."""
    try:
        running = int(_words(system / "proc/loadavg")[3].partition("/")[0])
    except (OSError, ValueError, IndexError):
        running = round(os.getloadavg()[0]) if hasattr(os, "getloadavg") else 1
    return max(0, min(processors(system) - 1, (os.cpu_count() or 1) - running))


def _words(file: Path) -> list[str]:
    return file.read_text(encoding="ascii").split()


def stat_of(process: int | str) -> list[str]:
    """What ``/proc/PID/stat`` says after the name of the program (``proc_pid_stat(5)``, from field 3 on); empty if the
    process has ended."""
    try:
        with open(f"/proc/{process}/stat", "rb", buffering=0) as file:
            return file.read(STAT_BYTES_MAX).rpartition(b")")[2].decode().split()
    except OSError:
        return []


def processor_s(pid: int) -> float | None:
    """Processor time of a process; None if it has ended, and where the system does not tell."""
    if sys.platform == "linux":
        with contextlib.suppress(OSError, OverflowError):  # a sandbox may lack such clocks
            return time.clock_gettime(~pid << 3 | _SCHEDULED)  # as clock_getcpuclockid(3), which Python lacks
    stat = stat_of(pid)
    return (int(stat[11]) + int(stat[12])) / os.sysconf("SC_CLK_TCK") if stat else None


def children() -> dict[int, list[int]]:
    """Every process of the machine -> those that it has started."""
    found: dict[int, list[int]] = {}
    for name in os.listdir("/proc") if sys.platform == "linux" else []:
        if name.isdigit() and (stat := stat_of(name)):
            found.setdefault(int(stat[1]), []).append(int(name))
    return found


def descendants(pid: int) -> list[int]:
    """The processes that a process has started, and those that these have started."""
    below = children()
    found = list(below.get(pid, []))
    for one in found:
        found += below.get(one, [])
    return found
