"""The public checks of lab 07. Each is given your class, which runs on simulated nodes, and seeded randomness."""

import asyncio

import gostore as gs
from gostore.core.errors import GoStoreError
from gostore.lab import Wrong, asked, check, require, simplest
from gostore.lab.adversary import Adversary, Allowed

NODES = 5
TROUBLE = Allowed(twice=[0.0, 0.1, 0.5], slow_s=[0.0, 0.002, 0.01], late_s=[0.0, 0.0, 3.0])
ENTRIES = 6  # of each node
PATIENCE_S = 60.0
LONG_S = 180.0

MUTUAL = "Nobody is inside, and several want to enter. Who waits for whom?"
FIRST = "Nobody is inside, and nobody else wants to enter. What does it wait for?"
LEFT = "You left. Who still waits for your answer?"
INSIDE = "You are inside. Somebody asks."
EQUAL = "Two asked at the same moment, with the same number. Who goes first?"
BOTH = "Open the diagram at this moment. Who had said yes to both?"

VISIT = ["enter", "leave"]
SPECIFICATION = gs.Specification(nodes=3, ask={"n1": VISIT * 2, "n2": VISIT * 2, "n3": VISIT * 2}, check="lock")
NOT_SPECIFIED = "how long a client waits, and how many messages an entry takes"


async def turn(cluster, node, inside_s=0.002, **options):
    """One visit: enter, stay, leave."""
    await enter(cluster, node, **options)
    await cluster.sleep(inside_s)
    await cluster.ask(node, "leave", timeout_s=PATIENCE_S)


async def admitted(cluster, second):
    """n1 has left, so n2 gets in."""
    try:
        await second
    except GoStoreError:
        raise Wrong("n1 has left, and n2, which asked while n1 was inside, does not get in",
                    time_s=cluster.history.operations[2].invoked_s, hint=LEFT,
                    about=[asked(cluster, "n1", "leave"), asked(cluster, "n2", "enter")]) from None  # fmt: skip


async def enter(cluster, node, hint=""):
    since = cluster.sim.now
    try:
        await cluster.ask(node, "enter", timeout_s=PATIENCE_S)
    except GoStoreError:
        waits = cluster.history.latest
        why, others = reason(cluster, node, since)
        raise Wrong(f"{node} has waited to enter since {since:.3f} s, and nobody lets it in", time_s=since + 0.1,
                    hint=hint or why, about=[waits, *others]) from None  # fmt: skip


def reason(cluster, node, since):
    """What a node waits for since then, as far as the clients know: a hint, and what the others asked."""
    others = [operation for operation in cluster.history if operation.process != node]
    left = [operation for operation in others if operation.kind == "leave" and operation.known]
    if any(operation.returned_s > since for operation in left):
        return LEFT, left[-1:]
    if entering := [operation for operation in others if operation.kind == "enter" and not operation.known]:
        return MUTUAL, entering
    return (LEFT, left[-1:]) if left else (FIRST, [])


def both(cluster):
    """The answers that let in n1 and n2."""
    return [asked(cluster, "n1", "enter"), asked(cluster, "n2", "enter")]


def visits(turn_class, rng):
    """Thirty entries of five nodes; messages are slow, overtake each other by seconds and come twice; clocks differ."""
    with turn_class.simulate(NODES, rng, clocks_differ=True) as cluster:

        async def visitor(node):
            for _ in range(ENTRIES):
                await cluster.sleep(rng.random() * 0.01)
                await turn(cluster, node, rng.random() * 0.004)

        async def play():
            await Adversary(cluster, rng, TROUBLE).begin()
            await cluster.faults.reorder(rng.choice([0.0, 0.2]))
            await asyncio.gather(*(visitor(node) for node in cluster.nodes), return_exceptions=True)

        cluster.run(play())
    return cluster


