"""Another correct solution of lab 07: a central coordinator, the first node by name, grants the lock in FIFO order.

This is the simplest solution, because nodes do not fail here, and it needs three messages per entry. Requests are
numbered, so that a duplicated or late message has no effect.
"""


class Turn:
    def __init__(self, me):
        self.me = me
        self.porter = min([me.name, *me.peers])
        self.visit = 0  # the number of my latest
        self.request = None
        # Only the porter uses these.
        self.asked = dict.fromkeys([me.name, *me.peers], 0)  # the latest visit that each node has asked for
        self.queue = []  # the first one is inside

    def on_request(self, request):
        if request.kind == "enter":
            self.visit += 1
            self.request = request
        else:
            request.reply()
        self.tell(self.porter, {"type": request.kind, "visit": self.visit})

    def tell(self, node, message):
        if node == self.me.name:
            self.on_message(node, message)
        else:
            self.me.send(node, message)

    def on_message(self, sender, message):
        kind, visit = message["type"], message["visit"]
        if kind == "come in":
            if visit == self.visit and self.request is not None:
                request, self.request = self.request, None
                request.reply()
        elif kind == "enter" and visit > self.asked[sender]:
            self.asked[sender] = visit
            self.queue.append([sender, visit])
            if len(self.queue) == 1:
                self.admit()
        elif kind == "leave" and self.queue[:1] == [[sender, visit]]:
            self.queue.pop(0)
            if self.queue:
                self.admit()

    def admit(self):
        node, visit = self.queue[0]
        self.tell(node, {"type": "come in", "visit": visit})
