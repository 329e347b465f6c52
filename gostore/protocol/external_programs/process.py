"""Drives the process of an external program in lockstep with a simulation, one input line at a time.

After writing a line, the simulation waits until the program has read it and is idle, that is, all its threads are
blocked. Everything printed until then is the program's response. The simulated network therefore decides the order of
all input, and a program that uses no clocks, timers or threads behaves the same in every run.
"""

from __future__ import annotations

import os
from typing import Final, NamedTuple

from gostore.common.system.original_functions import sleep
from gostore.common.system.process.pipes import PipeReader, PipeWriter
from gostore.common.system.process.usage import descendants, processor_s
from gostore.protocol.external_programs.idle_detection import (
    AVAILABLE,
    BUSY,
    CLOCK,
    NEVER,
    IdleDetectionUnavailable,
    IdleDetector,
    ThreadStatus,
)

WORK_S_MAX: Final = 10.0
"""CPU time, in seconds, that a program may use before it reads a pending input line."""
WORKS_S: Final = 0.25
"""A program that has read its input and then uses this many CPU seconds without printing is taken to be busy-polling:
it will never be idle.
"""
RESTLESS_S: Final = 0.002
"""Seconds that a busy-polling program may run after each input line. Later output is collected at the next poll."""
DEAF_S_MAX: Final = 10.0
"""Seconds that a program may block on something else while an input line is waiting to be read."""
PRINTED_BYTES_MAX: Final = 64 << 20
"""Maximum number of bytes that a program may print in response to one input line."""
LOG_BYTES_MAX: Final = 256 << 20
"""Maximum size, in bytes, of one program's stderr log."""
LAST_BYTES: Final = 4_000
LAST_LINES: Final = 32
"""Number of final lines of stdout, and of stderr, that a failure report shows."""

SILENCE_MS: Final = 20
"""Where thread states cannot be inspected, a program counts as idle after this many milliseconds without output."""
LAG_S_MAX: Final = 0.05
"""If the real clock gets more than this many seconds ahead of simulated time, the two are realigned, so that the
simulation does not rush to catch up with a program's timers.
"""
TICKS: Final = 2
"""Number of rounds in which the Go runtime's monitor thread must find no work before the program counts as idle."""
PAUSES_S: Final = (0.000_05, 0.005)
"""Initial and maximum pause, in seconds, between two checks of whether a program is idle."""

PROCESSES_EVERY: Final = 64
"""A program is scanned for new child processes once per this many input lines."""


class ProgramOutput(NamedTuple):
    """The lines that a node's external program printed before it became idle, and its state at that point.

    ``wakes_s`` is the number of seconds until one of its own timers fires. ``wrong`` is the reason why it must be
    killed, or empty. ``ended`` is true if it has closed its stdout.
    """

    lines: list[bytes]
    wakes_s: float = NEVER
    wrong: str = ""
    ended: bool = False


