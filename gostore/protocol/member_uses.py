"""Lists the members of ``self`` that the compiled methods of a class read, assign, or take from a base class."""

from __future__ import annotations

import contextlib
import dis
import functools
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from types import CodeType, FunctionType
from typing import Final

from gostore.system.bytecode_self_tests import self_test
from gostore.usercode.free_names import codes_in

METHOD_TYPES: Final = (
    FunctionType,
    staticmethod,
    classmethod,
    functools.partialmethod,
    functools.singledispatchmethod,
    type(functools.cache(id)),
)

_HELD_AS: Final = ("__wrapped__", "func", "fget", "fset")
"""The attributes in which a decorator or a descriptor keeps its functions."""

_READS: Final = ("LOAD_ATTR", "LOAD_METHOD", "LOAD_SUPER_ATTR")


def methods_of(*classes: type, only: Collection[str] = ()) -> Iterator[FunctionType]:
    """Yield the functions that these very classes have, including those inside properties and decorators.

    ``only`` selects some members by name.
    """
    waiting = [member for cls in classes for name, member in vars(cls).items() if name in only or not only]
    seen = set()
    while waiting:
        member = waiting.pop()
        if id(member) in seen or not isinstance(member, (*METHOD_TYPES, property, functools.cached_property)):
            continue
        seen.add(id(member))
        waiting += [getattr(member, name, None) for name in _HELD_AS]
        if isinstance(member, FunctionType):
            yield member
            for cell in member.__closure__ or ():
                with contextlib.suppress(ValueError):  # The variable has no value yet.
                    waiting.append(cell.cell_contents)


class MemberUses:
    """The names of the members that some methods use in each way."""

    def __init__(self, methods: Iterable[FunctionType], bases: Iterable[type] = ()) -> None:
        self.read: set[str] = set()
        self.assigned: Counter[str] = Counter()
        self.changed: set[str] = set()
        """The targets of statements such as ``self.count += 1``."""
        self.read_first: set[str] = set()
        """The members that a method reads before it assigns them."""
        self.inherited: set[str] = set()
        """The members that are read from ``super()`` or from one of the ``bases``."""
        self._bases = [base.__name__ for base in bases]
        for outer in (method.__code__ for method in methods if method.__code__.co_argcount):
            for code in codes_in(outer):
                self._add(code, instance=outer.co_varnames[0])

    def _add(self, code: CodeType, instance: str) -> None:
        read: set[str] = set()
        owner: object = None
        is_copied = False
        follows_super = False
        for step in dis.get_instructions(code):
            name = step.argval
            if step.opname in ("COPY", "EXTENDED_ARG"):  # These may stand between an object and its attribute.
                is_copied |= step.opname == "COPY"
                continue
            is_of_instance = owner == instance and step.opname != "LOAD_SUPER_ATTR"
            if step.opname == "STORE_ATTR" and is_of_instance:
                self.assigned[name] += 1
                self.read_first |= read & {name}
            elif step.opname in _READS and is_of_instance:
                read.add(name)
                if is_copied:
                    self.changed.add(name)
            elif step.opname in _READS and (follows_super or owner in self._bases):
                self.inherited.add(name)
                follows_super = False
            elif step.opname == "LOAD_GLOBAL" and name == "super":
                follows_super = True
            # Since Python 3.13, one instruction may load two variables.
            owner = name[-1] if "FAST" in step.opname and isinstance(name, tuple) else name
            is_copied = False
        self.read |= read


@self_test("tell a subclass's own members from its overrides")
def _finds_each_use() -> bool:
    scope: dict[str, FunctionType] = {}
    exec("def sample(self, x): self.a = x; self.b += self.c(); super().d()", scope)
    uses = MemberUses([scope["sample"]])
    return (set(uses.assigned), uses.changed, uses.read, uses.inherited) == ({"a"}, {"b"}, {"b", "c"}, {"d"})
