"""The public checks of lab 24. They judge only the shop's replies, so any layout of the keys passes."""

import asyncio
from contextlib import suppress
from copy import deepcopy
from dataclasses import replace
from itertools import count as count_from
from itertools import permutations

import gostore as gs
from gostore.lab import Hint, Wrong, check, require

NODES = ["n1", "n2", "n3"]
STORE = {"db": {"shards": 1}}
ATTEMPTS = 20
TIMEOUT_S = 2
PAUSE_S = 2
LAG_S = 2
PATIENCE_S = 15
"""How long a check waits for a reply that need not come, to see whether it is wrong."""
HOLD_S = 0.5
"""How long a call is held up: long enough for other requests to finish, and too short for the client to give up."""
HELD_CALLS_MAX = 12
"""How many of a request's calls are held up, one after the other."""

STATED_LIMITS = [f"within {ATTEMPTS} attempts", f"within {TIMEOUT_S} seconds", f"at least {LAG_S} seconds"]

RULES = "Apply the table of the text to the requests of the story. After which request does your shop differ?"
REPEATED = "A request came again. What did its first arrival store, and does every node find that?"
OVERTAKEN = "This order was cancelled before it arrived. What does `cancel` leave behind for an unknown order?"
REFUSED = "This order was refused, and then cancelled. What does `cancel` store for it, and does every node read that?"
RESTARTED = Hint("All nodes have restarted. Is everything that your shop must remember in the database?", "restart")
EXPIRED = "This request came again after several minutes. For how long does your shop remember an id?"
CACHED = "This node has answered the same read before the write. Does it answer from its memory, or from one replica?"
CONCURRENT = (
    "These requests ran at the same time. What happens if another node writes between your read and your write?"
)
INTERRUPTED = Hint(
    "Find the fault in the story. Which writes had taken effect by then, and what did the shop do next?",
    ("uncertain call", "failed call", "late write", "slow call", "crash"),
)
ALONE = Hint("This node reaches no other replica. How many replicas does your read wait for?", "partition")
MAJORITY = Hint(
    "This node reaches only one other replica. How many replicas do your calls wait for?", "partition", kind="liveness"
)
OUTDATED = Hint(
    "This node was cut off, and has missed a write. How can it know that its answer is current?", "partition"
)
OLD_RECEIPT = Hint(
    "This node has the payment, but reaches no other replica. Which answers of one replica can be outdated?",
    "partition",
)
FIRST_PRICE = Hint(
    "A single replica must know a new item's price. How many must have it before `add_item` returns?", "partition"
)
OLD_PRICE = Hint("A single replica must know the price. How many must have it before `set_price` returns?", "partition")
RETRIED_PRICE = Hint(
    "A `set_price` has failed, and its repetition was confirmed. Which replicas had the new price at that moment?",
    "partition",
)
RESTARTED_ALONE = Hint("This node has restarted, and was then cut off. Where does it keep the prices?", "restart")
BLOCKED = Hint("This node is cut off, and other requests wait there. What does your read wait for?", "partition")
MIXED = (
    "Correct the failures of the other checks first. Then follow this request in the story: what did it read, "
    "and what had other nodes written by then?"
)


class Model:
    """The shop as a sequential program without faults."""

    def __init__(self):
        self.counts, self.prices, self.balances = {}, {}, {}
        self.payments, self.outcomes, self.sales = {}, {}, {}

    def apply(self, request):
        return getattr(self, request[0])(*request[1:])

    def add_item(self, item, count, price):
        self.counts[item], self.prices[item] = count, price

    def set_price(self, item, price):
        self.prices[item] = price

    def pay(self, payment_id, customer, amount):
        if payment_id not in self.payments:
            self.payments[payment_id] = amount
            self.balances[customer] = self.balance(customer) + amount

    def order(self, order_id, customer, item, count):
        if order_id not in self.outcomes:
            cost = count * self.prices[item]
            if count > self.counts[item]:
                self.outcomes[order_id] = "sold out"
            elif cost > self.balance(customer):
                self.outcomes[order_id] = "no funds"
            else:
                self.outcomes[order_id] = "accepted"
                self.sales[order_id] = (customer, item, count, cost)
                self.counts[item] -= count
                self.balances[customer] -= cost
        return self.outcomes[order_id]

    def cancel(self, order_id):
        self.outcomes[order_id] = "cancelled"
        if order_id in self.sales:
            customer, item, count, cost = self.sales.pop(order_id)
            self.counts[item] += count
            self.balances[customer] += cost

    def stock(self, item):
        return self.counts[item]

    def price(self, item):
        return self.prices[item]

    def balance(self, customer):
        return self.balances.get(customer, 0)

    def receipt(self, payment_id):
        return self.payments.get(payment_id)


