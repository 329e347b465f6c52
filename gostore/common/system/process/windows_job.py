"""Windows job objects, which limit a tree of processes and kill it when their owner dies. Empty on other systems.

See "Job Objects" in the Win32 documentation. A process that is created by a member of a job is a member too, and jobs
can be nested. Wine kills the members as Windows does, but accepts the limits without enforcing them.
"""

from __future__ import annotations

import sys

if sys.platform == "win32":
    import _winapi
    import ctypes
    from ctypes import wintypes

    from gostore.common.system import win32

    _EXTENDED_LIMIT_INFORMATION = 9
    _LIMIT_ACTIVE_PROCESS = 0x8
    _LIMIT_PROCESS_MEMORY = 0x100
    _KILL_ON_CLOSE = 0x2000
    _CHILDREN_BREAK_AWAY = 0x1000
    _PROCESS_TERMINATE_AND_SET_QUOTA = 0x101

    _create = win32.function("kernel32", "CreateJobObjectW", wintypes.HANDLE, wintypes.LPVOID, wintypes.LPCWSTR)
    _assign = win32.function("kernel32", "AssignProcessToJobObject", wintypes.BOOL, wintypes.HANDLE, wintypes.HANDLE)
    _configure = win32.function(
        "kernel32", "SetInformationJobObject", wintypes.BOOL,
        wintypes.HANDLE, ctypes.c_int, wintypes.LPVOID, wintypes.DWORD,
    )  # fmt: skip

    class _BasicLimits(ctypes.Structure):
        """``JOBOBJECT_BASIC_LIMIT_INFORMATION``."""

        _fields_ = (
            ("process_time", ctypes.c_int64), ("job_time", ctypes.c_int64), ("flags", wintypes.DWORD),
            ("working_set_min", ctypes.c_size_t), ("working_set_max", ctypes.c_size_t),
            ("processes", wintypes.DWORD), ("affinity", ctypes.c_size_t),
            ("priority", wintypes.DWORD), ("scheduling", wintypes.DWORD),
        )  # fmt: skip

    class _ExtendedLimits(ctypes.Structure):
        """``JOBOBJECT_EXTENDED_LIMIT_INFORMATION``."""

        _fields_ = (
            ("basic", _BasicLimits), ("io_counters", ctypes.c_uint64 * 6),
            ("process_memory", ctypes.c_size_t), ("job_memory", ctypes.c_size_t),
            ("process_memory_peak", ctypes.c_size_t), ("job_memory_peak", ctypes.c_size_t),
        )  # fmt: skip

    class Job:
        """A job object. Its members, even suspended ones, are killed when it is closed or this process dies.

        If ``with_children`` is false, the job only limits the processes that were added, and kills none. All methods
        raise ``OSError``.
        """

        def __init__(self, *, with_children: bool = True) -> None:
            self._flags = _KILL_ON_CLOSE if with_children else _CHILDREN_BREAK_AWAY
            self.memory_bytes = 0
            """The current memory limit of each member, or 0."""
            self._handle: int = _create(None, None) or 0
            if not self._handle:
                raise win32.last_error()
            self.limit()

        def limit(self, *, memory_bytes: int = 0, processes: int = 0) -> None:
            """Replace the limits; zero means none.

            An allocation fails if a member would commit more than ``memory_bytes``. No process can be created while
            the job has ``processes`` members.
            """
            flags = (
                self._flags
                | (_LIMIT_PROCESS_MEMORY if memory_bytes else 0)
                | (_LIMIT_ACTIVE_PROCESS if processes else 0)
            )
            basic = _BasicLimits(flags=flags, processes=processes)
            limits = _ExtendedLimits(basic=basic, process_memory=memory_bytes)
            if not _configure(self._handle, _EXTENDED_LIMIT_INFORMATION, ctypes.byref(limits), ctypes.sizeof(limits)):
                raise win32.last_error()
            self.memory_bytes = memory_bytes

        def add(self, pid: int) -> None:
            """Make a process a member, and with it all processes that it creates from now on."""
            process = _winapi.OpenProcess(_PROCESS_TERMINATE_AND_SET_QUOTA, False, pid)
            try:
                if not _assign(self._handle, process):
                    raise win32.last_error()
            finally:
                _winapi.CloseHandle(process)

        def close(self) -> None:
            """Kill all members. Calling it again has no effect."""
            handle = self._handle
            self._handle = 0
            if handle:
                _winapi.CloseHandle(handle)
