"""Random schedules for the recovery of EPaxos, on bare objects.

Validation needs five or more nodes, two half-done commands and the right majority. ``gs.find_bugs`` takes minutes to
get there. These schedules do little else, and check the protocol's two invariants instead of their late effects.
"""

from itertools import combinations
from random import Random

from gostore.algorithms.dependency_graph import InstanceId
from gostore.algorithms.state_machines import Command

PHASES = 14
COMMANDS_MAX = 4
HEALING_S = 120


class BareMe:
    """The part of ``me`` that EPaxos uses. Messages are immutable by convention, so they are not copied."""

    def __init__(self, run, name, storage):
        self.run = run
        self.name = name
        self.storage = storage
        self.peers = [node for node in run.names if node != name]
        self.random = run.rng
        self.timers = {}
        self.delivered = []
        self.deliver = self.delivered.append

    def nodes(self):
        return self.run.names

    def send(self, receiver, message):
        self.run.in_flight.append((self.name, receiver, message))

    send_at_once = send

    def timer(self, name, seconds):
        self.timers[name] = self.run.time_s + seconds

    def cancel(self, name):
        self.timers.pop(name, None)

    def explain(self, template, *values):
        self.run.reasons.add(values[-1] if template.startswith("proposes a no-op") else template)


def conflict(one, other):
    """Return whether two commands of a register conflict, independently of the register's declaration."""
    return one.id == other.id or (one.args[0] == other.args[0] and "write" in (one.kind, other.kind))


class Run:
    """One schedule: phases in which a few nodes exchange a few messages, and then a calm with a minority down."""

    def __init__(self, cls, size, seed):
        self.cls = cls
        self.rng = Random(f"{size} {seed}")
        self.names = [f"n{number}" for number in range(1, size + 1)]
        self.time_s = 0.0
        self.in_flight = []
        self.reasons = set()
        self.logs = []
        self.commands = 0
        self.nodes = {}
        for name in self.names:
            self.start(name, {})

    def start(self, name, storage):
        self.nodes[name] = node = self.cls(BareMe(self, name, storage))
        self.logs.append(node.me.delivered)
        node.on_start()

    def submit(self, name, kind="write", key="x"):
        self.commands += 1
        args = (key, self.commands) if kind == "write" else (key,)
        self.nodes[name].route(Command(self.commands, name, kind, args))

    def deliver(self, kind, senders, receivers):
        """Deliver the messages in flight that have this class and one of these senders and receivers."""
        for chosen in list(self.in_flight):
            sender, receiver, message = chosen
            if type(message).__name__ == kind and sender in senders.split() and receiver in receivers.split():
                self.in_flight = [each for each in self.in_flight if each is not chosen]
                self.nodes[receiver].on_message(sender, message)

    def round_trip(self, kind, sender, receivers):
        self.deliver(kind, sender, receivers)
        self.deliver(f"{kind}OK", receivers, sender)

    def fire(self, node, timer):
        del node.me.timers[timer]
        node.on_timer(timer)

    def exchange(self, group, count):
        for _ in range(count):
            inside = [each for each in self.in_flight if each[0] in group and each[1] in group]
            if not inside:
                return
            sender, receiver, message = chosen = self.rng.choice(inside[-len(self.names) :])
            if self.rng.random() > 0.05:  # otherwise, a duplicate stays
                self.in_flight = [each for each in self.in_flight if each is not chosen]
            self.nodes[receiver].on_message(sender, message)

    def disturb(self):
        rng = self.rng
        majority = len(self.names) // 2 + 1
        commands = rng.randint(1, COMMANDS_MAX)
        for phase in range(rng.randint(commands, PHASES)):
            group = rng.sample(self.names, majority - (rng.random() < 0.2))
            node = self.nodes[group[0]]
            if self.commands < commands and (phase < 2 or rng.random() < 0.5):
                self.submit(group[0], rng.choice(["write"] * 4 + ["read"]), rng.choice("xxxxy"))
            elif timers := [timer for timer in node.me.timers if timer[0] == "stalled" or rng.random() < 0.1]:
                self.fire(node, rng.choice(timers))
            self.exchange(group, rng.randint(0, rng.choice([2, 2, 4, 6, 7]) * (majority - 1)))
            if rng.random() < 0.7:
                self.in_flight = [each for each in self.in_flight if rng.random() < 0.1]
            if rng.random() < 0.15:
                name = rng.choice(group)
                self.start(name, self.nodes[name].me.storage)

    def heal(self):
        """Let a majority run without further faults, and return its nodes. Leaders are the likeliest to stay down."""
        rng = self.rng
        names = sorted(self.names, key=lambda name: rng.random() + 0.7 * bool(self.nodes[name].known[name]))
        names = names[: rng.choice([len(names) // 2 + 1] * 3 + [len(names)])]
        running = [self.nodes[name] for name in names]
        while self.time_s < HEALING_S:
            self.in_flight = [each for each in self.in_flight if each[0] in names and each[1] in names]
            self.exchange(names, 1000)
            if self.is_settled(running):
                break
            timers = [(time_s, node, name) for node in running for name, time_s in node.me.timers.items()]
            self.time_s, node, name = min(timers, key=lambda timer: timer[0])
            self.fire(node, name)
        return running

    def is_settled(self, running):
        known = running[0].known
        return all(node.graph.executed == node.known == known and not node.queue for node in running)

    def check_safety(self):
        values = {}
        for node in self.nodes.values():
            for instance, record in node.records.items():
                if record.status == "committed":
                    assert values.setdefault(instance, record.value) == record.value, "agreement"
        commits = [(InstanceId(*instance), value) for instance, value in values.items() if value.command]
        for (one, first), (other, second) in combinations(commits, 2):
            is_ordered = one.is_in(second.deps) or other.is_in(first.deps)
            assert is_ordered or not conflict(first.command, second.command), "visibility"
        predecessors = {}
        for log in self.logs:
            for position, command in enumerate(log):
                earlier = {other.id for other in log[:position] if conflict(command, other)}
                assert predecessors.setdefault(command.id, earlier) == earlier, "order"

    def check(self):
        """Run the schedule. Raises ``AssertionError`` with the name of the property that it violates."""
        self.disturb()
        self.check_safety()
        running = self.heal()
        self.check_safety()
        assert self.is_settled(running), "progress"