def shown(request):
    return f"{request[0]}({', '.join(map(repr, request[1:]))})"


def is_answer(request, reply, expected):
    """Return whether a reply is right. The text says nothing about the replies of most writes."""
    return request[0] in ("add_item", "set_price", "pay", "cancel") or reply == expected


class Client:
    """Sends requests to the shop, and compares the replies with those of the model."""

    def __init__(self, cluster, model=None):
        self.cluster = cluster
        self.model = model or Model()
        self.nodes = list(NODES)
        """The nodes that the client uses in turn, beginning with the first."""

    async def send(self, request, hint=""):
        """Repeat a request at one node after the other, until one replies."""
        for _ in range(ATTEMPTS):
            node = self.nodes[0]
            self.nodes = [*self.nodes[1:], node]
            try:
                return await self.cluster.call(node, "shop", *request, timeout_s=TIMEOUT_S)
            except gs.OUTAGE_ERRORS as error:
                last = f"{type(error).__name__} from {node}: {error.message}"
            await self.cluster.sleep(PAUSE_S)
        raise Wrong(
            f"{shown(request)} got no reply in {ATTEMPTS} attempts; the last got {last}", hint=hint, kind="liveness"
        )

    async def expect(self, *requests, hint=""):
        """Send requests one after the other. Each must get the model's reply."""
        for request in requests:
            reply, expected = await self.send(request, hint), self.model.apply(request)
            if not is_answer(request, reply, expected):
                text = f"{shown(request)} returned {reply!r}, but should return {expected!r}"
                raise Wrong(text, hint=hint, focus=request[1])

    async def audit(self, hint=""):
        """Compare all balances, receipts and stocks with the model, once the replicas have caught up."""
        await self.cluster.sleep(LAG_S)
        model = self.model
        reads = {"balance": model.balances, "receipt": model.payments, "stock": model.counts}
        await self.expect(*((read, name) for read, names in reads.items() for name in names), hint=hint)

    async def expect_fresh(self, read, *writes, lag_s=0):
        """Read at each node before and ``lag_s`` after each write, so that a node which caches the answer fails."""
        reads = [read] * len(self.nodes)
        await self.expect(*reads)
        for write in writes:
            await self.expect(write)
            await self.cluster.sleep(lag_s)
            await self.expect(*reads, hint=CACHED)

    async def race(self, *requests):
        """Send requests at once."""
        await self.expect_atomic(requests, await asyncio.gather(*map(self.send, requests)))

    async def overtake(self, program, held, rivals, position):
        """Hold up a request at the call with this position, and send its rivals to other nodes meanwhile.

        Return False, without sending the rivals, if the request makes fewer calls.
        """
        positions = count_from()
        async with asyncio.TaskGroup() as tasks:
            hold = tasks.create_task(program.fault_at_call("slow", HOLD_S, lambda _: next(positions) == position))
            first = tasks.create_task(self.send(held))
            await asyncio.wait([hold, first], return_when=asyncio.FIRST_COMPLETED)
            is_held = not hold.cancel()
            rivals = rivals if is_held else []
            replies = [await self.send(rival) for rival in rivals]
        await self.expect_atomic([held, *rivals], [first.result(), *replies])
        return is_held

    def witnesses(self, requests):
        """Return the requests that show what these have done: reads, and a repetition of each order."""
        found = []
        for request in requests:
            match request:
                case ("pay", _, customer, _):
                    found += [("balance", customer)]
                case ("order", _, customer, item, _):
                    found += [("balance", customer), ("stock", item), request]
                case ("cancel", order_id) if order_id in self.model.sales:
                    customer, item, *_ = self.model.sales[order_id]
                    found += [("balance", customer), ("stock", item)]
        return list(dict.fromkeys(found))

    async def expect_atomic(self, requests, replies):
        """The replies of concurrent requests, and what they have left behind, must fit one sequential order."""
        await self.cluster.sleep(LAG_S)
        then = self.witnesses(requests)
        read = [await self.send(request) for request in then]
        for order in permutations(zip(requests, replies, strict=True)):
            model = deepcopy(self.model)
            steps = [*order, *zip(then, read, strict=True)]
            if all(is_answer(request, reply, model.apply(request)) for request, reply in steps):
                self.model = model
                return
        raise Wrong(
            f"no order of these concurrent requests explains the replies: {listed(requests, replies)}; "
            f"afterwards, {listed(then, read)}",
            focus=[request[1] for request in requests],
        )

    async def cut_off(self, node):
        """Isolate a node, and use only the others from now on."""
        await self.cluster.faults.isolate(node)
        self.nodes = [other for other in NODES if other != node]

    async def heal(self):
        """End the partition, and use all nodes again."""
        await self.cluster.faults.heal()
        await self.cluster.wait_settled()
        self.nodes += [node for node in NODES if node not in self.nodes]

    async def expect_alone(self, node, request, allowed, hint, *, silence_hint=None):
        """Ask a node that is cut off. With a ``silence_hint``, it must reply; otherwise it may fail."""
        try:
            reply = await self.cluster.call(node, "shop", *request, timeout_s=TIMEOUT_S if silence_hint else PATIENCE_S)
        except gs.OUTAGE_ERRORS as error:
            if silence_hint:
                text = f"{node} is cut off, and must still answer {shown(request)}, but the call got"
                raise Wrong(f"{text} {type(error).__name__}", hint=silence_hint, kind="liveness") from None
            return
        if reply not in allowed:
            right = " or ".join([*map(repr, allowed), *([] if silence_hint else ["an error"])])
            raise Wrong(
                f"{node} is cut off, and answered {shown(request)} with {reply!r} instead of {right}", hint=hint
            )

    async def expect_unblocked(self, node, read):
        """Ask a node that has just been cut off, while a request of each kind that needs other nodes waits there."""

        async def wait_in_vain(request):
            with suppress(*gs.OUTAGE_ERRORS):
                await self.cluster.call(node, "shop", *request, timeout_s=PATIENCE_S)

        # The price stays the same, because it may not change while an order runs.
        writes = [("pay", "p9", "ann", 1), ("order", "o9", "ann", "tea", 1), ("cancel", "o8")]
        others = [("set_price", "tea", self.model.price("tea")), ("balance", "ann"), ("receipt", "p8")]
        expected = self.model.apply(read)
        async with asyncio.TaskGroup() as tasks:
            waiting = [tasks.create_task(wait_in_vain(request)) for request in writes + others]
            await self.cluster.sleep(0.1)
            await self.expect_alone(node, read, [expected], BLOCKED, silence_hint=BLOCKED)
            for task in waiting:
                task.cancel()


