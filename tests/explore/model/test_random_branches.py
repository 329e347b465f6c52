"""Random draws are branches of the search: every result is explored, or the outcome is inconclusive."""

import itertools
import math
import random
import uuid

import pytest

import gostore as gs


class Drawer:
    value = None

    def on_request(self, request):
        self.value = self.draw(self.me.random, request.args[0])
        return True

    def draw(self, r, kind):
        items = [1, 2, 3]
        return {
            "choice": lambda: r.choice("ab"),
            "long choice": lambda: r.choice(range(40)),
            "randrange": lambda: r.randrange(2, 9, 3),
            "randint": lambda: r.randint(1, 100),
            "two draws": lambda: (r.randint(0, 1), r.randint(0, 2)),
            "dependent draws": lambda: r.randrange(r.randint(1, 3)) * 10 + r.getrandbits(1),
            "shuffle": lambda: r.shuffle(items) or tuple(items),
            "sample": lambda: tuple(r.sample(items, 2)),
            "weights": lambda: r.choices("abc", [1, 0, 1000])[0],
            "threshold": lambda: r.random() < 1e-9,
            "two thresholds": lambda: "low" if (x := r.uniform(2, 4)) < 2.5 else "high" if x > 3.9 else "middle",
            "impossible threshold": lambda: r.uniform(2, 4) > 5,
            "integer part": lambda: int(r.random() * 3),
            "one in a thousand": lambda: r.randint(1, 1000) == 7,
            "large threshold": lambda: r.randrange(10**9) < 5,
            "module": lambda: random.choice("xy"),
            "stored float": r.random,
            "logarithm": lambda: math.log(r.random()) < -1,
            "two floats": lambda: r.random() < r.random(),
            "remainder": lambda: r.getrandbits(32) % 2,
            "middle range": lambda: r.randrange(5000),
            "own generator": lambda: random.Random().choice("ab"),
            "seeded generator": lambda: random.Random(r.getrandbits(64)).choice("ab"),
            "retry": lambda: next(x for x in iter(lambda: r.randrange(3), None) if x),
            "long shuffle": lambda: r.shuffle(list(range(9))),
        }[kind]()


def values_of(kind, **options):
    seen = set()
    result = gs.explore(
        Drawer, 1, ask={"n1": [("draw", kind)]}, always=lambda nodes: seen.add(nodes["n1"].value), **options
    )
    return result, seen - {None}


@pytest.mark.slow_except(
    "lossy-one in a thousand-expected13", "fifo-dependent draws-expected5", "fifo-integer part-expected12"
)
@pytest.mark.parametrize(
    ("kind", "expected"),
    {
        "choice": "ab",
        "long choice": range(40),
        "randrange": [2, 5, 8],
        "randint": range(1, 101),
        "two draws": [*itertools.product(range(2), range(3))],
        "dependent draws": [0, 1, 10, 11, 20, 21],
        "shuffle": [*itertools.permutations([1, 2, 3])],
        "sample": [*itertools.permutations([1, 2, 3], 2)],
        "weights": "ac",
        "threshold": [True, False],
        "two thresholds": ["low", "middle", "high"],
        "impossible threshold": [False],
        "integer part": range(3),
        "one in a thousand": [True, False],
        "large threshold": [True, False],
        "module": "xy",
    }.items(),
)
@pytest.mark.parametrize("channels", ["lossy", "fifo"])
def test_every_result_of_a_draw_is_explored(kind, expected, channels):
    result, seen = values_of(kind, channels=channels)
    assert (result.outcome, seen) == ("holds", set(expected))


@pytest.mark.slow_for("long shuffle")
@pytest.mark.parametrize(
    "kind",
    [
        "stored float", "logarithm", "two floats", "remainder", "middle range", "own generator", "seeded generator",
        "retry", "long shuffle",
    ],
)  # fmt: skip
def test_a_draw_that_is_not_enumerated_makes_the_result_inconclusive(kind):
    result, _ = values_of(kind)
    assert result.outcome == "inconclusive"
    assert "random" in result.reason


