"""The client's fallbacks for nodes of earlier releases, which it meets during a rolling upgrade.

Up to ``0.3.0.post3561``, some mutations have no request id, so repeating them is unsafe. While such a node is a member,
the client tests each node with a *trial read* before it sends one of these mutations. If the node rejects the id, it
gets the mutation without one. That attempt waits until the deadline, and is repeated only after a definite error.

The rest of this module replaces remote functions that an earlier release lacks.
"""

from __future__ import annotations

import asyncio
import functools
import logging
import math
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import aclosing, contextmanager, suppress
from typing import TYPE_CHECKING, Any, Final

from gostore.client.retries import Numbering, Request
from gostore.client.transfer.bounded_tasks import map_as_completed
from gostore.comm import Reply
from gostore.comm.call_constants import BACKOFF_S
from gostore.comm.call_table import Declaration, Kind
from gostore.comm.flow_control import UNANSWERED
from gostore.core import errors, retry_hints

if TYPE_CHECKING:
    from gostore.client.connection import Connection
    from gostore.client.file_operations import FileOperations
    from gostore.client.tree.listing import ListedEntry
    from gostore.client.watching.hub import OwnAnswer

Attempt = Callable[["Connection", Request, float, float], Awaitable[Reply]]

UNKNOWN_ARGUMENT: Final = "arguments were given"
"""A phrase in the error with which a node of an earlier release rejects the request id of a function."""

ONE_BY_ONE: Final = 16
"""The number of concurrent requests when each directory must be listed with a separate request."""

OWN_LONG_POLLS_MAX: Final = 256
"""The most long polls of single watches at nodes without shared polls. Further watches ask at intervals."""

OUTDATED_S: Final = 10.0
"""The time after which a node without shared polls is offered one again, as it may have been upgraded."""

UNREPORTED_VERSION: Final = "<=0.2.0"
"""The release of a node that lacks ``admin.version``."""


def note_release(connection: Connection, status: Mapping[str, Any]) -> None:
    """Learn from a node's status report whether all its mutations have request ids."""
    connection.records[status["name"]].is_outdated = "numbers_mutations" not in status


def with_fallback(attempt: Attempt) -> Attempt:
    """Extend :meth:`.Connection._attempt` to the nodes that know no request id for a mutation."""

    async def mutate(connection: Connection, request: Request, numbering: Numbering, *times: float) -> Reply:
        records = connection.records
        has_outdated = any(records[name].is_outdated for name in connection.members)
        if has_outdated and numbering.trial and not request.may_have_run:
            await _trial_read(connection, request, numbering.trial, *times)
        try:
            reply = await attempt(connection, request, *times)
        except errors.BadRequest as error:
            if UNKNOWN_ARGUMENT not in error.message:
                raise
        else:
            if numbering.trial and request.request_id is not None:
                records[request.node].is_outdated = False
            return reply
        records[request.node].is_outdated = True
        _drop_id(connection, request, numbering)
        return await attempt(connection, request, *times)

    @functools.wraps(attempt)
    def choose(connection: Connection, request: Request, deadline_s: float, allowance_s: float) -> Awaitable[Reply]:
        if request.numbering is None:
            return attempt(connection, request, deadline_s, allowance_s)
        return mutate(connection, request, request.numbering, deadline_s, allowance_s)

    return choose


async def _trial_read(connection: Connection, request: Request, trial: Sequence[Any], *times: float) -> None:
    """Raise a definite error unless the node of a mutation that cannot be repeated serves a read."""
    function, *args = trial
    try:
        read = Request(request.service, function, tuple(args), via=request.via, node=request.node)
        await connection._attempt(read, *times)
    except UNANSWERED as error:
        cause = error.message if error.definite else f"{request.node} did not serve a read in time"
        message = f"{cause}; {request.function} was not sent"
        raise errors.error_from_wire([error.code, message, True, error.details]) from None
    except errors.GoStoreError:
        pass  # The mutation itself reports what is wrong with its arguments.


def _drop_id(connection: Connection, request: Request, numbering: Numbering) -> None:
    """Prepare a request for a node that knows no id for it, or raise if it could then take effect twice."""
    if request.may_have_run and numbering.trial:
        message = f"{request.node} runs an earlier release, which cannot tell whether {request.function} has succeeded"
        if all(connection.records[name].is_outdated or connection.is_avoided(name) for name in connection.members):
            raise errors.Timeout(message).with_hint(retry_hints.IS_FINAL)
        raise errors.Unavailable(message)  # Another node may know the id.
    request.settle()
    kind = Kind.UNSAFE if numbering.trial else Kind.IDEMPOTENT
    request.declaration = Declaration(kind, is_long=numbering.tree_s > 0)


