"""Another correct solution of lab 06: no markers, and channels need no order. Payments say which pictures they follow.

Lai, Yang: "On Distributed Snapshots" (1987); that everything has come is found by counting, as in Mattern: "Efficient
Algorithms for Distributed Snapshots and Global Virtual Time Approximation" (1993).
"""


class Bank:
    def __init__(self, me):
        self.me = me
        self.balance = 1000
        self.sent = dict.fromkeys(me.peers, 0)  # payments to each node
        self.got = dict.fromkeys(me.peers, 0)
        self.taken = dict.fromkeys([me.name, *me.peers], 0)  # auditor -> how many of its pictures I am in
        self.pictures = {}  # of my own: number -> request, reports, payments that were on the way

    def on_request(self, request):
        if request.kind == "pay":
            to, amount = request.args
            self.balance -= amount
            self.sent[to] += 1
            self.me.send(to, {"type": "pay", "amount": amount, "taken": self.taken})
            request.reply()
            return
        number = self.taken[self.me.name] + 1
        self.pictures[number] = (request, {}, {})
        self.take({self.me.name: number})
        for peer in self.me.peers:
            self.me.send(peer, {"type": "take", "taken": {self.me.name: number}})

    def take(self, taken):
        """Be in all pictures that the sender is in, before anything it did afterwards."""
        for auditor, number in taken.items():
            while self.taken[auditor] < number:
                self.taken[auditor] += 1
                report = {"balance": self.balance, "sent": dict(self.sent), "got": dict(self.got)}
                self.tell(auditor, {"type": "report", "number": self.taken[auditor], **report})

    def tell(self, auditor, message):
        if auditor == self.me.name:
            self.on_message(auditor, message)
        else:
            self.me.send(auditor, message)

    def on_message(self, sender, message):
        if message["type"] in ("pay", "take"):
            self.take(message["taken"])
        if message["type"] == "pay":
            self.balance += message["amount"]
            self.got[sender] += 1
            for auditor, number in self.taken.items():
                for late in range(message["taken"][auditor] + 1, number + 1):
                    self.tell(auditor, {"type": "late", "number": late, "amount": message["amount"],
                                        "channel": f"{sender}>{self.me.name}"})  # fmt: skip
        elif message["type"] != "take":
            request, reports, late = self.pictures[message["number"]]
            if message["type"] == "report":
                reports[sender] = message
            else:
                late.setdefault(message["channel"], []).append(message["amount"])
            self.finish(message["number"], request, reports, late)

    def finish(self, number, request, reports, late):
        if len(reports) == len(self.taken) and all(
            reports[a]["sent"][b] == reports[b]["got"][a] + len(late.get(f"{a}>{b}", []))
            for a in reports for b in reports if a != b
        ):  # fmt: skip
            del self.pictures[number]
            request.reply({name: report["balance"] for name, report in reports.items()} | late)
