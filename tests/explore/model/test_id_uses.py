"""A large draw stands for all its values only while it serves as an ID, and a seed decides the draws that follow it."""

import importlib
import random

import pytest

import gostore as gs

SOURCE = """
import dataclasses, hashlib, functools, heapq, json, math, operator, random, secrets, statistics, uuid, zlib
from hashlib import md5 as digest_of

import {name}_rules as rules

@dataclasses.dataclass(order=True, frozen=True)
class Ballot:
    number: int
    owner: object

class Candidate:
    result = None

    def on_start(self):
        self.own = {draw}
        self.describe = lambda: self.own

    async def on_request(self, request):
        own, other = self.own, await self.me.call("n2", "id?")
        self.result = {use}
        return True

    def on_call(self, sender, message):
        return self.own
"""

BITS, UUID, TICKET = "random.getrandbits(64)", "str(uuid.uuid4())", "random.randrange(100_000)"


@pytest.fixture
def candidate(tmp_path, monkeypatch):
    def define(draw, use):
        name = f"candidate_{tmp_path.name}"
        (tmp_path / f"{name}_rules.py").write_text("def wins(one, other):\n    return one > other\n")
        (tmp_path / f"{name}.py").write_text(SOURCE.format(name=name, draw=draw, use=use))
        monkeypatch.syspath_prepend(tmp_path)
        return importlib.import_module(name).Candidate

    return define


def search(protocol, **options):
    return gs.explore(protocol, 2, ask={"n1": ["elect"]}, always=lambda nodes: True, channels="fifo", **options)


@pytest.mark.parametrize(
    ("draw", "use"),
    [
        (BITS, "own > other"),
        (BITS, "rules.wins(own, other)"),
        (BITS, "Ballot(1, own) < Ballot(1, other)"),
        (BITS, "heapq.heappush([(1, own)], (1, other))"),
        (BITS, "[own, other].sort()"),
        ("random.randint(10**6, 10**7)", "other % 2"),
        ("random.randrange(10**6)", "other < 500_000"),
        (UUID, "max((1, own), (1, other))"),
        (UUID, "hash(other)"),
        ("uuid.uuid4().hex[:8]", "sorted({'a': own, 'b': other}.items(), key=lambda item: item[1])"),
        (UUID, "uuid.UUID(other).int & 1"),
        ("secrets.token_hex(8)", "other[0]"),
        (TICKET, "other == 7"),
        (TICKET, "other != 0"),
        (TICKET, "other in (7, 8)"),
        (TICKET, "(1, other) == (1, len(request.kind))"),
        (TICKET, "{7: 'won'}.get(other)"),
        (TICKET, "str(other) == '7'"),
        (TICKET, "str(other).endswith('7')"),
        (TICKET, "(other + 1) % 2"),
        (TICKET, "(other * 1000 + 500) % 7"),
        (TICKET, "math.isqrt(other)"),
        (TICKET, "own; self.result %= 2"),
        (BITS, "random.Random(other).random()"),
        (BITS, "await self.me.call('n2', 'id?') > own"),
        (BITS, "5 < await self.me.call('n2', 'id?')"),
        (BITS, "max(own, await self.me.call('n2', 'id?'))"),
        (UUID, "sum(ord(character) for character in other) % 2"),
        (f"{BITS} == 7", "own"),
        (UUID, "other[:2] == 'ab'"),
        (UUID, "'ab' in other"),
        (UUID, "other[-8:] < own[-8:]"),
        (UUID, "int(other[:8], 16) % 3"),
        (UUID, "hashlib.sha256(other.encode()).digest()[0]"),
        (UUID, "int(digest_of(other.encode()).hexdigest(), 16) % 3"),
        (
            UUID,
            "(state := hashlib.sha1(), state.update(other.encode()), state.update(b'!'), state.hexdigest() < '8')[3]",
        ),
        (BITS, "zlib.crc32(str(other).encode()) & 1"),
        (BITS, "operator.lt(own, other)"),
        (BITS, "own.__lt__(other)"),
        (BITS, "functools.reduce(max, {own, other})"),
        (BITS, "statistics.median(one for one in (own, other))"),
        (BITS, "heapq.nlargest(1, {'a': own, 'b': other}.values())"),
        (BITS, "other.bit_count()"),
        (BITS, "-own < -other"),
        (BITS, "[own]; self.result[0] %= 2"),
        (TICKET, "len(str(other))"),
        (TICKET, "len(range(other))"),
        (UUID, "other.count('a')"),
        (UUID, "other.split('a')"),
        (UUID, "other[len(request.args)]"),
        (UUID, "[character for character in other.lower()]"),
        (UUID, "uuid.UUID(other).time_low"),
    ],
)
def test_an_id_whose_value_matters_later_is_inconclusive(candidate, draw, use):
    result = search(candidate(draw, use))
    assert result.outcome == "inconclusive"
    assert "explored with one value" in result.reason


