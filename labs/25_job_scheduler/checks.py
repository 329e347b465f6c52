"""The public checks of lab 25."""

import asyncio
from collections import Counter, defaultdict
from contextlib import contextmanager, suppress
from functools import partial
from itertools import combinations
from itertools import count as count_from
from typing import NamedTuple

import gostore as gs
from gostore.lab import Hint, Wrong, check, require

RING = {"replicas": 3, "tokens_per_node": 32}
STORE = {"db": {"shards": 1}, "ring": RING}
PROMPT_S = 3
RECOVERY_S = 10
RESTART_S = 20
LONG_JOB_S = 20
IDLE_S = 15
FREEZE_POINTS_MAX = 12
RESUBMISSIONS = 40
CUSTOMERS_PER_NODE = 4
QUIET_S = 2
TICKETS_PER_CALL = 4
CALLS_SPARE = 6
"""The calls that a run of tickets may cost in addition, to take a key over or to begin with small blocks."""
BURST = 40
SKIPPED_MAX = 100
IN_FLIGHT_S = 0.0002
"""By this time, a call has been sent, and its reply has not arrived."""

STATED_LIMITS = [
    f"begins it within {PROMPT_S} s",
    f"stored within {PROMPT_S} s",
    f"begins the job again within {RECOVERY_S} s",
    f"within {RESTART_S} s of its restart",
    f"up to {LONG_JOB_S} s",
    f"for {QUIET_S} s",
    f"one call of the store for every {TICKETS_PER_CALL} tickets",
    f"at most {SKIPPED_MAX} numbers",
]

IDLE = "How does a free worker learn of a waiting job, and how soon?"
DROWSY = "The workers have been idle for a while. What is the longest time until one learns of a new job?"
DOUBLE = "Two workers have taken the same job. What makes a claim fail if another worker was faster?"
BUSY = "How does your program know that a worker is still busy?"
UNSTORED = 'Who writes the image to the container "results", and under which condition?'
FOREIGN = "The result of a job is the value that the renderer has returned for it. What do you store?"
SLOW = "No process has failed. How do you tell a slow worker from a dead one, and how long does its call wait?"
RESUBMITTED = "The client has submitted this job again. How do you recognize a job that is running, or is done?"
RACED = "The job was submitted again just as it ended. What can happen between a read of its state and a write?"
KILLED = Hint("A worker was killed. How does anybody notice that, and what then happens to its job?", "crash")
STILL_DEAD = Hint("One worker is dead, and one is free. Can a new job go to the dead one, and stay there?", "node down")
RESTARTED = Hint("The worker has restarted at once, with the same name. Who knows that its job was lost?", "restart")
FORGOTTEN = Hint("The scheduler has restarted. What had it stored when submit returned, and who reads that?", "restart")
ORPHANED = Hint("The worker crashed while the scheduler was down. Who notices that its job was lost?", "restart")
FROZEN = Hint("A worker is frozen. How does anybody notice that, and what then happens to its job?", "pause")
UNFENCED = Hint("The worker woke up after its job had passed to another. What should refuse its result?", "pause")
GAP = Hint("The worker froze between two of its calls. Are the test of its claim and its write one step?", "pause")
CHANGED = "A result was stored, and then replaced. Why did the job still count as unfinished?"
STALE_LOOK = Hint(
    "A worker froze before it began this job, and another finished it. Which of its earlier reads does it still trust?",
    "pause",
)
RETURNED = Hint("The frozen worker has woken up. If its lease has expired, how does it get jobs again?", "pause")
ALONE = Hint("The only worker has woken up. If it has lost its job meanwhile, who does that job now?", "pause")
STALE_SIGN = Hint("The job's first worker has woken up, and its second is dead. Whose signs of life count?", "crash")

COUNTING = (
    "The key has not changed its owner. Where does the next number come from, also while a call of the store waits?"
)
COSTLY = "Can one write of the database reserve many tickets?"
HANDOVER = "A node has joined, and owns this key now. How does it learn where the old owner has stopped?"
CRASHED = Hint("The key's owner has crashed. What did the database know of the tickets that it gave out?", "crash")
SKIPPED = Hint("The key's owner has crashed. How many tickets had it reserved?", "crash")
OVERTAKEN = "A node joined while the old owner was reserving this block. Who returns the block?"
STAYED = "A node has joined, but this key has kept its owner. What has become of the owner's unused tickets?"
REJOINED = Hint("The key's owner has restarted. What does it know of the tickets of its stand-in?", "restart")
STAND_IN = Hint("The key has passed to a node that has owned it before. Which tickets does that node use?", "pause")
WOKEN = Hint("The old owner has woken up. Does it still use its old tickets, or write an old number back?", "pause")
TWO_OWNERS = "Several nodes were asked. Is a ticket reserved for certain, and by only one node, before it is given out?"
HALF_RETURNED = "The ring has changed. When may a node return a block, and may it use one that it has tried to return?"

ABANDONED = "Find the last fault in the story. Who still knows of this job afterwards, and who acts on that?"
INTERRUPTED = "Find the last fault in the story. What had this node read by then, and what has it done with it later?"
MIXED = "Correct the failures of the other checks first. Which call has the last fault in the story interrupted?"


@gs.service("renderer")
class Renderer:
    """Does the work of a job, and records each attempt. ``seconds`` has the duration of each job."""

    def __init__(self, node, seconds):
        self.node = node
        self.seconds = seconds
        self.attempts = []

    @gs.remote
    async def render(self, job):
        began_s = asyncio.get_running_loop().time()
        worker = self.node.caller
        image = f"image {self.node.random.randrange(10**6)} of {job} by {worker}"
        seconds = self.seconds[job]
        self.attempts.append({"job": job, "worker": worker, "image": image, "began_s": began_s, "seconds": seconds})
        await asyncio.sleep(seconds)
        return image


