"""Another correct solution of lab 04: one node collects texts and tells all; when it is silent, the next one does."""


class Rumour:
    def __init__(self, me):
        self.me = me
        self.known = {}  # id -> text
        self.count = 0
        self.outbox = {}  # my own texts that no collector has confirmed
        self.fresh = {}  # what I tell everybody next, as the collector
        self.names = sorted([me.name, *me.peers])
        self.collector = 0
        self.silent = 0
        me.timer("tick", 0.2)
        me.timer("check", 0.5 + me.random.random())

    def on_request(self, request):
        if request.kind == "heard":
            request.reply(list(self.known.values()))
            return
        self.count += 1
        id = f"{self.me.name}-{self.count}"
        self.known[id] = self.outbox[id] = request.args[0]
        request.reply()

    def on_timer(self, name):
        if name == "check":
            self.me.timer("check", 1.0)
            peer = self.me.random.choice(self.me.peers)
            self.me.send(peer, {"type": "compare", "counts": self.counts()})
            return
        self.me.timer("tick", 0.2)
        if self.fresh:
            for peer in self.me.peers:
                self.me.send(peer, {"type": "all", "texts": self.fresh})
            self.fresh = {}
        if not self.outbox:
            return
        collector = self.names[self.collector % len(self.names)]
        if collector == self.me.name:
            self.fresh.update(self.outbox)
            self.outbox = {}
        elif self.silent % 4 == 0:
            self.me.send(collector, {"type": "tell", "texts": self.outbox})
        self.silent += 1
        if self.silent == 8:
            self.collector, self.silent = self.collector + 1, 0

    def on_message(self, sender, message):
        kind = message["type"]
        if kind == "tell":
            new = {id: text for id, text in message["texts"].items() if id not in self.known}
            self.known.update(new)
            self.fresh.update(new)
            self.me.send(sender, {"type": "told", "ids": list(message["texts"])})
        elif kind == "told":
            self.silent = 0
            for id in message["ids"]:
                self.outbox.pop(id, None)
        elif kind == "all":
            self.known.update(message["texts"])
        else:
            mine, theirs = self.counts(), message["counts"]
            short = {name for name in mine if mine[name] > theirs.get(name, 0)}
            missing = {id: text for id, text in self.known.items() if id.partition("-")[0] in short}
            if missing:
                self.me.send(sender, {"type": "all", "texts": missing})

    def counts(self):
        found = {}
        for id in self.known:
            name = id.partition("-")[0]
            found[name] = found.get(name, 0) + 1
        return found