def listed(requests, replies):
    pairs = zip(requests, replies, strict=True)
    return ", ".join(shown(request) + ("" if reply is None else f" = {reply!r}") for request, reply in pairs)


async def create_container(cluster):
    await cluster.db.create_container("shop")


def run(program, rng, scenario, **options):
    """Run ``scenario(client)`` on a new store, and then end its partition."""
    nodes = rng.sample(NODES, len(NODES))

    async def with_client(cluster):
        client = Client(cluster)
        client.nodes = list(nodes)
        await scenario(client)
        await cluster.faults.heal()

    program.run(len(NODES), with_client, rng, setup=create_container, **STORE, **options)


@check(points=2, title="Orders follow the rules", hint=RULES)
def orders_follow_the_rules(program, rng):
    price, count = rng.randint(3, 40), rng.randint(2, 6)

    async def scenario(client):
        await client.expect(("add_item", "tea", count + 1, price), ("add_item", "7", 1, 1), ("price", "tea"))
        await client.expect(("balance", "ann"), ("receipt", "7"), ("order", "1", "ann", "tea", 1))
        await client.expect(("order", "2", "ann", "tea", count + 2), ("order", "0", "ann", "7", 1))
        await client.expect(("pay", "1", "anna", 1), ("pay", "2", "ann", count * price - 1))
        await client.expect(("order", "3", "ann", "tea", count), ("pay", "3", "ann", 1))
        await client.expect(("order", "4", "ann", "tea", count), ("balance", "ann"))
        await client.audit()
        # Names of different kinds are equal here, and so are two payments but for their ids.
        await client.expect(("pay", "7", "7", price + 1), ("pay", "8", "7", price + 1), ("set_price", "tea", price + 2))
        await client.expect(("order", "7", "7", "tea", 1), ("order", "8", "7", "tea", 1), ("order", "9", "7", "7", 1))
        await client.expect(("cancel", "4"), ("cancel", "3"), ("order", "10", "ann", "tea", 1), ("price", "7"))
        await client.audit()

    run(program, rng, scenario)


