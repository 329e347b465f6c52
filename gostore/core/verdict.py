"""The three outcomes of every correctness check (holds, violated, inconclusive), and the record of its coverage.

A property *holds* only if it was evaluated, within the stated bounds, on something that could have violated it. A check
that was cut off, that saw no completed operation, that never evaluated its property, or whose nodes died of an
exception is *inconclusive*. Only "holds" is true, and only "holds" exits with status 0.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final, Literal

CheckOutcome = Literal["holds", "violated", "inconclusive"]

HOLDS: Final = "holds"
VIOLATED: Final = "violated"
INCONCLUSIVE: Final = "inconclusive"

EXIT_STATUS: Final[Mapping[CheckOutcome, int]] = {HOLDS: 0, VIOLATED: 1, INCONCLUSIVE: 3}
"""The exit status of a command for each outcome."""

USAGE_STATUS: Final = 2
"""The exit status of a checking command whose arguments or input files are invalid, so that no check ran."""


@dataclass(frozen=True, slots=True)
class CheckCoverage:
    """A record of the coverage of a correctness check; it is the attribute ``checked`` of every result.

    ``properties`` names the properties that were evaluated at least once. ``bounds`` holds the limits within which the
    outcome applies, such as ``{"nodes": 3, "crashes": 0}``. ``seen`` counts what the check examined, such as
    ``{"operations": 12}`` or ``{"states": 4096}``.
    """

    properties: tuple[str, ...] = ()
    bounds: Mapping[str, Any] = field(default_factory=dict)
    seen: Mapping[str, int] = field(default_factory=dict)

    def to_dict(self) -> dict[str, Any]:
        """Return the record as plain values, for ``--json``."""
        return {"properties": list(self.properties), "bounds": dict(self.bounds), "seen": dict(self.seen)}

    def __str__(self) -> str:
        parts = [", ".join(self.properties) or "no property"]
        for label, values in (("bounds", self.bounds), ("seen", self.seen)):
            if values:
                parts.append(f"{label}: {', '.join(f'{name} = {value}' for name, value in values.items())}")
        return "; ".join(parts)


class Verdict:
    """The base class of every result that reports whether a property holds.

    A subclass provides three attributes: ``outcome``; ``checked``, a :class:`CheckCoverage`; and ``reason``, which says
    why the outcome is inconclusive and is empty otherwise.
    """

    __slots__ = ()

    if TYPE_CHECKING:

        @property
        def outcome(self) -> CheckOutcome: ...
        @property
        def checked(self) -> CheckCoverage: ...
        @property
        def reason(self) -> str: ...

    def __bool__(self) -> bool:
        return self.outcome == HOLDS

    @property
    def exit_status(self) -> int:
        """The exit status of a command that reports this result."""
        return EXIT_STATUS[self.outcome]

    def verdict_fields(self) -> dict[str, Any]:
        """Return the keys that every checking command adds to its ``--json`` output."""
        return {"outcome": self.outcome, "reason": self.reason, "checked": self.checked.to_dict()}


def outcome_of(violation: object, reason: str) -> CheckOutcome:
    """Return a check's outcome: violated if it found a violation, inconclusive if ``reason`` is set, else holds."""
    return VIOLATED if violation else INCONCLUSIVE if reason else HOLDS
