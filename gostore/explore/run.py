"""Searches the networks in turn, and finds the shortest failure.

All on one processor. Each half of the first worlds leads to more than 90% of all others, in locks and in elections, so
that two processes would do the same work twice.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from gostore.check.answer import check as judged_history
from gostore.check.own import OwnModel, is_own
from gostore.core.arguments import own_number
from gostore.core.errors import ConfigError, PolicyError
from gostore.explore.answers import KINDS
from gostore.explore.before import history_after
from gostore.explore.chance import chance_changes_nothing
from gostore.explore.continued import Continued
from gostore.explore.exact import ExactSearch
from gostore.explore.growing import GrowingSearch
from gostore.explore.growth import growing_attribute
from gostore.explore.judges import Delivered, Requests
from gostore.explore.nodes import TooMany
from gostore.explore.path import Token, budget_of, hash_of, shortened, tell, texts_of
from gostore.explore.plain import PlainSearch
from gostore.explore.repeats import repeats_change_nothing
from gostore.explore.result import Exploration
from gostore.explore.search import Failure, Invariant, Search, seen_outside
from gostore.explore.setup import Setup, setup
from gostore.explore.world import Budget, Rules
from gostore.system.garbage import fewer_collections
from gostore.system.watched import StatusLine, is_watched
from gostore.usercode.bounds import MEMORY_BYTES_MAX, Bounds, data_bytes, lift
from gostore.viz.scene import plural

FIRST_WORLDS: Final = 50_000
"""Searched in the network that is likely to end first, before it is the turn of the other."""

GLANCE_WORLDS: Final = 2_000
"""Searched before that in the growing network where power cuts multiply the worlds of the other: it may end at once."""

SLICE_WORLDS: Final = 10_000
"""Searched in one network after the other from then on."""

DOUBLES: Final = 1
"""Messages that arrive twice in the network ``once``. In the other one, all may, and any number of times."""

WATCHED_WORLDS: Final = 50_000
"""A search that ends earlier does not show how far it is. This is no time, so that a saved notebook looks the same
everywhere."""

INTERRUPTED: Final = "it was interrupted"

SHORTER_MAX: Final = 4
"""Worlds that are searched for a shorter failure, for each that was searched for the first one."""

STUCK_WORLDS_MAX: Final = 60_000
"""Searched for requests that wait for ever, once nothing else was found."""

STEPS_MAX: Final = 50
"""Of timers, and of crashes."""

CALLBACKS_EACH: Final = 10
"""Calls of the classes for each world that may be searched; usual searches need one or two. A class whose messages are
always new ones has thousands of them under way, and would be called with each in every world."""
CALLBACKS_MIN: Final = 10_000

LOOK_WORLDS: Final = 1_000
"""Searched, at most, before the limits of time and memory are looked at."""

LOOK_S: Final = 0.1
"""How often they are looked at where worlds are slow: a callback may work for seconds."""

SMALL_BYTES: Final = 1 << 26
"""A search that has taken less is not why a callback gets no memory."""

AnySearch = Search | PlainSearch


def judges_of(check: Any, always: Invariant | None) -> tuple[Any, Invariant | None]:
    """A check of the clients' answers or of deliveries, and an invariant. Raises :class:`ConfigError`."""
    if is_own(check):
        return OwnModel(check), always
    if callable(check) and not isinstance(check, Delivered):
        if always is not None:
            raise ConfigError("check and always are both functions: name one of them")
        return None, check
    return check, always


def search(
    protocol: Any,
    nodes: int,
    *,
    ask: Mapping[str, Sequence[Any]] | None,
    check: Any,
    always: Invariant | None,
    peek: str | None,
    timers: int,
    crashes: int,
    others: Mapping[str, Any] | None,
    channels: str,
    start: Any,
    limit_s: float,
    worlds_max: int,
) -> Exploration:
    """See :func:`gostore.explore`."""
    nodes, timers, crashes, limit_s, worlds_max = map(own_number, (nodes, timers, crashes, limit_s, worlds_max))
    check, always = judges_of(check, always)
    if always is not None and not callable(always):
        raise ConfigError(
            f"always = {always!r}: expected a function of the nodes' objects, which returns what is wrong"
        )
    if peek is not None and not isinstance(peek, str):
        raise ConfigError(f"peek = {peek!r}: expected the name of a request, such as 'leader'")
    if peek is not None and always is None:
        raise ConfigError(f"peek = {peek!r}: the answers are for `always`, which is missing")
    for name, value in (("timers", timers), ("crashes", crashes)):
        if type(value) is not int or not 0 <= value <= STEPS_MAX:
            raise ConfigError(f"{name} = {value!r}: allowed are 0 to {STEPS_MAX}")
    if isinstance(limit_s, bool) or not isinstance(limit_s, int | float) or not limit_s > 0:
        raise ConfigError(f"limit_s = {limit_s!r}: expected seconds, more than 0")
    if type(worlds_max) is not int or worlds_max < 1:
        raise ConfigError(f"worlds_max = {worlds_max!r}: expected a number of worlds, 1 or more")
    begun = time.monotonic()
    start = getattr(start, "cluster", start)  # of a repeated run
    found = setup(protocol, nodes, ask=ask, check=check, others=others, channels=channels, peek=peek, start=start)
    course = _Course(found, Budget(timers, crashes), always, begun + limit_s, worlds_max)
    with Bounds(nodes).applied(), fewer_collections():
        result = found.settled(course.run)
    result.wall_s = time.monotonic() - begun
    return result