@check(points=2, title="A repeated request changes nothing", hint=RULES)
def repetitions_change_nothing(program, rng):
    price, pause_s = rng.randint(3, 40), rng.uniform(310, 330)
    payment = ("pay", "p1", "ann", 3 * price)
    accepted, poor = ("order", "o1", "ann", "tea", 2), ("order", "o2", "bob", "tea", 1)
    sold_out, overtaken = ("order", "o3", "ann", "tea", 3), ("order", "o4", "ann", "tea", 1)
    kept = ("order", "o5", "ann", "tea", 1)

    async def scenario(client):
        await client.expect(("add_item", "tea", 4, price), payment, accepted, poor, sold_out, kept)
        await client.expect(("pay", "p2", "bob", price), ("balance", "ann"))
        # This comes before the audit, so that a shop which has no receipts yet learns of its double payment.
        await client.expect(payment, payment, ("balance", "ann"), hint=REPEATED)
        await client.audit()
        await client.expect(accepted, accepted, poor, *[poor] * len(NODES), hint=REPEATED)
        await client.audit(REPEATED)
        await client.expect(("cancel", "o1"))
        await client.audit()
        await client.expect(("cancel", "o1"), ("cancel", "o1"), accepted, sold_out, hint=REPEATED)
        await client.expect(("cancel", "o2"), poor, *[poor] * len(NODES), hint=REFUSED)
        await client.audit(REPEATED)
        await client.expect(("cancel", "o4"), overtaken, ("balance", "ann"), hint=OVERTAKEN)
        for node in NODES:
            await client.cluster.faults.restart(node)
        await client.cluster.wait_settled()
        repetitions = [payment, kept, accepted, sold_out, overtaken, ("cancel", "o1")]
        await client.expect(*repetitions, ("cancel", "o6"), hint=RESTARTED)
        await client.audit(RESTARTED)
        # By now, a node has renewed no lease of its earlier life for minutes, and each usual time to live has passed.
        await client.cluster.sleep(pause_s)
        await client.expect(*repetitions, ("order", "o6", "ann", "tea", 1), hint=EXPIRED)
        await client.audit(EXPIRED)

    run(program, rng, scenario, calls_max=30_000)  # A shop that polls makes many calls during the pause.


def conflicts(name, price):
    """Return conflicts under a new id: the requests that come before, the one that is held up, and its rivals."""
    order, cancel = ("order", name, "dan", "rye", 1), ("cancel", name)
    poor, sold_out = ("order", name, name, "rye", 1), ("order", name, "dan", "rye", 999)
    payment = ("pay", name, "dan", price)
    return [
        ([], cancel, [order]),
        ([], order, [cancel]),
        ([], sold_out, [cancel]),
        ([], poor, [("pay", name, name, price), poor]),
        ([], payment, [order]),
        ([order], cancel, [payment]),
    ]


@check(points=3, title="Concurrent requests are atomic", hint=CONCURRENT)
def concurrent_requests_are_atomic(program, rng):
    price = rng.randint(3, 40)

    async def scenario(client):
        # None of the shop's keys exists yet, so these payments race to create them. The reads open all connections.
        await client.expect(*[("balance", "cy")] * len(NODES), hint=RULES)
        payments = [("pay", f"first{amount}", "cy", amount) for amount in (1, 2, 4, 8)]
        await client.race(*payments)
        items = [("add_item", "tea", 1, price), ("add_item", "jam", 9, price), ("add_item", "pie", 9, price)]
        await client.expect(*items, ("pay", "p0", "bob", 5 * price), hint=RULES)
        await client.expect(("order", "o0", "bob", "jam", 1), ("cancel", "o0"), hint=RULES)
        await client.audit(RULES)
        for requests in (
            [("pay", "p1", "ann", price)] * 3,
            [("pay", f"p{number}", "ann", price) for number in (2, 3, 4)],
            [("order", "o1", "ann", "jam", 1)] * 3,
            [("cancel", "o1")] * 3,
            [("order", "o2", "ann", "tea", 1), ("order", "o3", "bob", "tea", 1)],  # the last item
            [("order", "o4", "ann", "jam", 3), ("order", "o5", "ann", "pie", 3)],  # money for only one
            [("order", "o6", "bob", "jam", 1), ("cancel", "o6")],
            [("cancel", "o4"), ("cancel", "o5"), ("pay", "p5", "ann", 1), ("order", "o8", "bob", "jam", 1)],
        ):
            await client.race(*requests)
        # Requests that begin together meet at only a few points, so each call of a request is now overtaken once.
        await client.expect(("add_item", "rye", 99, price), ("pay", "p6", "dan", 99 * price), hint=RULES)
        for number in range(len(conflicts("", price))):
            for position in range(HELD_CALLS_MAX):
                before, held, rivals = conflicts(f"c{number}x{position}", price)[number]
                await client.expect(*before, hint=RULES)
                if not await client.overtake(program, held, rivals, position):
                    break

    run(program, rng, scenario)