def repeatable(rng, scenario):
    """Return the scenario with the same random draws in each of its runs, so that a replay shows the graded run."""
    state = rng.getstate()

    async def from_start(cluster):
        rng.setstate(state)
        return await scenario(cluster)

    return from_start


def run_farm(program, rng, scenario, workers, seconds):
    """Run a scenario with the student's scheduler and workers, and with jobs of these durations."""

    async def after_start(cluster):
        await cluster.sleep(PROMPT_S + rng.random())
        return await scenario(cluster)

    apps = {
        "renderer": gs.role(Renderer, seconds=seconds),
        "scheduler": "Scheduler",
        "worker": gs.role("Worker", workers),
    }
    # The store does not fail in this part, so replicas would only slow the simulation down.
    return program.run(1, repeatable(rng, after_start), rng, apps=apps, **STORE)


def attempts(cluster, job=None):
    """Return the attempts that have begun, at one job or at all."""
    return [one for one in cluster.instances("renderer")["renderer"].attempts if job in (None, one["job"])]


def ends_in(cluster, attempt):
    """Return the seconds until an attempt ends, or 0."""
    return max(0, attempt["began_s"] + attempt["seconds"] - cluster.time_s)


async def wait_for(cluster, condition, limit_s, step_s=0.05):
    """Return whether the condition has become true in time."""
    deadline_s = cluster.time_s + limit_s
    while not condition() and cluster.time_s < deadline_s:
        await cluster.sleep(step_s)
    return condition()


async def submit(cluster, job):
    await cluster.call("scheduler", "scheduler", "submit", job, timeout_s=PROMPT_S)


async def expect_attempt(cluster, job, number, limit_s, since, hint):
    """Wait until a job's attempt with this number has begun, and return it."""
    if not await wait_for(cluster, lambda: len(attempts(cluster, job)) >= number, limit_s):
        if number == 1 and hint is IDLE:  # No worker may be free, because two are busy with the same job.
            for other in attempts(cluster):
                expect_once(cluster, other["job"], DOUBLE)
        again = " again" if number > 1 else ""
        text = f"no worker has begun {job!r}{again} within {limit_s} s after {since}"
        raise Wrong(text, hint=hint, kind="liveness", focus=job)
    return attempts(cluster, job)[number - 1]


async def begin(cluster, job, hint=IDLE):
    await submit(cluster, job)
    return await expect_attempt(cluster, job, 1, PROMPT_S, "its submission", hint)


async def result_of(cluster, job):
    """Return the stored result of a job, or None. It must be one of the renderer's images."""
    result = None
    with suppress(gs.NotFound):  # The container may not exist yet.
        result = await cluster.db.get("results", job, default=None)
    if result not in [None, *(one["image"] for one in attempts(cluster, job))]:
        raise Wrong(f"the result of {job!r} is {result!r:.80}, not an image of this job", hint=FOREIGN, focus=job)
    return result


async def expect_result(cluster, job, limit_s, hint=UNSTORED):
    deadline_s = cluster.time_s + limit_s
    while (result := await result_of(cluster, job)) is None:
        if cluster.time_s >= deadline_s:
            text = f"{job!r} has no result in time, although a worker has begun it"
            raise Wrong(text, hint=hint, kind="liveness", focus=job)
        await cluster.sleep(min(1, deadline_s - cluster.time_s + 0.001))
    return result


async def expect_unchanged(cluster, job, result, hint=CHANGED):
    if (later := await result_of(cluster, job)) != result:
        raise Wrong(f"the result of {job!r} was {result!r}, and is now {later!r}", hint=hint, focus=job)


def expect_once(cluster, job, hint):
    if len(workers := [one["worker"] for one in attempts(cluster, job)]) > 1:
        text = f"{job!r} was begun by {' and again by '.join(workers[:2])}, without any fault"
        raise Wrong(text, hint=hint, focus=job)


def expect_one_at_a_time(cluster, may_abandon=lambda attempt: False):
    for first, second in combinations(attempts(cluster), 2):
        overlap = first["worker"] == second["worker"] and second["began_s"] < first["began_s"] + first["seconds"]
        if overlap and not may_abandon(first):
            text = f"{first['worker']} began {second['job']!r} while it rendered {first['job']!r}"
            raise Wrong(text, hint=BUSY, focus=[first["job"], second["job"]])


@check(points=1, title="Jobs are spread over the workers", hint=IDLE, stage="Jobs")
def jobs_are_spread(program, rng):
    # The first job keeps one worker busy, so the other must do the next two, and a new worker the last.
    seconds = {"film": 15, "logo": rng.uniform(0.5, 1), "trailer": 5, "poster": 1}

    async def scenario(cluster):
        await begin(cluster, "film")
        logo = await begin(cluster, "logo")
        await submit(cluster, "trailer")
        await cluster.sleep(ends_in(cluster, logo))
        await expect_attempt(cluster, "trailer", 1, PROMPT_S, f"{logo['worker']} had become free", IDLE)
        await submit(cluster, "poster")
        await cluster.add_node(role="worker")
        await expect_attempt(cluster, "poster", 1, PROMPT_S, "a new worker had started", IDLE)
        expect_one_at_a_time(cluster)
        for attempt in sorted(attempts(cluster)[1:], key=partial(ends_in, cluster)):
            await cluster.sleep(ends_in(cluster, attempt))
            expect_once(cluster, attempt["job"], SLOW)
            await expect_result(cluster, attempt["job"], PROMPT_S)
        expect_once(cluster, "film", SLOW)

    async def after_idling(cluster):
        await cluster.sleep(IDLE_S)
        # A program that polls is slowest if the job comes just after it has looked.
        seen = len(program.calls)
        await wait_for(cluster, lambda: len(program.calls) > seen, RECOVERY_S)
        await cluster.sleep(0.05)
        await begin(cluster, "trailer", DROWSY)
        await submit(cluster, "logo")
        await cluster.sleep(PROMPT_S)
        expect_one_at_a_time(cluster)

    run_farm(program, rng, scenario, 2, seconds)
    run_farm(program, rng, after_idling, 1, seconds)


