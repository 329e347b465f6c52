"""The part of the live view's controller through which the user interferes with a protocol, and opens the debugger."""

from __future__ import annotations

import ast
import shlex
from bisect import bisect_right
from typing import Any, Final

from gostore.core.errors import BadRequest, NotSupported
from gostore.sim.protocol_control import ProtocolControl
from gostore.viz.live.protocol_watch import ProtocolWatch

REQUEST_CHARACTERS_MAX: Final = 1_024


class Steering:
    """A mixin that carries out the controls of a protocol's view. Invalid input raises :class:`BadRequest`."""

    _protocol: ProtocolWatch | None = None

    def _watch(self) -> ProtocolWatch:
        if self._protocol is None:
            raise NotSupported("this needs a cluster that runs your own class: gs.simulate(..., protocol=...)")
        return self._protocol

    def _control(self) -> ProtocolControl:
        if (control := self._watch().control) is None:
            raise NotSupported("real processes cannot be steered event by event; use gs.simulate(...)")
        return control

    def _send_request(self, node: str, text: str) -> None:
        kind, args = parse_request(text)
        watch = self._watch()
        if watch.control is None:
            watch.cluster.ask_sync(node, kind, *args)
        else:
            watch.control.send_request(node, kind, args)

    def _debugger_at(self, time_s: float | None, title: str) -> Any:
        """Return the debugger of the run so far, opened at the last step up to ``time_s``; None means now."""
        from gostore.viz.debugger.widget import Debugger

        diagram = self._watch().cluster.space_time(title=title)
        rows = diagram.whole_run().rows
        count = len(rows) if time_s is None else bisect_right(rows, time_s, key=lambda row: row.time_s)
        return Debugger(diagram, start=max(count - 1, 0))


def parse_request(text: str) -> tuple[str, tuple[Any, ...]]:
    """Return the kind and the arguments of a request that is written as ``put x 1`` or as ``put("x", 1)``.

    A word that is not a Python literal is a string.
    """
    text = text.strip()
    kind, parenthesis, rest = text.partition("(")
    try:
        if not text or len(text) > REQUEST_CHARACTERS_MAX:
            raise ValueError
        if parenthesis and kind.isidentifier():
            return kind, tuple(ast.literal_eval(f"[{rest.removesuffix(')')}]"))
        kind, *words = shlex.split(text, posix=False)
    except (ValueError, SyntaxError, TypeError, RecursionError, MemoryError):
        raise BadRequest(f'cannot read the request {text!r:.60}; write it as: put x 1, or put("x", [1, 2])') from None
    return kind, tuple(map(_value_of, words))


def _value_of(word: str) -> Any:
    try:
        return ast.literal_eval(word)
    except (ValueError, SyntaxError, TypeError, RecursionError, MemoryError):
        if word[0] in "[{(":
            raise BadRequest(f'cannot read {word!r:.40}; write such arguments in a call: put("x", [1, 2])') from None
        return word
