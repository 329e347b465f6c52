"""The planted bugs of lab 24."""

from checks import (
    ALONE,
    BLOCKED,
    CACHED,
    CONCURRENT,
    EXPIRED,
    FIRST_PRICE,
    INTERRUPTED,
    MAJORITY,
    MIXED,
    OLD_PRICE,
    OLD_RECEIPT,
    OUTDATED,
    OVERTAKEN,
    REFUSED,
    REPEATED,
    RETRIED_PRICE,
    RULES,
)

from gostore.lab import Mistake

CREDIT = "await self.node.db.transact(credit)"
IS_NEW = 'if not await t.exists("shop", f"payment/{payment_id}"):'
RECORD_PAYMENT = 't.set("shop", f"payment/{payment_id}", amount)'
RECORD_ORDER = 't.set("shop", f"order/{order_id}", {"outcome": outcome'
TOMBSTONE = 't.set("shop", f"order/{order_id}", {"outcome": "cancelled"})'
SET_PRICE = 'await self.node.db.set("shop", f"price/{item}", price, consistency="all")'
FRESH_BALANCE = 'return await self.node.db.get("shop", f"balance/{customer}", default=0, consistency="quorum")'
FRESH_RECEIPT = 'await self.node.db.get("shop", key, default=None, consistency="quorum")'
DECIDE = "async def decide(t):"
PLACE = "return await self.node.db.transact(decide)"
REFUND = "await self.node.db.transact(refund)"
STOCK = 'return await self.node.db.get("shop", f"stock/{item}", consistency="one")'
IMPORT = "import gostore as gs"
CLASS = "class Shop:"
INIT = f"{CLASS}\n    def __init__(self, node):\n        self.node = node\n       "

