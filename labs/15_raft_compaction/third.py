"""Another correct solution of lab 15: the Viewstamped Replication of lab 13's `third.py`, with checkpoints.

A replica periodically takes a checkpoint, and discards the log before it. The primary sends its checkpoint and log to
each backup at the start of its view, and again if that backup lags behind the checkpoint.
"""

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


class StateMachine:
    """The totals after ``op_number`` operations, and each client's latest [request number, reply]."""

    def __init__(self, op_number, totals, client_table):
        self.op_number, self.totals, self.client_table = op_number, dict(totals), dict(client_table)

    def execute(self, client, number, key, amount):
        self.op_number += 1
        if self.last_number(client) < number:
            self.totals[key] = self.totals.get(key, 0) + amount
            self.client_table[client] = [number, self.totals[key]]

    def last_number(self, client):
        return self.client_table[client][0] if client in self.client_table else 0

    def checkpoint(self):
        return [self.op_number, dict(self.totals), dict(self.client_table)]


class Store:
    def __init__(self, me):
        self.me = me
        self.replicas = sorted(me.nodes())
        self.majority = len(self.replicas) // 2 + 1
        # Persistent state. The log comes from the primary of `last_normal_view`. It follows the checkpoint, which
        # begins with its op-number.
        self.view, self.last_normal_view, self.checkpoint, self.log = me.saved or [0, 0, [0, {}, {}], []]
        # Volatile state
        self.state = StateMachine(*self.checkpoint)
        self.commit_number = self.state.op_number
        self.is_normal = False  # the paper's status: whether the view has a live primary
        self.proposed_view, self.supporters = 0, set()
        # Volatile state of a primary
        self.view_changes = {}  # replica -> its DoViewChange
        self.prepared = {}  # backup -> the op-number of its latest PrepareOk
        self.waiting = []  # requests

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
        for peer in self.me.peers:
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
            request.reply(self.state.totals)
        elif self.is_primary():
            self.waiting.append(request)
            client, number, *_ = command = list(request.args)
            if self.state.last_number(client) < number and command not in self.log:
                self.append(command)
            self.apply()
        else:
            request.fail(f"ask {self.primary()}")

    def reply_to_clients(self):
        for request in self.waiting[:]:
            client, number, *_ = request.args
            if number <= self.state.last_number(client):
                self.waiting.remove(request)
                request.reply(self.state.client_table[client][1])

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
        self.me.timer("heartbeat", HEARTBEAT_S)

    def on_prepare_ok(self, backup, op_number):
        self.prepared[backup] = max(self.prepared.get(backup, 0), op_number)
        op_numbers = sorted([self.op_number(), *(self.prepared.get(peer, 0) for peer in self.me.peers)])
        self.commit_number = max(self.commit_number, op_numbers[-self.majority])
        self.apply()

    def send_prepares(self, may_transfer_state=False):
        for peer in self.me.peers:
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
