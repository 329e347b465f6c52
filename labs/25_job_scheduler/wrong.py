"""Common bugs in lab 25. ``gostore lab prove 25`` verifies that the named check catches each one with its hint."""

from pathlib import Path

import checks

from gostore.lab import Mistake

HEARTBEATS = (Path(__file__).parent / "second.py").read_text(encoding="utf-8")

SPREAD = "jobs_are_spread"
ONCE = "a_job_is_rendered_once"
KILLED = "a_killed_workers_job_is_done_again"
SCHEDULER = "jobs_survive_the_schedulers_crash"
FROZEN = "a_frozen_worker_is_fenced_off"
BETWEEN = "the_fence_holds_between_any_two_calls"
HANDOVER = "keys_are_handed_over_without_a_gap"
INCREASE = "tickets_increase_across_faults"
TWICE = "no_ticket_is_given_out_twice"
MIX = "any_mix_fits_the_model"

FENCE = 'await t.get("queue", job, default=None) == session'
START_HANDOVER = "self.node.start(self.hand_over, restart=True)"
RETURN = 'await self.node.db.set("tickets", customer, block.next, if_version=block.version)'
RESERVE = 'await self.node.db.set("tickets", customer, first + BLOCK_SIZE, if_version=version)'

CLAIMS = """    async def work(self):
        db = self.node.db
        await create_containers(db)
        while True:
            for job, _ in await db.scan("queue"):
                if await db.exists("results", job) or await db.exists("workers", job):
                    continue
                async with db.lease(TTL_S) as lease:
                    try:
                        await db.set("workers", job, lease.id, if_version=0, lease=lease)
                    except gs.PreconditionFailed:
                        continue
                    image = await self.node.call("renderer", "render", job, service="renderer", timeout_s=60)
                    async with db.transaction() as t:
                        if await t.get("workers", job, default=None) == lease.id:
                            t.set("results", job, image)
            await asyncio.sleep(POLL_S)

    async def unused(self):"""
HAND_OVER = """    async def hand_over(self):
        for customer in list(self.blocks):
            if self.node.owners(customer)[0] != self.node.name:
                block = self.blocks.pop(customer)
                with suppress(gs.PreconditionFailed):
                    await self.node.db.set("tickets", customer, block.next, if_version=block.version)

    async def unused(self):"""

DROP_AFTERWARDS = """    async def hand_over(self):
        for customer, block in list(self.blocks.items()):
            with suppress(gs.PreconditionFailed, *gs.OUTAGE_ERRORS):
                await self.node.db.set("tickets", customer, block.next, if_version=block.version)
            self.blocks.pop(customer, None)

    async def unused(self):"""
RENDER = 'self.node.call("renderer", "render", job, service="renderer", timeout_s=60)'
BEAT_WHILE_WAITING = f"""rendering = asyncio.create_task({RENDER})
                while not (await asyncio.wait([rendering], timeout=HEARTBEAT_S))[0]:
                    await self.node.call("scheduler", "beat", attempt, service="scheduler", timeout_s=1)
                image = rendering.result()"""


def of_heartbeats(*changes):
    """Return the second solution with these edits."""
    return Mistake("", "", "", *changes).applied_to(HEARTBEATS)


