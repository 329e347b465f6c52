"""Another correct solution of lab 09: one kind of message, with the best copy that its sender knows.

A node that gets a better copy than its own takes it over, and answers with the one that it now has. An operation lasts
until a majority has the same copy. So a reader helps a writer that was interrupted.
"""

NOTHING = [0, "", None]  # number, writer, value


class Register:
    def __init__(self, me):
        self.me = me
        self.copies = me.saved or {}
        self.majority = (len(me.peers) + 1) // 2 + 1
        self.tasks = {}  # number -> request, copy to spread, who has it, who has answered at all
        self.count = 0

    def on_request(self, request):
        self.count += 1
        self.tasks[self.count] = Task(request, self.copies.get(request.args[0], NOTHING))
        self.on_timer(self.count)

    def on_timer(self, number):
        task = self.tasks.get(number)
        if task is not None:
            for node in [self.me.name, *self.me.peers]:
                if node not in task.have:
                    self.me.send(node, {"type": "copy", "key": task.key, "copy": task.copy,
                                        "of": [self.me.life, number, task.round]})  # fmt: skip
            self.me.timer(number, 0.25)

    def on_message(self, sender, message):
        copy, (life, number, round) = message["copy"], message["of"]
        if message["type"] == "copy":
            key = message["key"]
            if copy[:2] > self.copies.get(key, NOTHING)[:2]:
                self.copies[key] = copy
                self.me.save(self.copies)
            mine = self.copies.get(key, NOTHING)
            self.me.send(sender, {"type": "mine", "copy": mine, "of": message["of"]})
        elif life == self.me.life and number in self.tasks and round == self.tasks[number].round:
            self.step(number, self.tasks[number], sender, copy)

    def step(self, number, task, sender, copy):
        task.have[sender] = copy
        if len(task.have) < self.majority:
            return
        best = max(task.have.values(), key=lambda copy: copy[:2])
        if task.request.kind == "write" and not task.written:
            task.written = True
            writer = f"{self.me.name} {self.me.life} {number}"
            self.spread(number, task, [best[0] + 1, writer, task.request.args[1]])
        elif task.written or all(copy == best for copy in task.have.values()):
            del self.tasks[number]
            self.me.cancel(number)
            task.request.reply(None if task.written else best[2])
        else:
            self.spread(number, task, best)

    def spread(self, number, task, copy):
        task.copy, task.have, task.round = copy, {}, task.round + 1
        self.on_timer(number)


class Task:
    def __init__(self, request, copy):
        self.request, self.key, self.copy = request, request.args[0], copy
        self.written, self.have, self.round = False, {}, 1
