"""The reference solution of lab 04.

New texts go to two random nodes, three times over; what was missed is found by comparing (push gossip and anti-entropy,
Demers and others: "Epidemic Algorithms for Replicated Database Maintenance", PODC 1987).
"""

ROUND_S = 0.2
ROUNDS = 3  # how often a node passes a text on
COMPARE_S = 1.0


class Rumour:
    def __init__(self, me):
        self.me = me
        self.texts = {}  # (teller, number) -> text
        self.hot = {}  # the same keys -> rounds left
        self.upto = {}  # teller -> all its texts up to this number are here
        me.timer("round", ROUND_S * (0.5 + me.random.random()))
        me.timer("compare", COMPARE_S * (0.5 + me.random.random()))

    def on_request(self, request):
        if request.kind == "heard":
            request.reply(list(self.texts.values()))
        else:
            self.learn([[self.me.name, self.upto.get(self.me.name, 0) + 1, request.args[0]]])
            request.reply()

    def learn(self, news):
        for teller, number, text in news:
            if (teller, number) not in self.texts:
                self.texts[teller, number] = text
                self.hot[teller, number] = ROUNDS
                while (teller, self.upto.get(teller, 0) + 1) in self.texts:
                    self.upto[teller] = self.upto.get(teller, 0) + 1

    def news(self, keys):
        return {"type": "news", "texts": [[*key, self.texts[key]] for key in keys]}

    def on_timer(self, name):
        if name == "compare":
            self.me.send(self.me.random.choice(self.me.peers), {"type": "have", "upto": self.upto})
            self.me.timer("compare", COMPARE_S)
            return
        if self.hot:
            for peer in self.me.random.sample(self.me.peers, 2):
                self.me.send(peer, self.news(self.hot))
            self.hot = {key: left - 1 for key, left in self.hot.items() if left > 1}
        self.me.timer("round", ROUND_S)

    def on_message(self, sender, message):
        if message["type"] == "news":
            self.learn(message["texts"])
            return
        theirs = message["upto"]
        missing = [key for key in self.texts if key[1] > theirs.get(key[0], 0) and key not in self.hot]
        if missing:
            self.me.send(sender, self.news(missing[:50]))
