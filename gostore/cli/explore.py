"""``gostore explore``: model checks a protocol class that is defined in a file."""

from __future__ import annotations

import ast
import sys
from typing import Any

import click

from gostore.cli.common import checking_command, escape_control_characters, print_json, wants_json
from gostore.core.errors import BadRequest


@click.command()
@click.argument("where", metavar="FILE.py:CLASS")
@click.option("--nodes", default=3, show_default=True, type=click.IntRange(1, 16))
@click.option(
    "--ask", multiple=True, metavar="NODE:REQUEST,...",
    help="The requests that a node's client sends, in order: --ask n1:enter,leave. Write arguments as in add(5).",
)  # fmt: skip
@click.option(
    "--check", metavar="NAME",
    help="The property to check: lock, queue, set, log, counter, register; order, agreement or once.",
)  # fmt: skip
@click.option(
    "--always", metavar="FUNCTION",
    help="An invariant in the file: a function that gets the nodes' objects by name and returns what is wrong.",
)  # fmt: skip
@click.option("--timers", default=2, show_default=True, type=click.IntRange(0, 50), help="Timer expiries per run.")
@click.option("--crashes", default=0, show_default=True, type=click.IntRange(0, 50), help="Power failures per run.")
@click.option("--channels", default="lossy", show_default=True, type=click.Choice(["lossy", "fifo"]))
@click.option("--limit", "limit_s", default=45.0, show_default=True, type=float, metavar="SECONDS")
@checking_command
def explore(
    where: str,
    nodes: int,
    ask: tuple[str, ...],
    check: str | None,
    always: str | None,
    timers: int,
    crashes: int,
    channels: str,
    limit_s: float,
) -> None:
    """Model check a protocol class, and show the shortest counterexample.

    The search tries every interleaving of messages, timers and crashes within the given bounds. The exit status is 1
    for a violation, and 3 if the search is not complete.
    """
    from gostore.explore import explore as search

    module, protocol = load_class(where)
    invariant = None
    if always is not None and (invariant := getattr(module, always, None)) is None:
        raise BadRequest(f"--always {always}: {where.rpartition(':')[0]} has no such function")
    result = search(
        protocol, nodes, ask=_requests(ask), check=check, always=invariant, timers=timers, crashes=crashes,
        channels=channels, limit_s=limit_s,
    )  # fmt: skip
    if wants_json():
        summary: dict[str, Any] = {"found": result.found, "steps": list(result.steps), "worlds": result.worlds}
        summary |= {"complete": result.complete, "token": result.token, "wall_s": round(result.wall_s, 3)}
        print_json(summary)
    else:
        click.echo(escape_control_characters(str(result), lines=True))
        if result.token is not None:
            click.echo(f"\nToken: {result.token}")
    if not result:
        sys.exit(1 if result.found is not None else 3)


def load_class(where: str) -> tuple[Any, Any]:
    """Import the file of ``FILE.py:CLASS``, and return the module and the class. Raises :class:`BadRequest`."""
    from gostore.usercode.reference_loading import load_reference

    return load_reference(where, "class", context=where)


def _requests(texts: tuple[str, ...]) -> dict[str, list[Any]] | None:
    """Parse the ``--ask`` options, such as ``n1:enter,add(5)``, into each node's list of requests."""
    by_node: dict[str, list[Any]] = {}
    for text in texts:
        node, colon, requests = text.partition(":")
        try:
            calls = ast.parse(f"[{requests}]", mode="eval").body if colon and requests else None
            items = calls.elts if isinstance(calls, ast.List) else []
            by_node[node] = [_request(item) for item in items]
        except (SyntaxError, ValueError):
            by_node[node] = []
        if not by_node[node]:
            raise BadRequest(f"--ask {text}: expected NODE:REQUEST,..., such as n1:enter,leave or n1:add(5),read")
    return by_node or None


def _request(item: Any) -> tuple[Any, ...]:
    """Convert a parsed ``name`` or ``name(literals)`` into a request tuple. Raises ``ValueError`` for other syntax."""
    name = item.func if isinstance(item, ast.Call) else item
    if not isinstance(name, ast.Name):
        raise ValueError("a request begins with its name")
    return name.id, *(ast.literal_eval(arg) for arg in (item.args if isinstance(item, ast.Call) else ()))