def test_the_random_mode_draws_afresh():
    assert len(values_of("stored float", mode="random", max_states=400)[1]) > 20
    assert values_of("sample", mode="random", max_states=400)[1] == {*itertools.permutations([1, 2, 3], 2)}


class Coins:
    """Tosses a coin in each kind of callback."""

    def on_start(self):
        self.tosses = [*(self.me.saved or [])]
        self.toss("restart" if self.me.saved else "start")

    def toss(self, where):
        self.tosses.append(f"{where} {self.me.random.choice(['heads', 'tails'])}")
        self.me.save(self.tosses)

    async def on_request(self, request):
        self.toss("request")
        await self.me.sleep(self.me.random.uniform(1, 2))
        self.toss("timer")
        self.me.send("n2", "toss")
        return True

    def on_message(self, sender, message):
        if len(self.tosses) < 2:
            self.toss("message")


@pytest.mark.slow_for("{}-heads", "{'mode': 'random'}-heads", "{'mode': 'random'}-tails")
@pytest.mark.parametrize("side", ["heads", "tails"])
@pytest.mark.parametrize("options", [{}, {"channels": "fifo"}, {"mode": "random"}], ids=str)
def test_a_counterexample_shows_its_draws_and_its_token_replays(side, options):
    def mixed(nodes):
        tosses = [toss for node in nodes.values() for toss in node.tosses]
        return len(tosses) < 6 or any(side not in toss for toss in tosses)

    spec = gs.Specification(Coins, 2, ask={"n1": ["toss"]}, always=mixed, crashes=1, timers=1)
    result = gs.explore(spec, **options)
    assert result.outcome == "violated"
    assert str(result).count(f"choice() = '{side}'") >= 6
    replay = gs.replay(result.token, spec)
    assert replay.violation
    assert not mixed(replay.cluster.instances())


class Race:
    """Sets a fixed timer of 1 s, and then one with a random duration."""

    first = None

    def on_request(self, request):
        kind, low, high = request.args
        self.me.timer("fixed", 1)
        r = self.me.random
        self.me.timer("drawn", r.uniform(low, high) if kind == "float" else r.randint(low * 1000, high * 1000) / 1000)
        return True

    def on_timer(self, name):
        self.first = self.first or name


@pytest.mark.parametrize(
    ("draw", "expected"),
    [
        (("float", 0.999, 50), {"fixed", "drawn"}),
        (("float", 1.001, 50), {"fixed"}),
        (("int", 0, 100), {"fixed", "drawn"}),
        (("int", 2, 3), {"fixed"}),
    ],
)
def test_a_random_duration_covers_its_range_in_one_branch(draw, expected):
    seen = set()
    result = gs.explore(Race, 1, ask={"n1": [("race", *draw)]}, always=lambda nodes: seen.add(nodes["n1"].first))
    assert (result.outcome, seen - {None}) == ("holds", expected)
    assert result.distinct_states < 8


class Flood:
    def on_start(self):
        self.seen = set()

    def on_request(self, request):
        r, kind = self.me.random, request.args[0].partition(" ")[0]
        name = uuid.uuid4().hex if kind == "uuid" else r.getrandbits(64) if kind == "bits" else r.random()
        for node in self.me.nodes():
            self.me.send(node, (name, request.args[0], r.random() < 0.5))
        return True

    def on_message(self, sender, message):
        if message[0] not in self.seen:
            self.seen.add(message[0])
            self.me.deliver(message[1])


@pytest.mark.parametrize(("kind", "outcome"), [("uuid", "holds"), ("bits", "holds"), ("float", "inconclusive")])
def test_large_draws_never_collide(kind, outcome):
    ask = {"n1": [("broadcast", f"{kind} a"), ("broadcast", f"{kind} b")]}
    result = gs.explore(Flood, 2, ask=ask, check="reliable-broadcast")
    assert (result.outcome, "treated as unique IDs" in result.summary) == (outcome, outcome == "holds")


