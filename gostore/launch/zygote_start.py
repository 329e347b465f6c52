"""Starts the zygote process, the fork server that starts a cluster's nodes.

This module keeps its imports small: it runs before anything else is loaded, so that the zygote and the launching
process boot in parallel.
"""

from __future__ import annotations

import errno
import json
import os
import subprocess
from pathlib import Path

from gostore.system import interpreter

NODE_ENTRY = "gostore.node:main_in_child"


def start_zygote(log: Path, *, entry: str = NODE_ENTRY, remove: Path | None = None) -> subprocess.Popen[bytes]:
    """Start the zygote (the cluster's fork server) in a new session and return without waiting for it.

    ``log``: the file for its output. ``remove``: a directory that it deletes when it exits. Raises ``OSError``.
    """
    options = {
        "owner": os.getpid(),
        "entry": entry,
        "remove": None if remove is None else str(remove),
        "path": interpreter.module_search_path(),
    }
    command = interpreter.command("from gostore.launch.zygote import main; main()", json.dumps(options))
    with open(log, "ab") as output:
        return subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=output,
            bufsize=0,
            start_new_session=True,
            env={**os.environ, "PYTHONHASHSEED": _hash_seed()},
        )


def _hash_seed() -> str:
    """Return ``PYTHONHASHSEED`` for the nodes. It is chosen here because Python hides its own, and replay needs it."""
    seed = os.environ.get("PYTHONHASHSEED", "random")
    return seed if seed.isdigit() else str(int.from_bytes(os.urandom(4), "big"))


def explain_fork_error(error: OSError) -> str:
    """Return an error message for a failed fork, with advice if the process limit was reached."""
    message = f"no process could be started: {error.strerror}"
    if error.errno != errno.EAGAIN:
        return message
    import resource

    limit = resource.getrlimit(resource.RLIMIT_NPROC)[0]
    return (
        f"{message}: the limit of processes is reached (ulimit -u: "
        f"{'unlimited' if limit == resource.RLIM_INFINITY else limit}; a container has its own, pids.max); "
        "end some processes, or raise the limit"
    )
