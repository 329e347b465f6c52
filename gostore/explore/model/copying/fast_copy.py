"""A fast path for copying protocol objects, ten times as fast as :mod:`gostore.explore.model.copying.state_copy`.

Most protocol classes hold only numbers, strings, containers, their node handle ``me`` and unanswered requests. The C
pickler copies these without calling back into Python for each part. It writes classes and functions by name, so states
with those of the node's own copy of the source fall back to the general implementation, and so do bound methods.
"""

from __future__ import annotations

import io
import pickle
import types
from typing import Any, Final

from gostore.common.class_cache import cache_by_class
from gostore.explore.model.copying.state_copy import (
    defeats_pickle,
    defines_slots,
    is_constant_sentinel,
    uses_default_pickling,
)
from gostore.explore.model.fixed_random import FixedRandom
from gostore.protocol.class_loading import is_node_module
from gostore.protocol.node import Core, Me, Request
from gostore.protocol.request_identity import RequestId

REFUSED_MAX: Final = 20
"""After this many failed attempts, the fast path is no longer tried for a node's object."""


class _NotPlainData(Exception):
    """Raised when the fast pickler meets a value that is not plain data."""


class _PlainPickler(pickle.Pickler):
    """Pickles plain data and requests, and raises :class:`_NotPlainData` for what it cannot copy."""

    def reducer_override(self, value: Any) -> Any:
        """Write a request without its core, and refuse any value that only the general copier can rebuild."""
        kind: Any = type(value)
        if kind is Request:
            _requests_seen[0] += 1
            return _request, (value.number, value.id, value.kind, value.args, value.answered)
        if _needs_general_copier(kind) or is_constant_sentinel(value):
            raise _NotPlainData
        # The name of such a definition leads to the copy of whichever node has started last.
        if isinstance(value, type | types.FunctionType) and is_node_module(value.__module__):
            raise _NotPlainData
        return NotImplemented


@cache_by_class
def _needs_general_copier(cls: Any) -> bool:
    """Return whether plain pickling would copy an instance of ``cls`` wrongly, or copy what must be shared."""
    return issubclass(cls, (Core, Me, FixedRandom, types.MethodType, types.BuiltinMethodType)) or defeats_pickle(cls)


class FastCopier:
    """Makes fast copies of one node's protocol object. :meth:`freeze` returns None if the state is not plain data."""

    def __init__(self, core: Core, cls: type) -> None:
        self._core = core
        self._cls = cls
        self._left = REFUSED_MAX if _is_usual(self._cls) else 0
        """The number of failed attempts that remain before the fast path is given up."""
        self._data = io.BytesIO()
        self._pickler = _PlainPickler(self._data, protocol=5)
        self._requests: tuple[str, ...] = ()
        """The attributes that each hold a request to which nothing else in the state refers."""

    def freeze(self) -> bytes | None:
        """Serialize the attributes of the node's protocol object, or return None if the fast path does not apply."""
        if self._left == 0 or type(self._core.app) is not self._cls:
            return None
        # Take out `me` and the known requests, which refer to the core. `thaw` puts them back.
        attributes = vars(self._core.app).copy()
        if attributes.get("me") is self._core.me:
            attributes["me"] = None
        elif "me" in attributes:  # `thaw` would overwrite this other value with the node's handle.
            return None
        requests = []
        for name in self._requests:
            value = attributes.get(name)
            if type(value) is Request:
                attributes[name] = None
                requests.append((name, value.number, value.id, value.kind, value.args, value.answered))
        if len(requests) > 1:
            identities = {id(getattr(self._core.app, name)) for name, *_ in requests}
            if len(identities) < len(requests):
                return None  # two references to one request differ from two equal requests
        # The buffer and the pickler are reused for every state, so empty them first.
        _requests_seen[0] = 0
        data = self._data
        pickler = self._pickler
        data.seek(0)
        data.truncate()
        pickler.clear_memo()
        try:
            pickler.dump((attributes, requests))
        except MemoryError:
            raise  # the search has exhausted the memory; this value is not at fault
        except Exception:  # any class inside the user's object may raise anything
            self._left -= 1
            return None
        return self._refreeze() if _requests_seen[0] else data.getvalue()

    def _refreeze(self) -> bytes | None:
        """Finish serializing a protocol object that holds client requests, which are slow to pickle.

        If only top-level attributes refer to them, remember these attributes and call :meth:`freeze` again without
        pickling them. Return the bytes, or None if the fast path does not apply.
        """
        requests = {name: value for name, value in vars(self._core.app).items() if type(value) is Request}
        if self._requests:  # Other requests than the known ones have turned up, and may be aliases of these.
            self._left = 0
            return None
        distinct_count = len(set(map(id, requests.values())))
        # The counts agree if the pickler has met no other request, and no two attributes hold the same one.
        if len(requests) == _requests_seen[0] == distinct_count:
            self._requests = tuple(requests)
            return self.freeze()
        return self._data.getvalue()

    def thaw(self, frozen: bytes, core: Core | None = None) -> Any:
        """Rebuild a protocol object from the bytes that :meth:`freeze` returned, and return the new copy.

        The copy belongs to the node whose runtime (:class:`Core`) is ``core``; the default is the original's node.
        """
        # Unpickling calls `_request`, which finds the core in `_thawing`.
        core = _thawing[0] = core or self._core
        attributes, requests = pickle.loads(frozen)  # noqa: S301 - produced by freeze()
        if "me" in attributes:
            attributes["me"] = core.me
        for name, *request_fields in requests:
            attributes[name] = _request(*request_fields)
        _thawing[0] = None  # The core leads to its whole search, which must not outlive its result.
        node_object: Any = object.__new__(self._cls)
        vars(node_object).update(attributes)
        return node_object


def _is_usual(cls: type) -> bool:
    """Return whether ``__dict__`` fully describes an instance of ``cls``: no slots, ``__new__`` or pickling hooks."""
    return (
        "__new__" not in {name for base in cls.__mro__[:-1] for name in vars(base)}  # all but `object`
        and uses_default_pickling(cls)
        and not defines_slots(cls)
        and not any(hasattr(cls, name) for name in ("__setstate__", "__getnewargs__", "__getnewargs_ex__"))
        and getattr(cls, "__getstate__", None) is getattr(object, "__getstate__", None)
    )


_thawing: Final[list[Any]] = [None]
"""Holds the core to which the copy that is being unpickled belongs."""

_requests_seen: Final = [0]
"""Holds the number of requests that the pickler has met during the current freeze."""


def _request(number: int, identity: RequestId, kind: str, args: tuple[Any, ...], answered: bool) -> Request:
    """Rebuild a pickled request, for the core whose state is being thawed."""
    request = Request(_thawing[0], number, kind, args)
    request.id = identity
    request.answered = answered
    return request