MISTAKES = [
    Mistake(
        "the first worker gets every job",
        SPREAD,
        checks.IDLE,
        ("if session not in queue.values()]", "for _ in waiting]"),
    ),
    Mistake(
        "a worker renders in the background",
        SPREAD,
        checks.BUSY,
        source=of_heartbeats(
            ("self.node.start(self.work())", "self.node.start(self.work())\n        self.node.start(self.work())")
        ),
    ),
    Mistake(
        "the workers are listed only once",
        SPREAD,
        checks.IDLE,
        ('dict(await t.scan("workers"))', 'self.known = getattr(self, "known", None) or dict(await t.scan("workers"))'),
        ("async def schedule(self):", "async def schedule(self):\n        await asyncio.sleep(2)"),
    ),
    Mistake(
        "a claim has no condition",
        SPREAD,
        checks.DOUBLE,
        ("self.node.start(self.schedule, restart=True)", "pass"),
        ("    async def work(self):", CLAIMS.replace("if_version=0, ", "")),
    ),
    Mistake("stores the worker's name", SPREAD, checks.FOREIGN, ('"results", job, image', '"results", job, session')),
    Mistake("the result is never stored", SPREAD, checks.UNSTORED, ('t.set("results", job, image)', "pass")),
    Mistake(
        "an idle worker polls ever more rarely",
        SPREAD,
        checks.DROWSY,
        ("session = lease.id", "pause_s = 0.2\n            session = lease.id"),
        (
            "await self.finish(job, session, image)",
            "await self.finish(job, session, image)\n" + 24 * " " + "pause_s = 0.2",
        ),
        ("sleep(POLL_S)\n        raise", "sleep(pause_s := min(1.3 * pause_s, 6))\n        raise"),
    ),
    Mistake("the render call has the default timeout", ONCE, checks.SLOW, (", timeout_s=60", "")),
    Mistake(
        "a deadline instead of heartbeats",
        ONCE,
        checks.SLOW,
        source=of_heartbeats(('await self.ask("beat", attempt)', "pass")),
        origin="Chandra and Toueg 1996: a timeout cannot tell a slow process from a crashed one",
    ),
    Mistake(
        "a finished job is queued again",
        ONCE,
        checks.RESUBMITTED,
        ('not await t.exists("results", job) and ', ""),
        origin="Birrell and Nelson 1984: a repeated request must be recognized",
    ),
    Mistake(
        "submit looks for the result outside the transaction",
        ONCE,
        checks.RACED,
        (
            "await self.node.db.transact(enqueue)",
            'if not await self.node.db.exists("results", job):\n            await self.node.db.transact(enqueue)',
        ),
        ('not await t.exists("results", job) and ', ""),
    ),
    Mistake(
        "only unassigned jobs are assigned",
        KILLED,
        checks.RESTARTED,
        ("if session not in sessions]", "if session is None]"),
        origin="Dean and Ghemawat 2004, section 3.3: a failed worker's task is scheduled again",
    ),
    Mistake(
        "waits for the killed worker's return",
        KILLED,
        checks.KILLED,
        ("session = lease.id", "session = self.node.name"),
        ("self.node.name, lease=lease)", "self.node.name)"),
    ),
    Mistake(
        "the queue is only in memory",
        SCHEDULER,
        checks.FORGOTTEN,
        source=of_heartbeats(('            await self.node.db.set("jobs", job, True)\n', "")),
    ),
    Mistake(
        "a failed heartbeat ends the wait for the image",
        SCHEDULER,
        checks.BUSY,
        source=of_heartbeats((f"image = await {RENDER}", BEAT_WHILE_WAITING)),
    ),
    Mistake(
        "the scheduler must see a worker disappear",
        SCHEDULER,
        checks.ORPHANED,
        (
            "async def on_start(self):\n        await",
            "async def on_start(self):\n        self.seen = {None}\n        await",
        ),
        ("waiting = [job", "self.seen.update(sessions)\n        waiting = [job"),
        ("if session not in sessions]", "if session in self.seen - set(sessions)]"),
    ),
    Mistake(
        "no fence",
        FROZEN,
        checks.UNFENCED,
        (FENCE, "True"),
        origin="Kleppmann 2017, chapter 8: a paused holder of a lease writes after its expiry",
    ),
    Mistake("the first result wins", FROZEN, checks.UNFENCED, (FENCE, 'not await t.exists("results", job)')),
    Mistake(
        "a woken worker keeps its expired lease",
        FROZEN,
        checks.RETURNED,
        ('while await db.exists("workers", session):', "while True:"),
        origin="ZooKeeper's programmer's guide: after its session has expired, a client needs a new one",
    ),
    Mistake(
        "only the fence tells a worker that its lease has expired",
        FROZEN,
        checks.RETURNED,
        ('while await db.exists("workers", session):', "while not self.is_fenced:"),
        ("db = self.node.db", "db, self.is_fenced = self.node.db, False"),
        (
            '    t.delete("queue", job)',
            '    t.delete("queue", job)\n            else:\n                self.is_fenced = True',
        ),
    ),
    Mistake(
        "a worker never begins a job twice",
        FROZEN,
        checks.ALONE,
        ("self.node.start(self.schedule, restart=True)", "pass"),
        ("self.node.start(self.work,", "self.begun = set()\n        self.node.start(self.work,"),
        (
            "    async def work(self):",
            CLAIMS.replace("if await db", "if job in self.begun or await db").replace(
                "image = ", "self.begun.add(job)\n                    image = "
            ),
        ),
    ),
    Mistake(
        "a heartbeat names only the job",
        FROZEN,
        checks.STALE_SIGN,
        source=of_heartbeats(
            ("self.beat(attempt)", "self.beat(job)"),
            (
                "(self, attempt):\n        self.heard_s[attempt]",
                "(self, job):\n        self.heard_s[self.attempts.get(job)]",
            ),
        ),
    ),
    Mistake(
        "the claim is tested outside the transaction",
        BETWEEN,
        checks.GAP,
        (FENCE, FENCE.replace("t.get", "self.node.db.get")),
        origin="Burrows 2006, section 2.4: the resource must check the sequencer",
    ),
    Mistake(
        "the job is removed after the commit",
        BETWEEN,
        checks.CHANGED,
        (
            '    t.delete("queue", job)',
            'else:\n                return\n        await self.node.db.delete("queue", job)',
        ),
    ),
    Mistake(
        "a worker looks for the result before it claims the job",
        BETWEEN,
        checks.STALE_LOOK,
        ("self.node.start(self.schedule, restart=True)", "pass"),
        ("    async def work(self):", CLAIMS),
    ),
    Mistake("one write for each ticket", HANDOVER, checks.COSTLY, ("BLOCK_SIZE = 50", "BLOCK_SIZE = 1")),
    Mistake(
        "simultaneous requests each reserve a block",
        HANDOVER,
        checks.COUNTING,
        ("async with self.turn:\n            block =", "if True:\n            block ="),
    ),
    Mistake(
        "an old block is verified for each ticket",
        HANDOVER,
        checks.COSTLY,
        ("import asyncio", "import asyncio\nimport time"),
        (
            "await self.reserve(customer)",
            "await self.reserve(customer)\n                block.reserved_s = time.monotonic()",
        ),
        (
            "block.next += 1",
            """if time.monotonic() - block.reserved_s > 1:
                await self.node.db.get_versioned("tickets", customer)
            block.next += 1""",
        ),
    ),
    Mistake(
        "the handover misses a first reservation",
        HANDOVER,
        checks.OVERTAKEN,
        (
            "async with self.turn:\n            blocks,",
            "known = list(self.blocks)\n        async with self.turn:\n            blocks,",
        ),
        (
            "blocks, self.blocks = self.blocks, {}",
            "blocks = {one: self.blocks.pop(one) for one in known if one in self.blocks}",
        ),
    ),
    Mistake(
        "a reservation outlasts the handover",
        HANDOVER,
        checks.OVERTAKEN,
        ("async with self.turn:\n            blocks,", "if True:\n            blocks,"),
    ),
    Mistake("nothing is handed over", HANDOVER, checks.HANDOVER, (START_HANDOVER, "pass")),
    Mistake(
        "a woken owner keeps its block",
        INCREASE,
        checks.WOKEN,
        (START_HANDOVER, f"if self.node.name not in (*joined, *left):\n            {START_HANDOVER}"),
    ),
    Mistake("the blocks are dropped one by one", INCREASE, checks.WOKEN, ("    async def hand_over(self):", HAND_OVER)),
    Mistake(
        "a block is trusted for 15 seconds",
        INCREASE,
        checks.WOKEN,
        source=of_heartbeats(
            (
                "left):\n        self.checked = set()",
                "left):\n        asyncio.get_running_loop().call_later(15, self.checked.clear)",
            )
        ),
    ),
    Mistake("a huge block", INCREASE, checks.SKIPPED, ("BLOCK_SIZE = 50", "BLOCK_SIZE = 1000")),
    Mistake(
        "the blocks of a busy customer keep growing",
        INCREASE,
        checks.SKIPPED,
        ("await self.reserve(customer)", "await self.reserve(customer, 2 * block.size if block else 20)"),
        ("def reserve(self, customer)", "def reserve(self, customer, size)"),
        ("first + BLOCK_SIZE, if_version", "first + size, if_version"),
        ("first + BLOCK_SIZE, version)", "first + size, version, size)"),
        ("version: int", "version: int\n    size: int"),
    ),
    Mistake(
        "stores the first ticket of a block",
        INCREASE,
        checks.CRASHED,
        (RESERVE, RESERVE.replace(" + BLOCK_SIZE", "")),
    ),
    Mistake("counts on past the end of a block", INCREASE, checks.CRASHED, (" or block.next == block.end", "")),
    Mistake(
        "a woken owner writes its old number back",
        INCREASE,
        checks.WOKEN,
        (RETURN, RETURN.replace(", if_version=block.version", "")),
    ),
    Mistake(
        "the owner trusts the ring",
        TWICE,
        checks.TWO_OWNERS,
        (RESERVE, RESERVE.replace(", if_version=version", "")),
        origin="DeCandia et al. 2007, section 4.8: nodes may disagree on the ring",
    ),
    Mistake(
        "a block is dropped after its return",
        TWICE,
        checks.HALF_RETURNED,
        ("    async def hand_over(self):", DROP_AFTERWARDS),
    ),
    Mistake(
        "a block is kept if its return times out",
        TWICE,
        checks.HALF_RETURNED,
        (
            RETURN,
            f"""try:
                        {RETURN}
                    except gs.OUTAGE_ERRORS:
                        self.blocks[customer] = block""",
        ),
    ),
    Mistake(
        "submit takes two writes",
        MIX,
        checks.ABANDONED,
        ('"queue", "results")', '"queue", "results", "seen")'),
        (
            "await self.node.db.transact(enqueue)",
            """with suppress(gs.PreconditionFailed):
            await self.node.db.set("seen", job, True, if_version=0)
            await self.node.db.set("queue", job, None)""",
        ),
    ),
    Mistake(
        "only the owner reserves, without a condition",
        MIX,
        checks.INTERRUPTED,
        (RESERVE, RESERVE.replace(", if_version=version", "")),
        ("def take(self, customer):", "def take(self, customer):\n        self.node.redirect_to_owner(customer)"),
    ),
    Mistake(
        "the block is compared before it is returned",
        MIX,
        checks.INTERRUPTED,
        (
            RETURN,
            'if await self.node.db.get("tickets", customer) == block.end:\n                        '
            + RETURN.replace(", if_version=block.version", ""),
        ),
    ),
]
