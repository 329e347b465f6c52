"""An O(n log n) linearizability check for registers and appendable strings whose written values are unique.

If a value was written only once, a read of it identifies the write that it saw. A *version* is such a write together
with its reads. Versions that must follow each other directly (a compare-and-set replaces the value it expected, an
append extends the previous string) form a *block*. No other operation interrupts a block in any linearization, so one
block must precede another if any of its operations returned before one of the other's was invoked. There is no
linearization if two blocks must precede each other. If all written values are unique, that is the only obstacle
(Gibbons and Korach, "Testing shared memories", SIAM J. Comput. 26(4), 1997, where a block is a single version).

Values that were written more than once are ignored. The remaining ones can still prove a violation.

This check is the fallback for when the general search (:mod:`gostore.check.linearizability.search`) exhausts its
budget, which takes many concurrent operations. For example, fifty clients append a word to one string concurrently, and
a later read shows all fifty words. The search would have to try their orders, but the string that was read reveals the
order directly.
"""

from __future__ import annotations

import sys
from bisect import bisect_left
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from gostore.check.history import Operation, Outcome
from gostore.check.models import Call, FrozenValue, KeyValueText, Model, Register, freeze

NEVER: Final = sys.maxsize
"""The return position used for an operation with an unknown outcome. It sorts after all real positions."""


@dataclass(slots=True, eq=False)
class Version:
    """One value of a register or string, with the operations that wrote and read it.

    ``certain`` is true if the object is known to have held this value only once.
    """

    writer: Operation | None = None
    """The write that created this version. None for the initial value, or if it is an unknown one of ``writers``."""
    reads: list[Operation] = field(default_factory=list)
    previous: Version | None = None
    """The version that this one replaced or extended, if known."""
    certain: bool = True
    writers: tuple[Operation, ...] = ()

    @property
    def operations(self) -> list[Operation]:
        """The operation that wrote this value of the register or string, if known, then the reads that saw it."""
        return [self.writer, *self.reads] if self.writer is not None else self.reads

    @property
    def certain_previous(self) -> Version | None:
        """The value (:class:`Version`) that this one replaced or extended, if the object held it only once, or None."""
        return self.previous if self.previous is not None and self.previous.certain else None

    @property
    def history(self) -> list[Operation]:
        """All operations that may have written this value, or an earlier value that it replaced or extended."""
        chain: dict[Version, None] = {}
        version: Version | None = self
        while version is not None and version not in chain:
            chain[version] = None
            version = version.previous
        return [writer for version in chain for writer in version.writers]


class _AmbiguousError(Exception):
    """The values do not identify which write a read saw, so this check cannot decide."""


class _ContradictionError(Exception):
    """The history is not linearizable. ``operations`` holds the operations that prove it."""

    def __init__(self, operations: Iterable[Operation]) -> None:
        super().__init__()
        self.operations = list({id(operation): operation for operation in operations}.values())


def find_contradiction(model: Model, operations: Sequence[Operation]) -> list[Operation] | None:
    """Check the operations of one key for linearizability by matching each read to the unique write that it saw.

    Return operations that have no linearization, an empty list if the history is linearizable, or None if the values do
    not decide the question.
    """
    if not isinstance(model, Register | KeyValueText):
        return None
    calls = [(o, model.call(o)) for o in operations if o.outcome is not Outcome.FAIL]
    try:
        versions = _RegisterVersions(model, calls) if isinstance(model, Register) else _StringVersions(model, calls)
        for operation, call in calls:
            if call.reads and call.known:
                versions.read(operation, call)
        _check_blocks(_blocks(versions.existing()))
    except _AmbiguousError:
        return None
    except _ContradictionError as error:
        return error.operations
    return [] if versions.exact else None


# matching reads to writes


