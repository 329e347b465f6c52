"""The public checks of lab 06. Each is given your class, which runs on simulated nodes, and seeded randomness."""

import asyncio
from itertools import product

import gostore as gs
from gostore.check.models import REFUSED
from gostore.core.errors import GoStoreError
from gostore.lab import Wrong, asked, check, simplest

FIRST = 1000  # of every node
PATIENCE_S = 30.0
PAYMENTS_SHOWN = 3  # in a diagram
AT_REST = "Nothing moves. What does each node have?"


class Books:
    """The payments that clients have made, in their order, and what a picture may show of them."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.names = list(cluster.nodes)
        self.paid = {name: [] for name in self.names}  # payer -> (to, amount)
        self.answered = dict.fromkeys(self.names, 0)

    async def pay(self, node, to, amount, within_s=PATIENCE_S, hint=""):
        self.paid[node].append((to, amount))
        try:
            await self.cluster.ask(node, "pay", to, amount, timeout_s=within_s)
        except GoStoreError:
            raise Wrong(f"a customer of {node} pays {amount} to {to} and gets no answer",
                        hint=hint or "request.reply() when it is paid.",
                        about=[self.cluster.history.latest]) from None  # fmt: skip
        self.answered[node] += 1

    async def ask(self, node):
        """The picture of a node, as it answers."""
        try:
            return await self.cluster.ask(node, "picture", timeout_s=PATIENCE_S)
        except GoStoreError:
            raise Wrong(f"{node} was asked for a picture and has no answer after {PATIENCE_S:g} s",
                        hint="What does this picture still wait for?",
                        about=[self.cluster.history.latest]) from None  # fmt: skip

    def facts(self, node):
        """The latest picture of a node, and the payments that may be wrong in it: those of its time, or the last."""
        answer, pays = asked(self.cluster, node, "picture"), [o for o in self.cluster.history if o.kind == "pay"]
        while_taken = [pay for pay in pays if pay.returned is None or pay.returned > answer.invoked]
        return [*(while_taken or pays)[-PAYMENTS_SHOWN:], answer]

    async def picture(self, node, hint=""):
        """Ask for a picture and judge it: balances and channels, of one moment that may have been."""
        since, first = self.cluster.sim.now, dict(self.answered)
        answer = await self.ask(node)
        balances, channels = self.read(node, answer)
        total = sum(balances.values()) + sum(map(sum, channels.values()))
        there = FIRST * len(self.names)
        if total != there:
            raise Wrong(f"the picture of {node} shows {total:,}, and there are {there:,}: {answer}",
                        hint=hint, about=self.facts(node))  # fmt: skip
        now = [range(first[name], len(self.paid[name]) + 1) for name in self.names]
        if not self.was(now, balances, channels):
            if self.was([range(span.stop) for span in now], balances, channels):
                raise Wrong(f"{node} was asked for a picture now, and this one is older: {answer}", time_s=since,
                            hint="When was this picture taken: before it was asked for, or after?",
                            about=self.facts(node))  # fmt: skip
            raise Wrong(f"the sum is right, but such a moment never was: {answer}", about=self.facts(node),
                        hint="What was received in this picture: was it also sent in it?")  # fmt: skip

    def read(self, node, answer):
        """node -> balance, (from, to) -> amounts on the way."""
        balances, channels = {}, {(a, b): [] for a in self.names for b in self.names if a != b}
        for key, value in answer.items() if isinstance(answer, dict) else ():
            pair = tuple(str(key).split(">"))
            if key in self.names and isinstance(value, int):
                balances[key] = value
            elif pair in channels and isinstance(value, list | tuple) and all(isinstance(one, int) for one in value):
                channels[pair] = list(value)
            else:
                balances = {}
                break
        if set(balances) != set(self.names):
            raise Wrong(f"the picture of {node} is {answer!r:.200}; it should look like "
                        '{"n1": 990, "n2": 1000, "n1>n2": [10], ...}', about=[asked(self.cluster, node, "picture")],
                        hint="A balance for each node, and for each channel what is on the way.")  # fmt: skip
        return balances, channels

    def was(self, spans, balances, channels):
        """Whether the picture fits some moment. ``spans``: how many payments each node may have made by then."""
        return any(balances == self.expected(counts, channels) for counts in product(*spans))

    def expected(self, counts, channels):
        """All balances when each node has made so many of its payments, and these are on the way; None: impossible."""
        expected = dict.fromkeys(self.names, FIRST)
        for source, count in zip(self.names, counts):
            sent = self.paid[source][:count]
            expected[source] -= sum(amount for _, amount in sent)
            for target in self.names:
                if target != source:
                    amounts = [amount for to, amount in sent if to == target]
                    received = len(amounts) - len(channels[source, target])
                    if received < 0 or amounts[received:] != channels[source, target]:
                        return None
                    expected[target] += sum(amounts[:received])
        return expected


def play(bank, rng, script, nodes=3, last=True, **options):
    """``script(cluster, books)``; with ``last``, at the end one more picture, when all money has arrived."""

    async def whole(cluster, books):
        await script(cluster, books)
        if not last:
            return
        await cluster.faults.heal()
        await cluster.sleep(2.0)
        await books.picture("n2", AT_REST)

    with bank.simulate(nodes, rng, channels="fifo", **options) as cluster:
        cluster.run(whole(cluster, Books(cluster)))


@check(points=1, hint="n1 has paid, and n2 has nothing yet. What does your picture show between them?", once=True)
def payments_on_the_way_are_listed(bank, rng):
    """Directed: two payments on a slow link. Only the channels of the picture are judged, not the balances."""

    async def script(cluster, books):
        await cluster.faults.delay(2.0, source="n1", target="n2")
        await books.pay("n1", "n2", 10)
        await books.pay("n1", "n2", 20)
        await cluster.sleep(0.2)
        answer = await books.ask("n3")
        _, channels = books.read("n3", answer)
        found = {f"{source}>{target}": amounts for (source, target), amounts in channels.items() if amounts}
        if found != {"n1>n2": [10, 20]}:
            raise Wrong(f"10 and 20 are on their way from n1 to n2, and the picture of n3 shows {found or 'nothing'} "
                        f"on the way: {answer}", about=books.facts("n3"))  # fmt: skip

    play(bank, rng, script, last=False)


@check(points=1, hint="n2 has got money that n1 has not yet paid. When did each write down its balance?", once=True)
def balances_belong_together(bank, rng):
    """Directed: n1 has its part of the picture and pays n2, which the auditor's message reaches late.

    Only the balances are judged: what is on its way may be missing.
    """

    async def script(cluster, books):
        await books.pay("n2", "n3", 5)
        await cluster.sleep(1.0)
        await cluster.faults.delay(1.0, source="n3", target="n2")
        asking = asyncio.create_task(books.ask("n3"))
        await cluster.sleep(0.1)
        await books.pay("n1", "n2", 10)
        answer = await asking
        found, _ = books.read("n3", answer)
        if [found[node] for node in ("n1", "n2", "n3")] not in ([1000, 995, 1005], [990, 995, 1005], [990, 1005, 1005]):
            raise Wrong(f"n2 paid 5 to n3 long ago, and n1 just pays 10 to n2; the picture of n3 shows {answer}",
                        about=books.facts("n3"))  # fmt: skip

    async def at_rest(cluster, books):
        await books.pay("n2", "n3", 5)
        await cluster.sleep(1.0)
        answer = await books.ask("n3")
        found, _ = books.read("n3", answer)
        if found != {"n1": 1000, "n2": 995, "n3": 1005}:
            raise Wrong(f"n2 paid 5 to n3 long ago; the picture of n3 shows {answer}", hint=AT_REST,
                        about=books.facts("n3"))  # fmt: skip

    simplest(lambda: play(bank, rng, script, last=False), lambda: play(bank, rng, at_rest, last=False))


@check(points=1, hint="Where is money that left n1 and hasn't reached n2?", once=True)
def money_on_the_way_counts(bank, rng):
    """Directed: a picture at rest, and one while payments are on a slow link; with three nodes and five."""

    async def script(cluster, books):
        await books.pay("n1", "n2", 5)
        await cluster.sleep(1.0)
        await books.picture("n3", AT_REST)
        await cluster.faults.delay(2.0, source="n1", target="n2")
        await books.pay("n1", "n2", 10)
        await books.pay("n1", "n2", 20)
        await cluster.sleep(0.2)
        await books.picture("n3")

    async def passed_on(cluster, books):
        """n2 has its part, then pays n3, which pays n4: both are asked late, and n4 answers first."""
        await cluster.faults.delay(2.0, source="n1", target=["n3", "n4"])
        await cluster.faults.delay(1.0, source="n3", target="n1")
        picture = asyncio.create_task(books.picture("n1", "n4 has got money from n3, which had it from n2. Who paid?"))
        await cluster.sleep(0.5)
        await books.pay("n2", "n3", 10)
        await cluster.sleep(0.2)
        await books.pay("n3", "n4", 20)
        await picture

    play(bank, rng, script)
    play(bank, rng, script, 5)
    play(bank, rng, passed_on, 5)
    try:
        play(bank, rng, script, clocks_differ=True)
    except Wrong as wrong:
        wrong.hint = "Each node's clock shows another time. What do you compare?"
        raise


@check(points=2, hint="An auditor is there. What do the customers see?", once=True, given=True)
def payments_go_on(bank, rng):
    """Directed: all links are slow, so that a picture takes seconds; customers pay meanwhile.

    Whether the picture is right is the question of other checks.
    """

    async def script(cluster, books):
        await cluster.faults.delay(2.0)
        picture = asyncio.create_task(books.ask("n1"))
        for number in range(10):
            await cluster.sleep(0.3)
            for node, to in (("n1", "n2"), ("n2", "n3"), ("n3", "n2")):
                await books.pay(node, to, number + 1, 0.2, "An auditor is there. What do the customers see?")
        books.read("n1", await picture)

    async def no_auditor(cluster, books):
        await books.pay("n1", "n2", 1, 0.2)

    simplest(lambda: play(bank, rng, script, last=False), lambda: play(bank, rng, no_auditor, last=False))


@check(points=1, hint="What came before the marker on that channel, and where is it counted?", once=True, given=True)
def each_payment_counts_once(bank, rng):
    """Directed: payments right before and right after a node's part of the picture; one link is slow each time."""

    async def after_the_marker(cluster, books, slow):
        """n1 begins, and pays n2 afterwards; n2 still waits for the marker on the slow link."""
        await cluster.faults.delay(1.0, source=slow[0], target=slow[1])
        hint = "What came before the marker on that channel, and where is it counted?"
        picture = asyncio.create_task(books.picture("n1", hint))
        await cluster.sleep(0.1)
        await books.pay("n1", "n2", 10)
        await cluster.sleep(0.1)
        await books.pay("n1", "n3", 20)
        await picture

    async def between_two_markers(cluster, books, slow):
        """n2 has its part, then pays and is paid, then another marker comes."""
        await cluster.faults.delay(1.0, source=slow[0], target=slow[1])
        picture = asyncio.create_task(books.picture("n1", "When was this node's picture taken?"))
        await cluster.sleep(0.1)
        await books.pay("n2", "n1", 10)
        await books.pay("n3", "n1", 20)
        await picture

    for slow in (("n3", "n2"), ("n2", "n3")):
        play(bank, rng, lambda cluster, books, slow=slow: between_two_markers(cluster, books, slow))
        play(bank, rng, lambda cluster, books, slow=slow: after_the_marker(cluster, books, slow))