@check(points=1, title="Without faults, a job is rendered once", hint=SLOW, stage="Jobs")
def a_job_is_rendered_once(program, rng):
    async def scenario(cluster):
        async def submit_again(delay_s):
            await cluster.sleep(ends_in(cluster, poster) + delay_s)
            with suppress(*gs.OUTAGE_ERRORS):  # Simultaneous transactions may conflict.
                await submit(cluster, "poster")

        film = await begin(cluster, "film")
        poster = await begin(cluster, "poster")
        # A submission begins every millisecond, so that one is between its calls when the result is stored.
        await asyncio.gather(*(submit_again(number / 1000) for number in range(RESUBMISSIONS)))
        await begin(cluster, "logo")
        for _ in ("while it is running", "when it is done"):
            await submit(cluster, "logo")
            await cluster.sleep(3 + PROMPT_S)
            expect_once(cluster, "logo", RESUBMITTED)
            await expect_result(cluster, "logo", 0)
        await cluster.sleep(ends_in(cluster, film) + PROMPT_S)
        for job, hint in [("film", SLOW), ("poster", RACED)]:
            expect_once(cluster, job, hint)
            await expect_result(cluster, job, 0)

    run_farm(program, rng, scenario, 3, {"film": LONG_JOB_S, "poster": 0.5, "logo": 3})


@check(points=2, title="A killed worker's job is done again", hint=KILLED, stage="Jobs")
def a_killed_workers_job_is_done_again(program, rng):
    async def scenario(cluster):
        for job, fault, hint in [("intro", cluster.faults.restart, RESTARTED), ("outro", cluster.faults.kill, KILLED)]:
            victim = (await begin(cluster, job))["worker"]
            await cluster.sleep(rng.uniform(0.1, 1.5))
            await fault(victim)
            await expect_attempt(cluster, job, 2, RECOVERY_S, f"the crash of {victim}", hint)
            await expect_result(cluster, job, 2 + PROMPT_S)
        for job in ("logo", "poster"):
            await submit(cluster, job)
            await expect_attempt(cluster, job, 1, RECOVERY_S, "its submission", STILL_DEAD)

    run_farm(program, rng, scenario, 2, {"intro": 2, "outro": 2, "logo": 0.1, "poster": 0.1})


@check(points=1, title="Jobs survive the scheduler's crash", hint=FORGOTTEN, stage="Jobs")
def jobs_survive_the_schedulers_crash(program, rng):
    seconds = {"running": 2, "waiting": 1, "later": 1, "film": LONG_JOB_S, "logo": 1}

    async def crash_during_long_attempt(cluster):
        await submit(cluster, "film")
        worker = (await expect_attempt(cluster, "film", 1, RESTART_S, "its submission", FORGOTTEN))["worker"]
        await submit(cluster, "logo")
        await cluster.faults.kill("scheduler")
        await cluster.sleep(rng.uniform(3, 5))
        await cluster.faults.restart("scheduler")
        await cluster.sleep(PROMPT_S)
        expect_one_at_a_time(cluster)
        await cluster.faults.kill("scheduler")
        await cluster.faults.restart(worker)
        await cluster.sleep(RECOVERY_S)  # A lease expires unseen.
        await cluster.faults.restart("scheduler")
        await expect_attempt(cluster, "film", 2, RESTART_S, "the scheduler's restart", ORPHANED)

    async def scenario(cluster):
        await begin(cluster, "running")
        await submit(cluster, "waiting")
        await cluster.faults.kill("scheduler")
        await cluster.sleep(rng.uniform(2.5, 4))  # The first image is ready while the scheduler is down.
        await cluster.faults.restart("scheduler")
        await expect_attempt(cluster, "waiting", 1, RESTART_S, "the scheduler's restart", FORGOTTEN)
        results = {job: await expect_result(cluster, job, RESTART_S, FORGOTTEN) for job in ("running", "waiting")}
        await submit(cluster, "running")
        await submit(cluster, "later")
        await expect_attempt(cluster, "later", 1, RESTART_S, "its submission", FORGOTTEN)
        await cluster.sleep(3 + PROMPT_S)
        await expect_result(cluster, "later", 0, FORGOTTEN)
        for job, result in results.items():
            await expect_unchanged(cluster, job, result)
        await crash_during_long_attempt(cluster)

    run_farm(program, rng, scenario, 1, seconds)


async def wake_and_expect_fence(cluster, frozen, hint):
    """Wake the worker of an attempt that another has replaced. Its image must not become the result."""
    job, worker = frozen["job"], frozen["worker"]
    await cluster.faults.resume(worker)
    await cluster.sleep(1)
    for _ in ("soon after the worker has woken", "when the other attempt has ended"):
        if await result_of(cluster, job) == frozen["image"]:
            successor = attempts(cluster, job)[1]["worker"]
            text = f"{successor} had taken {job!r} over, but the result is the image of {worker}"
            raise Wrong(text, hint=hint, focus=job)
        await cluster.sleep(ends_in(cluster, attempts(cluster, job)[1]))
        await expect_result(cluster, job, PROMPT_S)


