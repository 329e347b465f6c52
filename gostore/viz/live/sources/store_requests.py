"""Sends the request that a user has typed into the store's view."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable, Collection
from typing import TYPE_CHECKING, Any, Final

from gostore.common.errors import BadRequest, GoStoreError
from gostore.store.api.values import check_value
from gostore.viz.live.sources.steering import parse_request
from gostore.viz.status.headline import names_of

if TYPE_CHECKING:
    from gostore.store.client.connection import Connection

_VALUE_COUNTS: Final = {"get": 0, "set": 1, "add": 1, "delete": 0}
_ADVICE: Final = 'write get, set 1000, set "a text", add 1 or delete; for a list or a dictionary, write set([1, 2])'


def _read_request(text: str, keys: Collection[str]) -> tuple[str, list[Any]]:
    """Return the verb, in any case, and the arguments. ``set x = 8``, as a log entry reads, equals ``set x 8``."""
    words = re.sub(r"(?i)^(set\s+[^\s='\"]+)\s*=\s*(?=\S)", r"\1 ", text.strip())
    try:
        verb, arguments = parse_request(words)
    except BadRequest:
        verb, arguments = "", ()
    verb = verb.lower()
    if verb not in _VALUE_COUNTS or len(arguments) - _VALUE_COUNTS[verb] not in (0, 1):
        raise BadRequest(f"cannot read the request {text!r:.60}; {_ADVICE}")
    value = words.split()[-1]
    is_bare = _VALUE_COUNTS[verb] and value[-1] not in "'\")]}"
    is_only_key = len(arguments) == 1 and arguments[0] in keys
    if is_bare and (is_only_key or re.search("[=,;#]", value)):
        raise BadRequest(f"the value {value!r:.40} is ambiguous; write a number as 1000 or 1.5, and a text in quotes")
    return verb, list(arguments)


def send_request(
    cluster: Any, connection: Connection, places: Collection[tuple[str, str]], node: str, text: str,
    on_end: Callable[[], object],
) -> None:  # fmt: skip
    """Begin a request for one of the followed ``places`` (container and key) at a node. It may name the key first.

    Nothing waits for the outcome, which the request's line shows. Raises :class:`BadRequest` if it cannot be sent.
    """
    verb, values = _read_request(text, [key for _, key in places])
    if len(values) > _VALUE_COUNTS[verb]:
        key = str(values.pop(0))
        if not (places := [place for place in places if place[1] == key]):
            raise BadRequest(f"the key {key!r:.40} is not followed; follow it first, or {_ADVICE}")
    if len(keys := sorted({key for _, key in places})) > 1:
        raise BadRequest(f'several keys are followed; name one, as in "get {keys[0]:.40}" or "set {keys[0]:.40} 8"')
    if len(places) > 1:
        raise BadRequest("the key may be in several containers; choose one with view.follow(key, container=name)")
    if node not in cluster.nodes:
        raise BadRequest(f"node = {node!r:.40}: expected one of {names_of(list(cluster.nodes))}")
    check_value(values)
    (place,) = places

    async def perform() -> None:
        with contextlib.suppress(GoStoreError):
            await getattr(cluster.db, verb)(*place, *values, via=node)
        on_end()

    async def begin() -> None:
        connection.env.tasks.start(perform(), name="request of a view")

    cluster.run(begin())
