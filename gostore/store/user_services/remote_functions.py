"""Serves the ``@gs.remote`` methods of a user's service as RPCs: arguments, results, redirects and errors."""

from __future__ import annotations

import asyncio
import inspect
import traceback
from collections.abc import Awaitable, Sequence
from typing import Any, Final

from gostore.common.errors import BadRequest, GoStoreError, PolicyError, UnknownFunction, error_from_wire
from gostore.common.exception_groups import main_error
from gostore.common.user_arguments import read_signature
from gostore.common.usercode.runtime.error_reports import assertion_types
from gostore.common.usercode.runtime.output_capture import current_output
from gostore.protocol.value_classes import ClassTable, is_standard
from gostore.store.client.service_calls import (
    TYPED_CALL,
    as_received,
    confirm_alive,
    decode_value,
    encode_value,
    route_to_owner,
)
from gostore.store.comm import Call, Reply, remote, service
from gostore.store.comm.dispatch import DECLINED
from gostore.store.comm.flow_control import UNANSWERED
from gostore.store.comm.service_decorators import Redirect
from gostore.store.user_services.decorators import functions_of
from gostore.store.user_services.life_cycle import LifeCycle
from gostore.store.user_services.node_api import Effects, Forward, NodeDirectory, current_effects

_SENDABLE: Final[dict[Any, Any]] = {kind.__name__: kind for kind in (int, float, str, bytes, bool, list, dict)}
"""Annotation types, by name, that are checked on a remote function's arguments. Other parameters accept any value."""

WAIT_SHARE: Final = 0.9
"""The share of a caller's remaining time that its call may wait here. The rest lets the reason reach the caller."""

REROUTES_MAX: Final = 4
"""How often a function runs again on its node, because the owner to which it redirected has failed."""


class RemoteFunctions:
    """Calls the remote functions of one service."""

    def __init__(self, life: LifeCycle, directory: NodeDirectory, classes: ClassTable) -> None:
        self._life = life
        self._directory = directory
        self._classes = classes
        self._functions = {name: getattr(life.app, name) for name in functions_of(type(life.app))}
        self._signatures = {name: read_signature(function) for name, function in self._functions.items()}

    def rpc_service(self) -> object:
        """Return the object to register with the node's endpoint."""

        async def typed_call(_: Any, call: Call, function: str, given: Any) -> Any:
            return await self._serve(call, function, given)

        members = {name: self._plain_function(name) for name in self._functions}
        members |= {TYPED_CALL: remote(typed_call), "acts_before_redirect": True}
        return service(self._life.name)(type(f"User{type(self._life.app).__name__}", (), members))()

    def _plain_function(self, name: str) -> Any:
        async def run(_: Any, call: Call, *args: Any) -> Any:
            return await self._serve(call, name, [args, {}])

        run.__name__ = name
        kind = inspect.Parameter.POSITIONAL_OR_KEYWORD
        parameters = [one for one in self._signatures[name].parameters.values() if one.kind is kind]
        run.__annotations__ = {one.name: Any for one in parameters}
        first = [inspect.Parameter(key, kind) for key in ("_self", "_call")]
        run.__signature__ = inspect.Signature([*first, *parameters])  # type: ignore[attr-defined]
        return remote(run)

    async def _serve(self, call: Call, name: str, given: Any) -> Any:
        life = self._life
        life.calls += 1
        await life.wait_ready(_wait_s(call))
        life.adopt(asyncio.current_task())
        try:
            return await self._run(call, name, *self._arguments(name, given))
        except GoStoreError as error:
            if call.is_one_way and not isinstance(error, UNANSWERED):  # An outage loses a cast, as the network may.
                life.report(name, error)
            raise

    def _arguments(self, name: str, given: Any) -> tuple[Sequence[Any], dict[str, Any]]:
        if name not in self._functions:
            known = ", ".join(self._functions) or "none"
            raise UnknownFunction(f"{self._life.name} has no remote function {name!r}; it has: {known}")
        title = f"{self._life.name}.{name}"
        signature = self._signatures[name]
        try:
            args, keywords = decode_value(given, self._classes)
            bound = signature.bind(*args, **keywords)
        except (TypeError, ValueError) as error:
            raise BadRequest(f"{title}{signature}: {error}") from None
        for key, value in bound.arguments.items():
            if value is signature.parameters[key].default:
                continue
            kind = _SENDABLE.get(signature.parameters[key].annotation)
            if kind is not None and type(value) is not kind and (kind, type(value)) != (float, int):
                raise BadRequest(f"{title}: {key} = {value!r:.100} is {type(value).__name__}; expected {kind.__name__}")
        return args, keywords

    async def _run(self, call: Call, name: str, args: Sequence[Any], keywords: dict[str, Any]) -> Any:
        current_output.set(self._life.output)
        current_effects.set(effects := Effects())
        try:
            for _ in range(REROUTES_MAX):
                try:
                    result = await _without_group(self._functions[name](*args, **keywords))
                    if isinstance(result, Reply):
                        return result
                    if not call.is_one_way and isinstance(result, dict | list | tuple):
                        as_received(result, self._classes)  # raises if the caller could not read it
                    return encode_value(result, self._classes)
                except Forward as forward:
                    target = await self._live_target(forward, _wait_s(call))
                if target != self._directory.name:
                    break
        except GoStoreError as error:
            raise _for_caller(error, effects) from error
        except assertion_types() as error:
            kind = type(error) if isinstance(error, Exception) else AssertionError  # `pytest.fail` is like `assert`.
            raise PolicyError(self._life.describe(error), definite=False, exception=kind.__name__) from error
        except (Exception, SystemExit) as error:
            raise PolicyError(self._life.describe(error), definite=False, exception=type(error).__name__) from error
        finally:
            self._life.output.flush()
        raise Redirect(target)

    async def _live_target(self, forward: Forward, timeout_s: float) -> str:
        """Return a node for a redirect that has just answered. This node will not see whether the call is served."""
        if forward.key is None:
            await confirm_alive(self._directory, forward.to, timeout_s)
            return forward.to

        async def choose(owner: str, _timeout_s: float) -> str:
            return owner

        return await route_to_owner(self._directory, forward.key, choose, timeout_s, may_repeat=False)


async def _without_group(call: Awaitable[Any]) -> Any:
    """Await a user's function, and raise the error of its task group as ``asyncio.gather`` would."""
    try:
        return await call
    except BaseExceptionGroup as group:
        error = main_error(group)
    raise error


def _wait_s(call: Call) -> float:
    return WAIT_SHARE * (call.deadline_s - asyncio.get_running_loop().time())


def _for_caller(error: GoStoreError, effects: Effects) -> GoStoreError:
    """Return the error of a whole call for one that left its function.

    An inner error is definite only about the inner operation, and a function can change its own attributes unseen.
    So the call counts as without effect only if the author says so, by raising an error with ``definite=True``.
    """
    *_, (frame, _) = traceback.walk_tb(error.__traceback__)
    is_refusal = not is_standard(frame.f_globals.get("__name__")) and error.definite and not effects.has_acted
    details = {key: value for key, value in error.details.items() if key != DECLINED}
    if is_refusal:
        details[DECLINED] = True
    return error_from_wire([error.code, error.message, is_refusal and "definite" in vars(error), details])
