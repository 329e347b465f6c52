"""Another correct solution of lab 09: a read whose majority agrees on the version needs no second round.

Each operation is an object of its own, and a node answers itself without a message.
"""


class Register:
    def __init__(self, me):
        self.me = me
        saved = me.saved or {"held": {}, "starts": 0}
        self.held = saved["held"]  # key -> (number, writer, value)
        self.operations = []

    def on_request(self, request):
        operation = Operation(self, len(self.operations), request)
        self.operations.append(operation)
        operation.begin("look", {"key": request.args[0]})

    def on_timer(self, number):
        self.operations[number].repeat()

    def on_message(self, sender, message):
        if "answer" in message:
            life, number, phase = message["to"]
            if life == self.me.life:
                self.operations[number].take(sender, phase, message["answer"])
        else:
            self.me.send(sender, {"type": "answer", "to": message["from"], "answer": self.serve(message)})

    def serve(self, message):
        mine = self.held.get(message["key"], (0, "", None))
        if message["type"] == "look":
            return mine
        if tuple(message["copy"][:2]) > tuple(mine[:2]):
            self.held[message["key"]] = tuple(message["copy"])
            self.me.save({"held": self.held, "starts": self.me.life})
        return True


class Operation:
    def __init__(self, node, number, request):
        self.node, self.number, self.request = node, number, request
        self.phase = None

    def begin(self, phase, message):
        me = self.node.me
        self.phase, self.heard = phase, {}
        self.message = {"type": phase, "from": [me.life, self.number, phase], **message}
        self.repeat()
        self.take(me.name, phase, self.node.serve(self.message))

    def repeat(self):
        me = self.node.me
        if self.phase is not None:
            for peer in me.peers:
                if peer not in self.heard:
                    me.send(peer, self.message)
            me.timer(self.number, 0.3)

    def take(self, sender, phase, answer):
        if phase != self.phase:
            return
        self.heard[sender] = answer
        if 2 * len(self.heard) <= len(self.node.me.peers) + 1:
            return
        if phase == "store":
            self.finish(self.message["copy"][2])
            return
        number, writer, value = max(self.heard.values(), key=lambda copy: tuple(copy[:2]))
        if self.request.kind == "write":
            unique = f"{self.node.me.name} {self.node.me.life} {self.number}"
            number, writer, value = number + 1, unique, self.request.args[1]
        elif all(copy[1] == writer for copy in self.heard.values()):
            self.finish(value)
            return
        self.begin("store", {"key": self.message["key"], "copy": (number, writer, value)})

    def finish(self, value):
        self.phase = None
        self.node.me.cancel(self.number)
        self.request.reply(value if self.request.kind == "read" else None)
