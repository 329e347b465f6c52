"""``gs.replay``, and the replay of recorded runs in a simulated cluster. See ``docs/protocols/replay.md``.

The tokens of counterexamples are replayed by :mod:`gostore.explore.replay`, and those of ``gostore sim`` by
:mod:`gostore.experiments.replay`.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, cast, overload

from gostore.check.initial_value import FROM_HISTORY
from gostore.check.specification import Specification, specification_of
from gostore.core import replay_token
from gostore.core.errors import BadRequest
from gostore.core.replay_token import TokenKind
from gostore.lazy import callable_package
from gostore.recordings.recording import SUFFIX, Recording, as_recording

if TYPE_CHECKING:
    from gostore.experiments.replay import Replay, Token
    from gostore.explore.replay.counterexample import CounterexampleReplay
    from gostore.replay.recording_replay import RecordingReplay

__all__ = ["replay"]


@overload
def replay(token: str | Token, protocol: None = None, *, anyway: bool = ...) -> Replay: ...
@overload
def replay(
    token: str, protocol: Any, *, check: Any = ..., always: Any = ..., others: Mapping[str, Any] | None = ...,
    byzantine: Mapping[Any, Any] | None = ...,
    initial: Any = ..., kinds: Mapping[str, str | None] | None = ..., peek: str | None = ...,
    sometimes: Any = ..., eventually: Any = ..., eventually_always: Any = ..., consistency: str | None = ...,
) -> CounterexampleReplay: ...  # fmt: skip
@overload
def replay(
    token: Recording | os.PathLike[str], protocol: Any, *, check: Any = ..., always: Any = ...,
    byzantine: Mapping[Any, Any] | None = ...,
    others: Mapping[str, Any] | None = ..., initial: Any = ..., kinds: Mapping[str, str | None] | None = ...,
    peek: str | None = ..., sometimes: Any = ..., eventually: Any = ..., eventually_always: Any = ...,
    consistency: str | None = ...,
) -> RecordingReplay: ...  # fmt: skip
def replay(
    token: str | os.PathLike[str] | Token | Recording,
    protocol: Any = None,
    *,
    anyway: bool = False,
    check: Any = None,
    always: Any = None,
    others: Mapping[str, Any] | None = None,
    byzantine: Mapping[Any, Any] | None = None,
    initial: Any = FROM_HISTORY,
    kinds: Mapping[str, str | None] | None = None,
    peek: str | None = None,
    sometimes: Any = None,
    eventually: Any = None,
    eventually_always: Any = None,
    consistency: str | None = None,
) -> Replay | CounterexampleReplay | RecordingReplay:
    """Replay a recorded run, or the simulated run or counterexample that a replay token describes.

    Every result is a :class:`~gostore.explore.replay.result.ReplayResult`, which is true only if the whole run was
    reproduced and its properties hold.

    ``protocol`` is the class that the nodes ran, or a :class:`~gostore.check.specification.Specification`. The
    arguments ``others``, ``check``, ``consistency``, ``initial``, ``kinds``, ``always``, ``sometimes``, ``eventually``,
    ``eventually_always`` and ``peek`` are as for a specification, and replace its fields. The nodes, channels and
    requests are always those of the recording or token.

    ``gs.replay("run.gsrec", Turn)`` replays a recording from ``cluster.recording()`` step by step, in a simulated
    cluster with the same history. A recording stores no property; if only a class is given and all requests are "enter"
    and "leave", it is checked as a lock. If the class has changed since the recording, ``diverged_at`` reports where it
    diverges.

    A token from :func:`gostore.explore` stores the specification of its search, but no code. Pass the class too, as in
    ``gs.replay(found.token, Turn)``, and also ``others``, ``byzantine``,
    the invariant and your own model if the search had them. The
    replay asks for a missing one by name.

    Raises :class:`BadRequest` for an invalid token. It is also raised for a token from another Python version, whose
    traces differ, unless ``anyway`` is set. Other mismatches, such as another commit, are listed in ``differences``.
    """
    spec = specification_of(
        protocol, others=others, byzantine=byzantine,
        check=check, initial=initial, kinds=kinds, always=always, peek=peek,
        sometimes=sometimes, eventually=eventually, eventually_always=eventually_always, consistency=consistency,
    )  # fmt: skip
    kind = replay_token.kind_of(token) if isinstance(token, str) else None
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
        raise BadRequest("this token is from `gostore sim`, which runs no class of yours; call just gs.replay(token)")
    has_options = any(value is not None for value in (others, byzantine, kinds, consistency))
    if initial is not FROM_HISTORY or spec.has_property or has_options:
        raise BadRequest(
            "this token is from `gostore sim`, whose runs have their own checks: call just gs.replay(token)"
        )
    from gostore.experiments.replay import replay_simulation

    return replay_simulation(cast("str | Token", token), anyway=anyway)


def _is_recording(token: Any) -> bool:
    """Return whether the argument is a recording or the path of one, rather than a replay token."""
    if not isinstance(token, str):
        return isinstance(token, Recording | os.PathLike)
    return token.strip().endswith(SUFFIX) or os.path.exists(token)


def _replay_recording(recording: Recording, spec: Specification, *, infers_check: bool) -> RecordingReplay:
    from gostore.replay.check_inference import infer_check
    from gostore.replay.recording_replay import replay_recording

    if infers_check and not spec.has_property:
        spec = spec.replace(check=infer_check([request.kind for request in recording.asked]))
    return replay_recording(recording, spec)


callable_package(__name__, replay)