class _RegisterVersions:
    """The values that one register has held, each with the operations that wrote and read it."""

    def __init__(self, model: Register, calls: Iterable[tuple[Operation, Call]]) -> None:
        self.exact = True
        """Whether the versions capture the whole history: no value was written twice, and no compare-and-set failed."""
        self.first = Version()
        self._versions: dict[FrozenValue, Version] = {model.initial: self.first}
        self._expected: dict[Version, FrozenValue] = {}
        for operation, call in calls:
            for value in model.writes(call):
                version = self._versions.get(value)
                if version is None:
                    version = self._versions[value] = Version(operation, writers=(operation,))
                    if call.kind == "cas":
                        self._expected[version] = call.argument[1]
                else:
                    self.exact = version.certain = False
                    version.writers += (operation,)

    def read(self, operation: Operation, call: Call) -> None:
        """Attach a read to the write whose value it returned. Raises :class:`_ContradictionError` if there is none."""
        if call.kind == "cas":  # a failed compare-and-set only shows which value the register did not hold
            self.exact = False
            return
        version = self._versions.get(call.result)
        if version is None:
            raise _ContradictionError([operation])
        version.reads.append(operation)

    def existing(self) -> list[Version]:
        """Return the register's values (:class:`Version`) that were written only once and that it certainly held.

        These are the initial version, those that were acknowledged or read, and those that a compare-and-set among them
        replaced.
        """
        existing: dict[Version, None] = {self.first: None} if self.first.certain else {}
        pending = [
            version
            for version in self._versions.values()
            if version.certain and (version.reads or (version.writer and version.writer.outcome is Outcome.OK))
        ]
        while pending:
            version = pending.pop()
            existing[version] = None
            if version in self._expected and version.previous is None:
                version.previous = self._versions.get(self._expected[version])
                if version.previous is None:  # the compare-and-set replaced a value that was never written
                    raise _ContradictionError(
                        o for other in self._versions.values() for o in (*other.writers, *other.reads)
                    )
                if version.previous.certain:
                    pending.append(version.previous)
        return list(existing)


class _StringVersions:
    """The values that one appendable string has held, each with its writes and reads.

    The suffix of a value identifies its latest append.
    """

    def __init__(self, model: KeyValueText, calls: Iterable[tuple[Operation, Call]]) -> None:
        self.exact = True
        self.first = Version()
        self._texts: dict[FrozenValue, Version] = {model.initial: self.first}
        self._puts: dict[FrozenValue, list[Operation]] = {}
        self._appends: dict[str, list[Operation]] = {}
        self._placed: dict[int, tuple[Version, Operation]] = {}
        """Maps the id of each write that a read observed to its version and the first read that observed it."""
        if model.initial not in ("", None):
            raise _AmbiguousError
        for operation, call in calls:
            if not call.reads:
                if call.argument in ("", None):
                    raise _AmbiguousError
                into = self._puts if call.kind == "put" else self._appends
                into.setdefault(call.argument, []).append(operation)
        self._lengths = sorted({len(text) for text in self._appends})

    def read(self, operation: Operation, call: Call) -> None:
        """Attach a read to the string value that it saw, stripping appended suffixes until a known value is left."""
        text = call.result
        new: list[Version] = []
        while text not in self._texts:
            writers, rest = self._latest(text, operation)
            version = self._texts[text] = Version(writers[0] if len(writers) == 1 else None, writers=tuple(writers))
            if new:
                new[-1].previous = version
            new.append(version)
            if rest is None:
                break
            # the first append went to an absent value
            text = rest if rest or self._texts.get("") is self.first else None
        else:
            if new:
                new[-1].previous = self._texts[text]
        for version in reversed(new):
            version.certain = version.writer is not None or version.certain_previous is not None
        for version in new:
            if version.writer is not None:
                other, first_read = self._placed.setdefault(id(version.writer), (version, operation))
                if other is not version:  # the same write appears after two different prefixes
                    known = self._texts[freeze(first_read.result)]
                    raise _ContradictionError([*new[0].history, operation, *known.history, first_read])
        version = new[0] if new else self._texts[text]
        version.reads.append(operation)
        self.exact = self.exact and version.certain

    def _latest(self, text: FrozenValue, read: Operation) -> tuple[list[Operation], str | None]:
        """Return the writes that may have produced ``text``, and the string before the append (None for a put)."""
        endings = [text[-n:] for n in self._lengths if n <= len(text)] if isinstance(text, str) else []
        suffixes = [ending for ending in endings if ending in self._appends]
        if text in self._puts and not suffixes:
            return self._puts[text], None
        if not suffixes:
            raise _ContradictionError([read])
        if len(suffixes) > 1 or text in self._puts:
            raise _AmbiguousError
        return self._appends[suffixes[0]], text[: -len(suffixes[0])]

    def existing(self) -> list[Version]:
        """Return the values (:class:`Version`) that the string held exactly once.

        Each acknowledged write of a unique value that no read saw adds one more.
        """
        versions = [version for version in self._texts.values() if version.certain]
        for writers in (*self._puts.values(), *self._appends.values()):
            self.exact = self.exact and len(writers) == 1
            if len(writers) == 1 and writers[0].outcome is Outcome.OK and id(writers[0]) not in self._placed:
                versions.append(Version(writers[0], writers=(writers[0],)))
        return versions