async def take_over_twice(cluster):
    """Kill the successor of a worker that has woken up, and whose attempt still lasts."""
    frozen = (await begin(cluster, "film"))["worker"]
    await cluster.faults.pause(frozen)
    successor = (await expect_attempt(cluster, "film", 2, RECOVERY_S, f"{frozen} froze", FROZEN))["worker"]
    await cluster.faults.resume(frozen)
    await cluster.faults.kill(successor)
    await cluster.add_node(role="worker")
    await expect_attempt(cluster, "film", 3, RECOVERY_S, f"the crash of {successor}", STALE_SIGN)


async def freeze_only_worker(cluster):
    """Freeze a worker that nobody can replace: first while it is idle, and then during an attempt."""

    async def freeze():
        await cluster.faults.pause("worker1")
        await cluster.sleep(RECOVERY_S)
        await cluster.faults.resume("worker1")

    await freeze()
    await submit(cluster, "intro")
    attempt = await expect_attempt(cluster, "intro", 1, 2 * RECOVERY_S, "worker1 woke up", RETURNED)
    await freeze()
    await expect_result(cluster, "intro", 2 * RECOVERY_S + attempt["seconds"] + PROMPT_S, ALONE)


@check(points=2, title="A frozen worker is fenced off", hint=UNFENCED, stage="Jobs")
def a_frozen_worker_is_fenced_off(program, rng):
    async def scenario(cluster):
        for job, wakes_late in [("intro", True), ("outro", False)]:
            frozen = await begin(cluster, job)
            await cluster.sleep(rng.uniform(0.1, 1.5))
            await cluster.faults.pause(frozen["worker"])
            # The second round needs both workers, so the one that was frozen must work again.
            hint = FROZEN if wakes_late else RETURNED
            await expect_attempt(cluster, job, 2, RECOVERY_S, f"{frozen['worker']} froze", hint)
            if wakes_late:
                await expect_result(cluster, job, 2 + PROMPT_S)
            await wake_and_expect_fence(cluster, frozen, UNFENCED)
            if wakes_late:
                await cluster.sleep(RECOVERY_S)

    seconds = {"intro": 2, "outro": 2, "film": LONG_JOB_S}
    run_farm(program, rng, scenario, 2, seconds)
    run_farm(program, rng, take_over_twice, 2, seconds)
    run_farm(program, rng, freeze_only_worker, 1, seconds)


async def freeze_before_attempt(program, cluster, job, count, finished):
    """Submit a job, and freeze the first worker that has made this many calls. Return it, or None if the job has begun.

    A call about one of the ``finished`` jobs does not count, so that a count means the same for every job.
    """
    await submit(cluster, job)
    seen, moments = len(program.calls), defaultdict(set)
    deadline_s = cluster.time_s + 2 * RECOVERY_S
    while not attempts(cluster, job) and cluster.time_s < deadline_s:
        for call in program.calls[seen:]:
            if call.process != "scheduler" and not any(old in repr(call.arguments) for old in finished):
                moments[call.process].add(call.time_s)
                if len(moments[call.process]) == count:
                    await cluster.faults.pause(call.process)
                    return call.process
        seen = len(program.calls)
        with suppress(TimeoutError):
            async with asyncio.timeout(0.2):
                await program.fault_at_call(None)
        await asyncio.sleep(IN_FLIGHT_S / 2)
    return None


async def freeze_before_each_attempt(program, jobs, cluster):
    """Freeze a worker one call later for each job, and wake it when the other worker has stored the result."""
    results = {}
    for count, job in enumerate(jobs, 1):
        worker = await freeze_before_attempt(program, cluster, job, count, results)
        # The other worker may still be recovering from its own freeze.
        await expect_attempt(cluster, job, 1, 2 * RECOVERY_S, "its submission", FROZEN)
        if worker is None:
            break
        results[job] = await expect_result(cluster, job, 2 * RECOVERY_S + PROMPT_S, FROZEN)
        await cluster.faults.resume(worker)
        await cluster.sleep(1)
        await expect_unchanged(cluster, job, results[job], STALE_LOOK)
    await cluster.sleep(PROMPT_S)
    for job, result in results.items():
        await expect_unchanged(cluster, job, result, STALE_LOOK)


@check(points=2, title="The fence holds between any two calls", hint=GAP, stage="Jobs")
def the_fence_holds_between_any_two_calls(program, rng):
    async def freeze_at(count, cluster):
        """Freeze a worker at this call after its attempt. Return whether it had stored its image by then."""
        frozen = await begin(cluster, "intro")
        worker, end_s = frozen["worker"], frozen["began_s"] + frozen["seconds"]

        def has_called(times):
            moments = {call.time_s for call in program.calls if call.process == worker and call.time_s > end_s}
            return len(moments) >= times

        await cluster.sleep(ends_in(cluster, frozen))
        # The request of that call is lost, so it reaches the store only if the worker sends it again after waking.
        await wait_for(cluster, partial(has_called, count - 1), 0.2, step_s=0.0001)
        await cluster.faults.partition([worker], one_way=True)
        await wait_for(cluster, partial(has_called, count), 0.2, step_s=0.0001)
        await cluster.faults.pause(worker)
        await cluster.faults.heal()
        await wait_for(cluster, lambda: len(attempts(cluster)) > 1, RECOVERY_S)
        if (stored := await result_of(cluster, "intro")) is None:
            if len(attempts(cluster)) == 1:
                text = f"no worker has begun 'intro' again within {RECOVERY_S} s after {worker} froze"
                raise Wrong(text, hint=FROZEN, kind="liveness", focus="intro")
            await wake_and_expect_fence(cluster, frozen, GAP)
            return False
        if len(attempts(cluster)) > 1:
            await cluster.sleep(2 + PROMPT_S)
        await cluster.faults.resume(worker)
        await cluster.sleep(1)
        await expect_unchanged(cluster, "intro", stored)
        return True

    for count in range(1, FREEZE_POINTS_MAX + 1):
        if run_farm(program, rng, partial(freeze_at, count), 2, {"intro": 2}):
            break
    jobs = [f"scene{number:02}" for number in range(1, FREEZE_POINTS_MAX + 1)]
    run_farm(program, rng, partial(freeze_before_each_attempt, program, jobs), 2, dict.fromkeys(jobs, 0.1))