@check(points=2, hint="Two auditors come at once.", once=True)
def two_pictures_at_once(bank, rng):
    """Directed: two auditors at two nodes, then two at the same one, while customers pay."""

    async def script(cluster, books, auditors):
        await cluster.faults.delay(0.5, source="n3")
        await books.pay("n3", "n1", 7)
        pictures = []
        for node in auditors:
            pictures.append(asyncio.create_task(books.picture(node)))
            await cluster.sleep(0.1)
            for payer, to in (("n1", "n2"), ("n2", "n3"), ("n3", "n1")):
                await books.pay(payer, to, 10)
        await asyncio.gather(*pictures)
        await books.picture(auditors[0], "An auditor comes again. What is left of the last picture?")

    try:
        play(bank, rng, lambda cluster, books: script(cluster, books, ["n1"]))
    except Wrong as wrong:
        wrong.hint = wrong.hint or "One auditor is there, and his picture is wrong already. Mend that first."
        raise
    for auditors in (("n1", "n2"), ("n1", "n1")):
        play(bank, rng, lambda cluster, books, auditors=auditors: script(cluster, books, auditors))


def busy(bank, rng):
    """Three customers pay, and two auditors ask for pictures; messages take up to a tenth of a second."""

    async def script(cluster, books):
        async def customer(node):
            others = [name for name in books.names if name != node]
            for _ in range(15):
                await cluster.sleep(rng.random() * 0.1)
                await books.pay(node, rng.choice(others), rng.randrange(1, 30))

        async def auditor(node):
            for _ in range(3):
                await cluster.sleep(rng.random() * 0.2)
                await books.picture(node)

        await cluster.faults.delay(0.0, rng.choice([0.01, 0.05, 0.1]))
        await asyncio.gather(*map(customer, books.names), *map(auditor, rng.sample(books.names, 2)))

    play(bank, rng, script, clocks_differ=True)


