"""The data and the checks that all styles share."""

CLIENTS = ("ada", "ben")
PAYMENTS = (10, 20)
CLAIM_S = 5  # Shorter than a slow call, so that a stalled worker loses its claim.
LOCK_POLLS = 100  # At least 200 s, which outlasts the longest outage (70 s).


async def setup(cluster):
    for container in ("accounts", "receipts", "jobs", "locks", "finished"):
        await cluster.db.create_container(container)
    await cluster.db.set("jobs", "completions", 0)


async def check_payments(cluster):
    total = sum(PAYMENTS)
    assert dict(await cluster.db.scan("accounts")) == {"alice": -total, "bob": total}, "the balances are wrong"


async def check_queue(cluster):
    assert await cluster.db.get("jobs", "completions") == 1, "the job is not completed exactly once"


async def check_lock(cluster):
    assert set(dict(await cluster.db.scan("finished"))) == set(CLIENTS), "a client never gets the lock"


PROJECTS = {"payments": check_payments, "queue": check_queue, "lock": check_lock}
