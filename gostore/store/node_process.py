"""The entry point and signal handling of a process that runs one node: a storage node or a user's protocol class."""

from __future__ import annotations

import asyncio
import gc
import json
import logging
import os
import socket
import sys
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, Final

from gostore.common.env_interfaces import Clock
from gostore.common.errors import GoStoreError
from gostore.common.policy_slots import SERVICE_PREFIX
from gostore.common.system import event_loop
from gostore.common.system.env import LOG_FORMAT, Env, real_env
from gostore.common.system.files.git_exclusion import exclude_directory
from gostore.common.system.process.signals import on_stop_request
from gostore.store.config import NodeConfig

EXIT_CONFIG: Final = 1

Figures = dict[str, Any]


class StoppableNode:
    """The base class of a node that runs until it is asked to stop or hits a fatal error."""

    def __init__(self) -> None:
        self._ended = asyncio.Event()

    def request_stop(self) -> None:
        """Ask the node to stop. This makes :meth:`wait_ended` return, and its caller then stops the node."""
        self._ended.set()

    async def wait_ended(self) -> None:
        await self._ended.wait()


COLLECT_AFTER_OBJECTS_MIN = 5_000
"""The growth after which the garbage collector runs. With Python's default, it runs several times within one batch."""


def run_forked(serve: Callable[[Callable[[Figures], None]], Coroutine[Any, Any, int]], ready_fd: int) -> int:
    """Run a node's coroutine ``serve(on_ready)`` in a child of the cluster's supervisor, and return the exit status.

    One JSON line on ``ready_fd`` reports either that the node answers calls (``{"ready": {...}}``) or why it could not
    start (``{"error": [...]}``, in the format of ``GoStoreError.to_wire``).
    """

    def report(line: Figures) -> None:
        os.write(ready_fd, json.dumps(line).encode() + b"\n")

    try:
        return event_loop.run(serve(lambda details: report({"ready": details})))
    except GoStoreError as error:
        report({"error": error.to_wire()})
        return EXIT_CONFIG


_SERVICE_MODULE: Final = """\
from gostore.common.policy_slots import PolicySource
from gostore.common.usercode.runtime.loader import load_in_child

load_in_child(PolicySource.from_wire({!a}))
"""


def _publish_services(config: NodeConfig) -> None:
    """Make the modules of the user's services importable, as the workers of a process pool need them to be."""
    sources = [wire for slot, wire in config.policies.items() if slot.startswith(SERVICE_PREFIX)]
    if sources:
        folder = Path(config.data_dir, "service_code").resolve()
        folder.mkdir(exist_ok=True)
        for wire in sources:
            (folder / f"policy_{wire['name']}.py").write_text(_SERVICE_MODULE.format(dict(wire)), encoding="ascii")
        sys.path.append(str(folder))


@asynccontextmanager
async def open_real_node[N: StoppableNode](
    make: Callable[[NodeConfig, Env], N], config: NodeConfig, sockets: dict[str, socket.socket],
    clock: Clock | None = None,
) -> AsyncIterator[N]:  # fmt: skip
    """Yield a new node with a real clock and disk. SIGTERM and SIGINT ask it to stop; exiting closes its disk."""
    logging.basicConfig(format=LOG_FORMAT, level=logging.INFO)
    gc.set_threshold(max(gc.get_threshold()[0], COLLECT_AFTER_OBJECTS_MIN))
    env = real_env(config.name, config.data_dir, sockets=sockets, clock=clock)
    try:
        exclude_directory(Path(config.data_dir))
    except OSError as error:  # A node must also start on a full disk.
        env.log.warning("git may not ignore %s: %s", config.data_dir, error.strerror)
    try:
        _publish_services(config)
    except OSError as error:
        env.log.warning("the process pools of services cannot import their functions: %s", error.strerror)
    node = make(config, env)
    on_stop_request(node.request_stop)
    try:
        yield node
    finally:
        env.disk.close()
