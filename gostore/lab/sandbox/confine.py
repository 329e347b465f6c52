"""Sandbox the current process, so that the operating system denies a student's class everything it does not need.

Two Linux mechanisms work without root privileges. Landlock (kernel 5.13; ``landlock(7)``) restricts which files can be
opened. A system call filter (``seccomp(2)``) allows the calls that a class needs to compute and reply, and denies all
others. Both are inherited and cannot be undone. The limits on memory, open files and file size work on every Unix.

``docs/labs.md`` lists the guarantees on each system.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import os
import platform
import struct
import sys
import sysconfig
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, Final

from gostore.system.package_root import PACKAGE_ROOT

MEMORY_BYTES_MAX: Final = 1 << 30
"""The address space limit of a sandbox process, in bytes."""

FILES_MAX: Final = 64

NOBODY: Final = 65_534
"""The ID of the unprivileged user and group ``nobody`` on Linux."""

_NO_NEW_PRIVS: Final = 38
_DEATH_SIGNAL: Final = 1
_SET_SECCOMP: Final = 22
_FILTER: Final = 2
_SIGKILL: Final = 9

# Landlock's system calls have the same numbers on all architectures.
_CREATE_RULESET, _ADD_RULE, _RESTRICT_SELF = 444, 445, 446
_EXECUTE, _READ_FILE, _READ_DIR = 1 << 0, 1 << 2, 1 << 3
_FILE_RIGHTS: Final = {1: (1 << 13) - 1, 2: (1 << 14) - 1, 3: (1 << 15) - 1, 5: (1 << 16) - 1}
"""Maps a Landlock ABI version to the mask of file access rights that exist from that version on."""

LANDLOCK_VERSION_MAX: Final = 6
"""The newest Landlock ABI version that this module knows. Later versions are treated as this one."""

# The allowed system calls, as (x86-64, arm64) numbers; None if an architecture lacks the call. All others are denied,
# including those of future kernels: a class only computes, reads what Landlock permits, and uses its existing pipes.
_CALLS: Final[dict[str, tuple[int | None, int | None]]] = {
    "read": (0, 63), "write": (1, 64), "readv": (19, 65), "writev": (20, 66), "pread64": (17, 67), "lseek": (8, 62),
    "close": (3, 57), "dup": (32, 23), "dup2": (33, None), "dup3": (292, 24), "pipe": (22, None), "pipe2": (293, 59),
    # files: names, attributes, content
    "stat": (4, None), "fstat": (5, 80), "lstat": (6, None), "newfstatat": (262, 79), "statx": (332, 291),
    "access": (21, None), "faccessat": (269, 48), "faccessat2": (439, 439), "readlink": (89, None),
    "readlinkat": (267, 78), "getdents": (78, None), "getdents64": (217, 61), "getcwd": (79, 17), "statfs": (137, 43),
    "fstatfs": (138, 44), "getxattr": (191, 8), "lgetxattr": (192, 9), "fgetxattr": (193, 10), "listxattr": (194, 11),
    "llistxattr": (195, 12), "flistxattr": (196, 13), "fadvise64": (221, 223),
    # its own memory
    "brk": (12, 214), "mmap": (9, 222), "munmap": (11, 215), "mprotect": (10, 226), "mremap": (25, 216),
    "madvise": (28, 233), "mincore": (27, 232), "mbind": (237, 235), "get_mempolicy": (239, 236),
    # waiting, its own signals and timers
    "futex": (202, 98), "poll": (7, None), "ppoll": (271, 73), "select": (23, None), "pselect6": (270, 72),
    "epoll_create": (213, None), "epoll_create1": (291, 20), "epoll_ctl": (233, 21), "epoll_wait": (232, None),
    "epoll_pwait": (281, 22), "epoll_pwait2": (441, 441), "eventfd2": (290, 19), "pause": (34, None),
    "nanosleep": (35, 101), "clock_nanosleep": (230, 115), "restart_syscall": (219, 128), "sched_yield": (24, 124),
    "rt_sigaction": (13, 134), "rt_sigprocmask": (14, 135), "rt_sigpending": (127, 136), "rt_sigreturn": (15, 139),
    "rt_sigtimedwait": (128, 137), "rt_sigsuspend": (130, 133), "sigaltstack": (131, 132), "alarm": (37, None),
    "getitimer": (36, 102), "setitimer": (38, 103),
    # clocks, information about the process and the system, and exit
    "clock_gettime": (228, 113), "clock_getres": (229, 114), "gettimeofday": (96, 169), "time": (201, None),
    "times": (100, 153), "getrusage": (98, 165), "getrlimit": (97, 163), "sysinfo": (99, 179), "uname": (63, 160),
    "getrandom": (318, 278), "sched_getaffinity": (204, 123), "getcpu": (309, 168), "getpid": (39, 172),
    "getppid": (110, 173), "gettid": (186, 178), "getpgid": (121, 155), "getpgrp": (111, None), "getsid": (124, 156),
    "getuid": (102, 174), "geteuid": (107, 175), "getgid": (104, 176), "getegid": (108, 177), "getgroups": (115, 158),
    "getresuid": (118, 148), "getresgid": (120, 150), "arch_prctl": (158, None), "rseq": (334, 293),
    "exit": (60, 93), "exit_group": (231, 94),
}  # fmt: skip
# Allowed if the given argument (counted from 0) has none of these bits set.
_CALLS_WITHOUT: Final[dict[str, tuple[int | None, int | None, int, int]]] = {
    name: (x86, arm, argument, os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC)
    for name, x86, arm, argument in (("open", 2, None, 1), ("openat", 257, 56, 2))
}
# Allowed if the given argument has one of these values.
_CALLS_WITH: Final[dict[str, tuple[int, int, int, tuple[int, ...]]]] = {
    # duplication and flags; not signal ownership, nor locks or leases that could block other processes
    "fcntl": (72, 25, 1, (0, 1, 2, 3, 4, 1030)),
    # terminal detection and size; readable bytes and flags of any file; not a file's attributes
    "ioctl": (16, 29, 1, (0x5401, 0x802C542A, 0x5413, 0x541B, 0x5421, 0x5450, 0x5451)),
}
_NEWEST: Final = 470
"""The first system call number that was unassigned when the allowlist was written.

