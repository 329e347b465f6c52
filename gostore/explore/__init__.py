"""An explicit-state model checker for protocol classes. See ``docs/protocols/explore.md``.

It tries every interleaving of message deliveries, timers, crashes and message losses within given bounds, and reports
the shortest counterexample. :mod:`gostore.explore.model.global_state` defines the model,
:mod:`gostore.explore.search.subsumption_search` searches its state space,
:mod:`gostore.explore.diagnosis.turning_point` diagnoses a counterexample, and
:mod:`gostore.explore.replay.counterexample` replays it in a simulated cluster.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from gostore.check.initial_value import FROM_HISTORY
from gostore.check.predicates import Invariant, Predicate
from gostore.check.specification import DEFAULT_TIMERS, accepts_specification
from gostore.compat.renames import renamed_keywords
from gostore.explore.interrupts import Interrupts
from gostore.lazy import callable_package
from gostore.protocol.assumptions import ASSUMED

if TYPE_CHECKING:
    from gostore.explore.result import Exploration
    from gostore.protocol import NodesArgument

__all__ = ["explore"]

MAX_STATES: Final = 3_000_000
"""The default limit on the number of global states in a search. Each takes about 200 bytes."""

LIMIT_S: Final = 45.0

SIMULATIONS: Final = 6


@renamed_keywords(worlds_max="max_states")
@accepts_specification
def explore(
    protocol: Any,
    nodes: NodesArgument = ASSUMED,
    *,
    ask: Mapping[str, Sequence[Any]] | None = None,
    check: Any = None,
    consistency: str | None = None,
    initial: Any = FROM_HISTORY,
    kinds: Mapping[str, str | None] | None = None,
    always: Invariant | Sequence[Invariant] | None = None,
    sometimes: Predicate | Sequence[Predicate] | None = None,
    eventually: Predicate | Sequence[Predicate] | None = None,
    eventually_always: Predicate | Sequence[Predicate] | None = None,
    peek: str | None = None,
    timers: int | Mapping[str, int] = DEFAULT_TIMERS,
    crashes: int = 0,
    restarts: bool = ASSUMED,
    others: Mapping[str, Any] | None = None,
    byzantine: Mapping[Any, Any] | None = None,
    channels: str = ASSUMED,
    symmetric: str | Collection[str | Collection[str]] | None = None,
    partition: Sequence[Sequence[str]] | None = None,
    prune: Callable[[Mapping[str, Any]], object] | None = None,
    clock_drift: float | None = None,
    clock_resolution_s: float | None = None,
    clock_ticks: int | None = None,
    max_delay_s: float | None = ASSUMED,
    fair_draws: bool = False,
    deadlock: bool = True,
    start: Any = None,
    mode: str = "exhaustive",
    seed: int | str | None = None,
    reductions: bool = True,
    simulations: int = SIMULATIONS,
    limit_s: float = LIMIT_S,
    max_states: int = MAX_STATES,
    max_memory: float | str | None = None,
) -> Exploration:
    """Model-check a protocol: try every interleaving of its events, and report the shortest counterexample.

    ``gs.explore(Turn, 3, ask={"n1": ["enter", "leave"], "n2": ["enter", "leave"]}, check="lock")``

    ``protocol`` is a class, or a :class:`~gostore.check.specification.Specification`; further arguments then replace
    its fields, as in ``gs.explore(spec, crashes=1)``. ``nodes`` is a number, a list of names or a networkx graph.
    A mapping of roles replaces both: ``gs.explore({"server": gs.role(Server, 3), "client": Client}, ...)``.
    By default there are 3 nodes and lossy channels, unless the class declares other assumptions with ``gs.assumes``.

    ``ask`` maps a node to the requests that its client sends, one after the other; ``("add", 5)`` is a request with
    arguments. Additional clients of a node are named ``"n1/2"``, ``"n1/3"`` and so on. A request that begins with
    the name of a node goes to that node, so ``{"alice": [("n1", "write", 5), ("n2", "read")]}`` is one client of two.

    ``check`` is the property to verify, as for :func:`gostore.check`: a model of the requests (``"lock"``, ``"queue"``,
    ..., or a class with ``step``) or a check of deliveries (``"causal"``, ``"consensus"``, ...). ``always`` is an
    invariant: a function that receives the nodes' objects by name and returns a description of the violation, or None.
    With ``peek="leader"``, it instead receives each node's current reply to the request ``leader``. ``initial``,
    ``kinds`` and ``consistency`` adapt a model, as for :func:`gostore.check`.

    ``sometimes`` and ``eventually`` are predicates: they receive the same argument as ``always``, but return True if
    their condition holds. ``sometimes`` must be true in some reachable state, and the result's ``witness`` leads there.
    ``eventually`` must become true in every fair execution once faults stop; a counterexample is a stuck state or a
    cycle. The manual states the fairness assumption. ``eventually_always`` must also stay true from some point on, as
    convergence and self-stabilization require. Each of these four may be a list of functions. A function with a second
    parameter also receives the messages in flight, as a list of ``(sender, receiver, value)``; so does ``prune``.

    Messages can be lost, reordered and duplicated. ``timers`` and ``crashes`` bound the number of timer expiries and
    crashes, summed over all nodes; executions with fewer are tried first. ``others``, ``byzantine`` and
    ``channels`` have the same meaning as for :func:`gostore.simulate`. With ``restarts=False`` or
    ``channels="synchronous"``, crashed nodes stay down, and the functions of the nodes receive the surviving ones.

    By default time is not measured: the timers of different nodes expire in any order, and a result that depends on
    ``me.now()`` is inconclusive. With ``clock_drift=0.05``, timers expire on time, and each clock's rate is off by at
    most 5 %, so that leases can be verified. Clock readings are then symbolic, so the search covers all times, unless
    ``clock_ticks`` ticks of ``clock_resolution_s`` are asked for. ``max_delay_s`` models time too, and bounds the delay
    of each message that is not lost. With ``fair_draws``, ``eventually`` must hold with probability 1.
    ``deadlock=False`` lets requests wait for ever.

    Before it reports that a property holds, the search runs ``simulations`` seeded simulations in which any number of
    timers may expire. A failure within the bounds is a violation. One beyond them makes the result inconclusive, or is
    only noted if ``timers`` was given. ``reductions=False`` selects the plain reference search, without symmetry.
    ``mode="simulation"`` repeats the simulation whose ``seed`` a verdict names, without a search or a bound on timers.

    ``symmetric`` names interchangeable nodes: a role, a list of nodes, or a list of several such groups. The search
    then visits one of the states that differ only in these names. It verifies that the classes and the properties
    treat these nodes alike, and otherwise raises :class:`ConfigError` with the line that does not.

    Three arguments steer the search, and are named among the bounds of its result. ``timers={"n1": 2, "n3": 1}`` gives
    each node its own budget, and the others none. ``partition=[["n1"], ["n2", "n3"]]`` lets no message pass between the
    groups. ``prune`` is a predicate: the search does not continue from a state in which it is true.

    ``mode="random"`` runs random executions instead, for instances that are too large to exhaust. The same ``seed``
    gives the same executions. It shortens a counterexample, but never reports that a property holds. Unless ``timers``
    is given, 200 may expire.

    ``start`` is a simulated cluster that runs the same protocol, or a moment of a recorded run such as
    ``gs.replay("run.gsrec", Turn).at(40)``. The search starts from that state and does not modify it. Its
    counterexamples have steps, but no replay token.

    ``max_memory`` is the memory that the search may add to its process: bytes, or a size such as ``"4 GiB"``. The
    default is half of what the machine, the container or the browser has available.

    The search stops at ``limit_s`` seconds, ``max_states`` global states, ``max_memory`` or an interrupt. The result is
    then inconclusive, as it is if no property was given or evaluated, or if the search has left out anything else
    within its bounds, such as the values of a stored random float; ``result.checked.approximations`` lists these.
    Raises :class:`ConfigError` or :class:`BadRequest` for invalid arguments, and :class:`PolicyError` if the class
    holds a value that cannot be copied or compared.
    """
    interrupts = Interrupts()

    def run() -> Exploration:
        from gostore.explore.run import search

        return search(
            protocol, nodes, others=others, byzantine=byzantine,
            channels=channels, ask=ask, timers=timers, crashes=crashes, check=check,
            initial=initial, kinds=kinds, always=always, peek=peek, symmetric=symmetric, sometimes=sometimes,
            eventually=eventually, partition=partition, prune=prune, consistency=consistency, clock_drift=clock_drift,
            clock_resolution_s=clock_resolution_s, clock_ticks=clock_ticks, deadlock=deadlock, start=start, mode=mode,
            max_delay_s=max_delay_s, fair_draws=fair_draws, reductions=reductions, simulations=simulations,
            eventually_always=eventually_always, restarts=restarts,
            seed=seed, limit_s=limit_s, max_states=max_states, max_memory=max_memory, interrupts=interrupts,
        )  # fmt: skip

    return interrupts.run(run)


callable_package(__name__, explore)
