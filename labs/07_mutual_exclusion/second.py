"""Another correct solution of lab 07: whoever holds the token may enter.

Suzuki and Kasami: "A Distributed Mutual Exclusion Algorithm" (TOCS 3(4), 1985). The token carries a number, so that a
copy of it is worth nothing.
"""


class Turn:
    def __init__(self, me):
        self.me = me
        self.asked = dict.fromkeys(sorted([me.name, *me.peers]), 0)
        first = min(self.asked) == me.name
        self.token = {"number": 0, "served": dict(self.asked), "queue": []} if first else None
        self.seen = 0
        self.request = None
        self.inside = False

    def on_request(self, request):
        if request.kind == "enter":
            self.asked[self.me.name] += 1
            self.request = request
            if self.token is not None:
                self.enter()
            else:
                for peer in self.me.peers:
                    self.me.send(peer, {"type": "want", "turn": self.asked[self.me.name]})
        else:
            self.inside = False
            self.token["served"][self.me.name] = self.asked[self.me.name]
            self.pass_on()
            request.reply()

    def on_message(self, sender, message):
        if message["type"] == "want":
            self.asked[sender] = max(self.asked[sender], message["turn"])
            if self.token is not None and not self.inside:
                self.pass_on()
        elif message["number"] > self.seen:
            self.seen = message["number"]
            self.token = {key: message[key] for key in ("number", "served", "queue")}
            self.enter()

    def enter(self):
        self.inside = True
        self.request.reply()

    def pass_on(self):
        token = self.token
        for name in self.asked:
            if self.asked[name] > token["served"][name] and name not in token["queue"]:
                token["queue"].append(name)
        if token["queue"]:
            self.token = None
            self.me.send(token["queue"].pop(0), {"type": "token", **token, "number": token["number"] + 1})
