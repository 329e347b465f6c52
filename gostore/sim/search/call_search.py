"""Chooses the faults that a search injects at the calls of a user's program (:mod:`gostore.sim.search.call_faults`).

A *site* is a line that makes a call, together with its callers. Each seed gets these runs:

1. Every site gets every fault that it has not had, one site and one kind in a run. A delay takes two runs, a long and a
   brief one, because a retry or a timeout may end a long delay before the race that it has caused can show. A site
   that only a run with faults reaches, such as recovery code, gets its faults on top of those that led to it.
2. In later seeds, some sites get their faults again, at other calls and for other durations.
3. Pairs: one fault is followed by a second kind at some of the next calls, which handle the first or race with it.
4. Some runs with faults of nodes are repeated with faults at the calls that follow those.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence
from itertools import cycle, islice, repeat, zip_longest
from random import Random
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from gostore.faults.nemesis import STOPPING, Step
from gostore.sim.search.call_faults import CALL_FAULTS, CRASH, LATE, REFUSAL, SLOW, TIMEOUT, fault_at, is_call_fault
from gostore.sim.search.call_log import Call
from gostore.sim.search.result import Trial

if TYPE_CHECKING:
    from gostore.sim.search.store_trials import StoreTrialRunner

FIRST_RUNS_MAX: Final = 200
"""The most runs in a row for the faults that sites have not had. The next seed continues with the rest."""

REPEATS_PER_SEED: Final = 6
PAIRS_PER_SEED: Final = 8
COMBINED_SHARE: Final = 0.3
"""The share of the runs with faults of nodes that are repeated with faults at calls."""

CALLS_PER_RUN: Final = 4
"""The most calls that get a run's new fault. More find a bug sooner, and shrinking removes the surplus."""

FOLLOWING_CALLS: Final = 12
"""How many calls after a fault are candidates for the second one of a pair."""

_BRIEF_S: Final = (0.05, 0.5)
_MEDIUM_S: Final = (1.0, 6.0)
_LONG_S: Final = (12.0, 18.0)
"""The durations of faults: those of a race, of a program's own timeouts, and of more than a usual lease."""

_DURATIONS_S: Final = {
    SLOW: (_LONG_S, _BRIEF_S, _MEDIUM_S),
    CRASH: (_MEDIUM_S, _BRIEF_S, _LONG_S),
    LATE: (_MEDIUM_S, _BRIEF_S, _MEDIUM_S, _BRIEF_S, _LONG_S),
    TIMEOUT: (_BRIEF_S, _MEDIUM_S, _BRIEF_S, _BRIEF_S, _LONG_S),
    REFUSAL: (_BRIEF_S, _BRIEF_S, _MEDIUM_S, _BRIEF_S, _LONG_S),
}
"""The ranges that the faults of each kind at one site take in turn. Long faults cost the most CPU time."""


class _Targets(NamedTuple):
    """Calls that a run makes under the faults of ``schedule``."""

    schedule: list[Step]
    calls: list[Call]