@check(points=3, title="Requests take effect once despite faults", hint=INTERRUPTED, once=True)
def requests_take_effect_once(program, rng):
    item = ("add_item", "tea", 9, 7)
    requests = [("pay", "p1", "ann", 100), ("order", "o1", "ann", "tea", 2), ("cancel", "o1")]

    def client_after(cluster, done):
        client = Client(cluster)
        client.nodes = list(cluster.nodes)
        for request in done:
            client.model.apply(request)
        return client

    async def setup(cluster):
        await create_container(cluster)
        await client_after(cluster, []).expect(item)

    async def workload(cluster):
        client = client_after(cluster, [item])
        for request in requests:
            await client.expect(request, ("balance", "ann"))

    async def audit(cluster):
        await client_after(cluster, [item, *requests]).audit()

    # One node is far cheaper to simulate than three, and its calls fail in the same ways.
    program.search(1, workload, audit, rng, setup=setup, faults=["calls"], max_down=1, **STORE)


async def open_shop(client, price):
    """Sell some tea, and let all replicas catch up."""
    await client.expect(
        ("add_item", "tea", 9, price), ("pay", "p1", "ann", 5 * price), ("order", "o1", "ann", "tea", 2)
    )
    await client.cluster.sleep(LAG_S)


@check(points=1, title="The stock is always available", hint=RULES)
def stock_is_available(program, rng):
    price, node = rng.randint(3, 40), rng.choice(NODES)

    async def scenario(client):
        await open_shop(client, price)
        await client.expect(("add_item", "jam", 1, price))
        await client.cluster.sleep(LAG_S)
        await client.expect_fresh(("stock", "jam"), ("order", "o3", "ann", "jam", 1), lag_s=LAG_S)
        await client.cut_off(node)
        await client.expect_alone(node, ("stock", "jam"), [0], RULES, silence_hint=ALONE)
        await client.expect_unblocked(node, ("stock", "tea"))
        await client.expect(("order", "o2", "ann", "tea", 1), hint=MAJORITY)
        await client.cluster.sleep(LAG_S)
        await client.expect(("stock", "tea"), hint=MAJORITY)
        await client.expect_alone(node, ("stock", "tea"), [7, 6], RULES, silence_hint=ALONE)

    run(program, rng, scenario)


@check(points=2, title="A balance is never stale", hint=RULES)
def balances_are_fresh(program, rng):
    price, node = rng.randint(3, 40), rng.choice(NODES)
    read = ("balance", "ann")

    async def scenario(client):
        await open_shop(client, price)
        await client.expect(read, read, read)  # A cache on any node would now have this balance.
        await client.cut_off(node)
        await client.expect(("pay", "p2", "ann", 1), ("cancel", "o1"), hint=MAJORITY)
        await client.expect_alone(node, read, [client.model.apply(read)], OUTDATED)
        await client.expect(read, read, hint=MAJORITY)
        # A majority also serves the requests that change little or nothing.
        overtaken = [("cancel", "o7"), ("order", "o7", "ann", "tea", 1)]
        refused = [("order", "o8", "ann", "tea", 999), ("order", "o9", "cy", "tea", 1)]
        await client.expect(*overtaken, *refused, ("pay", "p2", "ann", 1), ("cancel", "o1"), hint=MAJORITY)
        await client.expect_fresh(read, ("pay", "p3", "ann", 1), ("order", "o2", "ann", "tea", 1), ("cancel", "o2"))

    run(program, rng, scenario)


@check(points=2, title="A price is both fresh and available", hint=RULES)
def prices_are_fresh_and_available(program, rng):
    old, new = rng.sample(range(3, 40), 2)
    shuffled = rng.sample(NODES, len(NODES))
    read, change = ("price", "tea"), ("set_price", "tea", new)

    async def scenario(client):
        cluster = client.cluster
        await cluster.sleep(LAG_S)
        # A follower learns of a write last, and the other two nodes go on at once without it.
        leader = (await cluster.locate("tea", container="shop"))["leader"]
        first = next(node for node in shuffled if node != leader)
        second = next(node for node in shuffled if node != first)
        await client.expect(("add_item", "tea", 9, old))
        await client.cut_off(first)
        await client.expect_alone(first, read, [old], FIRST_PRICE, silence_hint=ALONE)
        # The first attempt begins before the store has noticed the partition, so it can fail and yet take effect.
        for node, hint in zip(client.nodes, (OLD_PRICE, RETRIED_PRICE), strict=True):
            with suppress(*gs.OUTAGE_ERRORS):  # The change may fail, but if it is confirmed, every node must know it.
                await cluster.call(node, "shop", *change, timeout_s=PATIENCE_S)
                await client.expect_alone(first, read, [new], hint, silence_hint=ALONE)
            await cluster.sleep(LAG_S)
        await client.heal()
        await client.expect(change)
        await client.cut_off(second)
        await client.expect_alone(second, read, [new], OLD_PRICE, silence_hint=ALONE)
        await client.heal()
        await client.expect(("add_item", "jam", 9, old))
        await client.expect_fresh(("price", "jam"), ("set_price", "jam", new))
        await cluster.faults.restart(first)
        await cluster.wait_settled()
        await cluster.sleep(LAG_S)
        await client.cut_off(first)
        await client.expect_alone(first, ("price", "jam"), [new], RESTARTED_ALONE, silence_hint=RESTARTED_ALONE)
        await client.expect_unblocked(first, read)

    run(program, rng, scenario)