class NodesWithoutSharedPolls:
    """The nodes that lack ``db.shared_changes``, at which each watch of a client therefore polls on its own."""

    def __init__(self) -> None:
        self._until_s: dict[str | None, float] = {}
        self._long_polls = 0

    def add(self, node: str) -> None:
        self._until_s[node] = asyncio.get_running_loop().time() + OUTDATED_S

    def __contains__(self, node: str | None) -> bool:
        return asyncio.get_running_loop().time() < self._until_s.get(node, -math.inf)

    async def poll(self, long_poll: Callable[[], Awaitable[OwnAnswer]]) -> OwnAnswer | None:
        """Return the answer to a long poll. If too many are open, pause and return None; the watch then just asks."""
        if self._long_polls >= OWN_LONG_POLLS_MAX:
            await asyncio.sleep(BACKOFF_S[1])
            return None
        self._long_polls += 1
        try:
            return await long_poll()
        finally:
            self._long_polls -= 1


@contextmanager
def explain_missing_leases() -> Iterator[None]:
    """Raise ``NotSupported`` with the remedy if a node lacks the functions for leases."""
    try:
        yield
    except errors.UnknownFunction:
        raise errors.NotSupported(
            "a node runs a release without leases: finish the rolling upgrade (`gostore status` shows the versions)"
        ) from None


async def list_singly(
    fs: FileOperations, places: Sequence[Sequence[str]], to_entry: Callable[[dict[str, Any]], ListedEntry]
) -> list[tuple[str, list[ListedEntry] | None]]:
    """Replace ``fs.list_together``: return each directory with its entries, or with None if it is gone."""

    async def list_one(path: str) -> tuple[str, list[ListedEntry] | None]:
        try:
            return path, [to_entry(header) for header in await fs.list(path)]
        except (errors.NotFound, errors.NotADirectory):
            return path, None

    paths = [path for path, *_ in places]
    async with aclosing(map_as_completed(paths, list_one, ONE_BY_ONE)) as listed:
        return [folder async for folder in listed]


async def ask_listing_doubt(fs: FileOperations) -> str:
    """Return the result of ``fs.doubt``. If the node lacks that function, warn that nothing was checked."""
    try:
        return str(await fs._ask("doubt"))
    except errors.UnknownFunction:
        logging.getLogger("gostore.sync").warning(
            "a node of an earlier release cannot tell whether its listing is complete; "
            "under the policy quorum, sync with deletion only while all nodes run"
        )
        return ""


async def find_lost_elsewhere(connection: Connection, *args: Any) -> list[Any]:
    """Return the result of ``fs.lost`` from any node that has this function. Raises ``Unavailable`` if none has."""
    for node in list(connection.members):
        with suppress(errors.UnknownFunction):
            return list((await connection.call("fs", "lost", *args, first=node)).value)
    raise errors.Unavailable("the nodes' release cannot list lost files; upgrade a node, or use fs.check()")


async def drain(connection: Connection, name: str, timeout_s: float, answer_s: float) -> str:
    """Replace ``cls.drain``: ask the leaving node itself, which cannot expel itself, and return its state."""
    status = (await connection.call("admin", "status", timeout_s=timeout_s)).value
    connection.learn(status)
    state: str = status["members"].get(name, {"state": "left"})["state"]
    if state == "offline" and status.get("fixed_replicas"):
        raise errors.BadRequest(
            f"{name} may hold a replica of your log, which cannot move: start it, or upgrade the nodes. "
            f"Nothing was erased, and {name} is not leaving"
        )
    if state not in ("offline", "left"):
        await connection.call_node(name, "cls", "remove", name, timeout_s=answer_s)
    return state


def warn_of_missing_proof(nodes: Sequence[str], removed: str) -> None:
    """Say that a removal relies on the reports of nodes that lack ``db.spares`` and ``fs.spares``."""
    logging.getLogger("gostore.removal").warning(
        f"the earlier release on {', '.join(nodes)} cannot prove that the disk of {removed} is no longer needed, "
        "so the removal relies on status reports; run `gostore status` afterwards"
    )
