"""Leader election and mutual exclusion."""

import math
from random import Random

import networkx as nx

import gostore as gs
from tests.algorithms.entry import Cost, Entry, sent
from tests.algorithms.networks import directed_ring, ring, settled, tree

TITLE = "Election and mutual exclusion"


async def ring_election_trial(trial):
    await trial.under_faults()
    await trial.settle()
    largest = trial.cluster.nodes[max(trial.network)].name
    assert all(trial.cluster.delivered(node) == [largest] for node in trial.names)


def chang_roberts_costs():
    for size in (2, 5, 30):
        with settled(gs.algorithms.ChangRoberts, nx.cycle_graph(range(size, 0, -1), nx.DiGraph)) as cluster:
            yield Cost(sent(cluster), size * (size + 1) // 2 + size, f"messages, n = {size}, descending labels")
        with settled(gs.algorithms.ChangRoberts, nx.cycle_graph(size, nx.DiGraph)) as cluster:
            yield Cost(sent(cluster), 2 * size - 1 + size, f"messages, n = {size}, ascending labels")


class PassesEveryLabel(gs.algorithms.ChangRoberts):
    """Smaller labels are passed on too."""

    def gives_way_to(self, label):
        return True


def hirschberg_sinclair_costs():
    rings = [("ascending", nx.cycle_graph(3)), ("ascending", nx.cycle_graph(100)), ("random", ring(Random(0), 100))]
    for order, graph in rings:
        with settled(gs.algorithms.HirschbergSinclair, graph) as cluster:
            size = len(graph)
            case = f"n = {size}, {order} labels"
            measured = sent(cluster, "Probe", "Survived")
            formula = 8 * size * (1 + math.ceil(math.log2(size)))
            yield Cost(measured, formula, f"probes and replies, {case}", is_bound=True)
            yield Cost(sent(cluster, "Elected"), size, f"announcements, {case}")


class SwallowsNoProbe(gs.algorithms.HirschbergSinclair):
    """Probes with a smaller label survive."""

    def gives_way_to(self, label):
        return True


async def bully_trial(trial):
    await trial.under_faults()
    for highest in (trial.names[-1], trial.names[-2]):
        await trial.until(lambda: all(trial.cluster.delivered(node)[-1:] == [highest] for node in trial.running))  # noqa: B023
        await trial.cluster.faults.kill(highest)


def bully_costs():
    for size in (2, 6):
        with gs.simulate(gs.algorithms.Bully, size, latency=0.01) as cluster:
            cluster.sleep_sync(2)
            yield Cost(sent(cluster, "Election", "Alive", "Coordinator"), size**2 - 1, f"messages, n = {size}")


class TimeoutTooShort(gs.algorithms.Bully):
    """The timeout covers one delay instead of a round trip."""

    def answer_timeout_s(self):
        return 0.04


async def lock_trial(trial):
    inside = []

    async def visit(node):
        for _ in range(2):
            await trial.think()
            await trial.cluster.ask(node, "enter", timeout_s=600)
            inside.append(node)
            await trial.think(0.2)
            assert inside == [node]
            inside.clear()
            await trial.cluster.ask(node, "leave")

    await trial.under_faults(*map(visit, [*trial.names, trial.names[0]]))
    assert gs.check(trial.cluster.history, "lock")


def messages_per_visit(cluster, node):
    before = sent(cluster)
    cluster.ask_sync(node, "enter")
    cluster.ask_sync(node, "leave")
    cluster.wait_settled_sync()
    return sent(cluster) - before


def ricart_agrawala_costs():
    for size in (1, 2, 7):
        with settled(gs.algorithms.RicartAgrawala, size) as cluster:
            yield Cost(messages_per_visit(cluster, "n1"), 2 * (size - 1), f"messages per entry, n = {size}")


class NoTieBreak(gs.algorithms.RicartAgrawala):
    """Claims with equal numbers are not ordered by name."""

    def has_priority_over(self, rival, number):
        return self.claim is not None and self.claim < number


def raymond_costs():
    graph = tree(Random(0), 20)
    with settled(gs.algorithms.Raymond, graph) as cluster:
        yield Cost(sent(cluster), len(graph) - 1, f"messages at the start, n = {len(graph)}")
        for holder, node in nx.utils.pairwise(graph):
            distance = nx.shortest_path_length(graph, holder, node)
            yield Cost(messages_per_visit(cluster, node), 2 * distance, f"messages per entry, d = {distance}")


class DoesNotAskAgain(gs.algorithms.Raymond):
    """A node passes the token on, and does not ask for it for those still waiting."""

    def assign_privilege(self):
        super().assign_privilege()
        self.has_asked = bool(self.queue)


ENTRIES = [
    Entry(
        name="ChangRoberts",
        guarantee="one leader",
        cost="3n - 1 to n(n + 3)/2 messages",
        measure=chang_roberts_costs,
        trial=ring_election_trial,
        mistakes=(PassesEveryLabel,),
        nodes=directed_ring,
        latency_s=1.0,
    ),
    Entry(
        name="HirschbergSinclair",
        guarantee="one leader",
        cost="at most 8n(1 + ⌈log₂ n⌉) + n messages",
        measure=hirschberg_sinclair_costs,
        trial=ring_election_trial,
        mistakes=(SwallowsNoProbe,),
        nodes=ring,
        latency_s=0.5,
    ),
    Entry(
        name="Bully",
        guarantee="the highest running node leads",
        cost="n² - 1 messages",
        measure=bully_costs,
        trial=bully_trial,
        mistakes=(TimeoutTooShort,),
        latency_s=0.05,
    ),
    Entry(
        name="RicartAgrawala",
        guarantee="mutual exclusion",
        cost="2(n - 1) messages per entry",
        measure=ricart_agrawala_costs,
        trial=lock_trial,
        mistakes=(NoTieBreak,),
        latency_s=0.2,
    ),
    Entry(
        name="Raymond",
        guarantee="mutual exclusion",
        cost="2d messages at the distance d from the token",
        measure=raymond_costs,
        trial=lock_trial,
        mistakes=(DoesNotAskAgain,),
        nodes=tree,
        latency_s=0.2,
    ),
]
