"""The settings, the secret and the members with which a cluster is launched, and their record ``cluster.json``."""

from __future__ import annotations

import secrets
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any, Final

from gostore.common.errors import ConfigError
from gostore.common.user_arguments import is_exact_int
from gostore.common.zones import Zones, assign_zones, check_leader_zone
from gostore.launch.cluster_dir import RECORD, ClusterDirectory, members_in
from gostore.launch.copy_rekeying import choose_secret
from gostore.launch.process_table import Process
from gostore.store.client.cluster_file import write_record
from gostore.store.comm.send_path import LOOPBACK
from gostore.store.config import (
    JOIN_TIMEOUT_S_MAX,
    PER_NODE_SETTINGS,
    ClsConfig,
    NodeConfig,
    RingConfig,
    merged,
    process_config,
)
from gostore.store.recovery.copy_detection import read_anchor_identity

if TYPE_CHECKING:
    from gostore.public_types import Policies

NODES_MAX: Final = 64


def check_launch(nodes: int | None, settings: Mapping[str, Any]) -> None:
    """Raise :class:`ConfigError` for a number of nodes or a setting that no launch accepts."""
    if nodes is not None and not is_exact_int(nodes, at_least=1, at_most=NODES_MAX):
        raise ConfigError(f"nodes must be between 1 and {NODES_MAX}, got {nodes!r}")
    for reserved in PER_NODE_SETTINGS:
        if reserved in settings:
            remedy = "; to choose the cluster's directory, pass path=..." if reserved == "data_dir" else ""
            raise ConfigError(f"{reserved} = {settings[reserved]!r}: the launcher sets it for each node{remedy}")


