"""Builds the result of a search: its outcome, what it has covered, and the sentence that reports both."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from gostore.check.api import check as judged_history
from gostore.explore.counterexample_token import (
    Token,
    describe_steps,
    encode_steps,
    hash_of,
)
from gostore.explore.diagnosis.trace_events import JournalContinuation
from gostore.explore.inherited_history import history_after
from gostore.explore.model.fixed_random import KINDS
from gostore.explore.model.global_state import Budget, Rules
from gostore.explore.model.monitors import LinearizabilityMonitor
from gostore.explore.result import Exploration
from gostore.explore.search.reference import ReferenceSearch
from gostore.explore.search.subsumption_search import Failure, Search, is_externally_visible
from gostore.explore.search.unbounded_state import growing_attribute
from gostore.explore.search_config import Setup
from gostore.usercode.runtime.resource_limits import lift
from gostore.viz.cluster.view_model import plural

DOUBLES: Final = 1
"""The number of duplicates allowed in the ``once`` network. The ``growing`` network allows any number."""

INTERRUPTED: Final = "it was interrupted"

AnySearch = Search | ReferenceSearch


def has_no_effect(rules: Rules) -> bool:
    """Return whether messages were delivered, but none changed a node's state or caused any response."""
    arrived = [(state, outcome) for state, event, outcome in rules.nodes.callbacks_run() if event.kind == "message"]
    return bool(arrived) and not any(
        outcome.state != state or outcome.sent or is_externally_visible(outcome) for state, outcome in arrived
    )


@dataclass(frozen=True, slots=True)
class SearchReport:
    """The searches of one call of :func:`gostore.explore` when they end. ``worlds`` counts all visited states."""

    config: Setup
    budget: Budget
    searches: list[AnySearch]
    worlds: int

    def _limits(self) -> str:
        config, (timers, crashes, _) = self.config, self.budget
        timed = self._timed()
        counts = [(len(config.names), "node"), (sum(map(len, config.asks)), "request"), (timers * timed, "timer"),
                  (crashes, "power cut")]  # fmt: skip
        return ", ".join(plural(count, word) for count, word in counts if count)

    def complete(self, rules: Rules, *, repeats: bool) -> Exploration:
        """Build the result of a search that has visited every state. ``repeats``: duplicates may have an effect."""
        network = {
            "growing": "messages may get lost and arrive any number of times",
            "once": f"messages may get lost, and {DOUBLES} may arrive twice",
            "fifo": "messages arrive in order",
        }[rules.network if repeats else "growing"]
        sentence = f"No order of messages breaks it: {self._limits()}; {network}. {self.worlds:,} worlds, complete."
        if rules.nodes.answers.used:
            sentence += f" Random numbers were the same in each callback; {len(KINDS)} kinds were tried."
        never = self._vacuity_warning(rules)
        if never or has_no_effect(rules):
            sentence += f" But {never or 'no message changes anything'}."
        # A larger timer budget might allow a reply.
        never = "" if self._timed() else never
        return self._without_violation(Exploration(None, (), self.worlds, True, sentence, never=never))

    def _without_violation(self, result: Exploration) -> Exploration:
        """Attach the search's configuration to a result without a violation, and return that result."""
        if self.config.start is None:
            doubles = 0 if self.config.channels == "fifo" else DOUBLES
            result._setup, result._always = self.config, self.config.spec.always
            result._budget = self.budget._replace(doubles=doubles)
        return result

    def _timed(self) -> bool:
        """Return whether the protocol has set a timer in any state seen so far."""
        return any(state.timers for search in self.searches for state in search.rules.nodes.states)

    def _vacuity_warning(self, rules: Rules) -> str:
        """Return a warning if the result is vacuous: nothing happened, or some request was never answered; else ""."""
        clients = rules.clients
        if not clients.asks and rules.nodes.callbacks <= rules.count:
            return "nothing happens without requests: name some, as in ask={'n1': ['enter', 'leave']}"
        for client, asks in enumerate(clients.asks):
            answered = max(front.at[client] for front in clients.fronts) // 2
            if answered < len(asks):
                return f"no order answers {asks[answered].client}'s request {asks[answered].kind}"
        return ""

    def unfinished(self, stopped: str) -> Exploration:
        """Build the result of a search that was cut off for the reason ``stopped``."""
        lift()  # it may have stopped for lack of memory
        worlds = self.worlds
        sentence = f"Nothing found in {worlds:,} worlds, but {stopped}: {self._limits()}."
        level = max(search.level for search in self.searches)
        if level > 0:
            sentence += f" All orders with up to {level - 1} timers and crashes were tried."
        if stopped != INTERRUPTED and self.config.peek is None:
            network, answers = self.searches[0].rules.network, self.searches[0].rules.nodes.answers.kind
            self.searches.clear()  # free memory for the long random execution
            growing = growing_attribute(self.config.rules(network, self.budget._replace(crashes=0), answers))
            sentence += f" It may never end: {growing}." if growing else ""
        return self._without_violation(Exploration(None, (), worlds, False, sentence))

    def violation(self, rules: Rules, failure: Failure) -> Exploration:
        """Build the result that reports a counterexample."""
        worlds = self.worlds
        config, violation = self.config, failure.what
        result = Exploration(violation, tuple(describe_steps(rules, failure.steps)), worlds, False, violation)
        result._setup, result._always = config, self.config.spec.always
        if config.start is None:
            result._token = self._token(rules, failure)
            if failure.kind == "check":  # the check of a complete history gives the best description
                result.found = result.sentence = result.replay().violation or violation
        else:
            result._later = self._token(rules, failure)
            result.continued = JournalContinuation(config.start, rules, failure, self.config.spec.always, config.peek)
            if failure.kind == "check" and isinstance(rules.clients.judge, LinearizabilityMonitor):
                judged = judged_history(history_after(config.start, rules, failure.steps), config.check)
                result.found = result.sentence = judged.sentence
        return result

    def _token(self, rules: Rules, failure: Failure) -> Token:
        config, steps = self.config, encode_steps(rules, failure.steps)
        classes = {name: hash_of(program) for name, program in zip(config.names, config.programs, strict=True)}
        return Token(
            len(config.names), config.channels, rules.network, rules.nodes.answers.kind, config.asks,
            config.check if isinstance(config.check, str) else None, steps,
            failure.what, failure.kind, classes,
        )  # fmt: skip
