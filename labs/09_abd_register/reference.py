"""The reference solution of lab 09: the ABD register.

Attiya, Bar-Noy and Dolev: "Sharing Memory Robustly in Message-Passing Systems" (JACM 42(1), 1995), for several writers.
"""

NOTHING = [[0, ""], None]  # version, value
AGAIN_S = 0.2


class Register:
    def __init__(self, me):
        self.me = me
        self.copies = me.saved or {}
        self.running = {}  # what I wait for: id -> request, message, answers
        self.count = 0

    def on_request(self, request):
        self.count += 1
        self.ask(f"{self.me.name}.{self.me.life}.{self.count}", request, {"type": "get", "key": request.args[0]})

    def ask(self, id, request, message):
        """Ask everybody, myself too, until a majority has answered."""
        self.running[id] = (request, {**message, "id": id}, {})
        self.on_timer(id)

    def on_timer(self, id):
        if id in self.running:
            _, message, answers = self.running[id]
            for node in [self.me.name, *self.me.peers]:
                if node not in answers:
                    self.me.send(node, message)
            self.me.timer(id, AGAIN_S)

    def on_message(self, sender, message):
        kind, id = message["type"], message["id"]
        if kind == "get":
            self.me.send(sender, {"type": "got", "id": id, "copy": self.copies.get(message["key"], NOTHING)})
        elif kind == "put":
            key, copy = message["key"], message["copy"]
            if copy[0] > self.copies.get(key, NOTHING)[0]:
                self.copies[key] = copy
                self.me.save(self.copies)
            self.me.send(sender, {"type": "stored", "id": id})
        elif id in self.running:
            request, asked, answers = self.running[id]
            answers[sender] = message.get("copy")
            if len(answers) > (len(self.me.peers) + 1) // 2:
                del self.running[id]
                self.majority(id, request, asked, answers)

    def majority(self, id, request, asked, answers):
        if asked["type"] == "put":
            request.reply(asked["copy"][1] if request.kind == "read" else None)
            return
        copy = max(answers.values(), key=lambda copy: copy[0])
        if request.kind == "write":
            copy = [[copy[0][0] + 1, id], request.args[1]]
        self.ask(id + "!", request, {"type": "put", "key": asked["key"], "copy": copy})
