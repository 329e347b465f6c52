"""Keeps the released names of methods, attributes and keyword arguments working after a rename.

    @renamed_members(worlds="states")          # above @dataclass
    class Exploration: ...

    @renamed_keywords(worlds_max="max_states")
    def explore(...): ...

An old name works without a warning. It appears in no signature and in no tab completion, and type checkers reject it.
Modules and their top-level names are covered by :mod:`gostore.compat.table` instead.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import fields
from functools import wraps
from inspect import iscoroutinefunction
from typing import Any, TypeVar, cast

from gostore.core.tab_completion import hidden_members

C = TypeVar("C", bound=type)
F = TypeVar("F", bound=Callable[..., Any])


class OldMember:
    """A descriptor that forwards reads and writes of an old name to the present one."""

    def __init__(self, home: type, old: str, present: str) -> None:
        self._home = home
        self._old = old
        self._present = present

    def __get__(self, instance: Any, owner: type) -> Any:
        if next(vars(cls)[self._old] for cls in owner.__mro__ if self._old in vars(cls)) is not self:
            # A subclass overrides the old name and calls super(). Forwarding by name would call the override again.
            inherited = getattr(self._home, self._present)
            return inherited if instance is None else inherited.__get__(instance, owner)
        return getattr(owner, self._present, self) if instance is None else getattr(instance, self._present)

    def __set__(self, instance: Any, value: Any) -> None:
        setattr(instance, self._present, value)


def renamed_members(**present_names: str) -> Callable[[C], C]:
    """Return a class decorator that keeps old methods and attributes working. Each argument is ``old="present"``.

    The constructor accepts the old names as keywords, and a subclass may still override a method by its old name.
    """

    def decorate(cls: C) -> C:
        for old, present in present_names.items():
            setattr(cls, old, OldMember(cls, old, present))
        _accept_in_constructor(cls, present_names)
        _forward_overrides(cls, present_names)
        return hidden_members(*present_names)(cls)

    return decorate


def _accept_in_constructor(cls: Any, present_names: Mapping[str, str]) -> None:
    fields = getattr(cls, "__dataclass_fields__", ())
    keywords = {old: present for old, present in present_names.items() if present in fields}
    if not keywords:
        return
    initialize = cls.__init__

    @wraps(initialize)
    def __init__(self: Any, *args: Any, **kwargs: Any) -> None:  # noqa: N807 - it becomes the class's constructor
        # dataclasses.replace() passes every field under its present name too, so the old name takes precedence.
        for old in keywords.keys() & kwargs.keys():
            kwargs[keywords[old]] = kwargs.pop(old)
        initialize(self, *args, **kwargs)

    cls.__init__ = __init__


def _forward_overrides(cls: Any, present_names: Mapping[str, str]) -> None:
    own_hook = vars(cls).get("__init_subclass__")

    def on_subclass(subclass: Any, /, **kwargs: Any) -> None:
        hook = super(cls, subclass).__init_subclass__ if own_hook is None else own_hook.__get__(None, subclass)
        hook(**kwargs)
        for old, present in present_names.items():
            if old in vars(subclass) and present not in vars(subclass):
                setattr(subclass, present, vars(subclass)[old])

    cls.__init_subclass__ = classmethod(on_subclass)


def renamed_keywords(**present_names: str) -> Callable[[F], F]:
    """Return a decorator that lets a function accept old keyword arguments. Each argument is ``old="present"``.

    A call that gives both names of one argument raises ``TypeError``.
    """

    def decorate(function: F) -> F:
        def translate(kwargs: dict[str, Any]) -> dict[str, Any]:
            for old in present_names.keys() & kwargs.keys():
                if (present := present_names[old]) in kwargs:
                    raise TypeError(f"{old}= is the former name of {present}=; pass only {present}=")
                kwargs[present] = kwargs.pop(old)
            return kwargs

        def call(*args: Any, **kwargs: Any) -> Any:
            return function(*args, **translate(kwargs))

        async def call_async(*args: Any, **kwargs: Any) -> Any:
            return await function(*args, **translate(kwargs))

        return cast(F, wraps(function)(call_async if iscoroutinefunction(function) else call))

    return decorate


def loads_shorter_pickles(cls: C) -> C:
    """Let a frozen dataclass with slots load the pickles of a release that lacked its last fields, which have defaults.

    Such a class is pickled as a list of values. Put this decorator above ``@dataclass``.
    """

    def set_state(self: object, values: list[Any]) -> None:
        declared = fields(cast(Any, cls))
        defaults = [field.default for field in declared[len(values) :]]
        for field, value in zip(declared, [*values, *defaults], strict=False):
            object.__setattr__(self, field.name, value)

    cast(Any, cls).__setstate__ = set_state
    return cls
