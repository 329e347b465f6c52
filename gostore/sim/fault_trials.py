"""Runs the system and workload of a fault search under one schedule at a time, and judges each run."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

from gostore.check import check as check_run
from gostore.check.predicates import Invariant, Invariants, functions_in
from gostore.check.property_names import describe_properties
from gostore.check.specification import Specification, normalize_checks
from gostore.core.errors import BadRequest
from gostore.core.verdict import (
    Verdict,
)
from gostore.faults.scripted_scenario import Schedule
from gostore.sim.errors import DeterminismError
from gostore.sim.fault_search_result import Trial
from gostore.sim.faulty_run import PATIENCE_S, FaultyRun, RunEnded
from gostore.sim.protocol_cluster import SimProtocolCluster
from gostore.testbed.protocol_cluster import ProtocolCluster
from gostore.usercode.runtime.error_reports import describe_user_error, quiet

_NO_EXCEPTION: Final = "no unhandled exception"
_ASSERTIONS: Final = "the assertions of the test"

Workload = Callable[[Any], Awaitable[object]]


class TrialRunner:
    """Runs one system and workload under many schedules, and counts what the runs have covered.

    ``specs`` are watched throughout each run, and ``check`` is evaluated at its end.
    """

    def __init__(
        self, create: Callable[..., Any], workload: Workload | None, check: Any, specs: Sequence[Specification]
    ) -> None:
        self._create = create
        self._workload = workload
        self._check = check
        self._specs = specs
        self.seen = {"seeds": 0, "runs": 0, "faults": 0, "inconclusive runs": 0}
        specified = [words for spec in specs for words in describe_properties(spec)]
        self.properties = dict.fromkeys([*specified, *([_ASSERTIONS] if workload else []), _NO_EXCEPTION])
        self.unreached = [one for spec in specs for one in functions_in(spec.sometimes)]
        """The predicates of ``sometimes`` that no run has made true."""
        self._final_functions = () if inspect.iscoroutinefunction(check) else _functions_in_check(check)
        self.skipped = ""
        """The first notice that an invariant was not evaluated because a node was down, or ""."""
        self.false_earlier = ""
        """The warning that a function in ``check`` was false before the end of a run, or ""."""
        self.raised_earlier = ""
        """The warning that such a function raised an exception before the end of a run, or ""."""

    def run(self, seed: int | str, schedule: Schedule) -> Trial:
        cluster = self._create(seed=seed)
        if not isinstance(cluster, ProtocolCluster):
            raise BadRequest("search_faults tests hosts or a protocol; for the store, run `gostore sim`")
        run = Trial(seed, list(schedule), cluster)
        watched = self._watch(run)
        with quiet():
            try:
                with suppress(RunEnded):
                    cluster.start_sync()
                    self._perform(run, watched)
                failures = cluster.node_failures()
            finally:
                cluster.stop_sync()
        for one in watched:
            self._take_result(run, one)
        if failures:  # this is the likely cause of any other symptom
            run.violated, run.violation, run.reason, run.verdict = [_NO_EXCEPTION], failures[0], "", None
        self.seen["runs"] += 1
        self.seen["faults"] += len(schedule)
        self.seen["inconclusive runs"] += bool(run.reason)
        return run

    def _watch(self, run: Trial) -> list[FaultyRun]:
        cluster = run.cluster
        if not isinstance(cluster, SimProtocolCluster):
            if self._specs:
                raise BadRequest("always= needs a protocol class, because the objects of a host's program are its own")
            return []
        if self._final_functions and not self.false_earlier:
            final = Invariants(self._final_functions, cluster.nodes, lambda skipped: None)
            observer = partial(self._note_if_false, final, run)
            cluster.watch_invariants(Invariants([observer], (), lambda skipped: None))
        return [FaultyRun(spec, cluster) for spec in self._specs]

    def _note_if_false(self, final: Invariants, run: Trial, nodes: Mapping[str, Any]) -> None:
        if self.false_earlier or not run.has_begun:
            return
        moment = f"{run.cluster.sim.now:.3f} s of seed {run.seed!r}"
        messages = run.cluster.messages_in_flight() if final.reads_messages else None
        try:
            violation = final.violation(nodes, messages)
        except Exception as error:  # The function need only be defined after healing, so the run goes on.
            self.raised_earlier = self.raised_earlier or (
                f"check= is evaluated only after healing, but at {moment} it raised {describe_user_error(error)}; if "
                "it must hold in every state, pass it as always="
            )
            return
        if violation:
            self.false_earlier = (
                f"check={violation.invariant} is evaluated only after healing, but it was false at {moment} "
                f"({violation}); if it must hold in every state, pass always={violation.invariant}"
            )

    def _perform(self, run: Trial, watched: Sequence[FaultyRun]) -> None:
        try:
            run.cluster.run(self._scenario(run, watched))
            for one in watched:
                if doubt := one.judge(expects_replies=self._workload is None and not run.schedule):
                    run.reason = doubt
                    run.is_stalled = True
                    return
            self._judge(run)
        except (BadRequest, DeterminismError, RunEnded):
            raise
        except Exception as error:
            if assertion := _failed_assertion(error):
                run.violated, run.violation = [_ASSERTIONS], describe_user_error(assertion)
            else:
                run.error, run.reason = error, f"the test does not handle {describe_user_error(error)}"

    async def _scenario(self, run: Trial, watched: Sequence[FaultyRun]) -> None:
        sim = run.cluster.sim
        run.has_begun = True
        run.began_s = sim.now
        if hasattr(sim.scheduler, "file_changes"):
            sim.scheduler.file_changes = run.file_changes
        asking = next((one for one in watched if one.spec.ask), None)

        async def work() -> None:
            if self._workload is not None:
                await _run_workload(self._workload, run.cluster)
            elif asking is not None:
                await asking.send_all_requests(PATIENCE_S)
            run.duration_s = sim.now - run.began_s

        await asyncio.gather(work(), run.cluster.perform(run.schedule))
        if asking is not None and not run.schedule and not run.cluster.asked:
            raise BadRequest("the workload replaces ask=, but sends no request; leave it out to send those of ask=")

    def _take_result(self, run: Trial, watched: FaultyRun) -> None:
        """Add what was seen of one specification to ``run``."""
        checks = watched.checks
        self.skipped = self.skipped or str(next(iter(checks.skipped), ""))
        self.unreached = [one for one in self.unreached if not checks.is_satisfied("sometimes", one)]
        if watched.error is not None:
            run.error = watched.error
            run.reason = f"a property raised {describe_user_error(watched.error)}"
        elif (violation := watched.violation) is not None:
            run.violated = watched.subjects()
            run.violation = violation.text
            run.violated_at_s = violation.time_s
            run.verdict = checks.latest if violation.kind == "check" else None
            run.reason = ""
        elif not run.violation and not run.reason:
            reasons = [checks.latest.reason if checks.latest is not None else "", *checks.unevaluated_invariants()]
            run.reason = "; ".join(filter(None, reasons))

    def _judge(self, run: Trial) -> None:
        cluster = run.cluster
        check = self._check
        if inspect.iscoroutinefunction(check):
            result = cluster.run(check(cluster))
        elif check is None:
            result = check_run(cluster.history) if cluster.protocol == "asyncio" and cluster.history else None
        else:
            result = check_run(cluster.history if cluster.protocol == "asyncio" else cluster, check)
        if isinstance(result, Verdict):
            run.verdict, run.violation, run.reason = result, result.violation, result.reason
            names = result.checked.properties
            if self._final_functions:
                names = tuple(f"{name} after healing" for name in names)
            run.violated = names if result.violation else ()
            self.properties = dict.fromkeys(names) | self.properties
        elif result is False:
            run.violated = [_ASSERTIONS]
            run.violation = "the check returned False"
        elif result not in (None, True):
            raise BadRequest(f"the check returned {result!r:.60}; let it assert, or return a result of gs.check")


async def _run_workload(workload: Workload, cluster: ProtocolCluster) -> None:
    if not inspect.isawaitable(started := workload(cluster)):
        raise BadRequest(f"the workload returned {started!r:.60}; define it with `async def`")
    await started


def _functions_in_check(check: Any) -> tuple[Invariant, ...]:
    """Return the plain functions of the nodes that ``check`` consists of; a model or a named check has none."""
    return functions_in(normalize_checks(check, None)[1])


def _failed_assertion(error: BaseException) -> BaseException | None:
    """Return the ``AssertionError`` that an exception is, or that the exception of a task group contains."""
    if isinstance(error, BaseExceptionGroup):
        return next(filter(None, map(_failed_assertion, error.exceptions)), None)
    return error if isinstance(error, AssertionError) else None
