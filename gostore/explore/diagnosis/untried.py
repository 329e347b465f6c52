"""Says what the executions behind a verdict without a violation have not tried.

These gaps lie outside the bounds that the user chose, so they do not change the outcome. A reader would still take a
bare "holds" to exclude them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from gostore.check.deliveries import is_delivery_check
from gostore.check.specification import Specification
from gostore.explore.search_config import Setup
from gostore.protocol.assumptions import assumptions_of
from gostore.protocol.groups import groups_of

METHODS_SHOWN: Final = 6
"""The number of methods that a verdict names. It counts the others."""

_CRASH_MODELS: Final = ("crash-stop", "crash-recovery")


class Tried(NamedTuple):
    """What the executions of one specification have had. ``methods`` maps each method to whether it has run."""

    crashes: bool
    byzantine: bool
    forgery: bool
    """Whether a Byzantine node could send what no correct node would."""
    losses: bool
    retries: bool
    methods: dict[str, bool]

    @classmethod
    def by(cls, config: Setup, *, is_complete: bool = False) -> Tried:
        """Return what the searches of ``config`` have tried so far.

        A search that ``is_complete`` covers its crashes, even if it has skipped them because they cannot matter.
        """
        log = config.parts.log
        methods = {name: name in log.ran for name in log.known}
        crashes = log.has_crashed or (is_complete and config.spec.crash_budget > 0)
        forgery = any(how not in ("twins", "silent") for how in config.spec.byzantine_nodes.values())
        losses = config.channels in ("lossy", "lossy-fifo")
        return cls(crashes, bool(config.byzantine), forgery, losses, bool(config.spec.retries), methods)

    @classmethod
    def together(cls, parts: Iterable[Tried]) -> Tried:
        """Return what any of ``parts`` has tried."""
        total = cls(False, False, False, False, False, {})
        for part in parts:
            methods = total.methods | {
                name: ran or total.methods.get(name, False) for name, ran in part.methods.items()
            }
            total = cls(
                total.crashes or part.crashes,
                total.byzantine or part.byzantine,
                total.forgery or part.forgery,
                total.losses or part.losses,
                total.retries or part.retries,
                methods,
            )
        return total


def describe_untried(spec: Specification, tried: Tried) -> tuple[str, ...]:
    """Return a noun phrase for each thing that the executions of ``spec``, or of others like it, have not tried."""
    return *_faults(spec, tried), *_requests(spec, tried), *_methods(tried)


def untried_line(untried: Iterable[str]) -> str:
    """Return the sentence that lists the phrases ``untried``, or "" if there are none."""
    listed = "; ".join(untried)
    return listed and f"Not tried: {listed}."


def _faults(spec: Specification, tried: Tried) -> Iterator[str]:
    models = [assumptions_of(group.protocol) for group in groups_of(spec.protocol, spec.names)]
    faults = {model.faults for model in models}
    if spec.crash_budget and not tried.crashes:
        yield "crashes"
    elif not faults.isdisjoint(_CRASH_MODELS) and not tried.crashes:
        yield "crashes, which the class declares (pass crashes=1)"
    if "byzantine" in faults and not tried.byzantine:
        yield "Byzantine nodes, which the class declares (pass byzantine=)"
    if tried.byzantine and not tried.forgery:
        yield "messages that no correct node would send"
    if not tried.losses and any(model.channels in ("lossy", "lossy-fifo") for model in models):
        yield "lost messages, which the class declares (leave out channels=)"


def _requests(spec: Specification, tried: Tried) -> Iterator[str]:
    if not any((spec.ask or {}).values()):
        return
    if not (spec.retries or tried.retries):
        yield "retried requests"
    checks_replies = spec.check is not None and not is_delivery_check(spec.check)
    if tried.crashes and checks_replies and spec.deadlock and not spec.goals:
        yield "whether a request waits for ever after a crash (pass eventually=)"


def _methods(tried: Tried) -> Iterator[str]:
    names = [name for name, ran in tried.methods.items() if not ran]
    listed = ", ".join(names[:METHODS_SHOWN])
    if len(names) > METHODS_SHOWN:
        listed += f" and {len(names) - METHODS_SHOWN} more"
    if names:
        yield f"the {'methods' if len(names) > 1 else 'method'} {listed}, which never ran"
