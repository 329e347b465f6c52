"""Raft with membership changes: servers join and leave one at a time, while the cluster serves requests."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterable
from dataclasses import dataclass
from typing import Any, Final

import gostore as gs
from gostore.algorithms.batches import BATCH_ENTRIES_MAX
from gostore.algorithms.raft import AppendReply, Entry
from gostore.algorithms.raft_configuration import Configuration, ConfiguredRaft
from gostore.algorithms.state_machines import Command, Result, is_request

ADD: Final = "add_server"
REMOVE: Final = "remove_server"

CATCH_UP_TIMEOUTS: Final = 10
"""How many times ``timeout_s`` a request waits at the leader for its turn, and for a new server to catch up."""


@dataclass(frozen=True)
class ConfigurationEntry(Entry):
    """An entry that changes the configuration. Its command is the request for the change, if there was one."""

    configuration: Configuration


@gs.solves(
    "state machine replication",
    reconfigures=True,
    sizes=(4, 5),
    cost="messages ~ 2 * (n - 1) * (requests + 5 * time_s / timeout_s)",
)
@gs.assumes(membership="reconfigurable")
@gs.shows("gostore.algorithms.demos.raft_membership")
class ReconfigurableRaft(ConfiguredRaft):
    """Raft whose set of ``members`` follows ``cluster.add_node()`` and ``cluster.remove_node()``.

    Every node receives the log and accepts requests, but only members count in quorums. The leader adds a node that has
    joined as soon as it has caught up, and removes a member that has left. It changes one member at a time, so the
    majorities before and after a change intersect. The requests ``remove_server(node)`` and ``add_server(node)`` make
    the same changes to a running node, and are answered when the change is committed. The leader refuses a removal
    unless a majority of the remaining members answers it.

    Assumptions: Those of Raft, except that nodes may join and leave. ``remove_node`` stops a node at once, so it counts
    as crashed until the leader has removed it.

    Guarantee: That of Raft, with a majority of the members in place of a majority of all nodes.

    Cost: One entry per change, and a no-op at the start of each term. A removal from an odd number of members first
    takes a round of heartbeats.

    Left out: Joint consensus, which changes several members at once, and leadership transfer.

    Source: Ongaro, "Consensus: Bridging Theory and Practice", 2014, sections 4.1 and 4.2, with the correction in his
    message "bug in single-server membership changes" to the list raft-dev, July 2015.

    Args:
        members: The first members, by default all nodes with which the cluster starts. The others are spares.
        leader: The member that leads first.
    """

    handles_batches = True

    def __init__(
        self, me: gs.Me, members: Iterable[Hashable] | None = None, leader: Hashable = None, **parameters: Any
    ) -> None:
        # The first leader may have left by the time at which this node starts.
        super().__init__(me, leader=leader if me.name_of(leader) in me.nodes() else None, **parameters)
        if is_request(self.machine, ADD) or is_request(self.machine, REMOVE):
            raise TypeError(f"state_machine: {ADD} and {REMOVE} are requests to Raft itself; rename your method")
        first = self.first_configuration(members)
        if leader is not None and (me.name_of(leader) or leader) not in first.members:
            raise ValueError(f"leader = {leader!r}: expected one of the first members {', '.join(first.members)}")
        # The configurations in the log, by index. They are saved apart, because a snapshot may replace their entries.
        self.configurations: dict[int, Configuration] = me.storage.get("configurations", {0: first})
        self.members = self.configuration_at(len(self.log)).members
        self.changes: dict[Hashable, Command] = {}  # the requests that wait at the leader
        self.caught_up: set[str] = set()  # the nodes that have reported a nearly complete log since the last heartbeat

    @classmethod
    def example(cls) -> gs.Specification:
        """Return two servers that compete for the lead, each with a request to remove another server."""
        ask = {"n1": [(REMOVE, "n4"), ("write", 1), "read"], "n2": [(REMOVE, "n3"), ("write", 2), "read"]}
        return gs.problems.specify(cls, 4, ask=ask, kinds={ADD: None, REMOVE: None}, timers=30, progress=None)

    def first_configuration(self, members: Iterable[Hashable] | None) -> Configuration:
        """Return the configuration before the first entry. A node that has joined later is not in it."""
        nodes = self.me.first_nodes()
        if members is None:
            return Configuration(nodes)
        names = [self.me.name_of(node) or node for node in members] if isinstance(members, Iterable) else []
        if not names or any(name not in nodes for name in names):
            raise ValueError(f"members = {members!r}: expected a list with some of the nodes {', '.join(nodes)}")
        spares = tuple(node for node in nodes if node not in names)
        return Configuration(tuple(node for node in nodes if node in names), spares)

    # A server uses the latest configuration in its log, even before that is committed (section 4.1).

    def configuration_at(self, index: int) -> Configuration:
        return self.configurations[max(known for known in self.configurations if known <= index)]

    def set_configurations(self, configurations: dict[int, Configuration]) -> None:
        """Save the configurations of the log, and use the latest."""
        self.configurations = configurations
        self.me.storage["configurations"] = configurations
        self.members = configurations[max(configurations)].members

    def keep_configuration(self, index: int, configuration: Configuration | None) -> None:
        assert configuration is not None
        later = {known: one for known, one in self.configurations.items() if known > index}
        self.set_configurations({index: configuration} | later)

    def append(self, entry: Entry) -> None:
        super().append(entry)
        if isinstance(entry, ConfigurationEntry):
            self.set_configurations(self.configurations | {len(self.log): entry.configuration})

    def truncate(self, length: int) -> None:
        super().truncate(length)
        if max(self.configurations) > length:
            self.set_configurations({known: one for known, one in self.configurations.items() if known <= length})

    def is_majority(self, count: int) -> bool:
        return 2 * count > len(self.members)

    def is_quorum(self, servers: Collection[str]) -> bool:
        return self.is_majority(sum(server in self.members for server in servers))

    def on_leader_timeout(self) -> None:
        # Until its removal is committed, a server may be the only one that can win (section 4.2.2).
        if self.me.name in (*self.members, *self.configuration_at(self.commit_index).members):
            super().on_leader_timeout()

    # The leader replicates to all nodes, so that a new one catches up before it counts (section 4.2.1).

    def become_leader(self) -> None:
        self.changes = {}
        super().become_leader()
        if self.term_at(len(self.log)) != self.term:
            self.propose(None)  # see may_reconfigure

    def meet_new_nodes(self) -> None:
        """Begin to replicate to the nodes that have joined during this term."""
        for node in self.me.peers:
            self.next_index.setdefault(node, len(self.log) + 1)
            self.match_index.setdefault(node, 0)

    def replicate(self, entry: Entry) -> None:
        self.meet_new_nodes()
        super().replicate(entry)

    def send_heartbeats(self) -> None:
        self.meet_new_nodes()
        super().send_heartbeats()
        self.caught_up = set()

    def on_append_reply(self, follower: str, reply: AppendReply) -> None:
        if follower not in self.next_index:  # it has rejected a message of an earlier term, and left before this one
            return
        if reply.success and reply.index + BATCH_ENTRIES_MAX >= self.commit_index:
            self.caught_up.add(follower)
        elif not reply.success and follower not in self.members and reply.index < self.match_index[follower]:
            self.match_index[follower] = 0  # the spare has a new disk
            self.caught_up.discard(follower)
        super().on_append_reply(follower, reply)
        self.reconfigure()

    # Changes

    def may_reconfigure(self) -> bool:
        """Return whether no other change can be under way, so that the majorities of any two leaders intersect.

        An earlier leader may have begun a change that this one has never seen. Once an entry of this term is committed,
        no server with that change can win an election. The thesis lacks this second condition.
        """
        return max(self.configurations) <= self.commit_index and self.term_at(self.commit_index) == self.term

    def reconfigure(self) -> None:
        """As the leader, begin the next change that is due: first for a departure, then a request, then a join."""
        if not self.is_leader or not self.may_reconfigure():
            return
        if self.me.name not in self.members:
            self.me.explain("has committed its own removal, and steps down")
            self.send_heartbeats()
            self.step_down()
            return
        nodes = self.me.nodes()
        outside = [node for node in nodes if node in self.caught_up and node not in self.members]
        spares = self.configuration_at(len(self.log)).spares
        if departed := [node for node in self.members if node not in nodes]:
            self.change(REMOVE, departed[0])
        elif ready := [command for command in self.changes.values() if self.is_ready(command)]:
            self.serve_change(ready[0])
        elif joined := [node for node in outside if node not in spares]:
            self.change(ADD, joined[0])

    def change(self, kind: str, node: str, command: Command | None = None) -> None:
        """Append the configuration in which ``node`` is added or removed."""
        before = self.configuration_at(len(self.log))
        members = [member for member in before.members if member != node]
        spares = [spare for spare in before.spares if spare != node]
        if kind == ADD:
            members.append(node)
            if node not in before.members and node in self.match_index:
                self.match_index[node] = 0  # only what it confirms from now on counts, in case it has a new disk
        else:
            spares.append(node)
        present = tuple(spare for spare in spares if spare in self.me.nodes())
        self.me.explain("changes the members to {}", ", ".join(members))
        self.replicate(ConfigurationEntry(self.term, command, Configuration(tuple(members), present)))

    # Requests for changes

    def refusal_of_new(self, command: Command) -> str | None:
        refusal = super().refusal_of_new(command)
        if refusal or command.kind not in (ADD, REMOVE):
            return refusal
        node = self.me.name_of(command.args[0]) if len(command.args) == 1 else None
        # A node that has left may still be removed, and a request that has been executed may be repeated.
        if node in self.me.nodes() or (node and command.kind == REMOVE) or self.is_duplicate(command):
            return None
        return f"expected {command.kind}(node) with one of the nodes {', '.join(self.me.nodes())}"

    def on_command(self, command: Command) -> None:
        if command.kind not in (ADD, REMOVE) or self.is_duplicate(command):
            super().on_command(command)
        elif command.id not in self.changes and command.id not in self.proposed:
            self.changes[command.id] = command
            self.me.timer(("change", command.id), CATCH_UP_TIMEOUTS * self.timeout_s)
            if self._endangers_quorum(command):
                self.send_heartbeats()  # only the replies from now on count
            self.reconfigure()

    def node_of(self, command: Command) -> str:
        """Return the name of the node that a request adds or removes."""
        return self.me.name_of(command.args[0]) or str(command.args[0])

    def is_ready(self, command: Command) -> bool:
        """Return whether a requested change would not make the quorums wait for a server that is behind or down."""
        if self._endangers_quorum(command):
            return 2 * len(self._silent_members(command)) < len(self.members) - 1
        return command.kind == REMOVE or self.node_of(command) in (*self.members, *self.caught_up)

    def _endangers_quorum(self, command: Command) -> bool:
        """Return whether a request removes one of 3, 5, ... members. With an even number, the quorum shrinks too."""
        count = len(self.members)
        return command.kind == REMOVE and self.node_of(command) in self.members and count > 1 and count % 2 == 1

    def _silent_members(self, removal: Command) -> list[str]:
        """Return the members that would remain, but have not reported a nearly complete log."""
        return [node for node in self.members if node not in (self.me.name, self.node_of(removal), *self.caught_up)]

    def _why_not_ready(self, command: Command) -> str:
        node = self.node_of(command)
        if command.kind == ADD:
            return f"{node} has not caught up with the log; ask again when it is reachable"
        return (
            f"removing {node} would lose the quorum, because too many of the other members are down or behind; "
            "restart or remove those first, or add a server"
        )

    def serve_change(self, command: Command) -> None:
        """Begin a requested change, unless an earlier leader has made it, or it would leave no member."""
        del self.changes[command.id]
        self.me.cancel(("change", command.id))
        node = self.node_of(command)
        if self.is_duplicate(command):
            super().on_command(command)
        elif command.kind == REMOVE and self.members == (node,):
            self.send_result(command.origin, Result(command.id, error=f"{node} is the last member; add another first"))
        else:
            self.proposed.add(command.id)
            self.change(command.kind, node, command)

    def on_timer(self, name: Hashable) -> None:
        match name:
            case ("change", command_id):
                command = self.changes.pop(command_id, None)
                if command is not None and self.is_leader and not self.is_ready(command):
                    self.send_result(command.origin, Result(command.id, error=self._why_not_ready(command)))
            case _:
                super().on_timer(name)
                self.reconfigure()

    def apply(self, command: Command) -> Result:
        return Result(command.id) if command.kind in (ADD, REMOVE) else super().apply(command)