class Total:
    """Every picture shows all the money of the three nodes."""

    initial = None

    def step(self, state, operation):
        if operation.kind == "picture" and operation.known:
            shown = operation.result.values() if isinstance(operation.result, dict) else ()
            if sum(one if isinstance(one, int) else sum(one) for one in shown) != 3 * FIRST:
                return REFUSED
        return state


SPECIFICATION = gs.Specification(
    nodes=3,
    channels="fifo",
    ask={"n1": [("pay", "n2", 10)], "n2": [("pay", "n3", 20)], "n3": ["picture"]},
    check=Total,
)
NOT_SPECIFIED = "whether each balance and channel of a picture is right, beyond their sum"


@check(
    points=3, hint="Open the diagram at this moment. Which payment is counted twice, or never?", once=True, given=True
)
def no_order_breaks_it(bank, rng):
    """Every order of a few payments and one picture: the shortest failure."""
    bank.explore(SPECIFICATION, worlds_max=20_000)
    one_payer = {"n1": [("pay", "n2", 10), ("pay", "n2", 20)], "n3": ["picture"]}
    bank.explore(SPECIFICATION, ask=one_payer, worlds_max=20_000)


@check(points=3, hint="Open the diagram at this moment. Which payment is counted twice, or never?")
def every_picture_is_right(bank, rng):
    """Random: the sum is right in every picture, and it shows a moment that may have been."""
    bank.run(busy, rng)


@check(points=1, hint="Who has to know what? One marker on each channel is enough.", once=True, given=True)
def messages_a_picture(bank, rng):
    """The figure: messages a picture among five nodes at rest; n(n - 1) markers and n - 1 reports are enough."""

    async def script(cluster, books):
        await books.pay("n1", "n2", 10)
        await cluster.sleep(1.0)
        before = (await cluster.totals())["sent"]
        for node in ("n1", "n4"):
            await books.picture(node, AT_REST)
            await cluster.sleep(1.0)
        figures.append(((await cluster.totals())["sent"] - before) / 2)
        facts.extend(cluster.events.of_kind("request")[-1:])

    figures, facts = [], []
    play(bank, rng, script, 5)
    if figures[0] > 24:
        raise Wrong(f"{figures[0]:g} messages a picture; 24 are enough for five nodes", about=facts)
    return figures[0]