async def take(cluster, customer):
    """Take a ticket from the owner of a customer's key."""
    ticket = await cluster.call_owner(customer, "tickets", "take", customer)
    if type(ticket) is not int:
        raise Wrong(f"take({customer!r}) has returned {ticket!r:.80}", hint="A ticket is an integer.")
    return ticket


async def owner_of(cluster, customer):
    return (await cluster.locate(customer))["owners"][0]


async def expect_next(cluster, customer, last, hint, skipped_max=0):
    """Take a ticket, which must follow the ticket ``last``, and return it."""
    ticket = await take(cluster, customer)
    if not last < ticket <= last + 1 + skipped_max:
        text = f"{customer!r} got the ticket {ticket} after {last}" if last else f"the first ticket is {ticket}"
        has_skipped = skipped_max and ticket > last and hint is CRASHED
        raise Wrong(text, hint=SKIPPED if has_skipped else hint, focus=customer)
    return ticket


def store_calls(program):
    """Count the calls of ``db`` and ``fs``, and the saves. A transaction is one call."""
    return sum(call.name.startswith(("db.", "fs.", "node.save")) for call in program.calls)


@contextmanager
def expect_cheap(program, count):
    """Limit the calls of the store within a block that takes this many tickets."""
    before = store_calls(program)
    yield
    if (calls := store_calls(program) - before) > count / TICKETS_PER_CALL + CALLS_SPARE:
        raise Wrong(f"{count} tickets have cost {calls} calls of the store", hint=COSTLY)


@contextmanager
def faulty_writes(program, fault):
    """Give the first writes that the student's nodes begin within this block a fault, which lasts for a second."""
    traps = [asyncio.create_task(program.fault_at_call(fault, 1, lambda call: not call.is_read)) for _ in range(8)]
    try:
        yield
    finally:
        for trap in traps:
            trap.cancel()


def run_tickets(program, rng, scenario):
    async def after_start(cluster):
        await cluster.sleep(QUIET_S)
        await scenario(cluster)

    program.run(3, repeatable(rng, after_start), rng, services=["Tickets"], **STORE)


async def join_during_requests(program, cluster, names):
    """Add a node while customers whose keys it will own wait for their first tickets. Return those who have got one."""
    joining = f"n{len(cluster.nodes) + 1}"
    ring = gs.HashRing(dict.fromkeys([*cluster.nodes, joining], 1), **RING)
    customers, served = [one for one in names if ring.owners(one.encode())[0] == joining][:3], []

    async def take_first(customer):
        with suppress(*gs.OUTAGE_ERRORS):  # The old owner may refuse, once it knows of the new one.
            await expect_next(cluster, customer, 0, OVERTAKEN)
            served.append(customer)

    async with asyncio.TaskGroup() as tasks:
        with faulty_writes(program, "slow"):
            for customer in customers:
                tasks.create_task(take_first(customer))
            await cluster.sleep(0.05)
        await cluster.add_node()
    return served


@check(points=2, title="Keys are handed over without a gap", hint=HANDOVER, stage="Tickets")
def keys_are_handed_over_without_a_gap(program, rng):
    names = [f"studio{number}" for number in rng.sample(range(1000), 100)]
    customers, newcomers = names[:16], names[16:]

    async def scenario(cluster):
        first, latest = customers[0], dict.fromkeys(customers, 0)

        async def take_seven():
            last = latest[first]
            tickets = sorted(await asyncio.gather(*(take(cluster, first) for _ in range(7))))
            if tickets != list(range(last + 1, last + 8)):
                raise Wrong(f"after {last} tickets, 7 simultaneous requests got {tickets}", hint=COUNTING)
            latest[first] += 7

        async def take_one(customer, hint):
            latest[customer] = await expect_next(cluster, customer, latest[customer], hint)

        async def find_owners():
            return {one: await owner_of(cluster, one) for one in customers}

        async def hints_since(owners):
            await cluster.sleep(QUIET_S)
            return {one: STAYED if owner == owners[one] else HANDOVER for one, owner in (await find_owners()).items()}

        await take_seven()
        await cluster.sleep(QUIET_S)
        rounds = SKIPPED_MAX // 7 + 1  # They use up any block.
        with expect_cheap(program, 7 * rounds):
            for _ in range(rounds):
                await take_seven()
        for one in customers[1:]:
            await take_one(one, COUNTING)

        owners = await find_owners()
        await cluster.add_node()
        hints = await hints_since(owners)
        for hint, one in {hint: one for one, hint in hints.items()}.items():  # a key that has moved, and another
            with expect_cheap(program, BURST):
                await take_one(one, hint)
                for _ in range(BURST - 1):
                    await take_one(one, COUNTING)
        for one, hint in hints.items():
            await take_one(one, hint)

        owners = await find_owners()
        served = await join_during_requests(program, cluster, newcomers)
        for one, hint in (await hints_since(owners)).items():
            await take_one(one, hint)
        for one in served:
            await expect_next(cluster, one, 1, OVERTAKEN)

    run_tickets(program, rng, scenario)


