"""The reference solution of lab 05: probes, suspicions and their refutation.

Das, Gupta, Motivala: "SWIM: Scalable Weakly-consistent Infection-style Process Group Membership Protocol" (DSN 2002).
"""

ROUND_S = 0.25
PATIENCE_S = 1.5  # from a suspicion to a death
TOLD = 8  # how often a node passes on what it has heard
ALIVE, SUSPECT, DEAD = 0, 1, 2


class Watch:
    def __init__(self, me):
        self.me = me
        self.number = 0  # only I raise it, to refute what others say of me
        self.known = {peer: [0, ALIVE] for peer in me.peers}  # the greater list is the later news
        self.hot = {}  # names of whom I have news -> how often I still pass it on
        self.asked = {}  # names that owe me an answer -> for how many rounds
        self.turn = []

    def on_start(self):
        self.me.timer("round", ROUND_S * self.me.random.random())

    def on_request(self, request):  # "alive"
        request.reply([self.me.name] + [peer for peer, [_, state] in self.known.items() if state != DEAD])

    def learn(self, name, number, state):
        if name == self.me.name:
            if state != ALIVE and number >= self.number:
                self.number = number + 1
        elif [number, state] > self.known[name]:
            self.known[name] = [number, state]
            self.hot[name] = TOLD
            if state == SUSPECT:
                self.asked.setdefault(name, 0)
                self.me.timer(name, PATIENCE_S)

    def send(self, to, kind, **more):
        told = sorted(self.hot, key=self.hot.get)[-4:]
        for name in told:
            self.hot[name] -= 1
            if not self.hot[name]:
                del self.hot[name]
        news = [[name, *self.known[name]] for name in [to, *told]]
        self.me.send(to, {"type": kind, "number": self.number, "news": news, **more})

    def on_timer(self, name):
        if name != "round":
            if self.known[name][1] == SUSPECT:
                self.learn(name, self.known[name][0], DEAD)
            return
        self.me.timer("round", ROUND_S)
        for _ in range(2):
            self.turn = self.turn or self.me.random.sample(self.me.peers, len(self.me.peers))
            self.asked.setdefault(self.turn.pop(), 0)
        for peer, rounds in list(self.asked.items()):
            self.asked[peer] += 1
            self.send(peer, "ping")
            if self.known[peer][1] == DEAD:
                del self.asked[peer]
            elif rounds > 0:  # perhaps only the link between us is broken
                for helper in self.me.random.sample(self.me.peers, 2):
                    self.send(helper, "help", who=peer)
            if rounds == 3:
                self.learn(peer, self.known[peer][0], SUSPECT)

    def on_message(self, sender, message):
        for news in message["news"]:
            self.learn(*news)
        self.hear(sender, message["number"])
        kind, helped = message["type"], message.get("helped")
        if kind == "ping":
            self.send(sender, "ack", helped=helped)
        elif kind == "help" and message["who"] != self.me.name:
            self.send(message["who"], "ping", helped=sender)
        elif kind == "ack" and helped:
            self.send(helped, "found", who=sender, its=message["number"])
        elif kind == "found":
            self.hear(message["who"], message["its"])

    def hear(self, name, number):
        self.learn(name, number, ALIVE)
        if self.known[name][1] == ALIVE:
            self.asked.pop(name, None)