@check(points=2, title="A receipt is never denied", hint=RULES)
def receipts_are_never_denied(program, rng):
    price, amount, node = rng.randint(3, 40), rng.randint(1, 99), rng.choice(NODES)
    old = ("receipt", "p1")

    async def scenario(client):
        await open_shop(client, price)
        await client.cut_off(node)
        await client.expect_alone(node, old, [5 * price], RULES, silence_hint=OLD_RECEIPT)
        await client.expect_unblocked(node, old)
        await client.expect(("pay", "p2", "ann", amount), hint=MAJORITY)
        await client.expect_alone(node, ("receipt", "p2"), [amount], OUTDATED)
        await client.expect_alone(node, old, [5 * price], RULES, silence_hint=OLD_RECEIPT)
        await client.expect(("receipt", "p2"), ("receipt", "p2"), ("receipt", "p3"), hint=MAJORITY)
        await client.expect_fresh(("receipt", "p3"), ("pay", "p3", "ann", amount))

    run(program, rng, scenario)


# the general check

WEAK_READS = ("stock", "price", "receipt")
"""The reads that have guarantees of their own. All other requests must be linearizable."""


class Sequential:
    """The model in the form of ``gs.check``. An "attempt" is a request whose reply its client has not received."""

    reads = ("balance",)

    def __init__(self, model):
        self.initial = self.state_of(model)

    def state_of(self, model):
        """Return the model's tables in sorted order, so that the search meets the same shop only once."""
        return tuple((name, tuple(sorted(table.items()))) for name, table in vars(model).items())

    def step(self, state, operation):
        model = Model()
        vars(model).update((name, dict(table)) for name, table in state)
        expected = model.apply(operation.argument)
        has_reply = operation.known and operation.kind != "attempt"
        is_possible = not has_reply or is_answer(operation.argument, operation.result, expected)
        return self.state_of(model) if is_possible else gs.check.REFUSED