class CallSearch:
    """Performs the runs with faults at calls."""

    def __init__(self, trials: StoreTrialRunner) -> None:
        self._trials = trials
        self._tried: Counter[tuple[Any, str]] = trials.tallies["faults at calls"]
        """How many runs have aimed each kind of fault at each site, over all seeds."""
        self._unhandled: Counter[tuple[Any, str]] = trials.tallies["unhandled errors"]
        """The sites and kinds whose error the program does not handle."""
        self._sites: dict[Any, _Targets] = {}
        self._aftermaths: list[_Targets] = []
        self._following: dict[Call, Any] = {}
        """The site of the same client's next call, which tells apart the calls after which the program branches."""
        self._crashable: Collection[str] = ()
        self._seed: int | str = 0
        self._rng = Random(0)

    def after_calm_run(self, calm: Trial, crashable: Collection[str]) -> Iterator[Trial]:
        """Begin a seed, and yield its runs of the kinds 1 to 3. Only the nodes ``crashable`` may crash."""
        self._seed = calm.seed
        self._rng = Random(f"faults at calls {calm.seed}")
        self._crashable = crashable
        self._sites = {}
        self._aftermaths = []
        self._following = {}
        repeats = REPEATS_PER_SEED if self._tried else 0
        self._learn(calm)
        yield from self._first_faults()
        for _ in range(repeats):
            if choices := self._choices():
                yield self._at_site(*min(self._rng.sample(choices, len(choices)), key=self._tried.__getitem__))
        for _ in range(PAIRS_PER_SEED):
            if self._aftermaths:
                yield from self._at_some_of(self._rng.choice(self._aftermaths))
        yield from self._first_faults()

    def after_node_faults(self, run: Trial) -> Iterator[Trial]:
        """Yield the runs that add faults at calls to this run's faults of nodes."""
        self._learn(run)
        yield from self._first_faults()
        if self._rng.random() < COMBINED_SHARE:
            began_s = run.began_s + min(step.at_s for step in run.schedule)
            later = [call for call in _candidates(run) if call.time_s >= began_s]
            yield from self._at_some_of(_Targets(run.schedule, later[: 2 * FOLLOWING_CALLS]))

    def _learn(self, run: Trial) -> None:
        """Note a run's new sites, and the calls after its first fault at a call."""
        node_faults = [step for step in run.schedule if not is_call_fault(step)]
        new_sites: dict[Any, _Targets] = {}
        latest: dict[str, Call] = {}
        calls = _candidates(run)
        for call in calls:
            if call.client in latest:
                self._following[latest[call.client]] = call.site
            latest[call.client] = call
            if call.site not in self._sites:
                schedule = schedule_before(run, call)
                targets = new_sites.setdefault(call.site, _Targets(schedule, []))
                targets.calls.extend([call] if schedule == targets.schedule else [])
        self._sites |= new_sites
        aftermath = [call for call in calls if call.faults_before == 1][:FOLLOWING_CALLS]
        if aftermath and not node_faults and not run.reason:
            self._aftermaths.append(_Targets(run.program.faults.begun[:1], aftermath))

    def _fit(self, targets: _Targets, word: str) -> list[Call]:
        """Return the calls that can have this kind of fault."""
        calls = [call for call in targets.calls if word in call.possible_faults]
        if word == CRASH:  # A scheduled crash would not wait until this node is back.
            is_alone = not any(step.word in STOPPING for step in targets.schedule)
            calls = [call for call in calls if is_alone and call.crashing_node in self._crashable]
        if word in (TIMEOUT, CRASH):
            calls = [call for call in calls if call.has_succeeded]
        return [call for call in calls if (call.site, word) not in self._unhandled]

    def _choices(self) -> list[tuple[Any, str]]:
        """Return each site with each of its possible faults: the writes first, whose faults reveal the most bugs."""
        choices = [(site, word) for word in CALL_FAULTS for site, one in self._sites.items() if self._fit(one, word)]
        return sorted(choices, key=lambda choice: TIMEOUT not in self._sites[choice[0]].calls[0].possible_faults)

    def _is_new(self, site: Any, word: str) -> bool:
        return self._tried[site, word] < (2 if word == SLOW else 1)

    def _first_faults(self) -> Iterator[Trial]:
        for _ in range(FIRST_RUNS_MAX):
            choice = next((choice for choice in self._choices() if self._is_new(*choice)), None)
            if choice is None:
                return
            yield self._at_site(*choice)

    def _at_site(self, site: Any, word: str) -> Trial:
        """Perform a run with one kind of fault at some calls of a site, which lead to different next calls."""
        targets = self._sites[site]
        fitting = self._fit(targets, word)
        branches: defaultdict[Any, list[Call]] = defaultdict(list)
        for call in self._rng.sample(fitting, len(fitting)):
            branches[self._following.get(call)].append(call)
        in_turn = [call for calls in zip_longest(*branches.values()) for call in calls if call is not None]
        if word == LATE and not self._tried[site, word]:  # The site's last write has no successor that it could undo.
            in_turn.sort(key=lambda call: call is fitting[-1])
        count = min(CALLS_PER_RUN, (len(fitting) + 1) // 2)
        tried = self._tried[site, word]
        if not self._is_new(site, word):
            # The seeds of a wave know the same tallies, so they would all repeat a fault for the same duration.
            durations_s = _durations_from(word, tried + self._trials.place_in_wave)
        else:
            durations_s = repeat(_BRIEF_S) if tried else _durations_from(word, 0)
        run = self._run(targets, word, in_turn[:count], durations_s)
        self._tried[site, word] += 1
        if run.program.log.unhandled and word in (REFUSAL, TIMEOUT, LATE):
            self._unhandled[site, word] += 1
        return run

    def _at_some_of(self, targets: _Targets) -> Iterator[Trial]:
        """Yield a run with one kind of fault at some of these calls, if they can have any."""
        if words := [word for word in CALL_FAULTS if self._fit(targets, word)]:
            word = self._rng.choice(words)
            fitting = self._fit(targets, word)
            calls = self._rng.sample(fitting, self._rng.randint(1, min(CALLS_PER_RUN, len(fitting))))
            yield self._run(targets, word, calls, _durations_from(word, self._rng.randrange(len(_DURATIONS_S[word]))))

    def _run(
        self, targets: _Targets, word: str, calls: Sequence[Call], ranges_s: Iterator[tuple[float, float]]
    ) -> Trial:
        steps = [fault_at(call, word, round(self._rng.uniform(*next(ranges_s)), 2)) for call in calls]
        run = self._trials.run(self._seed, [*targets.schedule, *steps])
        # An earlier fault may have kept the program from a later one's call, and shrinking need not find that out.
        run.schedule = [step for step in run.schedule if not is_call_fault(step) or step in run.program.faults.begun]
        self._learn(run)
        return run


def _durations_from(word: str, first: int) -> Iterator[tuple[float, float]]:
    return islice(cycle(_DURATIONS_S[word]), first, None)


def schedule_before(run: Trial, call: Call) -> list[Step]:
    """Return the faults that lead to a call. Without the later ones, the run is the same up to the first of them."""
    node_faults = [step for step in run.schedule if not is_call_fault(step)]
    return [*node_faults, *run.program.faults.begun[: call.faults_before]]


def _candidates(run: Trial) -> list[Call]:
    return [call for call in run.program.log.calls if call.possible_faults]