async def change(cluster, fault, node, state):
    """Inject a fault, and wait until the membership has reflected it for a while."""
    await fault(node)
    await cluster.wait_state(node, state)
    await cluster.sleep(QUIET_S)


async def customers_of_one_node(cluster, rng):
    """Return several customers that have the same owner, and the same stand-in for it."""
    groups = defaultdict(list)
    for number in rng.sample(range(1000), 6 * CUSTOMERS_PER_NODE):  # Three nodes form six such pairs.
        customer = f"studio{number}"
        group = groups[tuple((await cluster.locate(customer))["owners"][:2])]
        group.append(customer)
        if len(group) == CUSTOMERS_PER_NODE:
            break
    return group


@check(points=2, title="Tickets increase across crashes and freezes", hint=CRASHED, stage="Tickets")
def tickets_increase_across_faults(program, rng):
    async def scenario(cluster):
        customers = await customers_of_one_node(cluster, rng)
        faults, owner, latest = cluster.faults, await owner_of(cluster, customers[0]), dict.fromkeys(customers, 0)

        async def take_some(hint, skipped_max=SKIPPED_MAX):
            for customer in customers:
                latest[customer] = await expect_next(cluster, customer, latest[customer], hint, skipped_max)
                for _ in range(rng.randint(1, 3)):
                    latest[customer] = await expect_next(cluster, customer, latest[customer], COUNTING)

        await take_some(COUNTING, 0)
        await change(cluster, faults.kill, owner, "offline")
        await take_some(CRASHED)
        await change(cluster, faults.restart, owner, "online")
        await take_some(REJOINED)
        for restarts in (0, 1):
            await change(cluster, faults.pause, owner, "offline")
            await take_some(STAND_IN)
            if restarts:  # The stand-in forgets its tickets, so that it cannot repair what the old owner writes.
                await change(cluster, faults.restart, await owner_of(cluster, customers[0]), "online")
            await change(cluster, faults.resume, owner, "online")
            await take_some(WOKEN, (1 + restarts) * SKIPPED_MAX)
        await change(cluster, faults.restart, owner, "online")
        await take_some(REJOINED, 2 * SKIPPED_MAX)
        # A crash skips most just after a reservation, and a block may have grown during a long run of tickets.
        last = latest[customers[0]]
        for count in range(2 * SKIPPED_MAX + 10):
            calls = store_calls(program)
            last = await expect_next(cluster, customers[0], last, COUNTING)
            if count >= SKIPPED_MAX - 10 and store_calls(program) > calls:
                break
        await change(cluster, faults.kill, owner, "offline")
        await expect_next(cluster, customers[0], last, CRASHED, SKIPPED_MAX)

    run_tickets(program, rng, scenario)


@check(points=1, title="No ticket is given out twice", hint=TWO_OWNERS, stage="Tickets")
def no_ticket_is_given_out_twice(program, rng):
    async def scenario(cluster):
        faults, given, hint = cluster.faults, {}, TWO_OWNERS

        def note(customer, ticket, node):
            if earlier := given.get((customer, repr(ticket))):
                text = f"{customer!r} got the ticket {ticket!r:.40} from {earlier}, and again from {node}"
                raise Wrong(text, hint=hint, focus=customer)
            given[customer, repr(ticket)] = node

        async def take_at(node, customer):
            with suppress(*gs.OUTAGE_ERRORS):  # A node may refuse, and may be cut off.
                note(customer, await cluster.call(node, "tickets", "take", customer, timeout_s=PROMPT_S), node)

        async def take_everywhere(*customers):
            await asyncio.gather(*(take_at(node, customer) for customer in customers for node in cluster.nodes))

        # The owner of "south" is cut off before its first ticket. The other key keeps its owner.
        owner = await owner_of(cluster, "south")
        staying = [one for one in (f"north{number}" for number in range(20)) if await owner_of(cluster, one) != owner]
        customers = "south", staying[0]
        for _ in range(2):
            await take_everywhere(staying[0])
        hint = HALF_RETURNED
        for fault in ("timeout", "late"):
            for cause, state in [(partial(faults.partition, [owner]), "offline"), (faults.heal, "online")]:
                with faulty_writes(program, fault):  # those of the handover, which the next requests overlap
                    await cause()
                    await cluster.wait_state(owner, state)
                    await cluster.sleep(0.05)
                await take_everywhere(*customers)
            await cluster.wait_settled()
            await cluster.sleep(QUIET_S)
            await take_everywhere(*customers)
        for customer in customers:
            note(customer, await take(cluster, customer), await owner_of(cluster, customer))

    run_tickets(program, rng, scenario)


# the general check


async def reach_call(program, where, after_s):
    """Wait for a call of the student's, and return its process ``after_s`` seconds after it has sent that call.

    With None, the process has yet to send its write, or to receive what it has read.
    """
    call = await program.fault_at_call("slow" if after_s is None else None, 0.1, where)
    await asyncio.sleep(after_s or 0.05)
    return call.process


