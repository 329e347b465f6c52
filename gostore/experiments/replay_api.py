"""``gs.replay``, which passes a token or a recording to the engine that can repeat it.

Counterexamples and recordings are replayed by :mod:`gostore.explore.replay`, and the tokens of ``gostore sim`` by
:mod:`gostore.experiments.replay`.
"""

from __future__ import annotations

import inspect
import os
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, cast, overload

from gostore.check.initial_value import FROM_HISTORY
from gostore.check.predicates import Invariant, Predicate
from gostore.check.specification import Specification, specification_of
from gostore.common import replay_token
from gostore.common.errors import BadRequest
from gostore.common.replay_token import TokenKind
from gostore.common.usage_hints import meant_keyword
from gostore.protocol.recordings.recording import SUFFIX, Recording, as_recording

if TYPE_CHECKING:
    from gostore.experiments.replay import Replay, Token
    from gostore.explore.replay.counterexample import CounterexampleReplay
    from gostore.explore.replay.recording_replay import RecordingReplay
    from gostore.public_types import ClassesByNode, Property, ProtocolOrSpecification
    from gostore.sim.search.result import FaultSearchResult
    from gostore.sim.search.trials import Workload


@overload
def replay(token: str | Token, protocol: None = None, *, anyway: bool = ..., **options: Any) -> Replay: ...
@overload
def replay(
    token: str,
    protocol: ProtocolOrSpecification,
    *,
    check: Property | None = ...,
    always: Invariant | Sequence[Invariant] | None = ...,
    others: ClassesByNode | None = ...,
    byzantine: ClassesByNode | None = ...,
    initial: object = ...,
    kinds: Mapping[str, str | None] | None = ...,
    peek: str | None = ...,
    sometimes: Predicate | Sequence[Predicate] | None = ...,
    eventually: Predicate | Sequence[Predicate] | None = ...,
    eventually_always: Predicate | Sequence[Predicate] | None = ...,
    consistency: str | None = ...,
) -> CounterexampleReplay: ...
@overload
def replay(
    token: Recording | os.PathLike[str],
    protocol: ProtocolOrSpecification,
    *,
    check: Property | None = ...,
    always: Invariant | Sequence[Invariant] | None = ...,
    others: ClassesByNode | None = ...,
    byzantine: ClassesByNode | None = ...,
    initial: object = ...,
    kinds: Mapping[str, str | None] | None = ...,
    peek: str | None = ...,
    sometimes: Predicate | Sequence[Predicate] | None = ...,
    eventually: Predicate | Sequence[Predicate] | None = ...,
    eventually_always: Predicate | Sequence[Predicate] | None = ...,
    consistency: str | None = ...,
) -> RecordingReplay: ...
@overload
def replay(token: str, protocol: Workload, check: Property | None = ..., **options: Any) -> FaultSearchResult: ...
def replay(
    token: str | os.PathLike[str] | Token | Recording,
    protocol: ProtocolOrSpecification | Workload | None = None,
    check: Property | None = None,
    *,
    anyway: bool = False,
    always: Invariant | Sequence[Invariant] | None = None,
    others: ClassesByNode | None = None,
    byzantine: ClassesByNode | None = None,
    initial: object = FROM_HISTORY,
    kinds: Mapping[str, str | None] | None = None,
    peek: str | None = None,
    sometimes: Predicate | Sequence[Predicate] | None = None,
    eventually: Predicate | Sequence[Predicate] | None = None,
    eventually_always: Predicate | Sequence[Predicate] | None = None,
    consistency: str | None = None,
    **options: Any,
) -> Replay | CounterexampleReplay | RecordingReplay | FaultSearchResult:
    """Replay a recorded run, or the simulated run or counterexample that a replay token describes.

    The nodes, channels and requests are always those of the recording or token. A recording stores no property; if only
    a class is given and all requests are "enter" and "leave", it is checked as a lock. A token from ``gs.explore``
    stores the specification of its search, but no code. Pass the class too, and also ``others``, ``byzantine``, the
    invariant and your own model if the search had them. An error names any that is missing.

    Example::

        class Selfish:  # a lock that every node grants at once
            def on_request(self, request):
                request.reply()

        found = gs.explore(Selfish, 2, ask={"n1": ["enter"], "n2": ["enter"]}, check="lock")
        assert gs.replay(found.token, Selfish).outcome == "violated"

    Args:
        token: A replay token, a recording from ``cluster.recording()``, or the path of a saved recording.
        protocol: The class that the nodes ran, or a ``gs.Specification``, whose fields the further arguments replace.
            Leave it out for a token of ``gostore sim``. For a token of ``gs.search_faults``, pass the workload.
        check: The property of the replies or deliveries, as for ``gs.check``. It is a model of the requests
            (``"lock"``, ``"register"``, ..., or a class with ``step``), or a check of deliveries (``"causal"``,
            ``"consensus"``, ...). A plain function counts as ``always``.
        always: An invariant, or a list of them. It receives the nodes' objects by name, and returns a description of
            the violation, or None. If it has a second parameter, it also receives the messages in flight, as a list of
            ``(sender, receiver, value)``. With ``gs.check.observed``, it can read the requests and deliveries.
        anyway: If true, a token of ``gostore sim`` from another Python version is replayed, although its trace differs.
            Other mismatches, such as another commit, are listed in the result's ``differences``.
        others: Other classes for single nodes, such as ``{"n4": Observer}``.
        byzantine: The behaviour of each Byzantine node, by name. It is a class, ``"silent"`` (the node sends nothing),
            ``"twins"`` (two honest copies, which share out the peers and take requests in turn) or ``"tampering"`` (an
            honest copy, some of whose messages are altered or replayed). Checks cover the other nodes.
        initial: The initial value of every key, such as 0. By default a register may start with any empty value, such
            as 0 or None, and reading any other value that was never written is a violation.
        kinds: A mapping from your kinds of requests to the model's operations, such as ``{"grab": "acquire"}``.
        peek: The kind of a request. Invariants and predicates then receive each node's reply to it instead of its
            object.
        sometimes: A predicate that must be true in some reachable state, or a list of them. A predicate receives the
            same arguments as ``always``, but returns True if its condition holds.
        eventually: A predicate that must become true in every fair execution once faults stop, or a list of them. The
            manual states the fairness assumption.
        eventually_always: Like ``eventually``, but the predicate must also stay true from some point on, as convergence
            and self-stabilization require.
        consistency: The consistency model of the requests, such as ``"linearizable"`` (the default), ``"sequential"``
            or ``"causal"``. The description of ``gs.check`` lists all of them.
        **options: For a token of ``gs.search_faults``, its further arguments, such as ``services`` and ``setup``.
            For a token of ``gs.check_store``, those of its arguments that are code, such as ``policies``.

    Returns:
        A :class:`~gostore.explore.replay.result.ReplayResult`, which is true only if the whole run was reproduced and
        its properties hold. If the class has changed since a recording, ``diverged_at`` reports where the run diverges.
        A token of ``gs.search_faults`` gives the result of a search of that one run.

    Raises:
        BadRequest: The token is invalid, or is from another Python version.
    """
    kind = replay_token.kind_of(token) if isinstance(token, str) else None
    if kind is TokenKind.FAULT_SEARCH:
        unused = (always, others, byzantine, kinds, peek, sometimes, eventually, eventually_always, consistency)
        if anyway or initial is not FROM_HISTORY or any(value is not None for value in unused):
            raise BadRequest("this token is from gs.search_faults on the store; pass only the arguments of that search")
        return _replay_search(cast(str, token), protocol, check, options)
    accepted = _settings_in(cast(str, token)) if options and kind is TokenKind.SIMULATION else ()
    if keyword := next((name for name in options if name not in accepted), None):
        *known, _ = inspect.signature(replay).parameters
        meant = meant_keyword(keyword, known)
        remedy = f"did you mean {meant!r}?" if meant else f"its arguments are {', '.join(known)}"
        raise TypeError(f"replay() got an unexpected keyword argument {keyword!r}; {remedy}")
    spec = specification_of(
        protocol, others=others, byzantine=byzantine,
        check=check, initial=initial, kinds=kinds, always=always, peek=peek,
        sometimes=sometimes, eventually=eventually, eventually_always=eventually_always, consistency=consistency,
    )  # fmt: skip
    if kind is not None:
        replay_token.reject_other_kinds(cast(str, token), TokenKind.SIMULATION, TokenKind.COUNTEREXAMPLE)
    elif _is_recording(token):
        return _replay_recording(
            as_recording(cast(Any, token)), spec, infers_check=not isinstance(protocol, Specification)
        )
    if kind is TokenKind.COUNTEREXAMPLE:
        from gostore.explore.replay.counterexample import replay as replay_steps

        return replay_steps(cast(str, token), spec)
    if protocol is not None:
        raise BadRequest(
            "this token is from `gostore sim`, which runs no class of yours; call just gs.replay(token), or for a "
            "token of gs.check_store, gs.replay(token, policies=...)"
        )
    has_options = any(value is not None for value in (others, byzantine, kinds, consistency))
    if initial is not FROM_HISTORY or spec.has_property or has_options:
        raise BadRequest(
            "this token is from `gostore sim`, whose runs have their own checks: call just gs.replay(token)"
        )
    from gostore.experiments.replay import replay_simulation

    return replay_simulation(cast("str | Token", token), anyway=anyway, **options)


