"""Another correct solution of lab 16: lab 15's `third.py` in each group, without a log entry for acknowledgements.

The old group keeps a copy of a released shard until the shard returns. Its primary sends the copy until the new group
acknowledges it. A later primary does not know of that acknowledgement, and sends the copy once more.
"""

from string import ascii_lowercase
from typing import NamedTuple

VIEW_TIMEOUT_S = 0.4  # the least one; the greatest is twice as long
RETRY_S = 0.2
HEARTBEAT_S = 0.12
CHECKPOINT_INTERVAL = 30  # operations


class ProposeView(NamedTuple):
    """Asks whether the receiver has lost its primary too. Like Raft's pre-vote, it changes no state there."""

    view: int


class ProposeViewOk(NamedTuple):
    view: int


class StartViewChange(NamedTuple):
    view: int


class DoViewChange(NamedTuple):
    view: int
    last_normal_view: int
    op_number: int
    checkpoint: list
    log: list


class Prepare(NamedTuple):
    view: int
    prev_op_number: int
    commands: list
    commit_number: int


class PrepareOk(NamedTuple):
    view: int
    op_number: int


class NewState(NamedTuple):
    """A state transfer, which also serves as the paper's StartView."""

    view: int
    checkpoint: list
    log: list
    commit_number: int


class InstallShard(NamedTuple):
    number: int
    shard: str
    content: list


class ShardInstalled(NamedTuple):
    number: int
    shard: str


class StateMachine:
    """The state of a group after ``op_number`` operations. A shard's content is [totals, client table]."""

    def __init__(self, op_number, shards, last_move, released):
        self.op_number = op_number
        self.shards = {shard: [dict(totals), dict(client_table)] for shard, (totals, client_table) in shards.items()}
        self.last_move, self.released = dict(last_move), dict(released)

    def checkpoint(self):
        copy = StateMachine(self.op_number, self.shards, self.last_move, self.released)
        return [copy.op_number, copy.shards, copy.last_move, copy.released]

    def execute(self, kind, *arguments):
        self.op_number += 1
        getattr(self, kind)(*arguments)

    def add(self, client, number, key, amount):
        if key[0] in self.shards and self.session(client, key[0])[0] < number:
            totals, client_table = self.shards[key[0]]
            totals[key] = totals.get(key, 0) + amount
            client_table[client] = [number, totals[key]]

    def session(self, client, shard):
        """Return the number of the client's latest request, and its reply."""
        _, client_table = self.shards[shard]
        return client_table.get(client, [0, None])

    def move(self, number, shard, group, own_group):
        if shard in self.shards and number > self.last_move.get(shard, 0):
            self.last_move[shard] = number
            if group != own_group:
                self.released[shard] = [number, group, self.shards.pop(shard)]

    def install(self, number, shard, content):
        if number > self.last_move.get(shard, 0):
            self.last_move[shard] = number
            self.released.pop(shard, None)
            self.shards[shard] = [dict(part) for part in content]


