"""Reads the state of a suspended coroutine or generator: its position, its live variables and its operand stack.

Python exposes the position (``f_lasti``) and the variables, but not the stack, which holds the iterators of ``for``
loops and the operands of an unfinished expression. ``gc.get_referents`` lists both variables and stack, after the
frame's function and code. Since Python 3.15, a loop over a list, tuple or string keeps an index on the stack instead of
an iterator; that index is not an object, so it is read from the frame's memory. These layouts belong to CPython, so
:func:`is_readable` tests them before they are trusted.

A variable that no path of the code reads again is *dead*, and is left out. Otherwise the replies of a finished phase
would keep states apart that behave alike, which a class with callbacks avoids by overwriting its attributes.
"""

from __future__ import annotations

import ctypes
import dis
import functools
import gc
import operator
import struct
import sys
from collections.abc import Iterator, Mapping
from types import AsyncGeneratorType, CodeType, CoroutineType, FrameType, FunctionType, GeneratorType
from typing import Any, Final, NamedTuple

FRAME_OWNERS: Final[dict[type, str]] = {CoroutineType: "cr", GeneratorType: "gi", AsyncGeneratorType: "ag"}
"""Maps each type of object that holds a suspended frame to the prefix of its attributes."""

_INTROSPECTION: Final = frozenset({"locals", "vars", "dir", "eval", "exec", "super", "f_locals"})
"""Code that uses one of these names can read a variable without naming it."""

_NO_FALL_THROUGH: Final = frozenset({
    "JUMP_FORWARD", "JUMP_BACKWARD", "JUMP_BACKWARD_NO_INTERRUPT", "RETURN_VALUE", "RAISE_VARARGS", "RERAISE",
})  # fmt: skip
"""The instructions after which execution never continues with the next one."""


_HAS_LOOP_INDEXES: Final = sys.version_info >= (3, 15)
"""Whether a loop may keep an index on the stack instead of an iterator."""

_INTEGER_TAG: Final = 0b11
"""The two lowest bits of a stack slot that holds an integer instead of a reference."""


class UnreadableFrame(Exception):
    """Raised if this Python does not expose the whole state of a frame."""

    def __str__(self) -> str:
        return f"has state that cannot be inspected in Python {sys.version.split()[0]}"


class FrameState(NamedTuple):
    """The state of a suspended frame.

    ``position`` is the offset of its instruction. ``live`` lists the variables that may be read later as (name, value),
    and ``dead`` the values of the others. ``rest`` holds closure cells, the stack and the exception being handled.
    """

    code: CodeType
    position: int
    live: list[tuple[str, Any]]
    dead: list[Any]
    rest: list[Any]


def frame_of(owner: Any) -> FrameType | None:
    """Return the frame of a coroutine or generator, or None if it has finished."""
    frame: FrameType | None = getattr(owner, f"{FRAME_OWNERS[type(owner)]}_frame")
    return frame


def values_in(owner: Any) -> list[Any]:
    """Return the values of the variables of a coroutine or generator, and the object that it awaits.

    The list is empty if it has finished.
    """
    frame = frame_of(owner)
    awaited = getattr(owner, "cr_await", None)
    if frame is None:
        return []
    values = [*frame.f_locals.values()]
    if awaited is not None:
        values.append(awaited)
    return values


def read_frame(owner: Any) -> FrameState | None:
    """Return the state of a coroutine or generator, or None if it has finished. Raises :class:`UnreadableFrame`."""
    if not is_readable():
        raise UnreadableFrame
    return _read(owner)


def _read(owner: Any) -> FrameState | None:
    """Implement :func:`read_frame`, without first testing that this Python has the expected layout."""
    frame = frame_of(owner)
    if frame is None:
        return None
    code = frame.f_code
    variables = frame.f_locals
    referents = gc.get_referents(owner)

    # The frame's variables and stack follow its function and its code.
    for index in range(1, len(referents)):
        if referents[index] is code and type(referents[index - 1]) is FunctionType:
            break
    else:
        raise UnreadableFrame
    live, dead, rest = _sort_slots(code, frame.f_lasti, variables, referents[index + 1 :])

    # The slot for the current exception is None once one has been handled, and absent before. Both states behave alike,
    # so drop a None that follows the awaited object.
    ends_with_none = len(rest) > 1 and rest[-1] is None
    if ends_with_none and rest[-2] is not None and rest[-2] is getattr(owner, "cr_await", None):
        rest.pop()
    if _HAS_LOOP_INDEXES:
        rest.append(_stack_integers(owner))
    return FrameState(code, frame.f_lasti, live, dead, rest)


def _stack_integers(owner: Any) -> tuple[int, ...]:
    """Return the integers on the stack of a suspended frame, such as the indexes of its loops.

    The frame lies inside its owner: a header, then one word for each slot. The header's only pointer to the slots is
    the top of the stack.
    """
    word_bytes = struct.calcsize("P")
    slots_start = id(owner) + type(owner).__basicsize__
    slots_end = id(owner) + owner.__sizeof__()
    memory = ctypes.string_at(id(owner), slots_end - id(owner))
    words = memoryview(memory).cast("P").tolist()
    header_words = type(owner).__basicsize__ // word_bytes

    # Find the one word of the header that points into the slots, and convert that address to an index of `words`.
    stack_pointers = [word for word in words[:header_words] if slots_start <= word <= slots_end]
    if len(stack_pointers) != 1:
        raise UnreadableFrame
    stack_top = (stack_pointers[0] - id(owner)) // word_bytes
    slots = words[header_words:stack_top]
    # An integer is stored above the two bits of its tag.
    return tuple(slot >> 2 for slot in slots if slot & _INTEGER_TAG == _INTEGER_TAG)


