"""The main program of a node that :mod:`gostore.launch.spawner` has started as a new interpreter.

The first line of its standard input is a JSON object with the supervisor's options, the node's configuration and its
sockets. Each further line asks the node to stop, like SIGTERM. The end of the input means that the supervisor has died,
and the node exits at once. Its standard output carries the startup report, and its standard error is its log.
"""

from __future__ import annotations

import gc
import json
import os
import pkgutil
import threading
from contextlib import suppress
from typing import BinaryIO, NoReturn

from gostore.common.system import parent_death
from gostore.common.system.process import signals
from gostore.common.system.process.children import adopt_sockets, private_streams, use_utf8_output
from gostore.launch.supervisor import apply_options, run_node_and_exit
from gostore.store import deferred_rest
from gostore.store.config import process_config


def main() -> NoReturn:
    """Read the order from the supervisor, run the node, and exit with its status."""
    gc.disable()  # Imported objects stay alive, so collecting now would be wasted work.
    received, ready_fd = private_streams()
    use_utf8_output()
    orders = open(received, "rb")  # noqa: SIM115 - open for the life of the process

    def run() -> int:
        line = orders.readline()
        if not line.endswith(b"\n"):
            return parent_death.STATUS_ORPHANED
        order = json.loads(line)
        parent_death.request_death_signal(order["parent"])
        parent_death.kill_with_this_process(os.getpid())  # the processes that a service or an app starts
        threading.Thread(target=_obey, args=(orders,), name="lifeline", daemon=True).start()
        sockets = adopt_sockets(order["sockets"])
        apply_options(order)
        deferred_rest.is_enabled = True
        entry = pkgutil.resolve_name(order["entry"])
        gc.freeze()
        gc.enable()
        return int(entry(process_config(order["config"]), sockets, ready_fd))

    run_node_and_exit(run)


def _obey(orders: BinaryIO) -> None:
    with suppress(OSError):
        for _ in orders:
            signals.request_stop()
    os._exit(parent_death.STATUS_ORPHANED)