class Farm:
    """The model of part 1: a job gets one result, in time, and not from a worker that has lost the job."""

    def __init__(self, program, cluster, rng, seconds):
        self.program, self.cluster, self.rng, self.seconds = program, cluster, rng, seconds
        self.unused = iter(seconds)
        self.jobs = []  # those of the present round
        self.results = {}
        self.fenced = {}  # image -> the worker that has taken its job over
        self.outages = []  # (worker, start, end)
        self.struck = Counter()

    async def read_results(self):
        stored = {}
        with suppress(gs.NotFound):
            stored = dict(await self.cluster.db.scan("results"))
        for job, result in self.results.items():
            if stored.get(job) != result:
                await expect_unchanged(self.cluster, job, result)
        for job in self.jobs:
            if job in stored and job not in self.results:
                self.results[job] = image = await result_of(self.cluster, job)
                if image in self.fenced:
                    text = f"{self.fenced[image]} had taken {job!r} over, but the result is the {image}"
                    raise Wrong(text, hint=UNFENCED, focus=job)

    def is_done(self):
        return all(self.results.get(job) for job in self.jobs)

    async def submit(self, job, delay_s):
        await self.cluster.sleep(delay_s)
        while True:  # The deadline of the round ends it.
            with suppress(*gs.OUTAGE_ERRORS):
                return await submit(self.cluster, job)
            await self.cluster.sleep(1)

    async def reach_new_call(self, role, fault):
        """Wait for a call of a role, mostly one whose line has not had this fault, and return its process."""

        after_s = self.rng.choice([*[None] * 6, IN_FLIGHT_S, 0.002, 0.2])

        def is_chosen(call):
            # A crash before a read has the same effect as one before the next write.
            tried = call.site, fault, after_s is None
            is_known = self.struck[tried] or (call.is_read and fault != "freeze")
            share = 0.02 if is_known else 0.4 if call.is_read else 1
            is_struck = self.cluster.apps.get(call.process) == role and self.rng.random() < share
            self.struck[tried] += is_struck
            return is_struck

        return await reach_call(self.program, is_chosen, after_s)

    async def freeze(self, worker):
        """Freeze a worker briefly, until its job is taken over, or until all jobs are done."""
        cluster, frozen_s = self.cluster, self.cluster.time_s
        own = [one for one in attempts(cluster) if one["worker"] == worker]
        await cluster.faults.pause(worker)

        def successors():
            later = [one for one in attempts(cluster) if one["began_s"] > frozen_s and one["worker"] != worker]
            return {old["image"]: new["worker"] for old in own for new in later if new["job"] == old["job"]}

        condition, limit_s = self.rng.choice([(successors, 60), (successors, 60), (bool, 60), (bool, 2)])
        await wait_for(cluster, lambda: condition() or self.is_done(), limit_s)
        await self.read_results()  # What is stored by now was on its way before the takeover.
        self.fenced |= successors()
        await cluster.faults.resume(worker)

    async def disturb(self, process, fault):
        cluster, began_s = self.cluster, self.cluster.time_s
        if fault == "freeze":
            await self.freeze(process)
        elif fault == "restart":
            await cluster.faults.restart(process)
        else:
            await cluster.faults.kill(process)
            if process == "scheduler":
                await cluster.sleep(self.rng.uniform(0, 4))
                await cluster.faults.restart(process)
            else:
                await cluster.add_node(role="worker")
        self.outages.append((process, began_s, cluster.time_s))

    async def play(self, count, faults):
        """Submit some new jobs and an old one, and give each role in ``faults`` its fault at one of its calls."""
        cluster, rng = self.cluster, self.rng
        again = rng.sample(list(self.results), min(1, len(self.results)))
        self.jobs = [next(self.unused) for _ in range(count)]
        limit_s = RESTART_S + sum(RECOVERY_S + 2 * self.seconds[job] + PROMPT_S for job in self.jobs)
        deadline_s, waiting = cluster.time_s + limit_s, set()

        async def inject(role, fault):
            waiting.add(task := asyncio.current_task())
            process = await self.reach_new_call(role, fault)
            waiting.remove(task)
            await self.disturb(process, fault)

        async with asyncio.TaskGroup() as tasks:
            for role, fault in faults.items():
                tasks.create_task(inject(role, fault))
            delays_s = [*((job, 0) for job in self.jobs), *((job, rng.uniform(0, 2)) for job in self.jobs[:1] + again)]
            submissions = [tasks.create_task(self.submit(job, delay_s)) for job, delay_s in delays_s]
            while not (self.is_done() and all(task.done() for task in submissions)):
                if cluster.time_s > deadline_s:
                    job = next((job for job in self.jobs if not self.results.get(job)), None)
                    text = f"{job!r} has no result" if job else "submit has not returned"
                    raise Wrong(f"{text} after {limit_s:.0f} s", hint=ABANDONED, kind="liveness", focus=job or ())
                await cluster.sleep(0.5)
                await self.read_results()
            for task in waiting:
                task.cancel()

    def may_abandon(self, attempt):
        began_s = attempt["began_s"]
        own = [(start_s, end_s) for worker, start_s, end_s in self.outages if worker == attempt["worker"]]
        return any(start_s - attempt["seconds"] <= began_s <= end_s + RECOVERY_S for start_s, end_s in own)


def mix_jobs(program, rng):
    seconds = {f"clip{number:02}": rng.choice([0.1, 0.5, 0.5, 2]) for number in range(40)}
    of_workers = ["freeze"] * 6 + ["restart"] * 3 + ["kill"]
    rounds = [{"worker": fault} for fault in rng.sample(of_workers, len(of_workers))]
    for faults in rng.sample(rounds, 6):
        faults["scheduler"] = "kill"

    async def scenario(cluster):
        farm = Farm(program, cluster, rng, seconds)
        await farm.play(6, {})
        for job in farm.jobs:
            expect_once(cluster, job, DOUBLE)
        for faults in rounds:
            await farm.play(2, faults)
            expect_one_at_a_time(cluster, farm.may_abandon)
        await cluster.sleep(2 + PROMPT_S)
        await farm.read_results()

    run_farm(program, rng, scenario, 2, seconds)


class Increasing:
    """The model of one customer's tickets, for ``gs.check``: each is greater than those that were given out before."""

    initial = 0

    def step(self, latest, operation):
        if not operation.known:  # The checker hides replies to find those that explain a violation.
            return latest
        return operation.result if operation.result > latest else gs.check.REFUSED


