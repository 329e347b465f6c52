"""Labs 15 and 16 for those who have not finished the one before: from the notebook's class, all checks but one pass."""

from __future__ import annotations

from pathlib import Path

import pytest

from gostore.lab import grade, load_lab

LABS = Path(__file__).parents[2] / "labs"

N1_LEADS = '''
class Store:
    """The class of the notebook, which now saves, cuts its log, and knows its clients."""

    def __init__(self, me):
        self.me = me
        self.first, self.log, self.counted, self.totals, self.last = me.saved or [0, [], 0, {}, {}]
        self.have = dict.fromkeys(me.peers, 0)
        self.waiting = []

    def save(self):
        self.me.save([self.first, self.log, self.counted, self.totals, self.last])

    def end(self):
        return self.first + len(self.log)

    def on_start(self):
        if self.me.name == "n1":
            self.on_timer("beat")

    def on_timer(self, name):
        for peer, have in self.have.items():
            if have < self.first:
                state = {"upto": self.counted, "totals": self.totals, "last": self.last}
                self.me.send(peer, {"type": "snapshot", **state})
            else:
                new = self.log[have - self.first :]
                self.me.send(peer, {"type": "log", "after": have, "new": new, "decided": self.counted})
        self.me.timer("beat", 0.15)

    def on_request(self, request):
        if request.kind == "totals":
            request.reply(self.totals)
        elif self.me.name != "n1":
            request.fail("ask n1")
        else:
            self.waiting.append(request)
            asked = list(request.args)
            if asked[1] > self.done(asked[0]) and asked not in self.log:
                self.log.append(asked)
                self.save()
                self.on_timer("beat")
            self.answer()

    def done(self, client):
        return self.last.get(client, [0])[0]

    def answer(self):
        for request in self.waiting[:]:
            client, number, *_ = request.args
            if self.done(client) >= number:
                self.waiting.remove(request)
                request.reply(self.last[client][1])

    def on_message(self, sender, message):
        if message["type"] == "have":
            self.have[sender] = max(self.have[sender], message["count"])
            self.count(sorted([self.end(), *self.have.values()])[len(self.me.peers) // 2])
            return
        if message["type"] == "log":
            if message["after"] <= self.end() < message["after"] + len(message["new"]):
                self.log += message["new"][self.end() - message["after"] :]
                self.save()
            self.count(min(message["decided"], self.end()))
        elif message["upto"] > self.end():
            self.first = self.counted = message["upto"]
            self.log, self.totals, self.last = [], message["totals"], message["last"]
            self.save()
        self.me.send(sender, {"type": "have", "count": self.end()})

    def count(self, decided):
        while self.counted < decided:
            client, number, key, amount = self.log[self.counted - self.first]
            self.counted += 1
            if number > self.done(client):
                self.totals[key] = self.totals.get(key, 0) + amount
                self.last[client] = [number, self.totals[key]]
        if self.counted - self.first > 40:
            del self.log[: self.counted - self.first - 20]
            self.first = self.counted - 20
        self.answer()
'''


ONE_NODE_WORKS = '''
class Store:
    """The class of the notebook, which now knows its clients, and gives and takes shards."""

    def __init__(self, me):
        self.me = me
        self.names = sorted([me.name, *me.peers])
        place = self.names.index(me.name)
        self.works, self.group = place % 3 == 0, place // 3 + 1
        every = {letter: [{}, {}] for letter in "abcdefghijklmnopqrstuvwxyz"}
        self.shards, self.moved, self.given = me.saved or [every if self.group == 1 else {}, {}, {}]

    def on_start(self):
        for shard, (number, group, content) in self.given.items():
            self.me.send(self.names[3 * group - 3], {"type": "shard", "move": [number, shard], "content": content})
        self.me.timer("again", 0.15)

    def on_timer(self, name):
        self.on_start()

    def save(self):
        self.me.save([self.shards, self.moved, self.given])

    def on_request(self, request):
        if not self.works:
            request.fail("ask the first node of the group")
        elif request.kind == "totals":
            request.reply({key: total for totals, _ in self.shards.values() for key, total in totals.items()})
        elif request.kind == "add":
            self.add(request, *request.args)
        else:
            self.move(request, *request.args)

    def add(self, request, client, number, key, amount):
        if key[0] not in self.shards:
            request.fail("the other group has it")
            return
        totals, last = self.shards[key[0]]
        if number > last.get(client, [0])[0]:
            totals[key] = totals.get(key, 0) + amount
            last[client] = [number, totals[key]]
            self.save()
        request.reply(last[client][1])

    def move(self, request, number, shard, group):
        if shard in self.shards and number > self.moved.get(shard, 0):
            self.moved[shard] = number
            if group != self.group:
                self.given[shard] = [number, group, self.shards.pop(shard)]
            self.save()
        if shard in self.shards:
            request.reply(True)
        else:
            request.fail("ask the other group")

    def on_message(self, sender, message):
        number, shard = message["move"]
        if message["type"] == "there":
            if shard in self.given and self.given[shard][0] == number:
                del self.given[shard]
                self.save()
            return
        if number > self.moved.get(shard, 0):
            self.moved[shard], self.shards[shard] = number, message["content"]
            self.save()
        self.me.send(sender, {"type": "there", "move": [number, shard]})
'''


@pytest.mark.slow
@pytest.mark.parametrize(
    ("lab", "source", "missed"),
    [("15", N1_LEADS, "another_leader_goes_on"), ("16", ONE_NODE_WORKS, "any_majority_of_a_group_goes_on")],
    ids=["15", "16"],
)
def test_all_checks_but_one_pass(lab: str, source: str, missed: str) -> None:
    result = grade(load_lab(LABS, lab), source, trusted=True)
    assert [check.name for check in result.checks if check.message] == [missed], result