class ClusterPlan:
    """Combines the arguments of a launch with the record of an earlier one. Each step may raise ``ConfigError``."""

    secret: str
    members: dict[str, Any]
    """The entry of each first node in the record."""

    def __init__(self, place: ClusterDirectory, name: str, contacts: Mapping[str, tuple[str, ...]]) -> None:
        self._place = place
        self.name = name
        self.contacts = dict(contacts)
        self.settings: dict[str, Any] = {}
        self.born = bool(contacts)
        """Whether all nodes have been ready once. Until then, the first node may still have to found the cluster."""
        self.to_install: Policies = {}  # An existing cluster has its own policies, so new ones follow its start.
        self._record: Mapping[str, Any] | None = None
        self._foreign: list[str] = []
        self._proven: dict[str, Any] = {}  # the settings for the record

    def create(self, names: list[str], zones: Mapping[str, str], secret: str | None) -> None:
        """Begin with a new cluster of these nodes."""
        self.members = {name: {"settings": {"zone": zones[name]}} if name in zones else {} for name in names}
        self.secret = secret or secrets.token_hex(16)

    def reopen(self, record: dict[str, Any], nodes: int | None, secret: str | None) -> None:
        """Begin with the cluster that ``record`` describes."""
        self.members = members_in(self._place.root, record)
        if nodes is not None and nodes != len(self.members):
            raise ConfigError(
                f"nodes = {nodes}: {self._place.root} holds a cluster of {len(self.members)}; "
                f"start it with nodes = {len(self.members)} and use add_node()"
            )
        self._record = record
        self.settings = record["settings"]
        self.secret, self._foreign = choose_secret(self._place.root, record, secret)
        self.name = record["cluster"]
        self.born |= bool(record["born"])

    @property
    def zones(self) -> dict[str, str]:
        """The zone of each first node, or nothing if they have none."""
        settings = {name: facts.get("settings", {}) for name, facts in self.members.items()}
        return {name: own["zone"] for name, own in settings.items() if "zone" in own}

    def add_settings(self, settings: Mapping[str, Any], zones: Zones | None) -> None:
        """Let the launch's settings override the recorded ones. Its ``zones`` must be those that the nodes have."""
        self.settings = merged(self.settings, settings)
        for name, zone in assign_zones(list(self.members), zones).items():
            born_in = self.zones.get(name)
            if zone != born_in:
                created = f"in the zone {born_in!r}" if born_in else "without a zone"
                raise ConfigError(
                    f"zones: {name} was created {created}, and cannot move to {zone!r}; leave the argument out, or "
                    "restore a backup into a new cluster"
                )

    def set_policies(self, policies: Policies, sources: dict[str, Any]) -> None:
        """Replace the recorded classes of the launch's ``policies`` with their serialized ``sources``."""
        self.settings = merged({"cls": {"expect": len(self.members)}, "policies": {}}, self.settings)
        stored = {slot: source for slot, source in self.settings["policies"].items() if slot not in policies}
        self.settings["policies"] = stored | sources  # A slot that is given as None gets its default back.
        if self._record is not None:
            self.to_install = dict(policies)

    def confirm(self, config: NodeConfig) -> None:
        """End the planning: compare a node's ``config`` with the zones, and with what the record has fixed."""
        record = self._record
        if not self.contacts:  # Otherwise, other members run elsewhere.
            check_leader_zone(config.db.leader_zone, self.zones)
        if record is not None:
            ring = record["settings"].get("ring", {})
            _check_unchanged("db.shards", config.db.shards, record["shards"])
            if mismatch := config.ring.describe_seed_mismatch(ring.get("seed")):
                raise ConfigError(mismatch)
            if record["born"]:
                tokens = ring.get("tokens_per_node", RingConfig.tokens_per_node)
                _check_unchanged("ring.tokens_per_node", config.ring.tokens_per_node, tokens)
        # The number of shards never changes, even if the default does.
        self.settings = merged(self.settings, {"db": {"shards": config.db.shards}})
        # The record keeps the old settings until the nodes have started with the new ones, which may be wrong.
        last_good = record["settings"] if record is not None and record["born"] else None
        self._proven = last_good or _without_services(self.settings)

    def note_start(self) -> bool:
        """Note that all nodes are ready with the present settings. Return whether that changes the record."""
        has_changed = not self.born or self._proven != self.settings
        self.born = True
        self._proven = self.settings
        return has_changed

    @property
    def client_host(self) -> str:
        """The address on which a client of these nodes listens."""
        host = str(self.settings.get("host", "127.0.0.1"))
        return host if host in LOOPBACK else "0.0.0.0"  # noqa: S104 - nodes elsewhere answer us

    def config(
        self, process: Process, values: dict[str, Any], join: tuple[str, ...], timeout_s: float, *, new: bool
    ) -> NodeConfig:
        """Complete a node's settings ``values`` with its ports, and with the time that it gets to start."""
        name = process.name
        ports = process.ports
        if ports:
            values |= {"tcp_port": ports["tcp"], "udp_port": ports["udp"]}
            values["rest"] = {**values.get("rest", {}), "port": ports.get("rest", -1)}
        if new:
            values["cls"] = {**values["cls"], "arrival_s": 0.0}
        if not self.contacts and timeout_s > ClsConfig.join_timeout_s:  # Its own nodes can only be slow.
            values["cls"] = {"join_timeout_s": min(timeout_s, JOIN_TIMEOUT_S_MAX), **values["cls"]}
        data_dir = str(self._place.root / name)
        config = process_config(
            {**values, "name": name, "cluster": self.name, "secret": self.secret, "data_dir": data_dir, "join": join}
        )
        if mismatch := config.ring.describe_seed_mismatch(self.settings.get("ring", {}).get("seed")):
            raise ConfigError(mismatch)
        return config

    def write(self, members: Iterable[Process], more: Mapping[str, Any]) -> None:
        """Write ``cluster.json`` for these members, with ``more`` fields."""
        self._place.check_in_place()
        nodes = {p.name: {"host": p.host, "ports": p.ports, "settings": p.settings} for p in members}
        record = {
            "cluster": self.name, "secret": self.secret, "shards": self.settings["db"]["shards"],
            "born": self.born, "settings": self._proven, "nodes": nodes,
            "place": read_anchor_identity(self._place.root), "foreign": self._foreign, **more,
        }  # fmt: skip
        try:
            write_record(self._place.root, record, durable=not self._place.temporary)
        except OSError as error:
            raise ConfigError(f"{self._place.root / RECORD}: cannot be written: {error.strerror}") from None


def _check_unchanged(setting: str, value: int, born_with: int) -> None:
    if value != born_with:
        raise ConfigError(f"{setting} = {value}: this cluster was created with {born_with}, which cannot change")


def _without_services(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Return the settings without user-defined services, because a cluster can start without them."""
    remaining = {name: value for name, value in settings.items() if name != "services"}
    remaining["policies"] = {
        slot: source for slot, source in remaining["policies"].items() if not slot.startswith("service:")
    }
    return remaining
