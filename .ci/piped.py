"""Runs a command with pipes as its standard streams, copies its output, and ends with its exit status.

``command | cat`` could wait forever under Wine. If a Windows program kills a child that is still starting, the pipe
stays open in the child's console host, in its interpreter, or in the Wine server.
"""

import os
import select
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

POLL_S = 0.1
READ_BYTES = 1 << 20
"""More than a pipe holds, so one read empties it."""


def copy_output(process: subprocess.Popen[bytes], pipe: int) -> None:
    """Copy from ``pipe`` until everything that ``process`` wrote before its end has been copied."""
    has_ended = False
    while not has_ended:
        has_ended = process.poll() is not None
        if select.select([pipe], [], [], 0 if has_ended else POLL_S)[0]:
            sys.stdout.buffer.write(os.read(pipe, READ_BYTES))
            sys.stdout.buffer.flush()


def kill_leftovers(pipe: int) -> None:
    """Kill the command's descendants, which have inherited ``pipe`` as their standard error."""
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # it has ended, or belongs to another user
            if (process / "fd/2").samefile(f"/proc/self/fd/{pipe}"):
                os.kill(int(process.name), signal.SIGKILL)


def main() -> int:
    # The command gets a Ctrl-C too, and its last output is still wanted.
    signal.signal(signal.SIGINT, lambda *_: None)
    reader, writer = os.pipe()
    with subprocess.Popen(sys.argv[1:], stdin=subprocess.PIPE, stdout=writer, stderr=writer) as process:
        assert process.stdin is not None
        process.stdin.close()
        try:
            copy_output(process, reader)
        finally:
            kill_leftovers(reader)
    return process.returncode


if __name__ == "__main__":
    sys.exit(main())
