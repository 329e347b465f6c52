"""The reference solution of lab 06: markers through all channels.

Chandy, Lamport: "Distributed Snapshots: Determining Global States of Distributed Systems" (ACM TOCS 1985).
"""


class Bank:
    def __init__(self, me):
        self.me = me
        self.balance = 1000
        self.count = 0
        self.auditors = {}  # picture -> its request
        self.found = {}  # picture -> what all nodes have reported
        self.mine = {}  # picture -> my part of it
        self.open = {}  # picture -> channels on which I still record

    def on_request(self, request):
        if request.kind == "pay":
            to, amount = request.args
            self.balance -= amount
            self.me.send(to, {"type": "pay", "amount": amount})
            request.reply()
        else:  # "picture"
            self.count += 1
            picture = (self.me.name, self.count)
            self.auditors[picture], self.found[picture] = request, {}
            self.record(picture)

    def record(self, picture):
        self.mine[picture] = {self.me.name: self.balance} | {f"{peer}>{self.me.name}": [] for peer in self.me.peers}
        self.open[picture] = list(self.me.peers)
        for peer in self.me.peers:
            self.me.send(peer, {"type": "marker", "picture": picture})

    def on_message(self, sender, message):
        if message["type"] == "pay":
            self.balance += message["amount"]
            for picture, channels in self.open.items():
                if sender in channels:
                    self.mine[picture][f"{sender}>{self.me.name}"].append(message["amount"])
            return
        picture = message["picture"]
        if message["type"] == "report":
            self.collect(picture, message["part"])
            return
        if picture not in self.open:
            self.record(picture)
        self.open[picture].remove(sender)
        if not self.open[picture]:
            del self.open[picture]
            part = self.mine.pop(picture)
            if picture[0] == self.me.name:
                self.collect(picture, part)
            else:
                self.me.send(picture[0], {"type": "report", "picture": picture, "part": part})

    def collect(self, picture, part):
        self.found[picture] |= part
        if all(name in self.found[picture] for name in [self.me.name, *self.me.peers]):
            self.auditors.pop(picture).reply(self.found.pop(picture))
