"""A lease that the server counts from its grant for 10 s, and the holder from its request, by timers or by clocks."""

import gostore as gs


class TimerServer:
    is_taken = False

    def on_message(self, sender, message):
        if not self.is_taken:
            self.is_taken = True
            self.me.timer("lease", 10)
            self.me.send(sender, "granted")

    def on_timer(self, name):
        self.is_taken = False


class TimerHolder:
    is_in_time = is_granted = False

    def __init__(self, me, seconds):
        self.me, self.seconds = me, seconds

    def on_request(self, request):
        self.is_in_time = True
        self.me.timer("give up", self.seconds)
        self.me.send("server", "please")
        return True

    def on_message(self, sender, message):
        self.is_granted = True

    def on_timer(self, name):
        self.is_in_time = False

    def holds(self):
        return self.is_granted and self.is_in_time


class ClockServer:
    until = -1.0

    def on_message(self, sender, message):
        if self.me.now() > self.until:
            self.until = self.me.now() + 10
            self.me.send(sender, "granted")


class ClockHolder(TimerHolder):
    until = -1.0

    def on_request(self, request):
        self.until = self.me.now() + self.seconds
        self.me.send("server", "please")
        return True

    def holds(self):
        return self.is_granted and self.me.now() < self.until


def one_holder(nodes):
    if sum(node.holds() for name, node in nodes.items() if name != "server") > 1:
        return "two nodes hold the lease"
    return None


def lease(server=TimerServer, holder=TimerHolder, seconds=8, **fields):
    roles = {"server": server, "holder": gs.role(holder, 2, seconds=seconds)}
    return gs.Specification(roles, ask={"holder1": ["acquire"], "holder2": ["acquire"]}, always=one_holder, **fields)


ROLES = lease().protocol
