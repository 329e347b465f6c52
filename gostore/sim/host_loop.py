"""The event loop of an ordinary asyncio program on a simulated host, with the other state of the program's process."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from random import Random
from typing import Any, Final, NoReturn

from gostore.sim.determinism_guard import forbid
from gostore.sim.host_files import HostFiles
from gostore.sim.loop import SimLoop

JOB_START_S: Final = 0.000_3
"""The mean time until an executor starts a job. A crash or another callback can come in between."""

BLOCKED_S_MAX: Final = 3600.0
"""The longest virtual time for which one callback or job may block. Beyond it, the code probably loops for ever."""

_NOT_SIMULATED: Final = {
    "subprocess_exec subprocess_shell connect_read_pipe connect_write_pipe": "run the other program as a host",
    "create_unix_server create_unix_connection": "use TCP on localhost",
    "start_tls": "turn TLS off",
    "add_reader add_writer connect_accepted_socket sock_accept sock_recv sock_recv_into sock_recvfrom "
    "sock_recvfrom_into sock_sendall sock_sendto sock_sendfile": "use asyncio's streams or transports",
}
"""Maps the names of the methods of an event loop that are refused to the remedy."""


class HostLoop(SimLoop):
    """A simulated event loop with an executor. :mod:`gostore.sim.host_patches` sends the program's calls here."""

    rng: Random
    """The process's global random generator."""
    entropy: Callable[[int], bytes]
    files: HostFiles | None
    """The host's file system. It is None on the client's machine, whose test code uses real files."""
    bindings: Any
    """The simulation's :class:`~gostore.sim.host_patches.EarlyBindings`."""
    on_enter: Callable[[HostLoop], None]
    _job_starts_at = _job_ends_at = 0.0

    def _enter(self) -> None:
        super()._enter()
        self.on_enter(self)

    def block(self, seconds: float) -> None:
        """Let the running callback or job take ``seconds`` longer, as a blocking call does."""
        if seconds < 0:
            raise ValueError("sleep length must be non-negative")
        self.debt_s += seconds
        if self.debt_s > BLOCKED_S_MAX:
            forbid(f"blocking code has run for {BLOCKED_S_MAX:g} virtual s; a thread's endless loop must become a task")

    def run_in_executor(  # type: ignore[override]
        self, executor: Any, func: Callable[..., Any], *args: Any
    ) -> asyncio.Future[Any]:
        """Run a job in one piece after a seeded delay. The time for which it blocks delays only its result."""
        future = self.create_future()
        delay_s = self.host.rng.expovariate(1 / JOB_START_S)
        self._job_starts_at = max(self._job_starts_at, self.time() + delay_s)  # jobs start in order
        self.call_at(self._job_starts_at, self._run_job, future, getattr(executor, "_max_workers", 0) == 1, func, args)
        return future

    def _run_job(self, future: asyncio.Future[Any], is_serial: bool, func: Callable[..., Any], args: Any) -> None:
        if future.cancelled():
            return
        outcome: tuple[Callable[[Any], None], Any]
        try:
            outcome = future.set_result, func(*args)
        except Exception as error:
            outcome = future.set_exception, error
        ends_at = (max(self._job_ends_at, self.time()) if is_serial else self.time()) + self.debt_s
        self.debt_s = 0.0
        if is_serial:
            self._job_ends_at = ends_at
        self.call_at(ends_at, _finish_job, future, *outcome)

    def set_default_executor(self, executor: Any) -> None:
        """Do nothing, because no job needs a thread."""

    def add_signal_handler(self, sig: int, callback: Any, *args: Any) -> None:  # type: ignore[override]
        """Accept a handler that never runs: a simulated process is only killed or paused, which it cannot handle."""

    def remove_signal_handler(self, sig: int) -> bool:
        return True


def _finish_job(future: asyncio.Future[Any], settle: Callable[[Any], None], outcome: Any) -> None:
    if not future.cancelled():
        settle(outcome)


def _refusal(name: str, remedy: str) -> Callable[..., NoReturn]:
    return lambda *args, **options: forbid(f"loop.{name} is not simulated; {remedy}")


for _names, _remedy in _NOT_SIMULATED.items():
    for _name in _names.split():
        setattr(HostLoop, _name, _refusal(_name, _remedy))