class Store:
    def __init__(self, me):
        self.me = me
        names = sorted(me.nodes())
        self.groups = dict(enumerate((names[first : first + 3] for first in range(0, len(names), 3)), 1))
        self.group = names.index(me.name) // 3 + 1
        self.replicas = self.groups[self.group]
        self.peers = [name for name in self.replicas if name != me.name]
        self.majority = len(self.replicas) // 2 + 1
        shards = {letter: [{}, {}] for letter in ascii_lowercase if self.group == 1}  # at first, group 1 owns all
        # Persistent state. The log comes from the primary of `last_normal_view`. It follows the checkpoint, which
        # begins with its op-number.
        self.view, self.last_normal_view, self.checkpoint, self.log = me.saved or [0, 0, [0, shards, {}, {}], []]
        # Volatile state
        self.state = StateMachine(*self.checkpoint)
        self.commit_number = self.state.op_number
        self.is_normal = False  # the paper's status: whether the view has a live primary
        self.proposed_view, self.supporters = 0, set()
        # Volatile state of a primary
        self.view_changes = {}  # replica -> its DoViewChange
        self.prepared = {}  # backup -> the op-number of its latest PrepareOk
        self.waiting = []  # requests
        self.installed = set()  # (shard, number) of each move that the new group has acknowledged

    def save(self):
        self.me.save([self.view, self.last_normal_view, self.checkpoint, self.log])

    def op_number(self):
        return self.checkpoint[0] + len(self.log)

    def log_after(self, op_number):
        return self.log[op_number - self.checkpoint[0] :]

    def primary(self):
        return self.replicas[(self.view - 1) % len(self.replicas)]

    def is_primary(self):
        return self.is_normal and self.primary() == self.me.name

    def broadcast(self, message):
        for peer in self.peers:
            self.me.send(peer, message)

    # Clients and the state machine

    def apply(self):
        while self.state.op_number < self.commit_number:
            self.state.execute(*self.log[self.state.op_number - self.checkpoint[0]])
        self.reply_to_clients()
        if self.state.op_number - self.checkpoint[0] >= CHECKPOINT_INTERVAL:
            self.log = self.log_after(self.state.op_number)
            self.checkpoint = self.state.checkpoint()

    def on_request(self, request):
        if request.kind == "totals":
            request.reply({key: total for totals, _ in self.state.shards.values() for key, total in totals.items()})
        elif self.is_primary():
            self.waiting.append(request)
            self.apply()
            if request in self.waiting:
                command = [request.kind, *request.args]
                if request.kind == "move":
                    command.append(self.group)
                self.propose(command)
        else:
            request.fail(f"ask {self.primary()}")

    def propose(self, command):
        if command not in self.log_after(self.state.op_number):
            self.append(command)

    def reply_to_clients(self):
        for request in self.waiting[:]:
            outcome = self.outcome_of_add if request.kind == "add" else self.outcome_of_move
            is_finished, value = outcome(*request.args)
            if is_finished:
                self.waiting.remove(request)
                if value is None:
                    request.fail("another group has this shard")
                else:
                    request.reply(value)

    def outcome_of_add(self, client, number, key, amount):
        if key[0] not in self.state.shards:
            return True, None
        last_number, reply = self.state.session(client, key[0])
        return last_number >= number, reply

    def outcome_of_move(self, number, shard, group):
        last_move = self.state.last_move.get(shard, 0)
        if last_move >= number:
            return shard in self.state.shards or (shard, last_move) in self.installed, True
        return shard not in self.state.shards, None

    # Shard migration, between the primaries of two groups

    def send_shards(self):
        for shard, (number, group, content) in self.state.released.items():
            if (shard, number) not in self.installed:
                for node in self.groups[group]:
                    self.me.send(node, InstallShard(number, shard, content))

    def on_migration(self, sender, message):
        match message:
            case InstallShard(number, shard) if self.state.last_move.get(shard, 0) >= number:
                self.me.send(sender, ShardInstalled(number, shard))
            case InstallShard(number, shard, content):
                self.propose(["install", number, shard, content])
            case ShardInstalled(number, shard):
                self.installed.add((shard, number))
                self.apply()

    # View changes

    def on_start(self):
        self.reset_view_timer()

    def reset_view_timer(self, timeout_s=VIEW_TIMEOUT_S):
        self.me.timer("view change", timeout_s + timeout_s * self.me.random.random())

    def on_timer(self, name):
        if name == "view change":
            self.is_normal = False
            self.proposed_view = max(self.view, self.proposed_view) + 1
            self.supporters = {self.me.name}
            self.broadcast(ProposeView(self.proposed_view))
            self.reset_view_timer(RETRY_S)
        elif self.is_primary():
            self.send_heartbeats()

    def on_message(self, sender, message):
        match message:
            case InstallShard() | ShardInstalled():
                if self.is_primary():
                    self.on_migration(sender, message)
            case ProposeView(view):
                if view > self.view and not self.is_normal:
                    self.me.send(sender, ProposeViewOk(view))
            case ProposeViewOk(view):
                if view == self.proposed_view > self.view:
                    self.supporters.add(sender)
                    if len(self.supporters) >= self.majority:
                        self.broadcast(StartViewChange(view))
                        self.start_view_change(view)
            case _ if message.view < self.view:
                self.me.send(sender, StartViewChange(self.view))
            case _:
                if message.view > self.view:
                    self.start_view_change(message.view)
                self.on_current_message(sender, message)

    def on_current_message(self, sender, message):
        match message:
            case DoViewChange() if self.last_normal_view < self.view:  # a view starts once, even after a restart
                self.view_changes[sender] = message
                if len(self.view_changes) >= self.majority:
                    self.start_view()
            case Prepare(_, prev_op_number, commands, commit_number):
                self.is_normal = True
                self.reset_view_timer()
                self.on_prepare(prev_op_number, commands, commit_number)
            case NewState(_, checkpoint, log, commit_number):
                self.is_normal = True
                self.reset_view_timer()
                self.on_new_state(checkpoint, log, commit_number)
            case PrepareOk(_, op_number) if self.is_primary():
                self.on_prepare_ok(sender, op_number)

    def start_view_change(self, view):
        self.view, self.is_normal = view, False
        self.waiting.clear()
        message = DoViewChange(view, self.last_normal_view, self.op_number(), self.checkpoint, self.log)
        self.view_changes = {self.me.name: message}
        self.save()
        self.reset_view_timer()
        if self.primary() != self.me.name:
            self.me.send(self.primary(), message)

    def start_view(self):
        newest = max(self.view_changes.values(), key=lambda message: (message.last_normal_view, message.op_number))
        self.adopt(newest.checkpoint, newest.log)
        self.is_normal, self.prepared = True, {}
        self.me.cancel("view change")
        self.send_heartbeats()

    def adopt(self, checkpoint, log):
        """Replace the log. The executed operations are committed, so the new checkpoint and log contain them too."""
        self.last_normal_view, self.checkpoint, self.log = self.view, checkpoint, list(log)
        if checkpoint[0] > self.state.op_number:
            self.state = StateMachine(*checkpoint)
        self.commit_number = max(self.commit_number, checkpoint[0])
        self.save()

    # Normal operation

    def append(self, command):
        self.log.append(command)
        self.save()
        self.send_prepares()

    def send_heartbeats(self):
        self.send_prepares(may_transfer_state=True)
        self.send_shards()
        self.me.timer("heartbeat", HEARTBEAT_S)

    def on_prepare_ok(self, backup, op_number):
        self.prepared[backup] = max(self.prepared.get(backup, 0), op_number)
        op_numbers = sorted([self.op_number(), *(self.prepared.get(peer, 0) for peer in self.peers)])
        self.commit_number = max(self.commit_number, op_numbers[-self.majority])
        self.apply()

    def send_prepares(self, may_transfer_state=False):
        for peer in self.peers:
            op_number = self.prepared.get(peer, -1)
            if op_number >= self.checkpoint[0]:
                self.me.send(peer, Prepare(self.view, op_number, self.log_after(op_number), self.commit_number))
            elif may_transfer_state:  # a checkpoint is too large to send for every request
                self.me.send(peer, NewState(self.view, self.checkpoint, self.log, self.commit_number))

    def on_prepare(self, prev_op_number, commands, commit_number):
        """Extend the log. There is no gap, because the primary omits only what this backup has saved in this view."""
        op_number = prev_op_number + len(commands)
        if op_number > self.op_number():
            self.log += commands[self.op_number() - prev_op_number :]
            self.save()
        self.acknowledge(op_number, commit_number)

    def on_new_state(self, checkpoint, log, commit_number):
        op_number = checkpoint[0] + len(log)
        if self.last_normal_view != self.view or op_number > self.op_number():  # within a view, the log only grows
            self.adopt(checkpoint, log)
        self.acknowledge(op_number, commit_number)

    def acknowledge(self, op_number, commit_number):
        self.me.send(self.primary(), PrepareOk(self.view, op_number))
        self.commit_number = max(self.commit_number, min(commit_number, op_number))
        self.apply()
