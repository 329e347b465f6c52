"""The reference solution of lab 11: two-phase commit with presumed abort.

Gray: "Notes on Data Base Operating Systems" (1978); Mohan, Lindsay and Obermarck: "Transaction Management in the R*
Distributed Database Management System" (TODS 11(4), 1986).
"""

PATIENCE_S = 2.0
AGAIN_S = 0.5


class Bank:
    def __init__(self, me):
        self.me = me
        # held: I said yes and don't know the end; done: I have applied it; agreed: asked of me, and all said yes
        self.book = me.saved or {"balance": 1000, "held": {}, "done": [], "agreed": []}
        self.open = {}  # my own, undecided: id -> request, changes, who said yes
        self.count = 0

    def on_start(self):
        self.me.timer("ask", AGAIN_S)

    def on_request(self, request):
        if request.kind == "balance":
            request.reply(self.book["balance"])
            return
        self.count += 1
        id = f"{self.me.name}.{self.me.life}.{self.count}"
        self.open[id] = (request, request.args[0], set())
        for node, change in request.args[0].items():
            self.me.send(node, {"type": "can you", "id": id, "change": change})
        self.me.timer(id, PATIENCE_S)

    def on_timer(self, name):
        if name == "ask":
            for id in self.book["held"]:
                self.me.send(id.split(".")[0], {"type": "what became of", "id": id})
            self.on_start()
        elif name in self.open:
            self.decide(name, False)

    def on_message(self, sender, message):
        kind, id = message["type"], message["id"]
        if kind == "can you":
            if id not in self.book["done"]:
                self.me.send(sender, {"type": "vote", "id": id, "yes": self.promise(id, message["change"])})
        elif kind == "vote" and id in self.open:
            _, changes, yes = self.open[id]
            yes.add(sender)
            if not message["yes"] or len(yes) == len(changes):
                self.decide(id, message["yes"])
        elif kind == "what became of" and id not in self.open:
            self.me.send(sender, {"type": "end", "id": id, "yes": id in self.book["agreed"]})
        elif kind == "end" and id in self.book["held"]:
            change = self.book["held"].pop(id)
            if message["yes"]:
                self.book["balance"] += change
                self.book["done"].append(id)
            self.me.save(self.book)

    def promise(self, id, change):
        """Say yes only if it can be kept, whatever becomes of the other transfers."""
        held = self.book["held"]
        if id not in held:
            left = self.book["balance"] + sum(other for other in held.values() if other < 0)
            if left + min(change, 0) < 0:
                return False
            held[id] = change
            self.me.save(self.book)
        return True

    def decide(self, id, yes):
        request, changes, _ = self.open.pop(id)
        if yes:
            self.book["agreed"].append(id)
            self.me.save(self.book)
        for node in changes:
            self.me.send(node, {"type": "end", "id": id, "yes": yes})
        request.reply(yes)
