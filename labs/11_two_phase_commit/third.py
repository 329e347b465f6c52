"""Another correct solution of lab 11: the prepare message goes from node to node, and returns when all have voted yes.

This is "linear" two-phase commit (Gray, 1978). The node that was asked decides, and whoever has promised something asks
it until it knows the end.
"""

PATIENCE_S = 3.0


class Bank:
    def __init__(self, me):
        self.me = me
        self.balance, self.promised, self.ended, self.done = me.saved or [1000, {}, [], []]
        self.waiting = {}  # my own transfers that are not decided: name -> request, changes
        self.count = 0

    def save(self):
        self.me.save([self.balance, self.promised, self.ended, self.done])

    def on_start(self):
        self.me.timer("ask", 0.4)

    def on_request(self, request):
        if request.kind == "balance":
            request.reply(self.balance)
            return
        self.count += 1
        name = f"{self.me.name} {self.me.life} {self.count}"
        changes = request.args[0]
        self.waiting[name] = (request, changes)
        self.me.timer(name, PATIENCE_S)
        self.pass_on(name, changes, sorted(changes))

    def pass_on(self, name, changes, nodes):
        """``nodes``: those that have not said yes."""
        to = nodes[0] if nodes else name.split()[0]
        self.me.send(to, {"type": "promise", "name": name, "changes": changes, "nodes": nodes})

    def on_timer(self, name):
        if name == "ask":
            for promised in self.promised:
                self.me.send(promised.split()[0], {"type": "ended?", "name": promised})
            self.on_start()
        elif name in self.waiting:
            self.decide(name, False)

    def on_message(self, sender, message):
        kind, name = message["type"], message["name"]
        if kind == "promise" and not message["nodes"]:
            if name in self.waiting:
                self.decide(name, True)
        elif kind == "promise" and name not in self.ended:
            change = message["changes"][self.me.name]
            if name in self.promised or self.free() + min(change, 0) >= 0:
                if name not in self.promised:
                    self.promised[name] = change
                    self.save()
                self.pass_on(name, message["changes"], message["nodes"][1:])
            else:
                self.me.send(name.split()[0], {"type": "no", "name": name})
        elif kind == "no" and name in self.waiting:
            self.decide(name, False)
        elif kind == "ended?" and name not in self.waiting:
            self.me.send(sender, {"type": "end", "name": name, "yes": name in self.done})
        elif kind == "end" and name in self.promised:
            change = self.promised.pop(name)
            self.balance += change if message["yes"] else 0
            self.ended.append(name)
            self.save()

    def free(self):
        return self.balance + sum(change for change in self.promised.values() if change < 0)

    def decide(self, name, yes):
        request, changes = self.waiting.pop(name)
        if yes:
            self.done.append(name)
            self.save()
        for node in changes:
            self.me.send(node, {"type": "end", "name": name, "yes": yes})
        request.reply(yes)