MISTAKES = [
    Mistake("the last item is not sold", "orders_follow_the_rules", RULES, ("< count:", "<= count:")),
    Mistake("keys of different kinds collide", "orders_follow_the_rules", RULES, ("payment/{", "balance/{")),
    Mistake(
        "refunds the present price",
        "orders_follow_the_rules",
        RULES,
        ('f"balance/{customer}", cost)', 'f"balance/{customer}", count * await t.get("shop", f"price/{item}"))'),
    ),
    Mistake(
        "credits every attempt",
        "repetitions_change_nothing",
        REPEATED,
        (IS_NEW, "if True:"),
        origin="Kleppmann: Designing Data-Intensive Applications, chapter 12, on duplicate suppression",
    ),
    Mistake(
        "forgets a refusal",
        "repetitions_change_nothing",
        REPEATED,
        (RECORD_ORDER, f'if outcome == "accepted":\n                {RECORD_ORDER}'),
    ),
    Mistake(
        "cancels only known orders",
        "repetitions_change_nothing",
        OVERTAKEN,
        (TOMBSTONE, f"if order:\n                {TOMBSTONE}"),
        origin="Garcia-Molina and Salem: Sagas, 1987; a compensation can overtake its action",
    ),
    Mistake(
        "remembers refusals until its own node cancels them",
        "repetitions_change_nothing",
        REFUSED,
        (CLASS, f"{INIT} self.refusals = {{}}\n"),
        (
            PLACE,
            """outcome = self.refusals.get(order_id) or await self.node.db.transact(decide)
        if outcome == "no funds":
            self.refusals[order_id] = outcome
        return outcome""",
        ),
        (REFUND, f"self.refusals.clear()\n        {REFUND}"),
    ),
    Mistake(
        "does not cancel a refused order",
        "repetitions_change_nothing",
        REFUSED,
        (TOMBSTONE, f'if not order or order["outcome"] == "accepted":\n                {TOMBSTONE}'),
    ),
    Mistake(
        "forgets a cancellation after a minute",
        "repetitions_change_nothing",
        EXPIRED,
        (IMPORT, f"import time\n\n{IMPORT}"),
        ('{"outcome": "cancelled"}', '{"outcome": "cancelled", "until": time.time() + 60}'),
        (
            'return known["outcome"]',
            'if time.time() < known.get("until", 1e99):\n                    return known["outcome"]',
        ),
    ),
    Mistake(
        "cancels an unknown order outside the transaction",
        "concurrent_requests_are_atomic",
        CONCURRENT,
        (
            REFUND,
            f"""if not await self.node.db.exists("shop", f"order/{{order_id}}"):
            return await self.node.db.set("shop", f"order/{{order_id}}", {{"outcome": "cancelled"}})
        {REFUND}""",
        ),
    ),
    Mistake(
        "creates a balance unconditionally",
        "concurrent_requests_are_atomic",
        CONCURRENT,
        (
            CREDIT,
            f"""if not await self.node.db.exists("shop", f"balance/{{customer}}"):
            await self.node.db.set_many("shop", {{f"balance/{{customer}}": amount, f"payment/{{payment_id}}": amount}})
        {CREDIT}""",
        ),
    ),
    Mistake(
        "looks for the id before the transaction",
        "concurrent_requests_are_atomic",
        CONCURRENT,
        (IS_NEW, "if is_new:"),
        (CREDIT, f'is_new = not await self.node.db.exists("shop", f"payment/{{payment_id}}")\n        {CREDIT}'),
        origin="Bailis et al.: Feral Concurrency Control, SIGMOD 2015",
    ),
    Mistake(
        "reads the balance outside the transaction",
        "concurrent_requests_are_atomic",
        CONCURRENT,
        ('await t.get("shop", f"balance/{customer}", default=0)', "await self.balance(customer)"),
        origin="Warszawski and Bailis: ACIDRain, SIGMOD 2017",
    ),
    Mistake(
        "claims the id, and then credits",
        "requests_take_effect_once",
        INTERRUPTED,
        (
            CREDIT,
            """try:
            await self.node.db.set("shop", f"payment/{payment_id}", amount, if_version=0)
        except gs.PreconditionFailed:
            return
        await self.node.db.add("shop", f"balance/{customer}", amount)""",
        ),
    ),
    Mistake(
        "takes an error for a success",
        "requests_take_effect_once",
        INTERRUPTED,
        (CREDIT, f"try:\n            {CREDIT}\n        except gs.Unavailable:\n            pass"),
    ),
    Mistake(
        "the stock needs a majority", "stock_is_available", ALONE, ('stock/{item}", consistency="one"', 'stock/{item}"')
    ),
    Mistake(
        "the stock waits for the lock of the orders",
        "stock_is_available",
        BLOCKED,
        (IMPORT, f"import asyncio\n\n{IMPORT}"),
        (CLASS, f"{INIT} self.lock = asyncio.Lock()\n"),
        (PLACE, f"async with self.lock:\n            {PLACE}"),
        (STOCK, f"async with self.lock:\n            {STOCK}"),
    ),
    Mistake(
        "the balance needs all replicas",
        "balances_are_fresh",
        MAJORITY,
        ('0, consistency="quorum"', '0, consistency="all"'),
    ),
    Mistake(
        "a cancellation of an unknown order needs all replicas",
        "balances_are_fresh",
        MAJORITY,
        (
            REFUND,
            f"""if not await self.node.db.exists("shop", f"order/{{order_id}}"):
            await self.node.db.set("shop", f"unknown/{{order_id}}", True, consistency="all")
        {REFUND}""",
        ),
    ),
    Mistake(
        "falls back to a stale balance",
        "balances_are_fresh",
        OUTDATED,
        (
            FRESH_BALANCE,
            f"try:\n            {FRESH_BALANCE}\n        except gs.OUTAGE_ERRORS:\n"
            f"            {FRESH_BALANCE.replace('quorum', 'one')}",
        ),
    ),
    Mistake(
        "a price is written to a majority",
        "prices_are_fresh_and_available",
        OLD_PRICE,
        ('consistency="all"', 'consistency="quorum"'),
        ("await self.set_price(item, price)", SET_PRICE),
        origin="Gifford: Weighted Voting for Replicated Data, SOSP 1979; the quorums must overlap",
    ),
    Mistake(
        "the first price is written to a majority",
        "prices_are_fresh_and_available",
        FIRST_PRICE,
        ("await self.set_price(item, price)", SET_PRICE.replace('"all"', '"quorum"')),
    ),
    Mistake(
        "skips an unchanged price",
        "prices_are_fresh_and_available",
        RETRIED_PRICE,
        (
            SET_PRICE,
            f'if await self.node.db.get("shop", f"price/{{item}}", default=None) != price:\n            {SET_PRICE}',
        ),
    ),
    Mistake(
        "a price is read from a majority",
        "prices_are_fresh_and_available",
        ALONE,
        ('price/{item}", consistency="one"', 'price/{item}", consistency="quorum"'),
    ),
    Mistake(
        "trusts a missing receipt", "receipts_are_never_denied", OUTDATED, (f"nearby or {FRESH_RECEIPT}", "nearby")
    ),
    Mistake(
        "caches a missing receipt for a second",
        "receipts_are_never_denied",
        CACHED,
        (IMPORT, f"import time\n\n{IMPORT}"),
        (CLASS, f"{INIT} self.missing_until = {{}}\n"),
        (
            f"return nearby or {FRESH_RECEIPT}",
            f"""if nearby or time.time() < self.missing_until.get(key, 0):
            return nearby
        if (amount := {FRESH_RECEIPT}) is None:
            self.missing_until[key] = time.time() + 1
        return amount""",
        ),
    ),
    Mistake(
        "a new receipt needs all replicas",
        "receipts_are_never_denied",
        MAJORITY,
        (FRESH_RECEIPT, FRESH_RECEIPT.replace("quorum", "all")),
    ),
    Mistake(
        "every receipt needs a majority", "receipts_are_never_denied", OLD_RECEIPT, ("return nearby or ", "return ")
    ),
    Mistake(
        "answers a repeated order from one replica",
        "any_mix_fits_the_model",
        MIXED,
        (
            DECIDE,
            f"""if seen := await self.node.db.get("shop", f"order/{{order_id}}", default=None, consistency="one"):
            return seen["outcome"]

        {DECIDE}""",
        ),
    ),
    Mistake(
        "refuses an order from one replica",
        "any_mix_fits_the_model",
        MIXED,
        (
            PLACE,
            """try:
            await self.balance(customer)
        except gs.OUTAGE_ERRORS:
            if not await self.node.db.get("shop", f"balance/{customer}", default=0, consistency="one"):
                return "no funds"
        return await self.node.db.transact(decide)""",
        ),
    ),
]
