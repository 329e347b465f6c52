"""`gs.run` and `gs.find_bugs` on an eager reliable broadcast that logs into a global list."""

import gostore as gs

DEBUG = {"is_on": True, "lines": []}


@gs.solves("broadcast")
@gs.assumes(channels="reliable", faults="crash-stop")
class Eager:
    def on_start(self):
        self.seen, self.sent = set(), 0

    def on_request(self, request):
        self.sent += 1
        self.on_message(self.me.name, (self.me.name, self.sent, request.args[0]))
        request.reply()

    def on_message(self, sender, message):
        if DEBUG["is_on"]:
            DEBUG["lines"].append(f"{sender}: {message}")
        if message[:2] not in self.seen:
            self.seen.add(message[:2])
            for peer in self.me.peers:
                self.me.send(peer, message)
            self.me.deliver((message[0], message[2]))


run = gs.run(Eager, 3)
assert run.verdict.outcome == "holds", run.verdict
result = gs.find_bugs(Eager, runs=100, jobs=1)
assert result.summary.startswith("No violation in 100 random runs"), result
