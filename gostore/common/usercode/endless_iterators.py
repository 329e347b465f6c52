"""Lets GoStore's picklers handle ``itertools.count`` and ``itertools.cycle``, which Python itself refuses.

Programs keep them in global variables and class attributes, to number or rotate things. Such a variable must reach the
nodes and the workers of a sweep at its present position.
"""

from __future__ import annotations

import ast
import copy
import copyreg
import gc
import io
import itertools
import operator
import pickle
from collections import ChainMap
from typing import Any, Final


def _reduce_count(counter: itertools.count[Any]) -> tuple[Any, ...]:
    try:  # Only the representation tells the position.
        arguments = ast.literal_eval(f"[{repr(counter).removeprefix('count(').removesuffix(')')}]")
    except ValueError, SyntaxError:
        raise TypeError(f"cannot pickle {counter!r}, which counts neither integers nor floats") from None
    return itertools.count, tuple(arguments)


def _reduce_cycle(cycle: itertools.cycle[Any]) -> tuple[Any, ...]:
    # A cycle refers to the items that it has yielded and, during its first round, to the iterator of the others.
    *sources, yielded = (part for part in gc.get_referents(cycle) if part is not itertools.cycle)
    if not sources:  # A whole round leaves the cycle at the same position.
        return itertools.cycle, (list(itertools.islice(cycle, len(yielded))),)
    if operator.length_hint(sources[0], -1) < 0:
        raise TypeError("cannot pickle a cycle over an iterator of unknown length")
    return itertools.cycle, ([*copy.copy(sources[0]), *yielded],)


REDUCERS: Final[dict[type, Any]] = {itertools.count: _reduce_count, itertools.cycle: _reduce_cycle}
DISPATCH_TABLE: Final[ChainMap[type, Any]] = ChainMap(REDUCERS, copyreg.dispatch_table)
"""The reductions of one pickler. Those of the process stay as its program has registered them."""


def dumps(value: Any) -> bytes:
    """Pickle a value that may hold counters and cycles."""
    pickler = pickle.Pickler(stream := io.BytesIO(), protocol=4)
    pickler.dispatch_table = DISPATCH_TABLE
    pickler.dump(value)
    return stream.getvalue()


def copy_iterator(iterator: Any) -> Any:
    """Return a counter or a cycle that goes on where ``iterator`` stands."""
    make, arguments = REDUCERS[type(iterator)](iterator)
    return make(*arguments)
