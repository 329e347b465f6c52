"""What a run offers as evidence for a property, and the reasons why a check without a violation is inconclusive.

Each ``why_...`` function returns its reason as a clause, or "" if there is none.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any

from gostore.check.consistency.result import Consistency
from gostore.check.deliveries import Delivery
from gostore.check.history import History, Outcome
from gostore.check.models import MODELS, BuiltinModel
from gostore.check.txn.transactions import TransactionCheckResult
from gostore.common.verdict import CheckCoverage

if TYPE_CHECKING:
    from gostore.check.history_answers import HistoryResult


def why_nodes_failed(failures: Sequence[str]) -> str:
    """Return a clause on the first exception in ``failures`` of which a node died, counting the others, or ""."""
    if not failures:
        return ""
    more = f" (and {len(failures) - 1:,} more)" if len(failures) > 1 else ""
    first_line = failures[0].partition("\n")[0]
    return f"a node died of an exception{more}: {first_line}"


def why_history_inconclusive(history: History, result: HistoryResult) -> str:
    """Return the reason why a history without a detected violation does not show that the property holds, or ""."""
    if reason := why_nodes_failed(history.node_failures()) or _why_nothing_judged(history, result):
        return reason
    if isinstance(result, Consistency):
        return result.why_untested() if result.fine else result.remark
    if result.fine:
        return ""
    if isinstance(result, TransactionCheckResult):
        return result.doubts[0]
    return "the search reached its step budget; raise steps_max (--steps)"


def why_nothing_completed(history: History) -> str:
    """Return a clause that says so if no operation of a history has completed, or ""."""
    if not history.operations:
        return "the history has no operation" + history.empty_hint
    if not any(operation.known for operation in history):
        failed = sum(operation.outcome is Outcome.FAIL for operation in history)
        return f"no operation completed: {failed:,} failed, and {len(history) - failed:,} have no known result"
    return ""


def _why_nothing_judged(history: History, result: HistoryResult) -> str:
    if reason := why_nothing_completed(history):
        return reason
    model = None if isinstance(result, TransactionCheckResult) else MODELS.get(result.model)
    if isinstance(model, BuiltinModel) and all(model.rejected(operation) for operation in history if operation.known):
        return "every operation that completed was refused, so nothing took effect"
    only_adds = all(one.kind == "add" and one.result is None for one in history if one.known)
    if isinstance(model, BuiltinModel) and model.name in ("set", "counter") and only_adds:
        return "no read completed, so no result could contradict the add operations"
    return ""


def history_coverage(history: History, result: HistoryResult, strict: bool, steps_max: int) -> CheckCoverage:
    """Return what the check of a history covered: the property, the step budget, and counts of operations and keys."""
    seen = {"operations": len(history), "completed": sum(operation.known for operation in history)}
    if isinstance(result, TransactionCheckResult):
        name = result.level or ("strict serializability" if strict else "serializability")
    elif isinstance(result, Consistency):
        name = f"{result.name} {result.model}"
        seen |= result.counts()
    else:
        name = result.model
        seen["keys"] = len(result.keys)
    return CheckCoverage((name,) if seen["completed"] else (), {"steps_max": steps_max}, seen)


def byzantine_nodes_of(run: Any) -> tuple[str, ...]:
    """Return the Byzantine nodes of a cluster. Only that of a protocol can have any."""
    if not hasattr(run, "programs"):
        return ()
    from gostore.protocol.byzantine import byzantine_nodes  # checking a history file loads no compiler

    return byzantine_nodes(run.programs())


def node_code_of(run: Any) -> list[object]:
    """Return the user's classes, roles or functions that the nodes of a cluster run. A plain history has none."""
    return list(run.node_code()) if hasattr(run, "node_code") else []


def correct_nodes(run: Any, deliveries: Iterable[Delivery]) -> list[str]:
    """Return the nodes of a protocol cluster that must deliver every value: the honest ones that are still up.

    A node that restarted or joined during the run was absent for a part of it. It counts only if it delivered anything.
    """
    exempt = run.late_nodes - {delivery.node for delivery in deliveries}
    exempt |= set(byzantine_nodes_of(run))
    return [name for name in run.nodes if name not in exempt and run.process_state(name) not in ("killed", "crashed")]


def why_unfinished(run: Any) -> str:
    """Return why a protocol's nodes may still deliver more values (a paused node, messages in flight), or "".

    Messages in flight are known only in a simulation.
    """
    if paused := [name for name in run.nodes if run.process_state(name) == "paused"]:
        return f"{paused[0]} is paused"
    return "messages are still in flight" if hasattr(run, "under_way") and run.under_way() else ""
