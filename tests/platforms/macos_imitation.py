"""Gives a Python process on Linux the differences of macOS that concern GoStore, as Apple documents them.

It is no substitute for a Mac: the kernel, the file system and the compiled libraries remain those of Linux.
"""

from __future__ import annotations

import errno
import fcntl
import importlib
import os
import platform
import resource
import select
import signal
import socket
import stat
import sys
import sysconfig
import time
import types

F_FULLFSYNC = 51
DESCRIPTORS_DEFAULT = 256
DESCRIPTORS_MAX = 10_240
"""``OPEN_MAX``. A higher soft limit is refused, although the hard limit claims to be infinite."""

FULL_SYNC_LOG = "MACOS_FULL_SYNC_LOG"
"""An environment variable that names a file, to which every ``F_FULLFSYNC`` of every process appends one byte."""

LINUX_ONLY = {
    os: (
        "O_DIRECT", "O_NOATIME", "O_PATH", "O_TMPFILE", "P_PIDFD", "copy_file_range", "eventfd", "fdatasync",
        "getrandom", "getresgid", "getresuid", "getxattr", "listxattr", "memfd_create", "pidfd_open", "pipe2",
        "posix_fadvise", "posix_fallocate", "removexattr", "sched_getaffinity", "sched_setaffinity", "setns",
        "setresgid", "setresuid", "setxattr", "splice", "unshare", "waitid",
    ),
    resource: ("RLIMIT_MSGQUEUE", "RLIMIT_NICE", "RLIMIT_RTPRIO", "RLIMIT_SIGPENDING", "RUSAGE_THREAD", "prlimit"),
    select: ("POLLRDHUP", "epoll"),
    signal: ("SIGPWR", "SIGRTMAX", "SIGRTMIN", "pidfd_send_signal", "sigtimedwait", "sigwaitinfo"),
    socket: ("AF_NETLINK", "SOCK_CLOEXEC", "SOCK_NONBLOCK", "SO_PEERCRED", "TCP_CORK", "TCP_USER_TIMEOUT"),
    time: ("CLOCK_BOOTTIME", "CLOCK_TAI", "pthread_getcpuclockid"),
}  # fmt: skip

_fcntl, _fork, _poll, _setrlimit, _file_type = fcntl.fcntl, os.fork, select.poll, resource.setrlimit, stat.S_IFMT


def install() -> None:
    """Apply the imitation to this process."""
    if sys.platform == "darwin":
        return
    # These choose their implementation on import, and only that for Linux is installed. epoll stands in for kqueue.
    sysconfig.get_config_vars()
    for name in ("ctypes.util", "psutil", "selectors", "shutil", "uuid"):
        importlib.import_module(name)
    sys.modules["_scproxy"] = types.SimpleNamespace(_get_proxies=dict, _get_proxy_settings=dict)
    sys.modules["appnope"] = types.SimpleNamespace(nope=lambda: None)
    sys.modules["trio"] = None  # It would need kqueue. anyio does without it.
    sys.platform = "darwin"
    platform.mac_ver = lambda *_: ("14.0", ("", "", ""), platform.machine())

    socket.TCP_KEEPALIVE = vars(socket).pop("TCP_KEEPIDLE")
    for module, names in LINUX_ONLY.items():
        for name in names:
            vars(module).pop(name, None)
    importlib.import_module("tempfile")._O_TMPFILE_WORKS = False
    fcntl.F_FULLFSYNC, fcntl.fcntl = F_FULLFSYNC, fcntl_with_full_sync
    os.fork, select.poll, resource.setrlimit, stat.S_IFMT = guarded_fork, ApplePoll, apple_setrlimit, file_type
    _setrlimit(resource.RLIMIT_NOFILE, (DESCRIPTORS_DEFAULT, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
    sys.addaudithook(hide_kernel_files)


def hide_kernel_files(event: str, arguments: tuple) -> None:
    """Make ``/proc`` and ``/sys`` disappear, except for psutil, which has other sources on a Mac."""
    if event in ("open", "os.listdir", "os.scandir") and not isinstance(arguments[0], int | None):
        path = os.fsdecode(arguments[0])
        if f"{path}/".startswith(("/proc/", "/sys/")) and "/psutil/" not in sys._getframe(1).f_code.co_filename:
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path)


def fcntl_with_full_sync(descriptor: int, command: int, *arguments: object) -> object:
    if command != F_FULLFSYNC:
        return _fcntl(descriptor, command, *arguments)
    os.fsync(descriptor)
    if log := os.environ.get(FULL_SYNC_LOG):
        with open(log, "ab") as file:
            file.write(b".")
    return 0


def guarded_fork() -> int:
    """Refuse GoStore a fork, after which the system libraries of macOS may crash. Tests may still fork."""
    if sys._getframe(1).f_globals["__name__"].startswith("gostore."):
        raise RuntimeError("fork without exec is unsafe on macOS")
    return _fork()


class ApplePoll:
    """Apple's ``poll`` ignores a descriptor for which no event is requested, and so misses its hang-up."""

    def __init__(self) -> None:
        self._watched = _poll()
        self.poll, self.modify, self.unregister = self._watched.poll, self._watched.modify, self._watched.unregister

    def register(self, descriptor: int, events: int = select.POLLIN | select.POLLPRI | select.POLLOUT) -> None:
        if events:
            self._watched.register(descriptor, events)


def apple_setrlimit(kind: int, limits: tuple[int, int]) -> None:
    memory = kind in (resource.RLIMIT_AS, resource.RLIMIT_DATA) and limits[0] != resource.RLIM_INFINITY
    if memory or (kind == resource.RLIMIT_NOFILE and limits[0] > DESCRIPTORS_MAX):
        raise ValueError("current limit exceeds maximum limit")
    _setrlimit(kind, limits)


def file_type(mode: int) -> int:
    """``stat.S_IFMT`` where ``mode_t`` has 16 bits."""
    if mode >= 1 << 16:
        raise OverflowError("mode out of range")
    return _file_type(mode)
