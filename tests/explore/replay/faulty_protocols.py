"""Small protocols with one planted bug each, and their properties, for the tests of replays and turning points."""

import gostore as gs


class Door:
    """A lock in which every node consents to every request."""

    def on_request(self, request):
        if request.kind not in ("enter", "grab"):
            return True
        self.request, self.consents = request, set()
        for peer in self.me.peers:
            self.me.send(peer, "ask")
        return None

    def on_message(self, sender, message):
        if message == "ask":
            self.me.send(sender, "yes")
            return
        self.consents.add(sender)
        if len(self.consents) == len(self.me.peers) and not self.request.answered:
            self.request.reply()


class Copies:
    """A register that starts at 100, and whose reads ask only one node."""

    def on_start(self):
        self.value = 100

    def on_request(self, request):
        if request.kind == "write":
            self.value = request.args[0]
            for peer in self.me.peers:
                self.me.send(peer, self.value)
        return self.value

    def on_message(self, sender, message):
        self.value = message
        self.me.deliver(message)


class Seat:
    """n3 has one seat, and accepts every booking."""

    def on_start(self):
        self.guests = []

    def on_request(self, request):
        if request.kind == "count":
            return len(self.guests)
        self.me.send("n3", "book")
        return True

    def on_message(self, sender, message):
        if sender not in self.guests:
            self.guests.append(sender)


def one_guest(nodes):
    return "the seat is booked twice" if len(nodes["n3"].guests) > 1 else None


def one_counted(counts):
    return "two guests are counted" if any(count == 2 for count in counts.values()) else None


class Cell:
    """A sequential specification of a register, written as a user's model."""

    initial = 100

    def step(self, state, operation):
        if operation.kind == "write":
            return operation.argument
        return gs.check.REFUSED if operation.known and operation.result != state else state


def run_of(protocol, *requests, nodes=3, **options):
    """Return the stopped simulation in which clients have sent ``requests``, each (node, kind, arguments...)."""
    with gs.simulate(nodes, protocol=protocol, **options) as cluster:
        for request in requests:
            cluster.ask_sync(*request)
        cluster.sleep_sync(1)
    return cluster


def stale_read():
    """Return a run of :class:`Copies` with a correct read of the initial value, a write, and a stale read."""
    with gs.simulate(3, protocol=Copies) as cluster:
        cluster.faults.delay_sync(0.5)
        cluster.ask_sync("n2", "read")
        cluster.ask_sync("n1", "write", 2)
        cluster.ask_sync("n2", "read")
    return cluster