def _settings_in(token: str) -> list[str]:
    """Return the names of the settings with which the run of a token of the store was started."""
    from gostore.experiments.replay import OMITTED, Token

    settings = Token.parse(token).settings
    return [*settings.pop(OMITTED, ()), *settings]


def _replay_search(token: str, workload: Any, check: Any, options: dict[str, Any]) -> FaultSearchResult:
    from gostore.sim.search.fault_search import search_faults
    from gostore.sim.search.store_trials import RunToken

    if workload is None:
        workload = options.pop("workload", None)
    if not callable(workload) or isinstance(workload, type):
        raise BadRequest("this token needs the code of its search: gs.replay(token, workload, check, services=...)")
    return search_faults(RunToken.parse(token).nodes, workload, check, replay=token, **options)


def _is_recording(token: Any) -> bool:
    """Return whether the argument is a recording or the path of one, rather than a replay token."""
    if not isinstance(token, str):
        return isinstance(token, Recording | os.PathLike)
    return token.strip().endswith(SUFFIX) or os.path.exists(token)


def _replay_recording(recording: Recording, spec: Specification, *, infers_check: bool) -> RecordingReplay:
    from gostore.explore.replay.check_inference import infer_check
    from gostore.explore.replay.recording_replay import replay_recording

    if infers_check and not spec.has_property:
        spec = spec.replace(check=infer_check([request.kind for request in recording.asked]))
    return replay_recording(recording, spec)