def _sort_slots(
    code: CodeType, position: int, variables: Mapping[str, Any], slots: list[Any]
) -> tuple[list[tuple[str, Any]], list[Any], list[Any]]:
    """Split the occupied slots of a frame into its live variables, its dead variables and the rest.

    ``position`` is the offset of the frame's instruction. The three lists are as in :class:`FrameState`. Raises
    :class:`UnreadableFrame` if the slots do not match the ``variables``.
    """
    names_read = _live_names(code, position)
    next_slot = 0
    live: list[tuple[str, Any]] = []
    dead: list[Any] = []
    # Only variables that have a value occupy a slot, in the order of their names.
    for index, name in enumerate(code.co_varnames):
        is_cell = name in code.co_cellvars
        if name not in variables:
            if is_cell:  # it may be an empty cell or no cell yet, so later slots cannot be matched with their names
                assigned_names = tuple(later for later in code.co_varnames[index:] if later in variables)
                return live, dead, [assigned_names, *slots[next_slot:]]
            continue
        # The slot must hold the variable's value, except that a closure's variable has its cell there.
        if next_slot == len(slots) or not (is_cell or slots[next_slot] is variables[name]):
            raise UnreadableFrame
        # A cell is always live, because an inner function may read it.
        if is_cell or name in names_read:
            live.append((name, slots[next_slot]))
        else:
            dead.append(slots[next_slot])
        next_slot += 1
    return live, dead, slots[next_slot:]


def _live_names(code: CodeType, position: int) -> frozenset[str]:
    """Return the variables that may be read before they are assigned, from the instruction at ``position`` on."""
    by_offset = _liveness(code)
    while position > 0 and position not in by_offset:  # it may point into the cache behind an instruction
        position -= 2  # Instructions and cache entries have two bytes each.
    # Without an analysis, every variable counts as live.
    return by_offset.get(position, frozenset(code.co_varnames))


@functools.lru_cache(maxsize=1_000)
def _liveness(code: CodeType) -> dict[int, frozenset[str]]:
    """Return the live variables before each instruction, by backward data-flow analysis; empty if it cannot be done.

    Any instruction may raise, so the variables of its exception handler are live too.
    """
    handlers = getattr(dis.Bytecode(code), "exception_entries", None)
    if handlers is None or not _INTROSPECTION.isdisjoint(code.co_names):
        return {}
    instructions = list(dis.get_instructions(code))
    live: dict[int, frozenset[str]] = {instruction.offset: frozenset() for instruction in instructions}
    next_offsets = [instruction.offset for instruction in instructions[1:]]
    is_changed = True
    while is_changed:  # Repeat until nothing changes. That happens, because the sets only grow.
        is_changed = False
        for instruction, after in reversed(list(zip(instructions, [*next_offsets, None], strict=True))):
            names = _live_before(instruction, after, live)
            for handler in handlers:
                if handler.start <= instruction.offset < handler.end:
                    names |= live[handler.target]
            if names != live[instruction.offset]:
                live[instruction.offset] = frozenset(names)
                is_changed = True
    return live


def _live_before(instruction: dis.Instruction, after: int | None, live: Mapping[int, frozenset[str]]) -> set[str]:
    """Return the variables that are live before ``instruction``, if it does not raise an exception.

    ``after`` is the offset of the next instruction, if any. ``live`` holds the results so far, by offset.
    """
    # A variable is live if a successor needs it, ...
    names: set[str] = set()
    if after is not None and instruction.opname not in _NO_FALL_THROUGH:
        names |= live[after]
    if instruction.opcode in dis.hasjrel:  # a jump, whose argument is the offset of its target
        names |= live[instruction.argval]

    # ... unless this instruction assigns it. Any other access counts as a read.
    if instruction.opcode in dis.haslocal or instruction.opcode in dis.hasfree:
        # A combined instruction has a tuple of two names.
        used = instruction.argval if isinstance(instruction.argval, tuple) else (instruction.argval,)
        if instruction.opname in ("STORE_FAST", "STORE_FAST_STORE_FAST"):
            names.difference_update(used)
        else:
            names.update(used)
    return names


@functools.cache
def is_readable() -> bool:
    """Return whether this Python exposes variables, operands and the progress of loops as this module expects."""
    operand = object()
    variable = object()

    def probe(kept: object) -> Iterator[Any]:
        """Suspend inside a loop, with ``operand`` on the stack and ``kept`` as the only live variable."""
        for _ in (0, 0, 0):
            yield [operand, (yield), kept]

    def shows_progress(rest: list[Any], started: int) -> bool:
        """Return whether the stack ``rest`` shows that the probe's loop has ``started`` that many iterations."""
        if _HAS_LOOP_INDEXES:
            return (0, 0, 0) in rest and rest[-1] == (started,)
        # The loop's iterator is on the stack, and knows how many of the three items are left.
        return any(type(value) is type(iter(())) and operator.length_hint(value) == 3 - started for value in rest)

    generator = probe(variable)
    for iterations in (1, 2):
        next(generator)  # Run to the inner `yield`.
        try:
            state = _read(generator)
        except UnreadableFrame:
            return False
        if state is None or state.live != [("kept", variable)] or not any(value is operand for value in state.rest):
            return False
        if not shows_progress(state.rest, iterations):
            return False
        next(generator)  # Run to the outer `yield`, which ends this iteration.
    return True
