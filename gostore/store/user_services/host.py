"""Builds the user-defined services of a node from their classes, and describes their state."""

from __future__ import annotations

import asyncio
import builtins
import sys
from collections.abc import Iterable
from dataclasses import replace
from types import ModuleType, SimpleNamespace
from typing import Any

from gostore.common.errors import ConfigError
from gostore.common.policy_slots import PolicySource
from gostore.common.usercode.module_origin import is_own
from gostore.common.usercode.remote_code import ServiceFactory
from gostore.common.usercode.runtime.class_contract import instantiate
from gostore.common.usercode.runtime.module_isolation import modules_of
from gostore.common.usercode.runtime.output_interface import display
from gostore.protocol.attribute_values import pack_attributes
from gostore.protocol.class_discovery import value_classes_in
from gostore.protocol.message_labels import attributes_of
from gostore.protocol.object_attributes import class_attributes, own_attributes
from gostore.protocol.state_outline import Outline, fields_in
from gostore.protocol.value_classes import NodeClasses
from gostore.protocol.values import unpack
from gostore.store.api.results.status import ServicesStatus
from gostore.store.client.connection import Connection
from gostore.store.user_services.decorators import name_of
from gostore.store.user_services.life_cycle import LifeCycle
from gostore.store.user_services.node_api import NodeDirectory, ServiceNode
from gostore.store.user_services.remote_functions import RemoteFunctions
from gostore.store.user_services.task_failures import watch_failures


class ServiceHost:
    """The user-defined services of one node. ``lives`` has the life cycle of each, by name.

    ``parameters`` are the packed keyword arguments of an app's class.
    """

    def __init__(self, connection: Connection, directory: NodeDirectory, parameters: bytes | None = None) -> None:
        self._env = connection.env
        self._membership = directory.membership
        self.connection = connection
        self._directory = directory
        self._parameters = parameters
        self.parameter_names: list[str] = [] if parameters is None else list(unpack(parameters))
        self.lives: dict[str, LifeCycle] = {}

    def add(self, cls: type, source: PolicySource | None) -> object:
        """Create a service from a class that has just been loaded, and return its object for the RPC endpoint."""
        name = name_of(cls)
        if name in self.lives:
            raise ConfigError(f"services: two services are named {name!r}; rename one")
        if issubclass(cls, ServiceFactory):
            source = replace(cls.__remote_source__, name=cls.__name__)  # One source has all parts of a program.
        life = self.lives[name] = LifeCycle(self._env, self._membership, name, source)
        names = vars(sys.modules.get(cls.__module__, cls))  # The next simulated node replaces this module.
        classes = NodeClasses(lambda _: value_classes_in(names.values(), _own_modules(cls)))
        node = ServiceNode(self.connection, self._directory, life, classes)
        if modules_of(cls) is None:  # The service uses the modules of this process, with its builtins.
            vars(builtins).setdefault("display", display)
        with life.output.captured():
            life.app = self._instantiate(cls, node, life, classes)
        return RemoteFunctions(life, self._directory, classes).rpc_service()

    def _instantiate(self, cls: type, node: ServiceNode, life: LifeCycle, classes: NodeClasses) -> Any:
        if self._parameters is None:
            return instantiate(cls, "node", node, {})
        try:
            return instantiate(cls, "node", node, unpack(self._parameters, classes))
        except (Exception, SystemExit) as error:
            raise ConfigError(f"__init__ has failed: {life.describe(error)}") from error

    def start(self) -> None:
        watch_failures(asyncio.get_running_loop(), self.lives.values())
        for life in self.lives.values():
            life.start()

    def status(self) -> ServicesStatus:
        """Return the services' names and attributes, in the form in which a protocol's node reports its own."""
        state: dict[str, Any] = {}
        for name, life in self.lives.items():
            prefix = f"{name}." if len(self.lives) > 1 else ""
            state |= {prefix + key: value for key, value in _state_of(life.app).items()}
        return {
            "services": list(self.lives),
            "service_activity": {
                name: {"calls": life.calls, "failures": life.failures, "last_failure": life.last_failure}
                for name, life in self.lives.items()
            },
            "attributes": attributes_of(SimpleNamespace(**state)),
            "outline": Outline(fields_in(state, self._membership.view.members)).to_wire(),
        }

    def packed_attributes(self) -> dict[str, Any]:
        """Return a serialized copy of each service's attributes, by the name of the service."""
        return {name: pack_attributes(_without_handles(life.app)) for name, life in self.lives.items()}


def _without_handles(app: Any) -> SimpleNamespace:
    variables = {name: value for name, value in class_attributes(type(app)).items() if not name.isupper()}
    return SimpleNamespace(**(variables | _state_of(app)))


def _state_of(app: Any) -> dict[str, Any]:
    """Return a service's attributes, with GoStore's handles as text: through them, the whole node is reachable."""
    state: dict[str, Any] = {}
    if isinstance(app, ServiceFactory):  # Its attributes are in another process.
        return state
    for name, value in own_attributes(app).items():
        if type(value).__module__.startswith(("gostore.store.client", "asyncio")) and not isinstance(value, tuple):
            state[name] = f"<{type(value).__name__}>"
        elif not isinstance(value, ServiceNode):
            state[name] = value
    return state


def _own_modules(cls: type) -> Iterable[ModuleType]:
    """Return the user's modules as this node has them: private copies in a simulation, otherwise the process's."""
    if (isolated := modules_of(cls)) is not None:
        return list(isolated.loaded.values())
    return [module for name, module in list(sys.modules.items()) if is_own(name)]
