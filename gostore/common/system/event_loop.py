"""Creates the event loop of real processes, whose timers never fire early: uvloop, or a selector loop on Windows.

Windows' default, the Proactor loop, is not used. There, a datagram sent to a closed port makes a later receive fail
with ``ConnectionResetError``, after which that loop may stop reading the socket for good (CPython issues 91227 and
127057). Killing a node causes exactly this. The selector loop reports the error to the protocol and continues.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import select
import selectors
import signal
import socket
import sys
from collections.abc import Coroutine
from typing import Any, Final

from gostore.common.system.platforms import WINDOWS
from gostore.common.system.socket_options import fail_at_first_refusal

HALF_TICK_S: Final = 0.000_500_1
"""The delay added to every timer so that uvloop, which rounds to milliseconds, never fires it early, in seconds.

A timer that fires early finds nothing due and is rescheduled at once, which spins the loop 20 to 40 times until the
millisecond is over. The value is slightly more than half a millisecond, because adding whole milliseconds to the loop's
time often gives slightly less in floating point.
"""

SELECT_SOCKETS_MAX: Final = 512
"""The number of sockets that one call of ``select`` accepts in CPython for Windows."""

ROTATION_S: Final = 0.002
"""How long a loop with more sockets than that waits for one group before it looks at the others again, in seconds."""

REFUSAL_DELAY_S: Final = 2.5 if WINDOWS else 0.0
"""How long the system may take to report that another host has refused a connection. Windows retries for 2 s."""


class UnlimitedSelector(selectors.SelectSelector):
    """A ``select`` selector for any number of sockets. Beyond :data:`SELECT_SOCKETS_MAX`, it polls them in groups."""

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if len(self.get_map()) <= SELECT_SOCKETS_MAX:
            return super().select(timeout)
        keys = list(self.get_map().values())
        ready: list[tuple[selectors.SelectorKey, int]] = []
        for start in reversed(range(0, len(keys), SELECT_SOCKETS_MAX)):
            group = keys[start : start + SELECT_SOCKETS_MAX]
            readers = [key.fd for key in group if key.events & selectors.EVENT_READ]
            writers = [key.fd for key in group if key.events & selectors.EVENT_WRITE]
            # Only the last call waits. Its group has the oldest sockets: the loop's own, and a node's UDP socket.
            if start or ready:
                wait_s = 0.0
            elif timeout is None:
                wait_s = ROTATION_S
            else:
                wait_s = max(0.0, min(timeout, ROTATION_S))
            readable, writable, failed = map(set, select.select(readers, writers, writers, wait_s))
            writable |= failed  # Windows reports a failed connect as an exceptional condition.
            for key in group:
                mask = selectors.EVENT_READ * (key.fd in readable) | selectors.EVENT_WRITE * (key.fd in writable)
                if mask:
                    ready.append((key, mask))
        return ready


class PortableLoop(asyncio.SelectorEventLoop):
    """The event loop for systems without uvloop."""

    def __init__(self) -> None:
        super().__init__(UnlimitedSelector() if WINDOWS else None)
        self.refusal_delay_s = REFUSAL_DELAY_S

    async def sock_connect(self, sock: socket.socket, address: Any) -> None:
        if sock.type == socket.SOCK_STREAM and str(address[0]).startswith(("127.", "::1")):
            fail_at_first_refusal(sock)
        await super().sock_connect(sock, address)


def refusal_delay_s(loop: asyncio.AbstractEventLoop) -> float:
    """Return the extra time that a connection attempt on this loop needs to tell a refusal from silence, in seconds."""
    return getattr(loop, "refusal_delay_s", 0.0)


def contains_exit(loop: object, error: BaseException) -> bool:
    """Return whether a loop goes on after ``error`` has left a callback, because its ``on_exit`` has reported that."""
    return isinstance(error, SystemExit) and hasattr(loop, "on_exit") and bool(loop.on_exit(error))


def new_loop() -> asyncio.AbstractEventLoop:
    """Create an event loop: uvloop with timers that never fire early, or a :class:`PortableLoop` without uvloop."""
    try:
        import uvloop
    except ImportError:  # uvloop does not support Windows.
        return PortableLoop()

    class Loop(uvloop.Loop):
        """A uvloop event loop whose timers never fire early."""

        def call_at(  # type: ignore[override] # as uvloop's own is typed
            self, when: float, callback: Any, *args: Any, context: Any = None
        ) -> asyncio.TimerHandle:
            handle: asyncio.TimerHandle = super().call_at(when + HALF_TICK_S, callback, *args, context=context)
            return handle

    loop: asyncio.AbstractEventLoop = Loop()
    return loop


def run[T](main: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine like ``asyncio.run``, but on a loop from :func:`new_loop`."""
    with asyncio.Runner(loop_factory=new_loop) as runner:
        if sys.platform == "win32":
            wake_on_signals(runner.get_loop())
            _request_precise_timers()
        task = runner.get_loop().create_task(main)
        while True:
            try:
                return runner.run(task)
            except SystemExit as error:
                if task.done() or not contains_exit(runner.get_loop(), error):
                    raise


if sys.platform == "win32":
    import ctypes

    from gostore.common.system import win32

    def _request_precise_timers() -> None:
        """Make this process's waits end within 1 ms of their timeout, instead of at the next 16 ms tick."""
        win32.function("winmm", "timeBeginPeriod", ctypes.c_uint, ctypes.c_uint)(1)

    @functools.cache
    def _signal_sockets() -> tuple[socket.socket, socket.socket]:
        pair = socket.socketpair()
        for end in pair:
            end.setblocking(False)
        return pair

    def wake_on_signals(loop: asyncio.AbstractEventLoop) -> None:
        """Make Ctrl-C wake up a loop in the main thread. The Proactor loop, which has no readers, does so itself."""
        if isinstance(loop, asyncio.SelectorEventLoop):
            receiver, sender = _signal_sockets()
            with contextlib.suppress(ValueError):  # Raised outside the main thread.
                signal.set_wakeup_fd(sender.fileno(), warn_on_full_buffer=False)
                loop.add_reader(receiver, receiver.recv, 4096)

else:

    def wake_on_signals(loop: asyncio.AbstractEventLoop) -> None:
        """Make every signal wake up a loop in the main thread, so that Python runs its handler at once."""
        if signal.getsignal(signal.SIGURG) in (signal.SIG_DFL, signal.SIG_IGN):
            # Installing a handler for any signal makes asyncio wake up for all signals.
            with contextlib.suppress(RuntimeError, ValueError):  # Raised outside the main thread.
                loop.add_signal_handler(signal.SIGURG, lambda: None)
