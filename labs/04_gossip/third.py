"""Another correct solution of lab 04: anti-entropy alone. Two nodes compare, and send each other the missing texts.

"Push-pull" (Karp and others: "Randomized Rumor Spreading", FOCS 2000). A node that has news compares more often.
"""

OFTEN_S, RARELY_S = 0.25, 1.0
WARM = 5  # so many comparisons after the last news


class Rumour:
    def __init__(self, me):
        self.me = me
        self.texts = {}  # teller -> its texts, in the order told
        self.warm = 0

    def on_start(self):
        self.me.timer("compare", RARELY_S * self.me.random.random())

    def on_request(self, request):
        if request.kind == "heard":
            request.reply([text for texts in self.texts.values() for text in texts])
            return
        self.texts.setdefault(self.me.name, []).append(request.args[0])
        self.news()
        request.reply()

    def news(self):
        if not self.warm:
            self.me.timer("compare", 0.02 * self.me.random.random())
        self.warm = WARM

    def have(self):
        return {teller: len(texts) for teller, texts in self.texts.items()}

    def missing(self, have):
        """What another node lacks: teller -> how many it has, and the texts after them."""
        return {
            teller: [have.get(teller, 0), texts[have.get(teller, 0) :]]
            for teller, texts in self.texts.items()
            if len(texts) > have.get(teller, 0)
        }

    def on_timer(self, name):
        self.warm = max(self.warm - 1, 0)
        self.me.timer("compare", OFTEN_S if self.warm else RARELY_S)
        self.me.send(self.me.random.choice(self.me.peers), {"type": "compare", "have": self.have(), "news": {}})

    def on_message(self, sender, message):
        for teller, (after, texts) in message["news"].items():
            mine = self.texts.setdefault(teller, [])
            if after <= len(mine) < after + len(texts):
                mine += texts[len(mine) - after :]
                self.news()
        if message["type"] == "compare":
            news = self.missing(message["have"])
            self.me.send(sender, {"type": "answer", "have": self.have(), "news": news})
        elif message["type"] == "answer" and (news := self.missing(message["have"])):
            self.me.send(sender, {"type": "news", "news": news})
