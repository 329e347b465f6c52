"""Another correct solution of lab 05: heartbeat counters, of which the freshest spread by gossip.

After van Renesse, Minsky and Hayden: "A Gossip-Style Failure Detection Service" (1998). Their messages hold all
counters. Here a message holds a few, each with its age, and a node that has only an old counter asks for a newer one.
"""

ROUND_S = 0.2
PASSED_ON = 4
DOUBT, DEAD = 9, 18  # so many rounds old is the latest count


class Watch:
    def __init__(self, me):
        self.me = me
        self.mine = [me.life, 0]
        self.counts = {peer: [0, 0] for peer in me.peers}
        self.quiet = dict.fromkeys(me.peers, 0)
        self.passed = dict.fromkeys(me.peers, 0)  # how often I have passed on this count

    def on_start(self):
        self.me.timer("round", ROUND_S * self.me.random.random())

    def on_request(self, request):
        return [peer for peer in self.me.peers if self.quiet[peer] < DEAD]

    def on_timer(self, name):
        self.me.timer("round", ROUND_S)
        self.mine[1] += 1
        for peer in self.me.peers:
            self.quiet[peer] += 1
            if DOUBT <= self.quiet[peer] < DEAD:
                self.me.send(peer, {"ask": peer})
                self.me.send(self.me.random.choice(self.me.peers), {"ask": peer})
        for peer in self.me.random.sample(self.me.peers, min(2, len(self.me.peers))):
            fresh = sorted(self.me.peers, key=lambda other: (self.passed[other], self.quiet[other]))[:PASSED_ON]
            for other in fresh:
                self.passed[other] += 1
            self.me.send(peer, {other: self.entry(other) for other in [self.me.name, *fresh]})

    def on_message(self, sender, message):
        if "ask" in message:
            who = message["ask"]
            self.me.send(sender, {who: self.entry(who)})
            return
        for name, (count, age) in message.items():
            if name != self.me.name and count > self.counts[name]:
                self.counts[name], self.quiet[name], self.passed[name] = count, age, 0

    def entry(self, name):
        return [self.mine, 0] if name == self.me.name else [self.counts[name], self.quiet[name]]