Newer calls fail with ``ENOSYS``, as on an older kernel, so that libraries fall back to older calls.
"""

_MACHINES: Final = {"x86_64": (0, 0xC000003E), "aarch64": (1, 0xC00000B7)}
"""Maps a CPU architecture to its column in :data:`_CALLS` and its ``AUDIT_ARCH`` value in the filter."""


def confine() -> list[str]:
    """Sandbox this process. Return a description of each protection that is unavailable; none on a current Linux."""
    root = _leave_root()
    missing = _limits()
    if sys.platform != "linux":
        return [*missing, *root, "file and network access is not restricted (that needs Linux)"]
    libc = ctypes.CDLL(None, use_errno=True)
    libc.prctl(_DEATH_SIGNAL, _SIGKILL, 0, 0, 0)
    if libc.prctl(_NO_NEW_PRIVS, 1, 0, 0, 0):
        return [*missing, "the process cannot be prevented from gaining privileges"]
    if not _apply_landlock(libc):
        missing += ["file access is not restricted (that needs Linux 5.13 with Landlock)", *root]
    if not _apply_seccomp(libc):
        missing.append(
            "access to the network and to processes is not restricted (that needs seccomp on x86-64 or arm64)"
        )
    return missing


def _leave_root() -> list[str]:
    """Switch from root to the user ``nobody``. Return a list with the reason if the process remains root, else ``[]``.

    The process remains root if other users cannot read a path that the interpreter needs, or if the switch fails.
    Containers of learning platforms usually run as root, which without Landlock could read and modify every file.
    """
    if not hasattr(os, "geteuid") or os.geteuid() != 0:
        return []
    if private := next((path for path in readable() if not _open_to_all(path)), None):
        return [f"the class runs as root, because other users cannot read {private}"]
    try:
        os.setgroups([])
        os.setresgid(NOBODY, NOBODY, NOBODY)
        os.setresuid(NOBODY, NOBODY, NOBODY)
    except OSError as error:
        return [f"the class runs as root ({error.strerror})"]
    return []


def _open_to_all(path: str) -> bool:
    resolved = Path(os.path.realpath(path))
    needed = 0o5 if resolved.is_dir() else 0o4
    return resolved.stat().st_mode & needed == needed and all(
        parent.stat().st_mode & 0o1 for parent in resolved.parents
    )


def _limits() -> list[str]:
    try:
        import resource
    except ImportError:  # Windows
        return ["memory is not limited"]
    limits = {"RLIMIT_AS": MEMORY_BYTES_MAX, "RLIMIT_FSIZE": 0, "RLIMIT_CORE": 0, "RLIMIT_NOFILE": FILES_MAX}
    missing = []
    for name, value in limits.items():
        try:
            resource.setrlimit(getattr(resource, name), (value, value))
        except (AttributeError, ValueError, OSError):
            missing += ["memory is not limited"] if name == "RLIMIT_AS" else []
    return missing


HIDDEN: Final = str(PACKAGE_ROOT / "_materials")
"""The directory of the bundled lab solutions. It is among the installed packages, so the sandbox must exclude it."""


def readable() -> list[str]:
    """Return the paths that the interpreter must read: the standard library, packages and shared libraries."""
    paths = [sysconfig.get_path(name) for name in ("stdlib", "platstdlib", "purelib", "platlib")]
    paths += [entry for entry in sys.path if entry.endswith(("site-packages", "dist-packages", "lib-dynload"))]
    paths += [str(Path(sys.base_prefix) / "lib"), str(PACKAGE_ROOT)]
    paths += ["/usr/lib", "/lib", "/lib64", "/usr/lib64", "/usr/local/lib", "/usr/share/zoneinfo", "/etc/ld.so.cache"]
    return [path for path in dict.fromkeys(paths) if os.path.exists(path)]


def _apply_landlock(libc: Any) -> bool:
    version = libc.syscall(_CREATE_RULESET, None, 0, 1)
    if version < 1:
        return False
    version = min(version, LANDLOCK_VERSION_MAX)
    rights = next(mask for since, mask in sorted(_FILE_RIGHTS.items(), reverse=True) if version >= since)
    attributes = struct.pack("=QQQ", rights, 3 if version >= 4 else 0, 3 if version >= 6 else 0)
    size = 8 if version < 4 else 16 if version < 6 else 24
    rules = libc.syscall(_CREATE_RULESET, attributes, size, 0)
    if rules < 0:
        return False
    for path, allowed in _openings(readable()):
        with contextlib.suppress(OSError):
            descriptor = os.open(path, os.O_PATH | os.O_CLOEXEC)
            libc.syscall(_ADD_RULE, rules, 1, struct.pack("=Qi", allowed, descriptor), 0)
            os.close(descriptor)
    closed = libc.syscall(_RESTRICT_SELF, rules, 0) == 0
    os.close(rules)
    return bool(closed)


def _openings(paths: Iterable[str]) -> Iterator[tuple[str, int]]:
    """Yield each path with the Landlock rights to read it, excluding the directory of the bundled labs and solutions.

    A directory that contains the excluded one can only be listed; its other entries get their own rules.
    """
    for path in map(os.path.realpath, paths):
        if path == os.path.realpath(HIDDEN):
            continue
        if os.path.realpath(HIDDEN).startswith(path + os.sep):
            yield path, _READ_DIR
            yield from _openings(os.path.join(path, name) for name in sorted(os.listdir(path)))
        else:
            yield path, _READ_FILE | _EXECUTE | (_READ_DIR if os.path.isdir(path) else 0)


class _Program(ctypes.Structure):
    _fields_ = (("length", ctypes.c_ushort), ("filter", ctypes.c_void_p))


def _apply_seccomp(libc: Any) -> bool:
    machine = _MACHINES.get(platform.machine())
    if machine is None or ctypes.sizeof(ctypes.c_void_p) != 8:
        return False
    column, architecture = machine
    numbers = [call[column] for call in _CALLS.values() if call[column] is not None]
    refuse, refuse_access, unknown = (0x00050000 | code for code in (errno.EPERM, errno.EACCES, errno.ENOSYS))
    kill, allow = 0x80000000, 0x7FFF0000
    load, skip, equal, least, any_bit, back = 0x20, 0x05, 0x15, 0x35, 0x45, 0x06
    lines = [
        (load, 0, 0, 4), (equal, 1, 0, architecture), (back, 0, 0, kill),  # other architectures use other numbers
        (load, 0, 0, 0),
    ]  # fmt: skip
    lines += [(equal, len(numbers) - index, 0, number or 0) for index, number in enumerate(numbers)]
    lines += [(skip, 0, 0, 1), (back, 0, 0, allow)]
    for *both, argument, bits in _CALLS_WITHOUT.values():
        if (number := both[column]) is not None:
            lines += [
                (equal, 0, 4, number), (load, 0, 0, 16 + 8 * argument), (any_bit, 0, 1, bits),
                (back, 0, 0, refuse_access), (back, 0, 0, allow),
            ]  # fmt: skip
    for x86, arm, argument, values in _CALLS_WITH.values():
        lines += [(equal, 0, len(values) + 3, (x86, arm)[column]), (load, 0, 0, 16 + 8 * argument)]
        lines += [(equal, len(values) - index, 0, value) for index, value in enumerate(values)]
        lines += [(back, 0, 0, refuse), (back, 0, 0, allow)]
    lines += [(least, 0, 1, 0x40000000), (back, 0, 0, refuse)]  # the x32 ABI also uses other numbers
    lines += [(least, 0, 1, _NEWEST), (back, 0, 0, unknown), (back, 0, 0, refuse)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("=HBBI", *line) for line in lines))
    program = _Program(len(lines), ctypes.addressof(code))
    return bool(libc.prctl(_SET_SECCOMP, _FILTER, ctypes.byref(program), 0, 0) == 0)
