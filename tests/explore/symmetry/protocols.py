"""Small protocols for the tests of symmetry reduction. The comment ``# asymmetric`` marks the line to be blamed."""

from dataclasses import dataclass


class Election:
    """Each node may stand once, and votes once. Its tables are filled in the order of the names."""

    def on_start(self):
        self.vote, self.is_leader = self.me.saved, False
        self.granted = {peer: False for peer in self.me.peers}
        self.me.timer("stand", self.timeout())

    def timeout(self):
        return 1.0

    def on_timer(self, name):
        if self.vote is None:
            self.cast(self.me.name)
            for peer in self.me.peers:
                self.me.send(peer, ("elect", self.me.name))

    def cast(self, candidate):
        self.vote = candidate
        self.me.save(candidate)

    def accepts(self, sender):
        return self.vote is None

    def on_message(self, sender, message):
        if message[0] == "elect" and self.accepts(sender):
            self.cast(message[1])
            self.me.send(sender, ("granted", f"{self.me.name}:1"))
        elif message[0] == "granted":
            self.granted[sender] = True
            self.is_leader = 2 * (sum(self.granted.values()) + 1) > len(self.granted) + 1

    def on_request(self, request):
        return self.is_leader


class Forgetful(Election):
    def cast(self, candidate):
        self.vote = candidate
        self.me.save(None)


class RandomTimeouts(Election):
    def timeout(self):
        return self.me.random.uniform(1, 2)


class PrefersLowerNames(Election):
    def accepts(self, sender):
        if self.vote is not None:
            return False
        return sender < self.me.name  # asymmetric


class DistrustsOneNode(Election):
    def accepts(self, sender):
        return self.vote is None and sender != "n3"  # asymmetric


class KnowsTheLeader(Election):
    def on_start(self):
        super().on_start()
        self.everyone = sorted((self.me.name, *self.me.peers))
        self.leader = max(self.everyone)  # asymmetric


class AsksTheFirstPeer(Election):
    def on_timer(self, name):
        self.me.send(self.me.peers[0], ("elect", self.me.name))  # asymmetric


class AsksARandomPeer(Election):
    def on_timer(self, name):
        self.me.send(self.me.random.choice(self.me.peers), ("elect", self.me.name))  # asymmetric


class ComparesBallots(Election):
    def accepts(self, sender):
        mine, theirs = (1, self.me.name), (1, sender)
        if len(self.granted) > 0 and self.vote is None:
            return True
        return theirs > mine  # asymmetric


class NumbersItself(Election):
    def on_start(self):
        super().on_start()
        self.number = int(self.me.name[1:])  # asymmetric


def one_leader(nodes):
    return sum(node.is_leader for node in nodes.values()) <= 1


@dataclass(frozen=True)
class Store:
    value: int
    holders: frozenset


@dataclass(frozen=True)
class Stored:
    pass


class Register:
    """The writer waits for all other nodes. The messages are typed, and contain names."""

    def on_start(self):
        self.value, self.request, self.acks = None, None, set()

    def on_request(self, request):
        if request.kind == "read":
            return self.read(request)
        self.value, self.request = request.args[0], request
        for peer in self.me.peers:
            self.me.send(peer, Store(self.value, frozenset({self.me.name, peer})))
        return None

    def read(self, request):
        return request.fail("nothing is written yet") if self.value is None else request.reply(self.value)

    def needed(self):
        return len(self.me.peers)

    def on_message(self, sender, message):
        if isinstance(message, Store):
            if self.value is None:
                self.me.deliver(message.value)
            self.value = message.value
            self.me.send(sender, Stored())
            return
        self.acks.add(sender)
        if self.request and len(self.acks) == self.needed() and not self.request.answered:
            self.request.reply()


class HastyRegister(Register):
    def read(self, request):
        request.reply(self.value)

    def needed(self):
        return 1


class StuckRegister(Register):
    def needed(self):
        return len(self.me.peers) + 1


class Tickets:
    """Hands out the next number after asking a majority. Two concurrent requests can get the same number."""

    def on_start(self):
        self.number = 0

    def on_call(self, sender, number):
        self.number = max(self.number, number)
        return self.number

    async def on_request(self, request):
        answers = await self.me.quorum(0)
        number = self.highest(answers) + 1
        await self.me.quorum(number)
        self.me.deliver(number)
        return number

    def highest(self, answers):
        return max(answers.values())


class TrustsTheLastName(Tickets):
    def highest(self, answers):
        return answers[max(answers)]  # asymmetric
