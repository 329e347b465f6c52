"""Another correct solution of lab 13: Viewstamped Replication, on the view change of lab 12's `third.py`.

Liskov and Cowling: "Viewstamped Replication Revisited" (2012). A primary starts with the newest log of a majority.
Within a view the log only grows, so its entries need no terms. Prepare also serves as the paper's StartView and Commit.
"""

from typing import NamedTuple

VIEW_TIMEOUT_S = 0.4  # the least one; the greatest is twice as long
RETRY_S = 0.2
HEARTBEAT_S = 0.12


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
    log: list


class Prepare(NamedTuple):
    view: int
    prev_op_number: int
    commands: list
    commit_number: int


class PrepareOk(NamedTuple):
    view: int
    op_number: int


class Log:
    def __init__(self, me):
        self.me = me
        self.replicas = sorted(me.nodes())
        self.majority = len(self.replicas) // 2 + 1
        # Persistent state. The log comes from the primary of `last_normal_view`.
        self.view, self.last_normal_view, self.log = me.saved or [0, 0, []]
        # Volatile state
        self.commit_number, self.delivered = 0, 0
        self.is_normal = False  # the paper's status: whether the view has a live primary
        self.proposed_view, self.supporters = 0, set()
        # Volatile state of a primary
        self.view_changes = {}  # replica -> its DoViewChange
        self.prepared = {}  # backup -> the op-number of its latest PrepareOk
        self.waiting = {}  # command -> requests

    def save(self):
        self.me.save([self.view, self.last_normal_view, self.log])

    def primary(self):
        return self.replicas[(self.view - 1) % len(self.replicas)]

    def is_primary(self):
        return self.is_normal and self.primary() == self.me.name

    def broadcast(self, message):
        for peer in self.me.peers:
            self.me.send(peer, message)

    # Clients and the state machine

    def on_request(self, request):
        if not self.is_primary():
            request.fail(f"ask {self.primary()}")
            return
        command = request.args[0]
        self.waiting.setdefault(command, []).append(request)
        if command not in self.log:
            self.append(command)
        self.apply()

    def apply(self):
        while self.delivered < self.commit_number:
            self.delivered += 1
            self.me.deliver([self.delivered, self.log[self.delivered - 1]])
        for command in list(self.waiting):
            if command in self.log[: self.commit_number]:
                for request in self.waiting.pop(command):
                    request.reply(self.log.index(command) + 1)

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
            case PrepareOk(_, op_number) if self.is_primary():
                self.on_prepare_ok(sender, op_number)

    def start_view_change(self, view):
        self.view, self.is_normal = view, False
        self.waiting.clear()
        message = DoViewChange(view, self.last_normal_view, self.log)
        self.view_changes = {self.me.name: message}
        self.save()
        self.reset_view_timer()
        if self.primary() != self.me.name:
            self.me.send(self.primary(), message)

    def start_view(self):
        newest = max(self.view_changes.values(), key=lambda message: (message.last_normal_view, len(message.log)))
        self.adopt(newest.log)
        self.is_normal, self.prepared = True, {}
        self.me.cancel("view change")
        self.send_heartbeats()

    def adopt(self, log):
        self.last_normal_view, self.log = self.view, list(log)
        self.save()

    # Normal operation

    def append(self, command):
        self.log.append(command)
        self.save()
        self.send_prepares()

    def send_heartbeats(self):
        self.send_prepares()
        self.me.timer("heartbeat", HEARTBEAT_S)

    def on_prepare_ok(self, backup, op_number):
        self.prepared[backup] = max(self.prepared.get(backup, 0), op_number)
        op_numbers = sorted([len(self.log), *(self.prepared.get(peer, 0) for peer in self.me.peers)])
        self.commit_number = max(self.commit_number, op_numbers[-self.majority])
        self.apply()

    def send_prepares(self):
        for peer in self.me.peers:
            op_number = self.prepared.get(peer, 0)
            self.me.send(peer, Prepare(self.view, op_number, self.log[op_number:], self.commit_number))

    def on_prepare(self, prev_op_number, commands, commit_number):
        """Extend the log. There is no gap, because the primary omits only what this backup has saved in this view."""
        op_number = prev_op_number + len(commands)
        if self.last_normal_view != self.view:
            self.adopt(commands)
        elif op_number > len(self.log):
            self.log[prev_op_number:] = commands
            self.save()
        self.me.send(self.primary(), PrepareOk(self.view, op_number))
        self.commit_number = max(self.commit_number, min(commit_number, len(self.log)))
        self.apply()