@pytest.mark.parametrize(
    ("draw", "use"),
    [
        (BITS, "own == other, {own} <= {own, other}, {own} - {other}, '%x' % own, own > 0, own >= own"),
        (UUID, "max((1, own), (2, other))[0], sorted([Ballot(2, own), Ballot(1, other)]), f'{own}'[:8]"),
        (
            TICKET,
            "own == other, own in [other], own == None, own == -1, own == 'ping', own + 1 == other, own + 1 > own",
        ),
        (
            "random.randint(10**6, 10**7)",
            "own == 0, own == 7, own in {1, 2}, {other: 1}.get(own), f'n1:{own}'[:2] < 'n2'",
        ),
        (UUID, "json.loads(json.dumps([own])), len([own]), list(zip([own], [other])), f'n1:{own}'.split(':')[0]"),
        (BITS, "[].append(own), {}.setdefault(own, 1), print(own), dataclasses.replace(Ballot(1, 2), owner=own)"),
        (BITS, "own == await self.me.call('n2', 'id?')"),
        (BITS, "own == 0, random.getrandbits(64) == own, random.randrange(10**6) in {own}, (own << 4 | 1) == other"),
        (UUID, "own == 'ping', ':' in own, own.startswith('n1'), own[-8:] == other[-8:], own + '/1' == other"),
        (UUID, "hashlib.sha256(own.encode()).hexdigest()[:12] == hashlib.sha256(other.encode()).hexdigest()[:12]"),
    ],
)
def test_an_id_that_decides_no_order_holds(candidate, draw, use):
    assert search(candidate(draw, use)).outcome == "holds"


@pytest.mark.parametrize("is_waiting", [False, True])
def test_a_search_with_ids_starts_from_a_simulation(candidate, is_waiting):
    protocol = candidate(BITS, "own - own < 1 and random.getrandbits(64)")
    with gs.simulate(2, protocol=protocol, channels="fifo") as cluster:
        if is_waiting:
            cluster.faults.pause_sync("n2")
            with pytest.raises(gs.GoStoreError):
                cluster.ask_sync("n1", "elect", timeout_s=0.1)
        cluster.sleep_sync(0.1)
        assert search(protocol, start=cluster, timers=0).outcome == "holds"


@pytest.mark.parametrize(
    "use", [f"{TICKET} == 7", f"not {TICKET}", "random.randint(1, 10**9) == 10**9", f"5 - 2 * {TICKET} in (-9, 0)"]
)
def test_a_large_draw_takes_the_value_that_it_is_compared_with_at_once(candidate, use):
    protocol = candidate("None", use)
    result = gs.explore(protocol, 2, ask={"n1": ["elect"]}, always=lambda nodes: not nodes["n1"].result)
    assert result.outcome == "violated"
    assert result.replay().cluster.instances()["n1"].result


def test_a_draw_that_was_compared_with_a_constant_is_still_an_id(candidate):
    assert search(candidate(f"{TICKET} or None", "own == other")).outcome == "holds"


@pytest.mark.parametrize(
    ("holds", "outcome"),
    [
        (lambda one, other: one != 7, "inconclusive"),
        (lambda one, other: one < 99_990, "inconclusive"),
        (lambda one, other: one % 100 or other % 100, "inconclusive"),
        (
            lambda one, other: one != other and 0 <= one < 100_000 and sorted([one, other]) == sorted({other, one}),
            "holds",
        ),
    ],
)
def test_a_property_that_depends_on_the_value_of_an_id_is_inconclusive(candidate, holds, outcome):
    def is_true(nodes):
        return bool(holds(nodes["n1"].own, nodes["n2"].own))

    protocol, ask = candidate(TICKET, "None"), {"n1": ["elect"]}
    assert gs.explore(protocol, 2, ask=ask, always=is_true).outcome == outcome
    unreachable = gs.explore(protocol, 2, ask=ask, sometimes=lambda nodes: not is_true(nodes))
    assert unreachable.outcome == ("violated" if outcome == "holds" else outcome)


class CommonCoin:
    side = None

    def on_request(self, request):
        if request.kind != "toss":
            random.seed(7)
        if request.kind != "seed":
            self.side = random.choice(["heads", "tails"])
        return True


def same_side(nodes):
    return len({node.side for node in nodes.values()} - {None}) <= 1


@pytest.mark.parametrize(
    ("requests", "outcome"), [(["seed and toss"], "holds"), (["seed", "toss"], "inconclusive"), (["toss"], "violated")]
)
def test_nodes_with_the_same_seed_are_never_reported_to_differ(requests, outcome):
    assert gs.explore(CommonCoin, 2, ask={"n1": requests, "n2": requests}, always=same_side).outcome == outcome
