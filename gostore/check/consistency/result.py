"""The result of checking a history against a weak consistency model, and the text of its counterexample."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from gostore.check.consistency.hierarchy import CAUSAL, MONOTONIC_READS, READ_YOUR_WRITES, SEQUENTIAL
from gostore.check.history import Operation
from gostore.check.initial_value import MODELS_OWN
from gostore.check.linearizability.counterexample import SHOWN_MAX, time_line
from gostore.check.models import freeze, show_operation, show_value
from gostore.common.plural import plural
from gostore.common.verdict import HOLDS, VIOLATED, CheckOutcome

LISTED_MAX: Final = 8
"""The most operations that the one-sentence summary of a violation lists."""

UNTESTED_ORDER: Final = "no client completed two operations, so no client's order was tested"

_BROKEN_RULES: Final[Mapping[str, str]] = {
    SEQUENTIAL: "no order of these operations both keeps each client's own order and explains their results",
    CAUSAL: "the results contradict the causal order of the updates",
    READ_YOUR_WRITES: "a read lacks an earlier update of its own client",
    MONOTONIC_READS: "a read lacks an update that its client had already seen",
}


def show_keyed(operation: Operation) -> str:
    """Format an operation with its key, if it has one: ``write("x", 1)`` or ``read("x") -> 1``."""
    if operation.key is None:
        return show_operation(operation)
    arguments = ", ".join(show_value(value) for value in (operation.key, operation.argument) if value is not None)
    return show_operation(replace(operation, argument=None)).replace(
        operation.kind, f"{operation.kind}({arguments})", 1
    )


@dataclass(frozen=True, slots=True)
class MinimalViolation:
    """A few operations whose results violate the consistency model ``rule``, whatever the other operations did.

    ``needed`` holds the ids of those operations, and ``operations`` adds the updates from which their results may stem.
    ``reads_from`` holds the pairs (update, read) that are certain. ``omitted`` counts further such updates, which
    are too many to show. ``minimal`` is false if shrinking ran out of steps.
    """

    operations: tuple[Operation, ...]
    needed: frozenset[int]
    reads_from: tuple[tuple[Operation, Operation], ...]
    omitted: int
    minimal: bool
    rule: str

    @property
    def last(self) -> Operation:
        """The needed operation that returned last, with which the violation became visible."""
        return max((o for o in self.operations if o.id in self.needed), key=lambda o: o.returned or 0)

    def sentence(self) -> str:
        """Return the rule that was broken, and each client's operations in its own order."""
        rule = _BROKEN_RULES[self.rule] if len(self.operations) > 1 else "the updates do not explain this result"
        by_client: dict[int | str, list[str]] = {}
        for operation in self.operations[-LISTED_MAX:]:
            by_client.setdefault(operation.process, []).append(show_keyed(operation))
        parts = [f"{client}: {', then '.join(texts)}" for client, texts in by_client.items()]
        if others := self.omitted + max(len(self.operations) - LISTED_MAX, 0):
            parts.append(f"given {plural(others, 'other operation')}")
        return f"{rule} ({'; '.join(parts)})"

    def text(self) -> str:
        """Return the sentence, followed by a timeline of the operations."""
        lines = [self.sentence(), *(f"  {line}" for line in time_line(self.operations[-SHOWN_MAX:], show_keyed))]
        if not self.minimal:
            lines.append("  The counterexample may not be minimal: shrinking reached its step limit.")
        return "\n".join(lines)


@dataclass(frozen=True, slots=True)
class Consistency:
    """The result of checking ``operations`` of the data model ``model`` against the consistency model ``name``.

    ``remark`` adds a detail if the model holds, and gives the reason if the outcome is inconclusive.
    """

    name: str
    outcome: CheckOutcome
    model: str
    operations: Sequence[Operation]
    initial: Any = MODELS_OWN
    remark: str = ""
    violation: MinimalViolation | None = None
    is_linearizable: bool = False
    """Whether the history is known to be linearizable. It then satisfies the model however its clients are grouped."""

    @property
    def fine(self) -> bool:
        return self.outcome == HOLDS

    def counts(self) -> dict[str, int]:
        """Return the numbers of keys and of clients."""
        keys = {freeze(o.key) for o in self.operations}
        clients = {o.process for o in self.operations}
        return {"keys": len(keys), "clients": len(clients)}

    def figures(self) -> dict[str, Any]:
        """Return statistics for reports: counts, the initial value, and the ids of a counterexample's operations."""
        needed = [] if self.violation is None else sorted(self.violation.needed)
        return self.counts() | {
            "initial": None if self.initial is MODELS_OWN else self.initial,
            "counterexample": needed,
        }

    def _scope(self) -> tuple[str, ...]:
        """Return the size of the history, its data model and any remarks, in words."""
        counts = self.counts()
        size = f"{plural(len(self.operations), 'operation')} of {plural(counts['clients'], 'client')}"
        model = self.model if self.initial is MODELS_OWN else f"{self.model}, initially {show_value(self.initial)}"
        return f"{size} on {plural(counts['keys'], 'key')}", model, *filter(None, [self.remark])

    def text(self) -> str:
        """Return the verdict as text, with the counterexample if there is one."""
        label = {HOLDS: self.name, VIOLATED: f"not {self.name}"}.get(self.outcome, "unknown")
        size, model, *remarks = self._scope()
        first = "; ".join([f"{label}: {size} ({model})", *remarks])
        return first if self.violation is None else f"{first}\n{self.violation.text()}"

    __str__ = text

    def why_untested(self) -> str:
        """Return a clause that says so if the model holds only because no client has two operations, or ""."""
        if not self.fine or self.is_linearizable or has_session(self.operations):
            return ""
        remedy = "send several requests from one client, with ask(..., client=) or a load without rate="
        return f"{UNTESTED_ORDER}; {remedy}"


def has_session(operations: Sequence[Operation]) -> bool:
    """Return whether some client has completed two of the ``operations``, so that it has an order to test."""
    clients = [operation.process for operation in operations if operation.known]
    return len(set(clients)) < len(clients)
