"""Compares the verdicts on list-append transactions with a brute-force search for an execution at each level."""

import random
from collections import Counter
from itertools import permutations, product

import pytest

import gostore as gs
from gostore.check.history import Outcome

LEVELS = ("read-uncommitted", "read-committed", "snapshot-isolation", "repeatable-read", "serializable",
          "strict-serializable")  # fmt: skip


def generate(rng):
    """Run transactions on a database with one of several weak implementations, and return their history."""
    keys, elements = "xyz"[: rng.randint(1, 3)], iter(range(1, 100))
    reading, writing = rng.choice([("snapshot", "commit")] * 3 + [("any", "commit"), ("now", "commit"), ("now", "now")])
    history, lists, past = gs.check.History("transactions"), {key: [] for key in keys}, []

    def transaction(client):
        kinds = rng.choices(("r", "append"), k=rng.randint(1, 4))
        steps = [[kind, rng.choice(keys), None if kind == "r" else next(elements)] for kind in kinds]
        operation = history.invoke(client, "txn", None, [list(step) for step in steps])
        past.append({key: list(items) for key, items in lists.items()})
        snapshot, own = past[-1] if rng.random() < 0.8 else rng.choice(past), {key: [] for key in keys}
        for step in steps:
            yield
            kind, key, value = step
            if kind == "append":
                (lists if writing == "now" else own)[key].append(value)
            else:
                seen = snapshot if reading == "snapshot" else lists if reading == "now" else rng.choice([*past, lists])
                step[2] = seen[key] + own[key]
        yield
        outcome = rng.choices(("ok", "fail", "info"), (8, 1, 1))[0]
        commits = outcome == "ok" or (outcome == "info" and rng.random() < 0.5)
        mine = [value for kind, _, value in steps if kind == "append"]
        for key in keys:
            lists[key] = lists[key] + own[key] if commits else [item for item in lists[key] if item not in mine]
        getattr(history, outcome)(operation, *([steps] if outcome == "ok" else []))

    running = [transaction(f"c{number}") for number in range(rng.randint(2, 5))]
    while running:
        chosen = rng.choice(running[: rng.randint(1, 5)])
        if next(chosen, "done") == "done":
            running.remove(chosen)
    return history


def steps_of(operation):
    return operation.result if operation.known else [step for step in operation.argument if step[0] == "append"]


def appended(operations, key):
    return [value for one in operations for kind, at, value in steps_of(one) if (kind, at) == ("append", key)]


def reads_of(operation):
    """Yield each read as its key, its value, and the transaction's own earlier appends to that key."""
    steps = steps_of(operation)
    for index, (kind, key, value) in enumerate(steps):
        if kind == "r":
            yield key, value, [item for each, at, item in steps[:index] if (each, at) == ("append", key)]


def explains(level, order, index):
    """Return whether the reads of a transaction are possible if the transactions commit in ``order``."""
    me, reads = order[index], list(reads_of(order[index]))
    if level == "read-committed":  # Each read has its own snapshot, and need not agree with the transaction's steps.
        return all(
            any(value == appended(order[:end], key) for end in range(index + 1))
            or value in [appended(order[:index], key) + appended([me], key)[:count] for count in range(5)]
            for key, value, _ in reads
        )
    if level == "strict-serializable" and any(one.known and one.returned < me.invoked for one in order[index:]):
        return False
    written = {key for kind, key, _ in steps_of(me) if kind == "append"}
    return any(
        all(value == appended(order[:end], key) + own for key, value, own in reads)
        and not any(appended(order[end:index], key) for key in written)
        for end in (range(index + 1) if level == "snapshot-isolation" else [index])
    )


def allows(level, history):
    """Return whether some execution at ``level`` gives the history."""
    certain = [one for one in history if one.known]
    if level == "read-uncommitted":  # The appends that have committed must have one order of transactions.
        reads = [
            (key, [item for item in value if item in appended(certain, key)])
            for one in certain
            for key, value, _ in reads_of(one)
        ]
        return any(
            all(appended(order, key)[: len(seen)] == seen for key, seen in reads) for order in permutations(certain)
        )
    unknown = [one for one in history if one.outcome is Outcome.INFO]
    return any(
        all(explains(level, order, index) for index in range(len(order)))
        for choice in product((False, True), repeat=len(unknown))
        for order in permutations(certain + [one for one, commits in zip(unknown, choice, strict=True) if commits])
    )


def compare(seeds):
    outcomes = Counter()
    for seed in seeds:
        history = generate(random.Random(seed))
        for level in LEVELS if any(one.known for one in history) else ():
            expected, result = allows(level, history), gs.check(history, consistency=level)
            listed = "\n".join(f"{one.outcome} {steps_of(one)}" for one in history)
            assert result.outcome == ("holds" if expected else "violated"), f"{seed} {level}\n{listed}\n{result}"
            outcomes[level, expected] += 1
    return outcomes


