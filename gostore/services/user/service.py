"""Load and run user-defined services on a node, next to ``fs`` and ``db``."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final

from gostore.comm import Call, Endpoint, remote, service
from gostore.comm.service_decorators import Redirect
from gostore.config import NodeConfig
from gostore.core.errors import ConfigError, GoStoreError, PolicyError
from gostore.core.policy_slots import PolicySource
from gostore.env import Env
from gostore.services.user.decorators import SLOT, functions_of, name_of
from gostore.usercode.reference_loading import load_reference
from gostore.usercode.runtime.error_reports import describe_failure
from gostore.usercode.runtime.loader import load_policy

if TYPE_CHECKING:
    from gostore.services.user.node_api import Membership, ServiceNode

_SENDABLE: Final[dict[Any, Any]] = {kind.__name__: kind for kind in (int, float, str, bytes, bool, list, dict)}
"""Annotation types, by name, that are checked on a remote function's arguments. Other parameters accept any value."""


class UserServices:
    """Creates, starts and stops all user-defined services of one node.

    ``parts`` lists the RPC service objects to register with the node's endpoint.
    """

    def __init__(self, env: Env, endpoint: Endpoint, config: NodeConfig, membership: Membership) -> None:
        self._env = env
        self._running: dict[str, Any] = {}
        self.parts: list[object] = []
        sources = [wire for slot, wire in config.policies.items() if slot.startswith(f"{SLOT}:")]
        classes: list[tuple[type, PolicySource | None]] = [_from_source(wire, env) for wire in sources]
        classes += [(import_service_class(text), None) for text in config.services]
        if not classes:
            return
        # Import lazily: most nodes have no user-defined services and do not need the client handles.
        from gostore.services.user.node_api import InNodeConnection, ServiceNode

        connection = InNodeConnection(env, endpoint, config, membership)
        for cls, source in classes:
            name = name_of(cls)
            if name in self._running:
                raise ConfigError(f"services: two services are named {name!r}; rename one")
            app = _make(cls, ServiceNode(env, connection, membership, name))
            self._running[name] = app
            self.parts.append(_callable(name, app, source))

    async def start(self) -> None:
        """Run each service's ``on_start`` hook in the background. Call this once the node is serving requests."""
        for name, app in self._running.items():
            begin = getattr(app, "on_start", None)
            if begin is not None:
                self._env.tasks.start(begin(), name=f"start of {name}")

    async def stop(self) -> None:
        """Run each service's ``on_stop`` hook in turn, so that it can shut down gracefully."""
        for app in self._running.values():
            end = getattr(app, "on_stop", None)
            if end is not None:
                await end()


def _make(cls: type, node: ServiceNode) -> Any:
    if "__init__" not in {name for base in cls.__mro__[:-1] for name in vars(base)}:
        app: Any = cls()
        app.node = node
        return app
    return cls(node)


def _from_source(wire: dict[str, Any], env: Env) -> tuple[type, PolicySource]:
    source = PolicySource.from_wire(wire)
    return load_policy(SLOT, source, env.python()), source


def import_service_class(text: str) -> type:
    """Import and return the service class named by ``MODULE:CLASS`` or ``FILE.py:CLASS``.

    Raises :class:`ConfigError` if the class cannot be imported.
    """
    cls: type = load_reference(text, "class", context=f"services = {text!r}", error=ConfigError, importable=True)[1]
    name_of(cls)
    return cls


def _callable(name: str, app: Any, source: PolicySource | None) -> object:
    """Wrap a user's service object for :mod:`gostore.comm`.

    The wrapper's methods take a ``Call`` as their first argument, and the types of their parameters are checked.
    """
    members = {key: _remote(key, getattr(app, key), source) for key in functions_of(type(app))}
    return service(name)(type(f"User{type(app).__name__}", (), members))()


def _remote(name: str, function: Callable[..., Any], source: PolicySource | None) -> Any:
    async def run(self: Any, call: Call, *args: Any) -> Any:
        try:
            return await function(*args)
        except (GoStoreError, Redirect):
            raise
        except Exception as error:
            what = f"{type(error).__name__}: {error}" if source is None else describe_failure(error, source)
            raise PolicyError(what, definite=False) from error

    run.__name__ = name
    parameters = list(inspect.signature(function).parameters.values())
    # Annotations are strings if the module postpones their evaluation, as all classes that are sent to nodes do.
    kinds = {p.name: _SENDABLE.get(getattr(p.annotation, "__name__", p.annotation), Any) for p in parameters}
    run.__annotations__ = dict(kinds)
    first = [inspect.Parameter(key, inspect.Parameter.POSITIONAL_OR_KEYWORD) for key in ("self", "call")]
    shown = [p.replace(annotation=kinds[p.name]) for p in parameters]
    run.__signature__ = inspect.Signature([*first, *shown])  # type: ignore[attr-defined]
    return remote(run)
