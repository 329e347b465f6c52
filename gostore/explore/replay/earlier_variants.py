"""Replays a variant as an earlier release prepared it, if the original run had it that way.

A class in ``others`` or ``byzantine`` inherits the parameters of a single role, as in ``gs.role(Raft, timeout_s=2)``.
Earlier releases left it with its defaults. Their tampering nodes also altered no calls, and their source
of a class had fewer of its dependencies.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

from gostore.check.specification import Specification
from gostore.common.errors import PolicyError
from gostore.common.usercode.program_snapshot import IS_MINIMAL_CAPTURE
from gostore.protocol import prepare, prepare_nodes
from gostore.protocol.byzantine import with_byzantine, without_altered_calls
from gostore.protocol.class_loading import Program, Runnable
from gostore.protocol.roles import Role


def programs_of_run(
    spec: Specification, names: Sequence[str], channels: str, has_run: Callable[[str, Runnable], bool]
) -> tuple[Runnable, dict[str, Runnable]]:
    """Return the main class and those of other nodes, each in the form that its node ``has_run`` if there is one."""

    def prepare_all() -> tuple[tuple[Runnable, dict[str, Runnable]], bool]:
        program, overrides, _ = spec.prepare(names, channels)
        overrides = _as_in_earlier_run(spec, names, channels, overrides, has_run)
        return (program, overrides), all(has_run(name, overrides.get(name, program)) for name in names)

    present, fits = prepare_all()
    if not fits:
        with suppress(PolicyError), IS_MINIMAL_CAPTURE.set(True):
            earlier, fits = prepare_all()
            if fits:
                return earlier
    return present


def _as_in_earlier_run(
    spec: Specification,
    names: Sequence[str],
    channels: str,
    overrides: Mapping[str, Runnable],
    has_run: Callable[[str, Runnable], bool],
) -> dict[str, Runnable]:
    """Return ``overrides``, but with the earlier form of its class for each node that ``has_run`` that form."""
    differing = [name for name, program in overrides.items() if not has_run(name, program)]
    for name in differing:
        present = overrides[name]
        if isinstance(present, Program) and (source := without_altered_calls(present.source)) != present.source:
            released = present.with_source(source)
            if has_run(name, released):
                overrides = {**overrides, name: released}
    if not differing or not isinstance(spec.protocol, Role):
        return dict(overrides)
    program = prepare(spec.protocol)  # A prepared class hands nothing down.
    others = with_byzantine(program, names, spec.others, spec.byzantine, channels)
    earlier = prepare_nodes(program, others, channels, names).overrides
    return {**overrides, **{name: earlier[name] for name in differing if has_run(name, earlier[name])}}
