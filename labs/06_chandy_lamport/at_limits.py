"""A solution of lab 06 at its limits: it replies to a payment only just within 0.2 s."""

from reference import Bank, Payment

REPLY_S = 0.19


class Bank(Bank):
    def on_start(self):
        self.payers = []

    def on_request(self, request):
        if request.kind != "pay":
            super().on_request(request)
            return
        to, amount = request.args
        self.balance -= amount
        self.me.send(to, Payment(amount))
        if not self.payers:
            self.me.timer("reply", REPLY_S)
        self.payers.append(request)

    def on_timer(self, name):
        for request in self.payers:
            request.reply()
        self.payers = []
