"""The argument ``apps=``: the processes that run beside a store (:mod:`gostore.store.app_node`), and their roles.

As for a protocol, a process's name determines its role. Apps belong to the program and not to the store, so
``cluster.json`` does not record them. They are among ``cluster.nodes``, so that faults and calls take their names.
Whatever waits for the store, counts its majority or sums its counters uses ``cluster.member_names`` instead.
"""

from __future__ import annotations

import importlib
import itertools
from collections import defaultdict, deque
from collections.abc import Iterable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from gostore.clusters.user_class_validation import SLOT_OWNERS, checked_source
from gostore.common.address import Address
from gostore.common.errors import BadRequest, ConfigError, PolicyError
from gostore.common.policy_slots import SERVICE_PREFIX
from gostore.protocol.roles import Role, node_names, role_of, roles_in
from gostore.protocol.values import pack
from gostore.store.api.lease_records import app_tag

if TYPE_CHECKING:
    from gostore.clusters.store_cluster import Testbed

_EXAMPLE: Final = "{'scheduler': Scheduler, 'worker': gs.role(Worker, 3)}"

TAGS_MAX: Final = 100
"""The views show the leases of this many processes of an app."""


class Apps:
    """The validated roles of a cluster's apps, which hold no reference to the cluster.

    Raises :class:`ConfigError` or :class:`PolicyError`, which name the role.
    """

    def __init__(self, given: object, members: Iterable[str], count_max: int) -> None:
        if not isinstance(given, Mapping):
            raise ConfigError(f"apps = {given!r:.100}: expected a mapping of roles, such as {_EXAMPLE}")
        self.roles = roles_in(given, nodes_min=0)
        self.first_names = node_names(self.roles)
        self.count_max = count_max
        if len(self.first_names) > count_max:
            raise ConfigError(f"apps: {len(self.first_names):,} exceed the {count_max:,} that this cluster can run")
        for name in ("n1", *members):  # A node that is added later is named like n1.
            if taken := self.role_of(name):
                raise ConfigError(f"apps: the role {taken!r} would include {name}, a node of the store; rename it")
        self.services: dict[str, str] = {}
        """The name of each role's service."""
        self.lease_tags: defaultdict[str, deque[str]] = defaultdict(partial(deque, maxlen=TAGS_MAX))
        """For each app, the tags of the leases of its processes. The last is that of its latest process."""
        self.added: set[str] = set()
        """The apps that ``add_node`` has started. The settings of the earlier ones lack their addresses."""
        self._sources: dict[str, dict[str, Any]] = {}
        self._parameters = {name: _packed_parameters(name, role) for name, role in self.roles.items()}
        for name, role in self.roles.items():
            try:
                self._add_role(name, role)
            except PolicyError as error:
                raise PolicyError(f"the app {name!r}: {error.message}") from None

    def _add_role(self, name: str, role: Role) -> None:
        cls = role.protocol
        self.services[name] = importlib.import_module(SLOT_OWNERS["service"]).name_of(cls)
        if role.group is not None:
            raise PolicyError("only the roles of a protocol form groups; leave out the group")
        if hasattr(cls, "on_ring_change"):
            raise PolicyError(f"{cls.__name__}.on_ring_change is never called, because an app is not on the ring")
        self._sources[name] = checked_source("service", cls, parameters=list(role.parameters)).to_wire()

    def role_of(self, name: str) -> str | None:
        return role_of(name, tuple(self.roles))

    def settings(
        self, name: str, common: Mapping[str, Any], addresses: Mapping[str, Address], incarnation: int, life: int
    ) -> dict[str, Any]:
        """Return the settings for one start of the app ``name``: the store's, but with only its own service.

        The ``incarnation`` comes from the caller and not from the app's disk, which may be lost. If it were to repeat,
        the nodes would drop the app's packets as those of an earlier process. ``life`` counts the app's starts.
        """
        role = self.role_of(name)
        assert role is not None
        self.lease_tags[name].append(app_tag(name, incarnation))
        policies = common.get("policies", {})
        parts = {slot: source for slot, source in policies.items() if not slot.startswith(SERVICE_PREFIX)}
        app: dict[str, Any] = {
            "role": role,
            "incarnation": incarnation,
            "life": life,
            "parameters": self._parameters[role].hex(),
            "members": {},
            "apps": {},
            "is_added": name in self.added,
        }
        for other, address in addresses.items():
            app["apps" if self.role_of(other) else "members"][other] = address.to_wire()
        own = {SERVICE_PREFIX + self.services[role]: self._sources[role]}
        return {**common, "policies": parts | own, "services": (), "app": app}


def _packed_parameters(name: str, role: Role) -> bytes:
    for keyword, value in role.parameters.items():
        try:
            pack(value)
        except (TypeError, ValueError) as error:
            raise ConfigError(f"the app {name!r}: its parameter {keyword} cannot be sent: {error}") from None
    return pack(dict(role.parameters))


def name_of_added_app(cluster: Testbed, apps: Apps | None, name: str | None, settings: Mapping[str, Any]) -> str | None:
    """Return the app that the arguments of ``add_node`` select by name or role, or None for a node of the store."""
    role = settings.get("role", cluster.role_of(name or ""))
    if role is None:
        return None
    if apps is None or not isinstance(role, str) or role not in apps.roles:
        known = f"the roles are {', '.join(apps.roles)}" if apps else f"start the cluster with apps={_EXAMPLE}"
        raise BadRequest(f"role = {role!r:.60}: no app has this role; {known}")
    if name is not None and apps.role_of(name) != role:
        raise BadRequest(f"name = {name!r:.60}: an app is named after its role, as in {role}7; or leave the name out")
    if others := [keyword for keyword in settings if keyword != "role"]:
        raise BadRequest(f"{others[0]}: an app takes only a name or a role; give its parameters to gs.role")
    if len(cluster.apps) >= apps.count_max:
        raise BadRequest(f"there are {apps.count_max:,} apps already, the most that this cluster can run")
    numbered = (f"{role}{number}" for number in itertools.count(1))
    return name or next(free for free in numbered if free not in cluster.nodes)