class ProgramProcess:
    """A running external program: writes its input lines, waits until it is idle, and collects its output.

    ``stdin`` and ``stdout`` are this process's ends of the pipes. ``log`` is the file with the program's stderr.
    ``now_s`` is the current simulated time.
    """

    def __init__(self, pid: int, stdin: PipeWriter, stdout: PipeReader, log: str, now_s: float) -> None:
        self._pid = pid
        self._stdin = stdin
        self._stdout = stdout
        self._log = log
        self._partial_line = b""
        """The last, incomplete line of output, whose newline has not arrived yet."""
        self._lines: list[bytes] = []
        self._last: list[bytes] = []
        self._ended = self._busy_polling = False
        self.watched = AVAILABLE
        """Whether the operating system lets this process detect that the program is idle."""
        self._zero_s = CLOCK() - now_s
        """The reading of the real monotonic clock that corresponds to simulated time 0."""
        self._processes = [IdleDetector(pid)]
        self._lines_written = 0
        self._turns: tuple[bytes, ...] | None = None
        """The scheduler statistics of the program's threads when it was last seen idle."""
        self._ticks = 0

    def give(self, line: bytes) -> ProgramOutput:
        """Write one line to the external program, wait until all its threads are blocked, and return its output."""
        self._lines_written += 1
        if self._lines_written % PROCESSES_EVERY == 1 and self.watched:
            known = [process.pid for process in self._processes]
            self._processes += [IdleDetector(pid) for pid in descendants(self._pid) if pid not in known]
        view = memoryview(line)
        progress = CLOCK()
        while view and not self._ended:
            try:
                written = self._stdin.write(view, PAUSES_S[1])
            except OSError:
                break  # the program has closed its stdin, and has probably exited
            if written:
                view = view[written:]
                progress = CLOCK()
            elif not self._read() and CLOCK() - progress > DEAF_S_MAX:
                return self._take_output(wrong=f"has not read its input for {DEAF_S_MAX:.0f} s")
            elif self._printed_bytes() > PRINTED_BYTES_MAX:
                return self._take_output(wrong=self._exceeded_limit(0.0, 0.0))
        return self.settle()

    def wait(self, now_s: float) -> ProgramOutput:
        """Sleep until the real clock reaches the simulated time ``now_s``, then return the program's output."""
        ahead_s = self._zero_s + now_s - CLOCK()
        if ahead_s > 0:
            sleep(ahead_s)
        elif ahead_s < -LAG_S_MAX:
            self._zero_s = CLOCK() - now_s
        if self.watched or self._read() or self._ended:
            return self.settle()
        return self._take_output(CLOCK() + SILENCE_MS / 1000)  # it has been silent since the last look

    def settle(self) -> ProgramOutput:
        """Wait until the external program is idle, has exited or exceeds a time or output limit; return its output."""
        began = progress = CLOCK()
        worked = -1.0
        polls = 0
        while True:
            read = self._read()
            if self._ended:
                return self._take_output(ended=True)
            idle, wakes_s, turns, ticks = self._inspect()
            unread = self._stdin.unread_bytes() if AVAILABLE else 0
            same = len(turns) < 2 or turns == self._turns
            if not same:
                self._ticks = ticks
            if idle and (not unread or wakes_s < NEVER) and same and (not ticks or ticks - self._ticks >= TICKS):
                if not self._read():
                    return self._take_output(wakes_s)
                continue
            self._turns = turns if idle else None
            polls += 1
            took = CLOCK() - began
            if took > RESTLESS_S:
                worked = self._cpu_s() if worked < 0 else worked
                if read or not idle or not unread:
                    progress = CLOCK()
                if problem := self._exceeded_limit(
                    CLOCK() - progress, self._cpu_s() - worked if took > 1.0 and unread else 0.0
                ):
                    return self._take_output(wrong=problem)
                if not idle and not unread and not read and self._is_busy_polling(took, worked):
                    return self._take_output(CLOCK() + RESTLESS_S)
            sleep(min(PAUSES_S[0] * 2 ** (polls // 2), PAUSES_S[1]))

    def last(self) -> list[str]:
        """Return the last lines of stdout and then of stderr, for a failure report."""
        self._read()
        printed = [*self._last, *self._lines, *([self._partial_line] if self._partial_line else [])][-LAST_LINES:]
        with open(self._log, "rb") as log:
            log.seek(max(0, os.path.getsize(self._log) - LAST_BYTES))
            errors = log.read().splitlines()[-LAST_LINES:]
        tagged = [("stdout", line) for line in printed] + [("stderr", line) for line in errors]
        return [f"{stream}: {line.decode(errors='replace').rstrip()[:500]}" for stream, line in tagged]

    def close(self) -> None:
        """Close the pipes to the external program's stdin and stdout."""
        self._stdin.close()
        self._stdout.close()
        for process in self._processes:
            process.close()

    # the process

    def _take_output(self, wakes_s: float = NEVER, wrong: str = "", ended: bool = False) -> ProgramOutput:
        lines = self._lines
        self._lines = []
        self._last = [*self._last, *lines][-LAST_LINES:]
        return ProgramOutput(lines, max(0.0, wakes_s - CLOCK()), wrong, ended)

    def _exceeded_limit(self, waited_s: float, worked_s: float) -> str:
        """Describe the time or output limit that the external program has exceeded, or return "" if there is none."""
        if waited_s > DEAF_S_MAX:
            return f"has not read its input for {DEAF_S_MAX:.0f} s"
        if worked_s > WORK_S_MAX:
            return f"has worked for more than {WORK_S_MAX:.0f} s without reading its next line"
        if self._printed_bytes() > PRINTED_BYTES_MAX:
            return f"has printed more than {PRINTED_BYTES_MAX >> 20} MiB after one line"
        if worked_s and os.path.getsize(self._log) > LOG_BYTES_MAX:
            return f"has written more than {LOG_BYTES_MAX >> 20} MiB to stderr"
        return ""

    def _printed_bytes(self) -> int:
        return sum(map(len, self._lines)) + len(self._partial_line)

    def _is_busy_polling(self, took_s: float, worked: float) -> bool:
        """Return whether the program busy-polls for input, and so never becomes idle."""
        if not self._busy_polling and took_s > WORKS_S:
            self._busy_polling = self._cpu_s() - worked > WORKS_S
        return self._busy_polling

    def _read(self) -> bool:
        """Read all available output into the line buffer. Return whether there was any."""
        size = 0
        while not self._ended and size < PRINTED_BYTES_MAX:
            data = self._stdout.read(1 << 16, 0)
            if data is None:
                break
            if not data:
                self._ended = True
                break
            size += len(data)
            *lines, self._partial_line = (self._partial_line + data).split(b"\n")
            self._lines += lines
        return size > 0

    def _inspect(self) -> ThreadStatus:
        if self.watched:
            try:
                return self._threads()
            except IdleDetectionUnavailable:
                self.watched = False
        return ThreadStatus(not self._stdout.wait(SILENCE_MS / 1000), CLOCK() + SILENCE_MS / 1000, ())

    def _threads(self) -> ThreadStatus:
        wakes_s = NEVER
        ticks = 0
        turns: list[bytes] = []
        for process in list(self._processes):
            look = process.look()
            if look is None:
                if process.pid != self._pid:
                    process.close()
                    self._processes.remove(process)
                continue
            if not look.rests:
                return BUSY
            wakes_s = min(wakes_s, look.wakes_s)
            turns += look.turns
            ticks += look.ticks
        return ThreadStatus(True, wakes_s, tuple(turns), ticks)

    def _cpu_s(self) -> float:
        """Return the program's CPU time in seconds, or the real clock if CPU time is not available."""
        worked_s = processor_s(self._pid)
        return CLOCK() if worked_s is None else worked_s