@check(points=1, hint="n2 has three answers, n4 too. Who answered both?", once=True)
def whoever_is_inside_is_alone(turn_class, rng):
    """Directed: n1 is inside and another asks."""
    with turn_class.simulate(NODES, rng) as cluster:

        async def play():
            await enter(cluster, "n1")
            slow = await cluster.faults.delay(5.0, source="n1")
            second = asyncio.create_task(cluster.ask("n2", "enter", timeout_s=PATIENCE_S))
            await cluster.sleep(1.0)
            if second.done():
                sent = (await cluster.totals())["sent"]
                raise Wrong("n1 is inside and n2 got in, before a word from n1 can have reached it",
                            hint="" if sent else "Whom has n2 asked?", about=both(cluster))  # fmt: skip
            await cluster.faults.heal(slow)
            await cluster.sleep(6.0)
            if second.done():
                raise Wrong("n1 and n2 are both inside", hint=INSIDE, about=both(cluster))
            await cluster.ask("n1", "leave")
            await admitted(cluster, second)

        cluster.run(play())
    with turn_class.simulate(NODES, rng) as cluster:

        async def long_stay():
            await enter(cluster, "n1")
            second = asyncio.create_task(cluster.ask("n2", "enter", timeout_s=LONG_S + PATIENCE_S))
            await cluster.sleep(LONG_S)
            if second.done():
                raise Wrong("n1 is inside for minutes, and n2 got in", hint="n1 says nothing. Has it left?",
                            about=both(cluster))  # fmt: skip
            await cluster.ask("n1", "leave")
            await admitted(cluster, second)

        cluster.run(long_stay())
    with turn_class.simulate(NODES, rng) as cluster:

        async def one_after_the_other():
            await cluster.faults.delay(0.5, source="n3", target="n5")
            first = asyncio.create_task(turn(cluster, "n5", 0.3))
            await cluster.sleep(0.1)
            await asyncio.gather(first, turn(cluster, "n2", 0.8))

        cluster.run(one_after_the_other())
        alone(cluster, "Who comes first if one node has asked 100 times and another never?")
    at_once(turn_class, rng)
    in_turn(turn_class, rng, 'This "yes" was for your last turn.')
    in_turn(turn_class, rng, "Each node's clock shows another time. What do you compare?", clocks_differ=True)


def at_once(turn_class, rng):
    """All ask at the same moment."""
    with turn_class.simulate(NODES, rng) as cluster:

        async def together():
            await asyncio.gather(*(turn(cluster, node, 0.1, hint=MUTUAL) for node in cluster.nodes))

        cluster.run(together())
        alone(cluster, EQUAL)


def in_turn(turn_class, rng, hint, **options):
    """Each node is inside once while all others ask."""
    with turn_class.simulate(NODES, rng, **options) as cluster:

        async def play():
            for inside in list(cluster.nodes):
                await enter(cluster, inside)
                others = [node for node in cluster.nodes if node != inside]
                asking = [asyncio.create_task(turn(cluster, node)) for node in others]
                await cluster.sleep(0.5)
                await cluster.ask(inside, "leave")
                await asyncio.gather(*asking)

        cluster.run(play())
    alone(cluster, hint)


@check(points=1, hint="One answer came twice.", once=True)
def an_answer_counts_once(turn_class, rng):
    """Directed: every message comes twice, the second time perhaps much later."""
    for scenario, hint in ((while_inside, ""), (often, 'This "yes" was for your last turn.')):
        simplest(
            lambda scenario=scenario, hint=hint: scenario(turn_class, rng, 1.0, hint),
            lambda: while_inside(turn_class, rng, 0.0, INSIDE),
            lambda: at_once(turn_class, rng),
            lambda: often(turn_class, rng, 0.0, BOTH),
        )


def while_inside(turn_class, rng, copies, hint):
    """n1 is inside and n2 asks."""
    with turn_class.simulate(NODES, rng) as cluster:

        async def play():
            await enter(cluster, "n1")
            await cluster.faults.duplicate(copies)
            second = asyncio.create_task(cluster.ask("n2", "enter", timeout_s=PATIENCE_S))
            await cluster.sleep(1.0)
            if second.done():
                raise Wrong("n1 and n2 are both inside", hint=hint, about=both(cluster))
            await cluster.ask("n1", "leave")
            await admitted(cluster, second)

        cluster.run(play())


def often(turn_class, rng, copies, hint):
    """Three nodes want in all the time, and messages overtake each other."""
    with turn_class.simulate(NODES, rng) as cluster:

        async def visitor(node):
            for _ in range(15):
                await turn(cluster, node, 0.05)

        async def play():
            await cluster.faults.duplicate(copies)
            await cluster.faults.delay(0.0, 0.1)
            await asyncio.gather(*(visitor(node) for node in ("n1", "n2", "n3")))

        cluster.run(play())
        alone(cluster, hint)