def has_no_effect(rules: Rules) -> bool:
    """Whether messages arrive and none of them changes a node, or is answered."""
    arrived = [(state, outcome) for state, event, outcome in rules.nodes.callbacks_run() if event.kind == "message"]
    return bool(arrived) and not any(
        outcome.state != state or outcome.sent or seen_outside(outcome) for state, outcome in arrived
    )


def _taken_bytes(memory: int) -> int:
    """By the search. ``memory``: of the process, before it began."""
    return (data_bytes() or 0) - memory


def _too_large(taken_bytes: int) -> str:
    """Why it stops. It may take as much as a node's callbacks, and less where less is free."""
    return f"it takes more than {min(taken_bytes, MEMORY_BYTES_MAX) / (1 << 30):.2g} GiB"


def _lacks_memory(search: AnySearch, memory: int) -> bool:
    """Whether a callback has failed because the search itself had most of the memory."""
    failure = search.failure
    if failure is None or failure.kind != "failed" or "MemoryError" not in failure.what:
        return False
    return _taken_bytes(memory) > SMALL_BYTES


@dataclass(slots=True)
class _Course:
    """One call of :func:`explore`."""

    found: Setup
    budget: Budget
    always: Invariant | None
    end_s: float
    worlds_max: int
    worlds: int = 0
    """In searches that have ended."""
    searches: list[AnySearch] = field(default_factory=list)
    stopped: str = ""
    """Why the search is not complete."""
    repeats: bool = True
    """Whether messages that arrive again can change anything."""
    _looked_s: float = 0.0
    _look_worlds: int = 1

    def run(self) -> Exploration:
        """Raises :class:`~gostore.explore.nodes.Depends`, and is called again."""
        self.worlds, self.stopped, self.repeats = 0, "", True
        memory = data_bytes() or 0
        ended: AnySearch | None = None
        line = StatusLine()
        try:
            for kind in KINDS:
                if ended is not None and self._is_the_same(ended.rules, kind):
                    continue
                self.searches = self._begin(kind)
                ended = self._advance(line, memory)
                if ended is None:
                    return self._unfinished()
                if ended.failure is not None:
                    return self._failure(ended, ended.failure)
                if (stuck := self._stuck()) is not None:
                    return stuck
                self.worlds = self._searched()
                if not ended.rules.nodes.answers.used:
                    break
        finally:
            line.clear()
        assert ended is not None, "there is a first kind of answers"
        return self._complete(ended)

    def _is_the_same(self, rules: Rules, answers: str) -> bool:
        """Whether a complete search says what one with other random numbers would."""
        others = self.found.rules(rules.network, self.budget, answers).nodes
        looks_inside = self.always is not None and self.found.peek is None
        return chance_changes_nothing(rules.nodes, others, looks_inside=looks_inside)

    def _begin(self, answers: str) -> list[AnySearch]:
        """The searches of all networks, first the one that is likely to end first."""
        found, always = self.found, self.always
        if found.channels == "fifo":
            return [PlainSearch(found.rules("fifo", self.budget, answers), always)]
        growing = GrowingSearch(found.rules("growing", self.budget, answers), always)
        # Without power cuts, no request may wait for ever as long as no message is lost.
        looks_for_stuck = found.check is not None and not self.budget.crashes
        once = (ExactSearch if looks_for_stuck else Search)(growing.rules.again("once", self.budget), always)
        # What timers send is sent again and again; in a network where it only arrives once, these are many messages.
        repeats = self.budget.timers and any(state.timers for state in growing.rules.nodes.states)
        return [growing, once] if repeats else [once, growing]

    def _stuck(self) -> Exploration | None:
        """Does a request wait for ever? Copies of messages could hide that, so that a network without any decides."""
        most = min(STUCK_WORLDS_MAX, self.worlds_max)
        for search in self.searches:
            if isinstance(search, ExactSearch):
                while search.waits is None and not search.complete and search.worlds < most and not self._is_late():
                    search.advance(self._look_worlds)
                if (failure := search.failure or search.waits) is not None:
                    return self._failure(search, failure)
        return None

    def _advance(self, line: StatusLine, memory: int) -> AnySearch | None:
        """The first search that has ended; None when all stopped before that."""
        nodes = self.searches[0].rules.nodes
        nodes.callbacks_max = max(CALLBACKS_EACH * self.worlds_max, CALLBACKS_MIN)
        try:
            for place, most in self._turns():
                search = self.searches[place]
                end = search.worlds + min(most, self.worlds_max - self._searched())
                while search.worlds < end and not search.complete and search.failure is None:
                    search.advance(min(self._look_worlds, end - search.worlds))
                    if _lacks_memory(search, memory):
                        raise MemoryError
                    self.stopped = self._why_stop(memory)
                    if self.stopped and search.failure is None and not search.complete:
                        return None
                    if self._searched() >= WATCHED_WORLDS and is_watched():
                        line.show(f"{self._searched():,} worlds so far")
                if search.failure is not None or (search.complete and self._is_enough(search)):
                    self.stopped = ""
                    return search
                if self._searched() >= self.worlds_max:
                    self.stopped = f"there are more than {self.worlds_max:,} worlds"
                    break
        except TooMany:
            self.stopped = f"it has called the class more than {nodes.callbacks:,} times"
        except KeyboardInterrupt:
            self.stopped = INTERRUPTED
        except MemoryError:  # before the next look
            lift()
            self.stopped = _too_large(_taken_bytes(memory))
        finally:
            nodes.callbacks_max = float("inf")
        return None

    def _turns(self) -> Iterator[tuple[int, int]]:
        """Which search is next, by its place, and for how many worlds. Never by time, so that all machines agree."""
        last = len(self.searches) - 1
        if self.budget.crashes and isinstance(self.searches[last], GrowingSearch):
            yield last, GLANCE_WORLDS
        yield 0, FIRST_WORLDS
        while True:
            yield last, SLICE_WORLDS
            yield 0, SLICE_WORLDS

    def _searched(self) -> int:
        """Worlds so far."""
        return self.worlds + sum(search.worlds for search in self.searches)

    def _why_stop(self, memory: int) -> str:
        """Limits other than the number of worlds; empty while the search may go on."""
        if self._is_late():
            return "the time is over"
        if (taken_bytes := _taken_bytes(memory)) > MEMORY_BYTES_MAX:
            return _too_large(taken_bytes)
        return ""

    def _is_late(self) -> bool:
        """Whether the time is over. Sets how many worlds are searched until the next look."""
        now_s = time.monotonic()
        took_s, self._looked_s = now_s - self._looked_s, now_s
        self._look_worlds = min(LOOK_WORLDS, max(1, int(self._look_worlds * min(2.0, LOOK_S / max(took_s, 1e-9)))))
        return now_s > self.end_s

    def _is_enough(self, search: AnySearch) -> bool:
        """Whether its network has repeated messages, or these change nothing. Otherwise a search with some follows."""
        rules = search.rules
        if rules.network != "once" or rules.budget.doubles:
            return True
        if isinstance(search, ExactSearch) and search.waits is not None:
            search.failure = search.waits
            return True
        if repeats_change_nothing(rules):
            self.repeats = False
            return True
        self.worlds += search.worlds
        again = rules.again("once", self.budget._replace(doubles=DOUBLES))
        self.searches[self.searches.index(search)] = Search(again, self.always)
        return False

    # results

    def _limits(self) -> str:
        found, (timers, crashes, _) = self.found, self.budget
        timed = self._timed()
        counts = [(len(found.names), "node"), (sum(map(len, found.asks)), "request"), (timers * timed, "timer"),
                  (crashes, "power cut")]  # fmt: skip
        return ", ".join(plural(count, word) for count, word in counts if count)

    def _complete(self, ended: AnySearch) -> Exploration:
        network = {
            "growing": "messages may get lost and arrive any number of times",
            "once": f"messages may get lost, and {DOUBLES} may arrive twice",
            "fifo": "messages arrive in order",
        }[ended.rules.network if self.repeats else "growing"]
        sentence = f"No order of messages breaks it: {self._limits()}; {network}. {self.worlds:,} worlds, complete."
        if ended.rules.nodes.answers.used:
            sentence += f" Random numbers were the same in each callback; {len(KINDS)} kinds were tried."
        never = self._never(ended.rules)
        if never or has_no_effect(ended.rules):
            sentence += f" But {never or 'no message changes anything'}."
        # With more timers there might be an answer.
        never = "" if self._timed() else never
        return self._nothing(Exploration(None, (), self.worlds, True, sentence, never=never))

    def _nothing(self, result: Exploration) -> Exploration:
        """A result without a failure, which knows what was searched."""
        if self.found.start is None:
            doubles = 0 if self.found.channels == "fifo" else DOUBLES
            result._setup, result._always = self.found, self.always
            result._budget = self.budget._replace(doubles=doubles)
        return result

    def _timed(self) -> bool:
        """Whether the class sets timers."""
        return any(state.timers for search in self.searches for state in search.rules.nodes.states)

    def _never(self, rules: Rules) -> str:
        """Something that should be possible and never happened."""
        clients = rules.clients
        if not clients.asks and rules.nodes.callbacks <= rules.count:
            return "nothing happens without requests: name some, as in ask={'n1': ['enter', 'leave']}"
        for client, asks in enumerate(clients.asks):
            answered = max(front.at[client] for front in clients.fronts) // 2
            if answered < len(asks):
                return f"no order answers {asks[answered].client}'s request {asks[answered].kind}"
        return ""

    def _unfinished(self) -> Exploration:
        lift()  # it may have stopped for lack of memory
        worlds = self._searched()
        sentence = f"Nothing found in {worlds:,} worlds, but {self.stopped}: {self._limits()}."
        level = max(search.level for search in self.searches)
        if level > 0:
            sentence += f" All orders with up to {level - 1} timers and crashes were tried."
        if self.stopped != INTERRUPTED and self.found.peek is None:
            network, answers = self.searches[0].rules.network, self.searches[0].rules.nodes.answers.kind
            self.searches.clear()  # to have memory for another one
            growing = growing_attribute(self.found.rules(network, self.budget._replace(crashes=0), answers))
            sentence += f" It may never end: {growing}." if growing else ""
        return self._nothing(Exploration(None, (), worlds, False, sentence))

    def _failure(self, search: AnySearch, failure: Failure) -> Exploration:
        """Raises :class:`PolicyError` for a class that cannot even start, as a simulation does."""
        if failure.kind == "failed" and not failure.steps:
            raise PolicyError(failure.what)
        worlds = self._searched()
        rules, failure = self._shortest(search, failure)
        found, what = self.found, failure.what
        result = Exploration(what, tuple(texts_of(rules, failure.steps)), worlds, False, what)
        result._setup, result._always = found, self.always
        if found.start is None:
            result._token = self._token(rules, failure)
            if failure.kind == "check":  # which says it best of a whole run
                result.found = result.sentence = result.replay().violation or what
        else:
            result._later = self._token(rules, failure)
            result.continued = Continued(found.start, rules, failure, self.always, found.peek)
            if failure.kind == "check" and isinstance(rules.clients.judge, Requests):
                judged = judged_history(history_after(found.start, rules, failure.steps), found.check)
                result.found = result.sentence = judged.sentence
        return result

    def _token(self, rules: Rules, failure: Failure) -> Token:
        found, steps = self.found, tell(rules, failure.steps)
        classes = {name: hash_of(program) for name, program in zip(found.names, found.programs, strict=True)}
        return Token(
            len(found.names), found.channels, rules.network, rules.nodes.answers.kind, found.asks,
            found.check if isinstance(found.check, str) else None, steps,
            failure.what, failure.kind, classes,
        )  # fmt: skip

    def _shortest(self, search: AnySearch, failure: Failure) -> tuple[Rules, Failure]:
        """Search again in the order of steps, with no more timers and crashes than the failure uses."""
        failure = shortened(search.rules, failure, self.always)
        budget = Budget(*map(min, budget_of(failure.steps), search.rules.budget))
        rules = search.rules.again(search.rules.network, budget)
        below = len(failure.steps)
        again = (PlainSearch if rules.network == "fifo" else Search)(rules, self.always, below=below)
        most = SHORTER_MAX * (search.worlds + SLICE_WORLDS)
        try:
            while again.failure is None and not again.complete and again.worlds < most:
                again.advance(SLICE_WORLDS)
        except KeyboardInterrupt:
            pass
        better = again.failure
        return (rules, better) if better is not None and len(better.steps) < below else (search.rules, failure)