# checking whether the versions can be ordered


def _blocks(versions: Sequence[Version]) -> list[list[Version]]:
    followers: dict[Version, list[Version]] = {}
    for version in versions:
        if version.certain_previous is not None:
            followers.setdefault(version.certain_previous, []).append(version)
    for rivals in followers.values():
        if len(rivals) > 1:  # both would have to come directly after the same version
            raise _ContradictionError(o for version in rivals for o in _evidence(version, followers))
    blocks = []
    for version in versions:
        if version.certain_previous is None:
            block = [version]
            while block[-1] in followers:
                block += followers[block[-1]]
            blocks.append(block)
    if sum(map(len, blocks)) < len(versions):  # some compare-and-sets replace each other's values in a cycle
        inside = {version for block in blocks for version in block}
        raise _ContradictionError(o for version in versions if version not in inside for o in version.operations)
    return blocks


def _evidence(version: Version, followers: Mapping[Version, Sequence[Version]]) -> list[Operation]:
    """Return operations that prove that the object held the value ``version``.

    These are its writers, and reads of it or of a successor. If there is no such read, the writers up to an
    acknowledged successor are the proof.
    """
    pending = {version: None}
    queue = [version]
    for current in queue:
        if current.reads:
            return [*current.history, *current.reads]
        new = [follower for follower in followers.get(current, ()) if follower not in pending]
        pending |= dict.fromkeys(new)
        queue += new
    return next(
        current for current in queue if current.writer is not None and current.writer.outcome is Outcome.OK
    ).history


def _check_blocks(blocks: Sequence[Sequence[Version]]) -> None:
    """Raise :class:`_ContradictionError` if the blocks cannot be ordered consistently with real time.

    A block is a chain of writes, each with its reads, that no other operation can interrupt in a linearization.
    """
    spans: list[tuple[int, int, int]] = []
    for number, block in enumerate(blocks):
        _check_inside(block)
        operations = [operation for version in block for operation in version.operations]
        there_at_first = not block[0].writers
        first = -1 if there_at_first else min(map(_returned, operations), default=NEVER)
        spans.append((first, max((operation.invoked for operation in operations), default=-1), number))
    # Call a block "long" if one of its operations returned before another was invoked. If two blocks must precede each
    # other, at least one of them is long.
    long = sorted(span for span in spans if span[0] < span[1])
    begins = [first for first, _, _ in long]
    for index, (first, _, number) in enumerate(long):
        if index and long[index - 1][1] > first:
            _exclude(blocks[long[index - 1][2]], blocks[number])
    for first, last, number in spans:
        index = bisect_left(begins, last) - 1
        if first > last and index >= 0 and long[index][1] > first:
            _exclude(blocks[long[index][2]], blocks[number])


def _check_inside(block: Sequence[Version]) -> None:
    """Raise :class:`_ContradictionError` if real time contradicts the order of a chain of consecutive writes and reads.

    Each write must precede its reads, and those must precede the next write.
    """
    latest: Operation | None = None
    for version in block:
        writes = [version.writer] if version.writer else []
        for group in (writes, version.reads):
            if latest is not None and any(_returned(operation) < latest.invoked for operation in group):
                _exclude(block)
            latest = max([*group, *([latest] if latest else [])], key=lambda o: o.invoked, default=None)


def _exclude(*blocks: Sequence[Version]) -> None:
    raise _ContradictionError(o for block in blocks for version in block for o in (*version.history, *version.reads))


def _returned(operation: Operation) -> int:
    return operation.returned if operation.outcome is Outcome.OK and operation.returned is not None else NEVER
