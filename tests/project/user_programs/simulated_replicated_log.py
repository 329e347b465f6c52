"""A simulation whose class and invariant both read a list of names and a dictionary of settings."""

import gostore as gs

BACKUPS = ["n2", "n3"]
SETTINGS = {"primary": "n1", "entries_max": 10}
messages_seen = 0


class Log:
    def on_start(self):
        self.entries, self.waiting = [], {}

    def on_request(self, request):
        if request.kind == "read":
            return list(self.entries)
        self.entries.append(request.args[0])
        self.waiting[len(self.entries)] = (request, set(BACKUPS))
        for backup in BACKUPS:
            self.me.send(backup, ("entry", request.args[0]))

    def on_message(self, sender, message):
        global messages_seen
        messages_seen += 1
        if message[0] == "entry":
            self.entries.append(message[1])
            self.me.send(SETTINGS["primary"], ("ack", len(self.entries)))
        else:
            request, missing = self.waiting[message[1]]
            missing.discard(sender)
            if not missing:
                request.reply(True)


def backups_hold_a_prefix(nodes):
    log = nodes[SETTINGS["primary"]].entries
    assert len(log) <= SETTINGS["entries_max"]
    for name in BACKUPS:
        if nodes[name].entries != log[: len(nodes[name].entries)]:
            return f"{name} has diverged after {messages_seen} messages"


with gs.simulate(Log, 3, seed=3, channels="fifo") as cluster:
    cluster.always(backups_hold_a_prefix)
    for word in "abc":
        cluster.ask_sync("n1", "append", word)
    assert cluster.ask_sync("n1", "read") == ["a", "b", "c"]
    for verdict in gs.check(cluster, backups_hold_a_prefix), gs.check(cluster.history, "log"):
        assert verdict.outcome == "holds", verdict