class Counters:
    """Takes tickets, and judges them. The tickets of a *roaming* customer, who asks any node, need only be unique."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.histories = defaultdict(lambda: gs.check.History("tickets"))
        self.given = {}
        self.changes = 0

    async def take_at(self, node, customer):
        """Ask a node, and return whether it has replied. This client waits even for a node that is frozen."""
        history = self.histories[customer]
        operation = history.invoke(len(history), "take")
        try:
            ticket = await self.cluster.call(node, "tickets", "take", customer, timeout_s=RESTART_S)
        except gs.OUTAGE_ERRORS:
            return False
        if type(ticket) is not int:
            raise Wrong(f"take({customer!r}) has returned {ticket!r:.80}", hint="A ticket is an integer.")
        if earlier := self.given.get((customer, ticket)):
            text = f"{customer!r} got the ticket {ticket} from {earlier}, and again from {node}"
            raise Wrong(text, hint=INTERRUPTED, focus=customer)
        self.given[customer, ticket] = node
        history.ok(operation, ticket)
        return True

    async def take(self, customer):
        for _ in range(5):
            if await self.take_at(await owner_of(self.cluster, customer), customer):
                return
            await self.cluster.sleep(QUIET_S)
        raise Wrong(
            f"the owner of {customer!r} has failed to give out a ticket 5 times", kind="liveness", focus=customer
        )

    async def take_in_order(self, customers):
        await asyncio.gather(*map(self.take, customers))
        for customer in customers:
            self.expect_order(customer)

    def expect_order(self, customer):
        history = self.histories[customer]
        replies = [one for one in history if one.known]
        if (found := gs.check(history.derive("tickets", replies), Increasing)).violation:
            ticket = min(one.result for one in found.about)
            text = f"{customer!r} got the ticket {ticket} after a greater one: {[one.result for one in replies][-8:]}"
            raise Wrong(text, hint=INTERRUPTED, focus=customer)
        require(found)
        skipped = max(one.result for one in replies) - len(replies)
        if skipped > SKIPPED_MAX * (self.changes + len(history) - len(replies)):
            text = f"{self.changes} changes of the membership have skipped {skipped} tickets of {customer!r}"
            raise Wrong(text, hint=SKIPPED, focus=customer)


async def interrupt_node(program, cluster, rng, step, spared=None):
    """Give a node the fault of a step at one of its writes, or any node if it makes none. Return the node."""
    members, passed = [node for node in cluster.nodes if node != spared], count_from()

    def is_chosen(call):
        return call.process in members and not call.is_read and next(passed) == step.writes_before

    try:
        async with asyncio.timeout(1 if step.work == "requests" else 2 * QUIET_S):
            victim = await reach_call(program, is_chosen, step.after_s)
    except TimeoutError:
        victim = rng.choice(members)
    await getattr(cluster.faults, step.fault)(victim)
    return victim


async def recover(cluster, fault, node, *, waits=True):
    faults = cluster.faults
    await (faults.heal() if fault == "isolate" else faults.resume(node) if fault == "pause" else faults.restart(node))
    if waits:
        await cluster.wait_state(node, "online")
        await cluster.sleep(QUIET_S)


class Step(NamedTuple):
    """A fault during a node's ``work``: its "requests", or its handover after a "return" or a "join" of another."""

    fault: str
    work: str
    after_s: float | None = None
    writes_before: int = 0


def mix_tickets(program, rng):
    groups = [
        [Step("pause", "requests")],
        [Step("pause", "requests", IN_FLIGHT_S), Step("pause", "requests", 4 * IN_FLIGHT_S)],
        [Step("pause", "requests", None, 1), Step("pause", "return")],
        [Step("isolate", "requests"), Step(rng.choice(["pause", "kill"]), "return", IN_FLIGHT_S, rng.randrange(2))],
    ]
    steps = [
        Step("kill", "requests", rng.choice([None, IN_FLIGHT_S])),
        *(step for group in rng.sample(groups, len(groups)) for step in group),
        Step("pause", "join", None, rng.randrange(2)),
    ]
    names = [f"studio{number}" for number in rng.sample(range(100, 1000), len(steps) + 2)]

    async def scenario(cluster):
        counters, previous = Counters(cluster), None

        def ask_all_nodes():
            for node in cluster.nodes:
                tasks.create_task(counters.take_at(node, "roaming"))

        async with asyncio.TaskGroup() as tasks:
            for number, step in enumerate(steps):
                customers = names[: number + 3][-6:]  # Each step has a new one.
                if previous:
                    await recover(cluster, *previous, waits=step.work != "return")
                if step.work == "join":
                    await counters.take_in_order(customers)
                    tasks.create_task(cluster.add_node())
                elif step.work == "requests":
                    for owner, customer in [(await owner_of(cluster, one), one) for one in customers]:
                        tasks.create_task(counters.take_at(owner, customer))
                spared = {"return": previous and previous[1], "join": "n4"}.get(step.work)
                victim = await interrupt_node(program, cluster, rng, step, spared)
                previous = step.fault, victim
                counters.changes += 2
                ask_all_nodes()
                await cluster.wait_state(victim, "offline")
                await cluster.sleep(QUIET_S)
                ask_all_nodes()
                if step.fault != "isolate":  # Across a partition, the tickets need only be unique.
                    await counters.take_in_order(customers * 2)
            await recover(cluster, *previous)
        await counters.take_in_order(names)

    run_tickets(program, rng, scenario)


@check(points=2, title="Any mix of requests and faults fits the model", hint=MIXED)
def any_mix_fits_the_model(program, rng):
    mix_jobs(program, rng)
    mix_tickets(program, rng)
