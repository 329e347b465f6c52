"""Compares a run with the models of all its classes and layers, and warns once if it leaves one of them.

The watch keeps the facts of the run that a model can rule out: its network, faults, joins and slow messages. It
compares all models when a fact is added, and a new model with all facts, since a layer may be created late. It only
observes, and is called only for these rare events. Warnings wait until the user's call returns, because one that is
turned into an exception must not end a node's callback.
"""

from __future__ import annotations

import contextlib
import math
import warnings
import weakref
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final

from gostore.clusters.network.latency import RegionLatencies
from gostore.common.call_site import user_stacklevel
from gostore.common.usercode.declarations import Declaration, declaration_of
from gostore.protocol.assumptions import Assumptions, AssumptionWarning
from gostore.protocol.breaches import ONLY_STUCK, WRONG_OR_STUCK, Breach, consequence_of
from gostore.protocol.byzantine import byzantine_nodes
from gostore.protocol.fixed_membership import is_reconfigurable, keeps_first_nodes, with_first_nodes
from gostore.protocol.groups import UNGROUPED, roles_by_group
from gostore.protocol.model_comparison import ScopedModel, declared_models
from gostore.protocol.node_models import BrokenCondition, NodeModel, Notice, Report, SlowMessage
from gostore.protocol.notices import SHARED_MODULE, TOPICS_MAX
from gostore.protocol.roles import Role, role_of
from gostore.protocol.rounds import SYNCHRONOUS

if TYPE_CHECKING:
    from gostore.clusters.protocol_cluster import ProtocolCluster

RECOVERY_S: Final = 1.0
"""The time after a fault's end in which a message may still be late because of that fault."""

OUTAGE_S_MAX: Final = 1.0
"""How long more nodes than a class tolerates may be down before they restart, as in a power cut of all nodes."""

_CRASHES: Final = ("kill", "power_cut", "lose_disk", "restart")
"""The faults that end a node's process. A restart of a running node kills it first."""
_CUTS: Final = ("partition", "isolate")
_DISK_FAULTS: Final = ("lose_disk", "corrupt")

_FIXED_MEMBERSHIP: Final = "fixed membership"
_OTHER_MODEL: Final = "leave that fault out, or use a class whose model has it"


