"""The one real thread that runs all simulated hosts.

A greenlet can be resumed only on the real thread that started it, but any thread may advance a simulation, such as that
of a live view. They all hand their work to the *carrier*, and wait. As there is only one, two simulations never change
``sys.modules`` at the same time, and signal handlers never run as a part of a host.
"""

from __future__ import annotations

import ctypes
import importlib.util
import os
import queue
import threading
from collections.abc import Callable
from concurrent.futures import Future, wait
from typing import Final

from gostore.sim.machines import determinism_guard

HAS_GREENLET: Final = importlib.util.find_spec("greenlet") is not None
"""Without greenlet, as in a browser, jobs run on the calling thread (:mod:`gostore.sim.hosts.inline`)."""

PATIENCE_S: Final = 1.0
"""The real time that an interrupted job gets to stop by itself, and again after it has received the interrupt."""

_POLL_S: Final = 0.1
"""How often a waiting thread looks for Ctrl-C, which does not end a wait on every system."""

Job = Callable[[], None]


class Carrier:
    """Runs jobs on a thread that lives as long as it has a user."""

    def __init__(self) -> None:
        self._reset()
        if hasattr(os, "register_at_fork"):
            os.register_at_fork(after_in_child=self._reset)

    def _reset(self) -> None:
        self._lock = threading.RLock()
        self._jobs: queue.SimpleQueue[tuple[int, Job, Future[None]]] = queue.SimpleQueue()
        self._thread: threading.Thread | None = None
        self._users: set[object] = set()
        self.caller_id = 0
        """The id of the thread that waits for the running job."""

    def _serve(self) -> None:
        while True:
            self._perform(*self._jobs.get())
            with self._lock:
                if not self._users and self._jobs.empty():
                    self._thread = None
                    return

    def _submit(self, job: Job) -> Future[None]:
        done: Future[None] = Future()
        with self._lock:
            self._jobs.put((threading.get_ident(), job, done))
            if self._thread is None:
                self._thread = threading.Thread(target=self._serve, name="gostore-hosts", daemon=True)
                self._thread.start()
        return done

    def run(self, user: object, job: Job, halt: Job) -> None:
        """Run ``job``, and raise its exception. If the caller is interrupted, ``halt`` asks the job to stop."""
        self._users.add(user)
        with determinism_guard.suspended():
            is_nested = threading.current_thread() is self._thread
        if is_nested or not HAS_GREENLET:
            job()
            return
        done = self._submit(job)
        try:
            while not wait([done], _POLL_S).done:
                pass
        except BaseException:
            if not done.cancel():
                halt()
                self._interrupt_if_stuck(done)
            raise
        done.result()

    def _interrupt_if_stuck(self, done: Future[None]) -> None:
        if not wait([done], PATIENCE_S).done and self._thread is not None:
            thread = ctypes.c_ulong(self._thread.ident or 0)
            ctypes.pythonapi.PyThreadState_SetAsyncExc(thread, ctypes.py_object(KeyboardInterrupt))
            wait([done], PATIENCE_S)

    def leave(self, user: object, last_job: Job, timeout_s: float | None) -> None:
        """Run a user's last job, and wait for it for up to ``timeout_s``. The carrier itself does not wait."""

        def job() -> None:
            self._users.discard(user)
            last_job()

        if user not in self._users:
            return
        if not HAS_GREENLET:
            job()
            return
        with determinism_guard.suspended():
            done = self._submit(job)
            if threading.current_thread() is not self._thread and wait([done], timeout_s).done:
                done.result()

    def _perform(self, caller_id: int, job: Job, done: Future[None]) -> None:
        self.caller_id = caller_id
        if done.set_running_or_notify_cancel():
            try:
                job()
            except BaseException as error:
                done.set_exception(error)
            else:
                done.set_result(None)


CARRIER: Final = Carrier()
