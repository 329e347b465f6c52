"""Jobs in other processes: the rows of a sweep, the seeds of a soak, the submissions of a course.

A process that dies takes one job with it, the one it was at; a new process goes on with the rest. (A pool of the
standard library breaks as a whole then, and needs a main module that can be imported, which a notebook is not.)
"""

from __future__ import annotations

import contextlib
import json
import os
import pickle
import queue
import select
import signal
import subprocess
import sys
import threading
import time
import traceback
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Final, Generic, Self, TypeVar

from gostore.core.errors import BadRequest, GoStoreError
from gostore.system import frames, lifeline, own_names, python

BATCH_S: Final = 0.1
"""About how much work a process is given at a time; short jobs are sent together."""

BATCH_MAX: Final = 200

STOP_TIMEOUT_S: Final = 2.0

LAST_WORDS_MAX: Final = 1_000
"""Characters of the output of a process that did not start."""

_BOOT: Final = (
    "import json; sys.path.extend(place for place in json.loads(sys.argv[1]) if place not in sys.path); "
    "from gostore.system.pool import serve; serve()"
)

Job = TypeVar("Job")
Result = TypeVar("Result")

Prepare = Callable[[], Callable[[Job], Result]]
"""Called once in each process. It returns the function that does a job there."""


@dataclass(frozen=True, slots=True)
class Lost:
    """What a job has instead of a result if its process ended or took too long. Another try may succeed."""

    why: str
    after_s: float


class Worker(Generic[Job, Result]):
    """One process, used by one thread. ``prepare`` is pickled."""

    def __init__(self, prepare: Prepare[Job, Result]) -> None:
        self._prepare = prepare
        self._process: subprocess.Popen[bytes] | None = None
        self._stopped = False

    def run(self, jobs: Sequence[Job], timeout_s: float | None = None) -> list[tuple[Job, Result | Lost]]:
        """Do the jobs in order, each within ``timeout_s``. Those behind a lost one are left to the caller.

        Raises what ``prepare`` or a job raises, and :class:`BadRequest` if no process starts.
        """
        process = self._process or self._start()
        answers: Any = process.stdout
        found: list[tuple[Job, Result | Lost]] = []
        begin = time.monotonic()
        try:
            _send(process.stdin, jobs)
            for job in jobs:
                begin = time.monotonic()
                if timeout_s is not None and not select.select([answers], [], [], timeout_s)[0]:
                    self._kill()
                    found.append((job, Lost(f"Timeout: still running after {timeout_s:g} s", timeout_s)))
                    break
                found.append((job, _answer(answers)))
        except (EOFError, BrokenPipeError):
            found.append((jobs[len(found)], Lost(f"its process {self._end()}", time.monotonic() - begin)))
        return found

    def _start(self) -> subprocess.Popen[bytes]:
        process = subprocess.Popen(
            python.command(_BOOT, json.dumps(python.places())),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,  # until the process has started
            bufsize=0,  # `select` does not see an answer that a buffer has already taken from the pipe
            env={**os.environ, "PYTHONHASHSEED": "0"},  # code that iterates over a set gives the same result everywhere
            start_new_session=True,  # an interrupt goes to the whole process group of a terminal or a notebook
        )
        self._process = process
        if self._stopped:  # it was, while this process was being made
            self._end()
        try:
            _send(process.stdin, (sys.path, own_names.taken(), pickle.dumps(self._prepare)))
            _answer(process.stdout)
        except (EOFError, OSError, ValueError):
            assert process.stderr is not None
            last = process.stderr.read().decode(errors="replace").strip()[-LAST_WORDS_MAX:]
            raise BadRequest(f"a worker process did not start: {self._end()}\n{last}".rstrip()) from None
        return process

    def _end(self) -> str:
        """How the process ended, for people."""
        process, self._process = self._process, None
        if process is None:
            return "was stopped"
        _close(process)
        try:
            status = process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            process.kill()
            status = process.wait()
        if status >= 0:
            return f"ended with status {status}"
        name = signal.Signals(-status).name
        return f"was ended by {name}" + (" (out of memory?)" if name == "SIGKILL" else "")

    def stop(self) -> None:
        """End the process at once and permanently. May be called from another thread, and repeatedly."""
        self._stopped = True
        self._kill()

    def _kill(self) -> None:
        process, self._process = self._process, None
        if process is not None:
            process.kill()
            process.wait()
            _close(process)


def _send(pipe: Any, value: Any) -> None:
    frames.send(pipe.write, pickle.dumps(value))


def _receive(pipe: Any) -> Any:
    return pickle.loads(frames.receive(pipe.read))  # noqa: S301 - from our own parent or child


