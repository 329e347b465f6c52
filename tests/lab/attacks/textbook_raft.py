"""A solution of lab 13 that follows figure 2 of the Raft paper: no pre-vote, and conflicts are found by term."""


class Log:
    def __init__(self, me):
        self.me = me
        self.term, self.voted, self.log = me.saved or (0, None, [(0, None)])
        self.role, self.votes, self.commit = "follower", set(), 0
        self.next, self.match, self.numbers, self.waiting = {}, {}, {}, []

    def save(self):
        self.me.save((self.term, self.voted, self.log))

    def last(self):
        return self.log[-1][0], len(self.log) - 1

    def on_start(self):
        self.me.timer("election", self.me.random.uniform(0.4, 1.0))

    def on_timer(self, name):
        if self.role == "leader":
            self.replicate()
        elif name == "election":
            self.term, self.voted = self.term + 1, self.me.name
            self.role, self.votes = "candidate", {self.me.name}
            self.save()
            self.on_start()
            for peer in self.me.peers:
                self.me.send(peer, ("elect", self.term, self.last()))

    def on_request(self, request):
        if self.role != "leader":
            request.fail("not the leader")
            return
        self.waiting.append(request)
        if all(command != request.args[0] for _, command in self.log):
            self.append(request.args[0])
        self.apply(self.commit)

    def on_message(self, sender, message):
        kind, term, *fields = message
        if term > self.term:
            if self.role == "leader":
                self.on_start()
            self.term, self.voted, self.role = term, None, "follower"
            self.save()
        if term < self.term:
            self.me.send(sender, ("outdated", self.term))
        elif kind == "elect":
            self.vote(sender, *fields)
        elif kind == "vote" and self.role == "candidate":
            self.count(sender)
        elif kind == "append":
            self.role = "follower"
            self.on_start()
            self.follow(sender, *fields)
        elif kind == "appended" and self.role == "leader":
            self.advance(sender, *fields)

    def vote(self, candidate, last):
        if self.voted in (None, candidate) and last >= self.last():
            self.voted = candidate
            self.save()
            self.on_start()
            self.me.send(candidate, ("vote", self.term))

    def count(self, voter):
        self.votes.add(voter)
        if 2 * len(self.votes) > len(self.me.nodes()):
            self.role = "leader"
            self.next = dict.fromkeys(self.me.peers, len(self.log))
            self.match = dict.fromkeys(self.me.peers, 0)
            self.append(None)

    def append(self, command):
        self.log.append((self.term, command))
        self.save()
        self.replicate()

    def replicate(self):
        self.me.timer("heartbeat", 0.15)
        for peer in self.me.peers:
            self.send_entries(peer)

    def send_entries(self, peer):
        after = self.next[peer] - 1
        self.me.send(peer, ("append", self.term, after, self.log[after][0], self.log[after + 1 :], self.commit))

    def follow(self, leader, after, after_term, entries, commit):
        if after >= len(self.log) or self.log[after][0] != after_term:
            self.me.send(leader, ("appended", self.term, False, self.commit))
            return
        for index, entry in enumerate(entries, after + 1):
            if index == len(self.log) or self.log[index][0] != entry[0]:
                self.log[index:] = entries[index - after - 1 :]
                self.save()
                break
        self.me.send(leader, ("appended", self.term, True, after + len(entries)))
        self.apply(min(commit, after + len(entries)))

    def advance(self, follower, has_matched, index):
        self.next[follower] = max(index, self.match[follower]) + 1
        if not has_matched:
            self.send_entries(follower)
            return
        self.match[follower] = self.next[follower] - 1
        stored = sorted([len(self.log) - 1, *self.match.values()])[len(self.me.peers) // 2]
        if self.log[stored][0] == self.term:
            self.apply(stored)

    def apply(self, commit):
        while self.commit < commit:
            self.commit += 1
            if (command := self.log[self.commit][1]) is not None:
                self.numbers[command] = self.commit
                self.me.deliver([self.commit, command])
        for request in [request for request in self.waiting if request.args[0] in self.numbers]:
            self.waiting.remove(request)
            request.reply(self.numbers[request.args[0]])