class Voter:
    vote = None

    def on_start(self):
        self.vote, self.heard = self.me.random.randrange(2), set()
        for peer in self.me.peers:
            self.me.send(peer, self.vote)

    def on_message(self, sender, vote):
        if self.me.random.random() < 0.5:
            self.heard.add(vote)


@pytest.mark.parametrize("symmetric", [None, ["n1", "n2", "n3"]])
def test_symmetry_keeps_the_branches_of_the_start_and_of_deliveries(symmetric):
    def hears_both(nodes):
        return any(len(node.heard) == 2 for node in nodes.values())

    result = gs.explore(Voter, 3, always=lambda nodes: not hears_both(nodes), symmetric=symmetric)
    assert hears_both(result.replay().cluster.instances())
    assert gs.explore(Voter, 3, always=lambda nodes: all(node.vote < 2 for node in nodes.values()), symmetric=symmetric)


def test_the_game_offers_each_branch():
    game = gs.play(Drawer, 1, ask={"n1": [("draw", "choice")]}).game
    assert len([option for option in game.options() if "draws choice()" in option.words]) == 2


class BenOr:
    """Ben-Or's randomized consensus for crash faults ("Another advantage of free choice", 1983), for two rounds."""

    ROUNDS = 2
    adopts = True

    def on_start(self):
        self.round, self.phase, self.decided, self.inbox = 0, None, None, {}

    def on_request(self, request):
        self.begin(request.args[0])
        return True

    def begin(self, value):
        self.round += 1
        self.inbox = {key: values for key, values in self.inbox.items() if key[0] >= self.round}
        if self.round <= self.ROUNDS:
            self.announce("report", value)

    def announce(self, phase, value):
        self.phase = phase
        self.inbox.pop((self.round, "report") if phase == "propose" else None, None)
        for peer in self.me.peers:
            self.me.send(peer, (self.round, phase, value))
        self.own = value
        self.advance()

    def on_message(self, sender, message):
        number, phase, value = message
        if number > self.round or (number == self.round and (phase, self.phase) != ("report", "propose")):
            self.inbox.setdefault((number, phase), value)
            self.inbox = dict(sorted(self.inbox.items()))
            self.advance()

    def advance(self):
        """With three nodes, a quorum consists of this node and the first other one that is heard."""
        if (self.round, self.phase) not in self.inbox:
            return
        values = [self.own, self.inbox[self.round, self.phase]]
        if self.phase == "report":
            self.announce("propose", values[0] if values[0] == values[1] else None)
            return
        proposed = [value for value in values if value is not None]
        if len(proposed) == 2 and self.decided is None:
            self.decided = proposed[0]
        self.own = None
        if len(proposed) == 2 or (proposed and self.adopts):
            self.begin(proposed[0])
        else:
            self.begin(self.me.random.choice([0, 1]) if self.round < self.ROUNDS else None)


class ForgetfulBenOr(BenOr):
    """Tosses its coin although it has seen a proposal, which another node may have decided."""

    adopts = False


def decisions(nodes):
    return {node.decided for node in nodes.values()} - {None}


def agreement(nodes):
    return len(decisions(nodes)) <= 1


PROPOSALS = {"n1": [("propose", 0)], "n2": [("propose", 0)], "n3": [("propose", 1)]}


def test_ben_or_keeps_agreement_for_all_coins():
    assert gs.explore(BenOr, 3, ask=PROPOSALS, always=agreement, limit_s=600).outcome == "holds"


def test_ben_or_can_decide_the_minority_value_only_by_its_coins():
    result = gs.explore(BenOr, 3, ask=PROPOSALS, sometimes=lambda nodes: decisions(nodes) == {1}, limit_s=600)
    assert result.outcome == "holds"
    assert "choice() = 1" in str(result)


@pytest.mark.slow
def test_ben_or_without_adopting_a_proposal_violates_agreement():
    result = gs.explore(ForgetfulBenOr, 3, ask=PROPOSALS, always=agreement, limit_s=600)
    assert result.outcome == "violated"
    assert len(decisions(result.replay().cluster.instances())) == 2