def alone(cluster, hint=""):
    require(gs.check(cluster, "lock"), hint)


@check(points=4, hint=BOTH, once=True)
def no_order_breaks_it(turn_class, rng):
    """Every order of messages: two nodes come twice, then three nodes once. The failure shown is the shortest."""
    turn_class.explore(SPECIFICATION, ask={"n1": VISIT * 2, "n2": VISIT * 2}, worlds_max=100_000)
    turn_class.explore(SPECIFICATION, ask={"n1": VISIT, "n2": VISIT, "n3": VISIT}, worlds_max=100_000)


@check(points=2, hint=BOTH)
def never_two_inside(turn_class, rng):
    alone(turn_class.run(visits, rng))


@check(points=2, hint="Open the diagram at this moment. Whose answer is missing, and why does it not come?")
def everybody_gets_in(turn_class, rng):
    """First one leaves while two wait; then all ask at the same moment; then the random run."""
    with turn_class.simulate(3, rng) as cluster:

        async def two_wait():
            await enter(cluster, "n1")
            waiting = [asyncio.create_task(turn(cluster, node)) for node in ("n2", "n3")]
            await cluster.sleep(0.1)
            await cluster.ask("n1", "leave")
            await asyncio.gather(*waiting)

        cluster.run(two_wait())
    with turn_class.simulate(NODES, rng) as cluster:

        async def together():
            await cluster.faults.delay(0.02)
            await asyncio.gather(*(turn(cluster, node, hint=MUTUAL) for node in cluster.nodes))

        cluster.run(together())
    cluster = turn_class.run(visits, rng)
    for operation in cluster.history:
        if operation.outcome.value != "ok":
            raise Wrong(f"{operation.process} asked to {operation.kind} and got no answer", about=[operation])


@check(points=1, hint="Who comes first if one node has asked 100 times and another never?", once=True)
def nobody_three_times_as_often(turn_class, rng):
    """Directed: n1 has had 40 turns; then n1 and two newcomers want in all the time."""
    entries = {"n1": 0, "n2": 0, "n3": 0}
    with turn_class.simulate(NODES, rng) as cluster:

        async def greedy(node):
            while sum(entries.values()) < 30:
                await turn(cluster, node)
                entries[node] += 1

        async def play():
            for _ in range(40):
                await turn(cluster, "n1", 0.0)
            await asyncio.gather(*(greedy(node) for node in entries))

        cluster.run(play())
    most, least = max(entries, key=entries.get), min(entries, key=entries.get)
    if entries[most] > 3 * entries[least]:
        raise Wrong(f"{most} entered {entries[most]} times while {least} entered {entries[least]} times",
                    about=[asked(cluster, least, "enter"), asked(cluster, most, "enter")])  # fmt: skip


@check(points=1, hint="Follow one entry in the diagram. Which of its messages could be spared?", once=True)
def messages_an_entry(turn_class, rng):
    """The figure: messages an entry; 2(n - 1) are enough, 8 for five nodes."""
    with turn_class.simulate(NODES, rng) as cluster:

        async def play():
            await asyncio.gather(*(three(node) for node in cluster.nodes))

        async def three(node):
            for _ in range(3):
                await turn(cluster, node)

        cluster.run(play())
        sent = cluster.totals_sync()["sent"] / (3 * NODES)
    if sent > 2 * (NODES - 1):
        raise Wrong(f"{sent:.1f} messages an entry; {2 * (NODES - 1)} are enough",
                    about=cluster.events.of_kind("request")[-1:])  # fmt: skip
    return sent


@check(points=1, hint="Run gs.launch(3, protocol=Turn) in the notebook. What do the nodes say?", once=True)
def it_runs_in_real_processes(turn_class, rng):
    """One client after the other, so that the speed of the machine changes nothing."""

    async def in_turn(cluster):
        for node in ("n1", "n2", "n3", "n1"):
            await cluster.ask(node, "enter", timeout_s=60.0)
            await cluster.ask(node, "leave", timeout_s=60.0)

    turn_class.in_both_worlds(3, in_turn)