class Round:
    """Concurrent requests under faults. ``model`` is the shop before them, which all replicas know."""

    def __init__(self, program, cluster, rng, model, ids):
        self.program, self.cluster, self.rng, self.model, self.ids = program, cluster, rng, model, ids
        self.history = gs.check.History("shop")
        self.tasks = asyncio.TaskGroup()
        self.begun, self.confirmed = [], {}
        self.changes_price = False
        self.alone = None  # the node that is cut off
        self.recovered_s = dict.fromkeys(NODES, 0)  # when each node has caught up after its latest crash

    async def attempt(self, node, request, timeout_s):
        """Send a request to one node, and judge the reply if it is that of a weak read."""
        kind, name = request[:2]
        was_confirmed, began_s = list(self.confirmed), self.cluster.time_s
        reply = await self.cluster.call(node, "shop", *request, timeout_s=timeout_s)
        if kind == "stock" and began_s < self.recovered_s[node]:
            return reply  # A restarted replica learns from its leader which of its entries are committed.
        if kind in WEAK_READS and reply not in (allowed := self.allowed(request, was_confirmed)):
            text = f"{node} answered {shown(request)} with {reply!r:.60} instead of {' or '.join(map(repr, allowed))}"
            raise Wrong(text, focus=repr(name))
        return reply

    def allowed(self, read, was_confirmed):
        """Return the right replies to a weak read that began when these requests were confirmed, and ends now."""
        kind, name = read
        before = self.model.apply(read)
        if kind == "stock":  # It may have missed any request of this round.
            orders = [one for one in self.begun if one[0] == "order" and one[1] not in self.model.outcomes]
            changes = [-count for *_, item, count in orders if item == name]
            changes += [count for _, item, count, _ in self.refunds() if item == name]
            stocks = {before}
            for change in changes:
                stocks |= {stock + change for stock in stocks}
            return sorted(stock for stock in stocks if stock >= 0)
        wanted = "pay" if kind == "receipt" else "set_price"
        if (write := next((one for one in self.begun if one[:2] == (wanted, name)), None)) is None:
            return [before]
        return [write[-1]] if write in was_confirmed else list(dict.fromkeys([before, write[-1]]))

    def refunds(self):
        """Return the sales of earlier rounds whose cancellation has begun."""
        return [sale for order_id, sale in self.model.sales.items() if ("cancel", order_id) in self.begun]

    async def send(self, request, node, delay_s=0, *, is_followed=False):
        """Send a request to a node, and repeat it at the others until one replies."""
        await self.cluster.sleep(delay_s)
        is_read = request[0] in ("balance", *WEAK_READS)
        if not is_read and request not in self.begun:
            self.begun.append(request)
        # Only a patient client sees the reply of an attempt that a fault has held up.
        timeout_s = PATIENCE_S if node == self.alone else self.rng.choice([TIMEOUT_S, PATIENCE_S])
        first, changes_nothing = None, is_read or request in self.confirmed
        for _ in range(ATTEMPTS):
            operation = self.history.invoke(len(self.history), request[0], node, request)
            try:
                reply = await self.attempt(node, request, timeout_s)
                break
            except gs.OUTAGE_ERRORS as error:
                last = f"{type(error).__name__} from {node}: {error.message}"
            if is_read and node == self.alone:
                return
            await self.cluster.sleep(PAUSE_S)
            # A node that is still cut off has written nothing. Few open operations keep the search short.
            if first is None and not (changes_nothing or node == self.alone):
                first = operation
            node = self.rng.choice([other for other in NODES if other not in (node, self.alone)])
            timeout_s = TIMEOUT_S
        else:
            text = f"{shown(request)} got no reply in {ATTEMPTS} attempts; the last got {last}"
            raise Wrong(text, kind="liveness", focus=repr(request[1]))
        self.history.ok(operation, reply)
        if first is not None:
            # One operation stands for all failed attempts. If none had an effect, it fits right after the reply.
            first.kind = "attempt"
            self.history.ok(first)
        if not is_read:
            self.confirmed[request] = reply
        if is_followed:
            for other in self.affected_by(request):
                self.tasks.create_task(self.send(other, self.alone or self.rng.choice(NODES)))

    def affected_by(self, request):
        """Return the requests whose replies this one has changed, or must not have changed."""
        new_id = f"x{next(self.ids)}"
        match request:
            case ("pay", payment_id, customer, _):
                orders = [] if self.changes_price else [("order", new_id, customer, "tea", 1)]
                return [("receipt", payment_id), ("balance", customer), *orders]
            case ("order", _, customer, item, _):
                return [request, ("balance", customer), ("stock", item)]
            case ("cancel", order_id) if order_id in self.model.sales:
                customer, item, count, _ = self.model.sales[order_id]
                orders = [("order", one, customer, item, count) for one in (order_id, new_id)]
                return [("balance", customer), *([] if self.changes_price else orders)]
            case ("set_price", item, _):
                return [("price", item)] * len(NODES)
        return []

    async def inject_at_calls(self, faults):
        def is_struck(call):
            return call.process != self.alone and self.rng.random() < (0.1 if call.is_read else 0.5)

        for fault in faults:
            lasting_s = self.rng.choice([0.05, 0.5, 3, PATIENCE_S - 1])
            call = await self.program.fault_at_call(fault, lasting_s, is_struck)
            if fault == "crash":
                self.recovered_s[call.process] = self.cluster.time_s + lasting_s + LAG_S

    async def cut_off(self):
        """Isolate a node for a while. It must answer the weak reads, even while a write waits there."""
        self.alone = node = self.rng.choice(NODES)
        await self.cluster.faults.isolate(node)
        self.tasks.create_task(self.end_partition())
        self.tasks.create_task(self.send(("pay", f"x{next(self.ids)}", "ann", 1), node))
        await self.cluster.sleep(0.1)
        for kind, names in zip(WEAK_READS, (self.model.counts, self.model.prices, self.model.payments), strict=True):
            read = kind, self.rng.choice(list(names))
            await Client(self.cluster).expect_alone(node, read, [self.model.apply(read)], MIXED, silence_hint=BLOCKED)

    async def end_partition(self):
        await self.cluster.sleep(PATIENCE_S + 8)
        self.alone = None
        await self.cluster.faults.heal()

    async def play(self, requests, faults):
        """Send the requests in bursts, each followed by those that it affects. Return the model after all of them."""
        rng, cluster = self.rng, self.cluster
        self.changes_price = any(request[0] == "set_price" for request in requests)
        async with self.tasks:
            if faults[:1] in (["cut off"], ["just cut off"]):
                await self.cut_off()
                await cluster.sleep(3 * (faults[0] == "cut off"))  # The node notices it, and its calls fail at once.
                faults = faults[1:]
            injection = asyncio.create_task(self.inject_at_calls(faults))
            for request in requests:
                node = rng.choice([node for node in NODES if node != self.alone])
                delay_s = rng.choice([0, 1, 3]) + rng.uniform(0, 0.003)
                self.tasks.create_task(self.send(request, node, delay_s, is_followed=True))
        injection.cancel()
        while any(cluster.nodes[node].state == "killed" for node in NODES):
            await cluster.sleep(1)
        await cluster.wait_settled()
        await cluster.sleep(LAG_S)
        customers = [one[2] for one in self.begun if one[0] in ("pay", "order")] + [one[0] for one in self.refunds()]
        for customer in dict.fromkeys(customers):
            await self.send(("balance", customer), rng.choice(NODES))
        self.expect_linearizable()
        return self.model_after()

    def expect_linearizable(self):
        # The key of an operation is its node, which must not divide the model's state.
        operations = [replace(one, key=None) for one in self.history if one.known and one.kind not in WEAK_READS]
        found = gs.check(self.history.derive("shop", operations), Sequential(self.model))
        if found.violation:
            culprits = [self.history.operations[one.id] for one in found.about][-3:]
            replies = ", ".join(f"{listed([one.argument], [one.result])} at {one.key}" for one in culprits)
            names = {name for one in culprits for name in one.argument[1:] if isinstance(name, str)}
            names.discard("tea")  # It never sells out, so it relates no orders.
            related = [one for one in self.begun if names & {*one[1:], *self.model.sales.get(one[1], ())}]
            text = f"no sequential order explains {replies}; the related writes since the last audit are "
            text += ", ".join(map(shown, related)) or "none"
            raise Wrong(text, focus=[repr(one.argument[1]) for one in culprits])
        require(found)

    def model_after(self):
        """Return the shop after this round. The replies determine it, whichever order has explained them."""
        model = deepcopy(self.model)
        for request in sorted(self.confirmed, key=lambda request: request[0] == "order"):
            if request[0] == "order" and self.confirmed[request] != "accepted":
                model.outcomes.setdefault(request[1], self.confirmed[request])
            else:
                model.apply(request)
        return model


