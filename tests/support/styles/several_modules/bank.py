"""Payments on the store."""

import random
import uuid

import gostore as gs

from ..projects import PAYMENTS
from .helpers import retry


@gs.service("bank")
class Bank:
    @gs.remote
    async def pay(self, payment, amount, buggy):
        if buggy and await self.node.db.get("receipts", payment, default=False):
            return

        async def transfer(t):
            if buggy or not await t.exists("receipts", payment):
                t.set("receipts", payment, True)
                t.add("accounts", "alice", -amount)
                t.add("accounts", "bob", amount)

        await self.node.db.transact(transfer)


async def payments(cluster, buggy):
    async def send(payment, amount):
        node = random.choice(list(cluster.nodes))
        await cluster.call(node, "bank", "pay", payment, amount, buggy, timeout_s=2)

    for amount in PAYMENTS:
        await retry(send, str(uuid.uuid4()), amount)