class ModelWatch:
    """The models of one cluster's classes and layers, the facts of its run, and the breaches that follow from them."""

    def __init__(self, cluster: ProtocolCluster) -> None:
        self._cluster: ProtocolCluster = weakref.proxy(cluster)
        self.breaches: dict[str, Breach] = {}
        """The first breach of each assumption. Several layers of one stack often make the same."""
        self.may_warn = False
        """Whether warnings are wanted. Only a user's own cluster warns."""
        self._has_warned = False
        self.notices: dict[str, Notice] = {}
        """The first notice on each topic."""
        self._unshown: list[Notice] = []
        self.has_random_faults = False
        """Whether GoStore chooses the faults at present. Those that only delay messages are then within any model."""
        self.has_delay_limit = False
        self.has_conditions = False
        self.latency_s = 0.0
        """The latency of every message, if the user has given it as a number."""
        self.longest_latency_s: Callable[[Iterable[str]], float] | None = None
        """Returns the longest latency between some nodes, if the user has given a table of regions."""
        self.first_nodes: tuple[str, ...] = ()
        """The nodes with which the cluster has started."""
        self.keeps_first_nodes = False
        """Whether any class or layer so far keeps its first nodes."""
        self.is_reconfigurable = False
        """Whether any class or layer so far may read ``me.first_nodes()``."""
        self._has_changed_earlier = False
        """Whether the members have changed in an earlier run on the same directory."""
        self._models: dict[ScopedModel, None] = {}
        self._reported: set[tuple[NodeModel, str]] = set()
        self._sizes: Counter[str] | None = None
        """The number of nodes in each group, or None if it has to be counted."""
        # The facts. A dictionary without values is an ordered set of nodes.
        self._byzantine: dict[str, None] | None = None
        self._down: dict[str, None] = {}
        self._crashed: dict[str, None] = {}
        """The nodes that have crashed at any time."""
        self._restarted: dict[str, None] = {}
        self._without_disk: dict[str, None] = {}
        self._altered: set[str] = set()
        """The nodes whose messages a fault has altered."""
        self._paused: set[str] = set()
        self._has_held_back = False
        """Whether there has been a fault after which a message may arrive much later."""
        self._joined: dict[str, None] = {}
        self._removed: dict[str, None] = {}
        self._has_changed_links = False
        self._clock_offsets_s: dict[str, float] = {}
        self._outages: dict[ScopedModel, tuple[float, Breach]] = {}
        """Each model of recovering nodes of which too many are down, with the time since then and the breach."""
        self._disturbed_s = -math.inf
        """The time of the latest fault, or of its end."""
        self._is_disturbed_at_random = False

    # the models

    def note_latency(self, given: object, model: object) -> None:
        """Note the cluster's argument ``latency``, and the sampling function that was made of it."""
        if isinstance(given, int | float):
            self.latency_s = given
        elif isinstance(model, RegionLatencies):
            self.longest_latency_s = model.longest_s

    def begin(self) -> None:
        """Let a cluster that the user has just created from classes warn, at once if its arguments are a breach."""
        origin = self._cluster.origin
        assert origin is not None
        self.may_warn = bool(origin.classes())
        for cls in origin.classes():  # Safety must not depend on whether the report of a real node arrives in time.
            self._note_membership(declaration_of(cls))
        for model, _ in declared_models(origin.protocol, ()):
            self._add(model)
        self.warn()

    def take_report(self, node: str, report: Report) -> None:
        """Take a node's report of one of its objects, of a slow message or a broken condition, or its notice."""
        group = self._group_of(node)
        if isinstance(report, SlowMessage):
            self._compare_delay(node, report)
        elif isinstance(report, BrokenCondition):
            self._note_condition(report)
        elif isinstance(report, Notice):
            if report.topic not in self.notices and len(self.notices) < TOPICS_MAX:
                self.notices[report.topic] = report
                if not report.topic.startswith(SHARED_MODULE):
                    self._unshown.append(report)
        elif (report, group) not in self._reported:
            self._reported.add((report, group))
            self._note_membership(report.declared)
            self._add(ScopedModel.of(report, group))

    def _note_condition(self, report: BrokenCondition) -> None:
        if not all(node in self._down or node in self._removed for node in report.if_down):
            return
        breach = Breach(report.condition, report.cause, WRONG_OR_STUCK, report.remedy, self._cluster.protocol)
        for model in self._models:
            if report.condition in (model.assumed.conditions or ()):
                self._note(model, [breach._replace(consequence=consequence_of(model.assumed, report.condition))])
        self.breaches.setdefault(report.condition, breach)  # It counts even if no class has declared it.

    def _note_membership(self, declared: Declaration) -> None:
        self.keeps_first_nodes |= keeps_first_nodes(declared, is_on_graph=self._cluster.topology is not None)
        self.is_reconfigurable |= is_reconfigurable(declared)

    def _add(self, model: ScopedModel) -> None:
        if model not in self._models:
            self._models[model] = None
            self.has_delay_limit |= model.assumed.delay_limit_s < math.inf
            self.has_conditions |= bool(model.assumed.conditions)
            self._compare_network(model)
            self._note(model, self._latency_breaches(model))
            self._note(model, [*self._fault_breaches(model), *self._change_breaches(model)])

    @cached_property
    def _roles(self) -> Mapping[str, Role]:
        return {} if self._cluster.role_programs is None else self._cluster.role_programs.given

    @cached_property
    def _groups(self) -> dict[str, str]:
        """The group of each role that is in one."""
        return {role: group for group, roles in roles_by_group(self._roles).items() for role in roles}

    @property
    def clock_error_s(self) -> float | None:
        """The tightest bound on the clocks' error that a class or a layer assumes, or None."""
        return min(filter(None, (model.assumed.clock_error_s for model in self._models)), default=None)

    def layer_groups(self) -> list[tuple[frozenset[str], Assumptions]]:
        """Return the nodes and the assumptions of each layer so far that runs on a group and declares some."""
        return [(model.nodes, model.assumed) for model in self._models if model.nodes is not None]

    def _group_of(self, node: str) -> str:
        return self._groups.get(role_of(node, tuple(self._roles)) or "", UNGROUPED) if self._groups else UNGROUPED

    def _among(self, model: ScopedModel, nodes: Collection[str]) -> Collection[str]:
        """Return those of ``nodes`` among which the model's class runs."""
        if model.nodes is not None:
            return [node for node in nodes if node in model.nodes]
        return [node for node in nodes if self._group_of(node) == model.group] if self._groups else nodes

    def _size_of(self, model: ScopedModel) -> int:
        """Return the number of nodes of which the model's class tolerates a share."""
        if model.nodes is not None:
            return len(model.nodes)
        if not self._groups:
            return len(self._cluster.nodes)
        self._sizes = self._sizes or Counter(map(self._group_of, self._cluster.nodes))
        return self._sizes[model.group]

    # the facts

    def note_fault(self, kind: str, arguments: Mapping[str, Any]) -> None:
        """Compare an injected fault, or its end, with all models."""
        self._note_lasting_outages()
        node = arguments.get("node", "")
        self._disturbed_s = self._cluster.clock_reading()[0]
        self._is_disturbed_at_random = self.has_random_faults
        self._has_held_back |= kind in (*_CUTS, "pause", "loss")
        if kind in _CRASHES:
            self._paused.discard(node)
            self._crashed[node] = self._down[node] = None
        if kind == "restart":
            del self._down[node]
            self._restarted[node] = None
        elif kind in _DISK_FAULTS:
            self._without_disk[node] = None
        elif kind == "pause":
            self._paused.add(node)
        elif kind == "resume":
            self._paused.discard(node)
        elif kind == "alter":
            self._altered.update(arguments.get("source", self._cluster.nodes))
        elif kind == "skew":
            self._note_skew(node, arguments["offset_s"], arguments["drift"])
        for model in self._models:
            if kind in _CRASHES or kind in _DISK_FAULTS:
                self._note(model, self._fault_breaches(model))
            elif kind in (*_CUTS, "loss", "alter"):
                self._note(model, self._link_fault_breaches(model, kind, arguments))

    def _note_skew(self, node: str, shift_s: float, drift: float) -> None:
        """Compare a node's clock with all models, after a fault has shifted it."""
        offset_s = self._clock_offsets_s[node] = self._clock_offsets_s.get(node, 0.0) + shift_s
        cause = f"the clock of {node} drifts" if drift else f"the clock of {node} is off by {offset_s:g} s"
        for model in self._models:
            broken = model.assumed.broken_by_clocks(offset_s, drift) if self._among(model, [node]) else []
            self._note(model, [Breach(assumption, cause, WRONG_OR_STUCK, _OTHER_MODEL) for assumption in broken])

    def note_change(self, joined: Iterable[str] = (), removed: Iterable[str] = (), *, of_links: bool = False) -> None:
        """Compare a change of the nodes or of the graph's links, which has been applied, with all models."""
        self._joined |= dict.fromkeys(joined)
        self._has_changed_links |= of_links
        self._sizes = None
        for node in removed:
            self._removed[node] = None
            self._down.pop(node, None)
            self._crashed.pop(node, None)
            self._paused.discard(node)
        for model in self._models:
            self._note(model, self._change_breaches(model))
            if model in self._outages:  # A node that was down may have been removed.
                self._note(model, self._fault_breaches(model))
            # The network is compared anew only while it may still matter, because that visits every node.
            if model.assumed.links != "fixed" and (self._cluster.topology is not None or model.assumed.nodes_min):
                self._compare_network(model)

    def note_earlier_change(self, first_nodes: Iterable[str]) -> None:
        """Continue from a saved cluster that has kept these first nodes through a change of its members."""
        self.first_nodes = tuple(first_nodes)
        self._has_changed_earlier = True
        self.keeps_first_nodes = True
        nodes = self._cluster.nodes
        joined = [node for node in nodes if node not in self.first_nodes]
        self.note_change(joined, removed=[node for node in self.first_nodes if node not in nodes])

    @contextlib.contextmanager
    def random_faults(self, broken: Iterable[str]) -> Iterator[None]:
        """Mark the faults of this block as random. ``broken`` are the assumptions that their arguments override."""
        remedy = "leave out faults= and max_down=, whose defaults are within the model"
        breaches = [Breach(one, "random_faults is asked for more", WRONG_OR_STUCK, remedy) for one in broken]
        for breach in breaches:
            for model in self._models:
                if breach.assumption == model.assumed.describe_tolerance(self._size_of(model)):
                    self._note(model, [breach._replace(consequence=self._consequence_of_crashes(model))])
            self.breaches.setdefault(breach.assumption, breach._replace(owner=self._cluster.protocol))
        before = self.has_random_faults
        self.has_random_faults = True
        try:
            yield
        finally:
            self.has_random_faults = before

    @property
    def tells_first_nodes(self) -> bool:
        """Whether the members have changed although a class or layer keeps or reads its first ones."""
        if self.is_reconfigurable and (self._joined or self._removed):
            return True
        return self._has_changed_earlier or (self.keeps_first_nodes and _FIXED_MEMBERSHIP in self.breaches)

    def with_first_nodes(self, peers: tuple[str, ...]) -> tuple[str, ...]:
        """Return the peers for a node, together with the first nodes if it must be told them."""
        return with_first_nodes(peers, self.first_nodes) if self.tells_first_nodes else peers

    # the comparisons

    def _note(self, model: ScopedModel, breaches: Iterable[Breach]) -> None:
        for breach in model.attributed(breaches):
            known = self.breaches.setdefault(breach.assumption, breach)
            if known.consequence == ONLY_STUCK != breach.consequence:  # A warning must state the worse consequence.
                self.breaches[breach.assumption] = breach

    def _compare_network(self, model: ScopedModel) -> None:
        cluster = self._cluster
        names = cluster.topology or tuple(cluster.nodes)
        if members := self._among(model, names):
            members = members if members is names else set(members)
            self._note(model, model.network_breaches(members, names, cluster.channels))

    def _fault_breaches(self, model: ScopedModel) -> Iterator[Breach]:
        """Yield the breaches by the crashes, restarts, lost disks and Byzantine nodes so far."""
        assumed = model.assumed
        if assumed.faults is None:
            return
        if self._byzantine is None:
            self._byzantine = dict.fromkeys(byzantine_nodes(self._cluster.original_programs()))
        byzantine = () if assumed.pairwise else self._among(model, self._byzantine)
        crashed = self._among(model, self._crashed)
        if assumed.faults == "none":
            if crashed or byzantine:
                cause = f"{_first(crashed)} has crashed" if crashed else f"{_first(byzantine)} is Byzantine"
                yield Breach("no faulty node", cause, WRONG_OR_STUCK, _OTHER_MODEL)
            return
        if byzantine and assumed.faults != "byzantine":
            yield Breach("no Byzantine node", f"{_first(byzantine)} is one", WRONG_OR_STUCK, _OTHER_MODEL)
        if assumed.faults == "crash-stop" and (restarted := self._among(model, self._restarted)):
            consequence = "that node has lost its state, and its peers may ignore it or be misled by it"
            remedy = "leave the node down, or use a class with faults='crash-recovery'"
            yield Breach("crashed nodes that stay down", f"{_first(restarted)} has restarted", consequence, remedy)
        needs_disks = assumed.restarts and assumed.stable_storage is not False
        if needs_disks and (without_disk := self._among(model, self._without_disk)):
            cause = f"the disk of {_first(without_disk)} is lost or damaged"
            consequence = "that node may break its promises, and acknowledged results may be lost"
            yield Breach(
                "nodes that keep their disks", cause, consequence, "use kill or power_cut, which keep the disk"
            )
        if not assumed.restarts:
            faulty = {*crashed, *byzantine} if byzantine else crashed
            yield from self._count_breaches(model, faulty, self._consequence_of_crashes(model))
            return
        # In the crash-recovery model, a node that comes back is not faulty. Even all may restart together.
        down = self._among(model, self._down)
        if outage := next(self._count_breaches(model, down, self._consequence_of_crashes(model)), None):
            since_s, _ = self._outages.get(model, (self._cluster.clock_reading()[0], None))
            self._outages[model] = since_s, outage
        else:
            self._outages.pop(model, None)

    def _note_lasting_outages(self) -> None:
        """Count it as a breach if too many nodes have been down for a while, or are when the run has ended."""
        for model, (since_s, outage) in self._outages.items():
            if not self._cluster.is_running or self._cluster.clock_reading()[0] >= since_s + OUTAGE_S_MAX:
                self._note(model, [outage])

    def _count_breaches(self, model: ScopedModel, faulty: Collection[str], consequence: str) -> Iterator[Breach]:
        size = self._size_of(model)
        if faulty and len(faulty) > model.assumed.faulty_max(size):
            cause = f"{len(faulty):,} of {size:,} are faulty"
            remedy = "restart a node" if model.assumed.restarts else "let fewer nodes fail"
            yield Breach(model.assumed.describe_tolerance(size), cause, consequence, f"{remedy}, or start more nodes")

    def _consequence_of_crashes(self, model: ScopedModel) -> str:
        """Return what follows if more nodes are down than the model tolerates."""
        assumed = model.assumed
        if assumed.restarts:  # Nobody can tell a node that will recover from a slow one.
            return ONLY_STUCK if assumed.is_safe_with_any_delay else consequence_of(assumed, "tolerates")
        # A node that has restarted without its state may contradict itself, as a Byzantine node does.
        misleading = self._among(model, {*(self._byzantine or ()), *self._restarted, *self._altered})
        misleading_max = assumed.faulty_max(self._size_of(model)) if assumed.faults == "byzantine" else 0
        return consequence_of(assumed, "tolerates") if len(misleading) <= misleading_max else WRONG_OR_STUCK

    def _link_fault_breaches(self, model: ScopedModel, kind: str, arguments: Mapping[str, Any]) -> Iterator[Breach]:
        """Yield the breaches by a fault of the network. Those that only delay a message show when it arrives."""
        assumed = model.assumed
        named = _nodes_named_in(arguments)
        if named and not self._among(model, named):
            return
        if kind == "alter" and assumed.faults == "byzantine" and "source" in arguments:
            senders = self._among(model, [*arguments["source"], *self._crashed, *(self._byzantine or ())])
            yield from self._count_breaches(model, set(senders), self._consequence_of_crashes(model))
        elif kind == "alter" and assumed.channels is not None and not assumed.pairwise:
            yield Breach("messages that arrive unchanged", "a fault alters them", WRONG_OR_STUCK, _OTHER_MODEL)
        elif kind == "alter" or _allows_loss(model):
            return
        elif self._cluster.channels == SYNCHRONOUS:  # A round does not wait for a lost message.
            yield Breach("no lost message", f"the fault {kind} drops some in a round", WRONG_OR_STUCK, _OTHER_MODEL)
        elif kind in _CUTS and assumed.delay_limit_s < math.inf and not self._is_excused_as_random(model):
            yield _delay_breach(model, f"the fault {kind} holds messages back", assumed.delay_limit_s)

    def _change_breaches(self, model: ScopedModel) -> Iterator[Breach]:
        """Yield the breaches by the joins, departures and changes of links so far."""
        assumed = model.assumed
        if assumed.membership == "fixed" and _FIXED_MEMBERSHIP not in self.breaches:
            joined = [node for node in self._among(model, self._joined) if self._counts_as_member(model, node)]
            removed = [node for node in self._among(model, self._removed) if self._counts_as_member(model, node)]
            is_kept = self._cluster.topology is None or assumed.topology == "complete"
            remedy = "start the cluster with all its nodes, and use faults.kill to take one away"
            if joined:
                consequence = "it keeps its first nodes, and the new one is no member" if is_kept else WRONG_OR_STUCK
                yield Breach(_FIXED_MEMBERSHIP, f"{joined[0]} has joined", consequence, remedy)
            elif removed:
                consequence = "it keeps its first nodes, and counts this one as crashed" if is_kept else WRONG_OR_STUCK
                yield Breach(_FIXED_MEMBERSHIP, f"{removed[0]} has been removed", consequence, remedy)
        if assumed.links == "fixed" and self._has_changed_links:
            remedy = "start a new cluster on the changed graph"
            yield Breach("fixed links", "the graph has changed", WRONG_OR_STUCK, remedy)

    def _counts_as_member(self, model: ScopedModel, node: str) -> bool:
        """Return False for a node of another role in the group, such as a client, whose class may come and go."""
        role = self._roles.get(role_of(node, tuple(self._roles)) or "")
        return model.is_layer or role is None or ("membership", "fixed") in declaration_of(role.protocol)

    def _latency_breaches(self, model: ScopedModel) -> Iterator[Breach]:
        limit_s = min(model.assumed.delay_limit_s, model.assumed.max_delay_s or math.inf)
        if self.latency_s > limit_s:
            yield _delay_breach(model, f"the latency is {self.latency_s:g} s", limit_s)
        # Single messages are compared with `timely_delay_s` if the class has both bounds, so they do not show this.
        bound_s = model.assumed.max_delay_s
        if bound_s is not None and self.longest_latency_s is not None:
            latency_s = self.longest_latency_s(self._among(model, tuple(self._cluster.nodes)))
            if latency_s > bound_s:
                yield _delay_breach(model, f"the latency between its regions is up to {latency_s:g} s", bound_s)

    def _compare_delay(self, receiver: str, message: SlowMessage) -> None:
        sent_s = self._cluster.clock_reading()[0] - message.age_s - message.delay_s
        faults = self._cluster.faults.active
        delays = [fault.arguments for fault in faults if fault.kind == "delay"]
        slowed_s = self.latency_s + sum(one["delay_s"] + one.get("jitter_s", 0.0) for one in delays)
        is_disturbed = bool(faults or self._paused) or sent_s <= self._disturbed_s + RECOVERY_S
        for model in self._models:
            ends = self._among(model, {message.sender, receiver})
            if message.delay_s <= model.assumed.delay_limit_s or len(ends) < len({message.sender, receiver}):
                continue
            is_slowed = bool(delays) and (slowed_s > model.assumed.delay_limit_s or not self._has_held_back)
            # To a class that tolerates loss, a message that a pause or a cut has held back is like a lost one.
            is_like_loss = _allows_loss(model) and model.assumed.max_delay_s is None and not is_slowed
            if not (is_disturbed and (is_like_loss or self._is_excused_as_random(model))):
                cause = f"a message from {message.sender} to {receiver} has taken {message.delay_s:.3g} s"
                self._note(model, [_delay_breach(model, cause, model.assumed.delay_limit_s)])

    def _is_excused_as_random(self, model: ScopedModel) -> bool:
        """Return whether the latest fault is one that the model's random faults have, although it delays messages."""
        return self._is_disturbed_at_random and model.assumed.max_delay_s is None

    # the results

    def broken(self) -> list[str]:
        """Return the broken assumptions, each as a noun phrase."""
        self._note_lasting_outages()
        return [breach.phrase for breach in self.breaches.values()]

    def warn(self) -> None:
        """Warn of the new notices, and of the breaches so far unless this cluster has warned of any before."""
        if self._outages:
            self._note_lasting_outages()
        while self._unshown and self.may_warn:
            warnings.warn(self._unshown.pop(0).text, RuntimeWarning, stacklevel=user_stacklevel())
        if self.breaches and self.may_warn and not self._has_warned:
            self._has_warned = True
            text = " ".join(map(str, self.breaches.values()))
            warnings.warn(text, AssumptionWarning, stacklevel=user_stacklevel())


def _first(nodes: Iterable[str]) -> str:
    return next(iter(nodes))


def _allows_loss(model: ScopedModel) -> bool:
    return (model.assumed.channels or "lossy").startswith("lossy")


def _nodes_named_in(arguments: Mapping[str, Any]) -> list[str]:
    """Return the nodes that the arguments of a network fault name. A fault that names none concerns all."""
    named = [node for group in arguments.get("groups", ()) for node in group]
    named += [arguments["node"]] if "node" in arguments else []
    return [*named, *arguments.get("source", ()), *arguments.get("target", ())]


def _delay_breach(model: ScopedModel, cause: str, limit_s: float) -> Breach:
    is_safe = model.assumed.is_safe_with_any_delay
    return Breach(
        f"delays of at most {limit_s:.3g} s",
        cause,
        ONLY_STUCK if is_safe else "it may act before a message has arrived, and its results may be wrong",
        "make the network faster, or raise its timeouts with gs.role, and any constant bound in its gs.assumes",
    )
