"""Functions for the processes of a sweep."""

from __future__ import annotations

import enum
import functools
import pickle
import threading
from collections.abc import Callable
from typing import Any

import pytest

from gostore.common.errors import BadRequest
from gostore.common.usercode.capture.pickled_function import pack_calls, pickle_by_value
from gostore.common.usercode.capture.value_identity import ValueIdentity


def sent(function: Callable[..., Any]) -> Callable[..., Any]:
    """The function as another process has it."""
    return pickle.loads(pack_calls(function, ValueIdentity(function).reached, {}, ())[0].function)[0]  # type: ignore[no-any-return]


def test_what_cannot_be_sent_is_named() -> None:
    lock = threading.Lock()

    class Helper:
        def go(self) -> bool:
            return lock.locked()

    def measure() -> bool:
        return Helper().go()

    with pytest.raises(BadRequest, match=r"Helper\.go uses 'lock', a lock, which cannot be sent .* inside of the"):
        pack_calls(measure, ValueIdentity(measure).reached, {}, ())


def test_a_class_is_made_without_what_its_base_does_with_new_ones() -> None:
    """It was done before, and the names that it has entered are sent."""
    names: list[str] = []

    class Base:
        def __init_subclass__(cls, *, size: int) -> None:
            names.append(f"{cls.__name__} {size}")

    class Mine(Base, size=3):
        pass

    def measure() -> tuple[list[str], bool]:
        class Later(Base, size=4):
            pass

        return names, issubclass(Mine, Base) and issubclass(Later, Base)

    assert sent(measure)() == (["Mine 3", "Later 4"], True)


def test_members_of_an_enum_and_functions_by_type_arrive() -> None:
    class Planet(enum.Enum):
        EARTH = 5, 6

        def __init__(self, mass: int, radius: int) -> None:
            self.mass = mass

    @functools.singledispatch
    def kind(value: object) -> str:
        return "any"

    kind.register(int, lambda value: "number")

    def measure() -> tuple[Any, ...]:
        return Planet.EARTH.mass, kind(3), kind("")

    assert sent(measure)() == (5, "number", "any")


def test_the_copy_of_an_exception_with_annotations_can_be_caught() -> None:
    class Stale(Exception):
        term: int = 1

    assert pickle.loads(pickle_by_value(Stale, "the class")) is Stale
