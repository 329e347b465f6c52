"""NumPy on a simulated host: each process has its own global generator, and ``save`` and ``load`` use its disk."""

from __future__ import annotations

import os
from collections.abc import Iterator
from functools import partial
from typing import Any

from gostore.sim.hosts.cpython import Function
from gostore.sim.hosts.process import HostProcess, Replacement


def _generator_replacements(random: Any) -> Iterator[Replacement]:
    shared = random.mtrand._rand

    def create() -> Any:
        return random.RandomState(int.from_bytes(os.urandom(4)))

    def draw(method: Function, process: HostProcess, generator: object, /, *args: Any, **options: Any) -> Any:
        if generator is shared:
            generator = process.part(create)
        return method(generator, *args, **options)

    def draw_shared(method: Function, process: HostProcess, /, *args: Any, **options: Any) -> Any:
        return method(process.part(create), *args, **options)

    for name in sorted(vars(random.RandomState).keys() & random.mtrand.__all__):
        method = getattr(random.RandomState, name)
        # Most functions of the module are bound methods. The others, and libraries such as SciPy, use the object.
        yield Replacement(random.RandomState, name, partial(draw, method))
        if getattr(getattr(random.mtrand, name), "__self__", None) is shared:  # A test may have mocked `random`'s name.
            yield Replacement(random.mtrand, name, partial(draw_shared, method))


def replacements(module: str, library: Any) -> Iterator[Replacement]:
    if module == "numpy.random":
        yield from _generator_replacements(library)
    elif module == "numpy.lib.format":  # it passes the descriptor of a real file to C, and otherwise calls its methods
        yield Replacement(library, "isfileobj", lambda process, file: False)
