"""Answers where a suspended coroutine can go on, from the jumps and exception handlers of its running code object."""

from __future__ import annotations

import dis
import functools
import gc
from collections.abc import Iterator
from types import BuiltinMethodType, CodeType, CoroutineType, FunctionType, MethodType
from typing import Any, Final

from gostore.system.bytecode_self_tests import self_test

_RETURNS: Final = ("RETURN_VALUE", "RETURN_CONST")
_RAISES: Final = ("RAISE_VARARGS", "RERAISE", "CLEANUP_THROW")
_JUMPS: Final = ("JUMP_FORWARD", "JUMP_BACKWARD", "JUMP_BACKWARD_NO_INTERRUPT")
"""Any other instruction is assumed to reach the next one, so an unknown one can only add a way to return."""


class _Graph:
    """The instructions of a code object, and the edges between them."""

    def __init__(self, code: CodeType) -> None:
        bytecode: Any = dis.Bytecode(code)
        self.instructions: list[dis.Instruction] = list(bytecode)
        self._handlers = bytecode.exception_entries
        self._numbers = {instruction.offset: number for number, instruction in enumerate(self.instructions)}

    def number_at(self, offset: int) -> int:
        return max(number for start, number in self._numbers.items() if start <= offset)

    def handlers(self, number: int) -> list[int]:
        offset = self.instructions[number].offset
        return [self._numbers[entry.target] for entry in self._handlers if entry.start <= offset < entry.end]

    def successors(self, number: int, *, may_suppress: bool, may_exhaust: bool) -> Iterator[int]:
        instruction = self.instructions[number]
        yield from self.handlers(number)
        if instruction.opname in _RAISES or (instruction.opname == "END_ASYNC_FOR" and not may_exhaust):
            return
        if instruction.opname not in _JUMPS and number + 1 < len(self.instructions):
            yield number + 1
        if instruction.opcode in dis.hasjrel and (may_suppress or not self._suppresses(number)):
            yield self._numbers[instruction.argval]

    def _suppresses(self, number: int) -> bool:
        """Return whether an instruction is the jump that follows an ``__exit__`` that has returned true."""
        if not self.instructions[number].opname.endswith("IF_TRUE"):
            return False
        for earlier in reversed(self.instructions[:number]):
            if earlier.opname == "WITH_EXCEPT_START":
                return True
            if earlier.opname.startswith("POP_JUMP"):
                break
        return False


def _has_only_gostores_managers(coroutine: CoroutineType[Any, Any, Any]) -> bool:
    """Return whether a coroutine is inside ``with`` blocks, and all are GoStore's, which suppress no exception."""
    functions = [
        one for one in gc.get_referents(coroutine) if type(one) in (MethodType, FunctionType, BuiltinMethodType)
    ]
    exits = [function for function in functions if function.__name__ in ("__exit__", "__aexit__")]
    return bool(exits) and all(str(function.__module__).startswith("gostore.") for function in exits)


def can_return(coroutine: CoroutineType[Any, Any, Any], *, after_error: bool, is_in_endless_stream: bool) -> bool:
    """Return whether any path leads from a coroutine's present ``await`` to a ``return``.

    With ``after_error``, that ``await`` must raise. With ``is_in_endless_stream``, no ``async for`` runs out of items.
    """
    assert coroutine.cr_frame is not None
    may_suppress = not _has_only_gostores_managers(coroutine)
    offset = coroutine.cr_frame.f_lasti
    return _reaches_return(coroutine.cr_code, offset, after_error, may_suppress, not is_in_endless_stream)


@functools.lru_cache(maxsize=256)
def _reaches_return(code: CodeType, offset: int, after_error: bool, may_suppress: bool, may_exhaust: bool) -> bool:
    graph = _Graph(code)
    here = graph.number_at(offset)
    pending = graph.handlers(here) if after_error else [here]
    seen: set[int] = set()
    while pending:
        number = pending.pop()
        if graph.instructions[number].opname in _RETURNS:
            return True
        if number not in seen:
            seen.add(number)
            pending += graph.successors(number, may_suppress=may_suppress, may_exhaust=may_exhaust)
    return False


@self_test("recognize a service's main loop")
def _finds_only_reachable_returns() -> bool:
    samples = ["while x: x()", "while True: x()", "raise x", "with x:\n  while True: x()"]
    codes = [compile(sample, "<sample>", "exec") for sample in samples]
    found = [_reaches_return(code, 0, after_error=False, may_suppress=False, may_exhaust=True) for code in codes]
    return found == [True, False, False, False]