def draw_requests(rng, model, ids, earlier, repriced):
    """Return a round's requests: some of each kind, but no orders if the item ``repriced`` gets a new price."""
    customers = [f"x{next(ids)}", rng.choice([*model.balances, "ann"])]
    requests = [("pay", f"x{next(ids)}", customer, rng.randint(4, 15)) for customer in customers]
    if repriced:
        requests += [("set_price", repriced, model.prices[repriced] + 1), ("price", repriced)]
    else:
        # An order has the id of a payment, or the name of a customer.
        for order_id in (requests[0][1], requests[1][1], customers[0]):
            buyer = rng.choice([*customers, customers[1]])
            requests.append(("order", order_id, buyer, rng.choice(list(model.counts)), rng.randint(1, 2)))
        requests += [("cancel", requests[-1][1])] * (rng.random() < 0.5)
    requests += [("cancel", order_id) for order_id in rng.sample(list(model.sales), min(2, len(model.sales)))]
    repeatable = [one for one in earlier if not (repriced and one[0] == "order")]
    requests += rng.sample(repeatable, min(2, len(repeatable)))
    requests += rng.sample([one for one in requests if one[0] != "set_price"], 2)  # at two nodes, perhaps at once
    return requests


@check(points=2, title="Any mix of requests and faults fits the model", hint=MIXED)
def any_mix_fits_the_model(program, rng):
    async def scenario(client):
        cluster, ids, earlier = client.cluster, count_from(1), []
        items = {"tea": 99, "jam": 2, "pie": 5}
        await client.expect(*(("add_item", item, count, rng.randint(1, 3)) for item, count in items.items()))
        await cluster.sleep(LAG_S)
        rounds = [
            *[(["cut off"], None), (["just cut off", "slow"], None), (["cut off", "timeout"], "jam")],
            *[(["slow"] * 4, None), (["slow", "late", "slow"], None), (["timeout", "refused", "late"], None)],
            *[(["crash", "slow"], None), (["late", "crash"], None), (["timeout", "slow", "crash"], "tea")],
        ]
        for faults, repriced in [([], None), *rng.sample(rounds, len(rounds))]:
            one = Round(program, cluster, rng, client.model, ids)
            client.model = await one.play(draw_requests(rng, client.model, ids, earlier, repriced), faults)
            earlier += [request for request in one.confirmed if request[0] != "set_price"]
            await client.expect(*((read, item) for item in items for read in ("stock", "price")))
        await client.audit()

    run(program, rng, scenario)
