"""Another correct solution of lab 12: the view change of Viewstamped Replication, which needs no candidates.

Liskov and Cowling: "Viewstamped Replication Revisited" (2012). A term is called a view, and its leader the primary.
The views belong to the nodes in turn, so the nodes only have to agree to leave a view.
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


class StartView(NamedTuple):
    """The primary repeats this message as its heartbeat."""

    view: int


class Leader:
    def __init__(self, me):
        self.me = me
        self.replicas = sorted(me.nodes())
        self.majority = len(self.replicas) // 2 + 1
        self.view = me.saved or 0
        self.is_normal = False  # the paper's status: whether the view has a live primary
        self.proposed_view, self.supporters = 0, set()
        self.view_changes = set()  # primary: the replicas that have entered its view

    def primary(self):
        return self.replicas[(self.view - 1) % len(self.replicas)]

    def is_primary(self):
        return self.is_normal and self.primary() == self.me.name

    def broadcast(self, message):
        for peer in self.me.peers:
            self.me.send(peer, message)

    def on_request(self, request):
        request.reply([self.view, self.primary() if self.is_normal else None])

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
            case DoViewChange():
                self.view_changes.add(sender)
                if len(self.view_changes) >= self.majority and not self.is_normal:
                    self.is_normal = True
                    self.me.cancel("view change")
                    self.send_heartbeats()
            case StartView():
                self.is_normal = True
                self.reset_view_timer()

    def start_view_change(self, view):
        self.view, self.is_normal = view, False
        self.view_changes = {self.me.name}
        self.me.save(view)
        self.reset_view_timer()
        if self.primary() != self.me.name:
            self.me.send(self.primary(), DoViewChange(view))

    def send_heartbeats(self):
        self.broadcast(StartView(self.view))
        self.me.timer("heartbeat", HEARTBEAT_S)
