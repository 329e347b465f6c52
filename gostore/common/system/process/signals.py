"""Sends, receives and names signals, including on Windows, which has no signals between processes.

There, the constants have Linux's numbers, :func:`send_signal` has the same effect by other means, and a killed process
exits with the status that ``subprocess`` reports on POSIX: the negated number of the signal.
"""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import time
from collections.abc import Callable, Iterable
from typing import Final

from gostore.common.system.process.usage import descendants

SIGTERM: Final[int] = signal.SIGTERM
SIGKILL: Final[int] = getattr(signal, "SIGKILL", 9)
SIGCONT: Final[int] = getattr(signal, "SIGCONT", 18)
SIGSTOP: Final[int] = getattr(signal, "SIGSTOP", 19)
SIGVTALRM: Final[int] = getattr(signal, "SIGVTALRM", 26)

GROUP_GRACE_S: Final = 0.25

_NAMES: Final = {SIGKILL: "SIGKILL", SIGCONT: "SIGCONT", SIGSTOP: "SIGSTOP", SIGVTALRM: "SIGVTALRM"}


def signal_name(number: int) -> str:
    """Return the name of a signal, such as ``SIGKILL``, or its number if it has none."""
    try:
        return _NAMES.get(number) or signal.Signals(number).name
    except ValueError:
        return str(number)


def exit_status(returncode: int) -> int:
    """Convert ``Popen.returncode`` so that a negative number is a signal on every system. Windows has no sign."""
    return returncode - (1 << 32) if returncode >= (1 << 32) - 64 else returncode


if sys.platform == "win32":
    import _winapi

    _PROCESS_TERMINATE = 1
    _stop_handlers: list[Callable[[], object]] = []
    _suspended: set[object] = set()
    """The processes that this one has suspended. Windows counts suspensions, but one SIGCONT must undo all."""

    def send_signal(pid: int, number: int) -> None:
        """Suspend a process (SIGSTOP), resume it (SIGCONT) or kill it (any other signal, which it cannot handle).

        Raises ``ProcessLookupError`` if the process has exited.
        """
        import psutil

        try:
            process = psutil.Process(pid)
            if number == SIGCONT:
                process.resume()
                _suspended.discard(process)
            elif number == SIGSTOP:
                if process not in _suspended:
                    process.suspend()
                    _suspended.add(process)
            else:
                _suspended.discard(process)
                handle = _winapi.OpenProcess(_PROCESS_TERMINATE, False, pid)
                try:
                    _winapi.TerminateProcess(handle, (1 << 32) - number)
                finally:
                    _winapi.CloseHandle(handle)
        except (psutil.Error, OSError) as error:  # Windows denies access to a process that is exiting.
            raise ProcessLookupError(f"process {pid}: {error}") from None

    def on_stop_request(stop: Callable[[], object]) -> None:
        """Call ``stop`` on the running event loop after Ctrl-C, Ctrl-Break or :func:`request_stop`."""
        import asyncio

        loop = asyncio.get_running_loop()

        def schedule(*_: object) -> None:
            with contextlib.suppress(RuntimeError):  # The loop is closed.
                loop.call_soon_threadsafe(stop)

        _stop_handlers.append(schedule)
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGBREAK):
            signal.signal(number, schedule)

    def request_stop() -> None:
        """Act as if this process had received SIGTERM. Any thread may call this."""
        if not _stop_handlers:
            send_signal(os.getpid(), SIGTERM)
        for handler in _stop_handlers:
            handler()

else:

    def send_signal(pid: int, number: int) -> None:
        """Send a signal to a process. Raises ``ProcessLookupError`` if it has exited."""
        os.kill(pid, number)

    def on_stop_request(stop: Callable[[], object]) -> None:
        """Call ``stop`` on the running event loop after SIGTERM or SIGINT."""
        import asyncio

        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, stop)

    def request_stop() -> None:
        """Send SIGTERM to this process. Any thread may call this."""
        os.kill(os.getpid(), SIGTERM)


def end_groups(groups: Iterable[int]) -> None:
    """End what remains of these process groups: with SIGTERM, and after :data:`GROUP_GRACE_S` with SIGKILL.

    In between, the resource tracker of ``multiprocessing``, which ignores SIGTERM, deletes the others' shared memory.
    On Windows, a job object does this instead (:func:`gostore.common.system.parent_death.kill_with_this_process`).
    """

    def reaches(group: int, number: int) -> bool:
        with contextlib.suppress(ProcessLookupError, PermissionError):  # macOS denies it for a zombie.
            if sys.platform != "win32":
                os.killpg(group, number)
                return True
        return False

    deadline_s = time.monotonic() + GROUP_GRACE_S
    for group in [group for group in groups if reaches(group, SIGTERM)]:
        while reaches(group, 0) and time.monotonic() < deadline_s:
            time.sleep(GROUP_GRACE_S / 50)
        reaches(group, SIGKILL)


def kill_tree(pid: int) -> None:
    """Kill a process and its descendants, as far as they still exist. It does not wait for them."""
    for member in (pid, *descendants(pid)):
        with contextlib.suppress(ProcessLookupError):
            send_signal(member, SIGKILL)


def exit_only_on_sigterm(stop: Callable[[], object]) -> None:
    """Call ``stop`` after SIGTERM, and survive SIGINT and SIGHUP. Child programs get the default actions again."""
    signal.signal(signal.SIGTERM, lambda *_: stop())
    for name in ("SIGINT", "SIGHUP"):
        if hasattr(signal, name):
            signal.signal(getattr(signal, name), lambda *_: None)  # A child would inherit SIG_IGN.