@pytest.mark.slow
def test_verdicts_equal_those_of_brute_force():
    outcomes = compare(range(300))
    assert all(outcomes[level, expected] > 2 for level in LEVELS for expected in (False, True)), outcomes


@pytest.mark.sweep
@pytest.mark.parametrize("first", [1000, 3000])
def test_verdicts_equal_those_of_brute_force_on_many_histories(first):
    compare(range(first, first + 2000))


def concurrent(*transactions):
    history = gs.check.History("transactions")
    operations = [history.invoke(f"c{number}", "txn", None, steps) for number, steps in enumerate(transactions)]
    for operation, steps in zip(operations, transactions, strict=True):
        history.ok(operation, steps)
    return history


def test_unread_appends_need_an_order_that_snapshot_isolation_allows():
    """All transactions read only empty lists, so only the search for an order can find a violation."""
    outcomes = Counter()
    for seed in range(150):
        rng = random.Random(seed)
        history = concurrent(*(
            [["r", key, []] for key in rng.sample("uvwxyz", rng.randint(1, 2))]
            + [["append", key, number] for key in rng.sample("uvwxyz", rng.randint(1, 2))]
            for number in range(rng.randint(3, 5))
        ))  # fmt: skip
        expected = "holds" if allows("snapshot-isolation", history) else "violated"
        assert gs.check(history, consistency="snapshot-isolation").outcome == expected, seed
        outcomes[expected, gs.check(history).outcome] += 1
    assert min(outcomes["holds", "violated"], outcomes["violated", "violated"]) > 10, outcomes


def test_a_lost_update_is_named_so_at_every_level():
    history = concurrent(*([["r", "x", []], ["append", "x", value]] for value in (1, 2)))
    for level in ("snapshot-isolation", "serializable"):
        result = gs.check(history, consistency=level)
        assert "lost update" in result.summary
        assert "no read shows their order" in result.details
    assert gs.check(history, consistency="snapshot-isolation", steps_max=1).outcome == "inconclusive"
    assert gs.check(history, consistency="read-committed", steps_max=1)


def test_a_non_repeatable_read_does_not_hide_circular_information_flow():
    history = concurrent([["r", "y", []], ["append", "x", 1], ["r", "y", [2]]], [["append", "y", 2], ["r", "x", [1]]])
    assert "G1c" in gs.check(history, consistency="read-committed").summary


def test_a_read_of_the_first_of_two_own_appends_orders_the_transaction_before_unread_appends():
    first = [["append", "x", 1], ["r", "x", [1]], ["append", "x", 2], ["append", "y", 3]]
    second = [["append", "y", 4], ["r", "y", [4]], ["append", "x", 5]]
    for level in LEVELS:
        assert "G0" in gs.check(concurrent(first, second), consistency=level).summary


class Snapshots:
    """A database with snapshots, in which the first committer wins if ``checks_conflicts`` is true."""

    def __init__(self, me, checks_conflicts):
        self.me, self.lists, self.checks_conflicts = me, {}, checks_conflicts

    async def on_request(self, request):
        snapshot, steps = dict(self.lists), request.args[0]
        await self.me.sleep(0.1)
        appends = [(key, value) for kind, key, value in steps if kind == "append"]
        if self.checks_conflicts and any(self.lists.get(key) != snapshot.get(key) for key, _ in appends):
            return request.fail("conflict")
        for key, value in appends:
            self.lists[key] = [*self.lists.get(key, []), value]
        return [[kind, key, snapshot.get(key, []) if kind == "r" else value] for kind, key, value in steps]


@pytest.mark.parametrize(
    ("checks_conflicts", "keys", "level", "outcome"),
    [
        (False, "xx", "read-committed", "holds"),
        (False, "xx", "snapshot-isolation", "violated"),
        (True, "xx", "serializable", "holds"),
        (True, "xy", "snapshot-isolation", "holds"),
        (True, "xy", "serializable", "violated"),
    ],
)
def test_the_model_checker_tells_the_levels_apart(checks_conflicts, keys, level, outcome):
    reads = [["r", key, None] for key in sorted(set(keys))]
    ask = {f"n1/{number}": [("txn", [*reads, ["append", key, number]])] for number, key in enumerate(keys, 1)}
    roles = {"n1": gs.role(Snapshots, checks_conflicts=checks_conflicts)}
    assert gs.explore(roles, ask=ask, check="transactions", consistency=level).outcome == outcome
