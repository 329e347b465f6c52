"""Opens a connection to a running cluster, given the addresses of its members or of some seed nodes."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from pathlib import Path

from gostore.common.address import Address
from gostore.common.errors import ConfigError, Timeout, Unreachable
from gostore.store.client.cluster_location import Target, host_for, read_connection
from gostore.store.client.connection import Connection, client_env
from gostore.store.client.status.unreachable import (
    any_listens,
    explain_unreachable,
    may_be_running,
    not_running_message,
)

CONNECT_TIMEOUT_S = 10.0


async def open_connection(target: Target) -> Connection:
    """Connect to a cluster and fetch its list of members. The caller must close the connection.

    Raises :class:`Unreachable` or :class:`Timeout` if no node replies, and :class:`Unauthorized` if the secret, the
    name of the cluster or the port is wrong.
    """
    connection = Connection(
        client_env(), cluster=target.cluster, secret=target.secret, members=target.members,
        seeds=target.seeds, host=host_for([*target.members.values(), *target.seeds]),
    )  # fmt: skip
    await connection.open()
    try:
        await _find_members(connection, target)
    except BaseException:
        await connection.close()
        raise
    if target.members:
        connection.read_directory = partial(_read_members, target)
    connection.follow_members()
    return connection


def _read_members(target: Target) -> Mapping[str, Address]:
    """Return the nodes that a cluster's directory lists now, or none if it no longer holds that cluster."""
    try:
        present = read_connection(target.at)
    except ConfigError:
        return {}
    return present.members if present.secret == target.secret else {}


async def _find_members(connection: Connection, target: Target) -> None:
    """Fetch the list of members. If no node replies, raise an error that names the likely cause."""
    root = Path(target.at) if target.members else None
    addresses = [*target.seeds, *target.members.values()]
    try:
        # Without a local lock, the nodes may still run on other machines, or the cluster may be starting.
        if (
            root is not None
            and not may_be_running(root)
            and not await any_listens(addresses)
            and not may_be_running(root)
        ):
            raise Unreachable(not_running_message(root))
        await connection.refresh(CONNECT_TIMEOUT_S)
    except Timeout as error:
        why = await explain_unreachable(addresses)
        raise Timeout(f"no node of the cluster answers: {why}", definite=True) from error