def _answer(pipe: Any) -> Any:
    """The next result. Raises the error that came instead."""
    result, error = _receive(pipe)
    if error is not None:
        raise error
    return result


def _close(process: subprocess.Popen[bytes]) -> None:
    for pipe in (process.stdin, process.stdout, process.stderr):
        if pipe is not None:
            pipe.close()


class Pool(Generic[Job, Result]):
    """An iterator over (job, result or :class:`Lost`), in the order in which they are known. Raises as :class:`Worker`.

    Use it as a context manager: its end ends the processes, also in the middle of a job.
    """

    def __init__(
        self, prepare: Prepare[Job, Result], jobs: Sequence[Job], processes: int, timeout_s: float | None = None
    ) -> None:
        self._todo = deque(jobs)
        self._timeout_s = timeout_s
        self._found: queue.SimpleQueue[list[tuple[Job, Result | Lost]] | BaseException | None] = queue.SimpleQueue()
        self._known: deque[tuple[Job, Result | Lost]] = deque()
        self._workers = [Worker(prepare) for _ in range(min(processes, len(jobs)))]
        self._threads = [threading.Thread(target=self._use, args=(worker,), daemon=True) for worker in self._workers]
        self._running = len(self._threads)
        self._stopping = False

    def __enter__(self) -> Self:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping = True
        for worker in self._workers:
            worker.stop()
        for thread in self._threads:
            thread.join()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> tuple[Job, Result | Lost]:
        while not self._known:
            if not self._running:
                raise StopIteration
            self._take()
        return self._known.popleft()

    def finished(self) -> list[tuple[Job, Result | Lost]]:
        """What the iterator would give without waiting."""
        while not self._found.empty():
            self._take()
        return [self._known.popleft() for _ in range(len(self._known))]

    def _take(self) -> None:
        """Wait for the next report of a thread."""
        found = self._found.get()
        if found is None:
            self._running -= 1
        elif isinstance(found, BaseException):
            raise found
        else:
            self._known.extend(found)

    def begin_no_more(self) -> None:
        """The iterator ends with the jobs that have begun."""
        self._todo.clear()

    def _use(self, worker: Worker[Job, Result]) -> None:
        """Give a process one batch after the other, in a thread of its own."""
        size = 1
        try:
            while not self._stopping and (batch := self._next(size)):
                begin = time.monotonic()
                found = worker.run(batch, self._timeout_s)
                self._todo.extendleft(reversed(batch[len(found) :]))
                self._found.put(found)
                each_s = (time.monotonic() - begin) / len(found)
                # The last jobs are shared out evenly, and a batch grows step by step: the next jobs may be long ones.
                fair = len(self._todo) // (2 * len(self._workers)) + 1
                size = max(1, min(int(BATCH_S / max(each_s, 1e-6)), 4 * size, BATCH_MAX, fair))
        except BaseException as error:
            # Whoever reads the results raises it. After the end of the pool, it only says that the process was ended.
            if not self._stopping:
                self._found.put(error)
        finally:
            self._found.put(None)

    def _next(self, size: int) -> list[Job]:
        batch: list[Job] = []
        with contextlib.suppress(IndexError):  # another thread may take the last one
            while len(batch) < size:
                batch.append(self._todo.popleft())
        return batch


def serve() -> None:
    """In the other process: do jobs until the input ends, which it also does when the parent dies."""
    questions, answers = os.fdopen(os.dup(0), "rb", 0), os.fdopen(os.dup(1), "wb", 0)
    lifeline.end_with(questions.fileno())
    nothing = os.open(os.devnull, os.O_RDWR)
    for number in (0, 1, 2):
        os.dup2(nothing, number)
    try:
        sys.path[:], taken, prepare = _receive(questions)
        own_names.take(taken)
        do = pickle.loads(prepare)()  # noqa: S301 - from our own parent
        _send(answers, (None, None))
        while True:
            for job in _receive(questions):
                _send(answers, (do(job), None))
    except Exception as error:  # raised again in the parent
        with contextlib.suppress(BrokenPipeError):  # the end of the input is such an error, and nothing reads it
            _send(answers, (None, _portable(error)))


def _portable(error: Exception) -> Exception:
    """The error with its stack; one that cannot be copied, as its constructor wants other arguments, as a text."""
    if not isinstance(error, GoStoreError):
        error.add_note(traceback.format_exc())
    try:
        pickle.loads(pickle.dumps(error))  # noqa: S301 - our own
    except Exception:  # whatever a class of the user raises there: the error itself is what matters
        text = RuntimeError(f"{type(error).__name__}: {error}")
        text.add_note(traceback.format_exc())
        return text
    return error
