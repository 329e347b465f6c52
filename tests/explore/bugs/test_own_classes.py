"""``gs.find_bugs`` and ``gs.run`` on classes that owe nothing to the library: what they find, and what they claim."""

import inspect
import time

import pytest

import gostore as gs
from gostore.explore.bugs import search
from gostore.explore.bugs.instances import Instances
from gostore.explore.limits import SearchLimits
from gostore.explore.replay.director import Director
from gostore.explore.sampling import model_checks, shared_search, shrinking
from gostore.explore.sampling.phases import Style


@pytest.fixture(autouse=True)
def only_random_runs(monkeypatch):
    monkeypatch.setattr(search, "EXHAUSTIVE_STATES", 1)
    monkeypatch.setattr(search.DeadlineStage, "perform", lambda *arguments: None)


def find(subject, runs=300, **options):
    return gs.find_bugs(subject, runs=runs, jobs=1, **options)


@gs.solves("register")
@gs.assumes(channels="reliable")
class OneCopy:
    value = None

    async def on_request(self, request):
        request.reply(await self.me.call("n1", (request.kind, *request.args)))

    def on_call(self, sender, message):
        if message[0] == "read":
            return self.value
        if message[0] == "clear":
            self.value = None  # never reached
        self.value = message[-1]
        return None


def test_a_verdict_names_the_faults_requests_and_lines_that_never_occurred():
    lines, first = inspect.getsourcelines(OneCopy)
    [unreached] = [number for number, line in enumerate(lines, first) if "never reached" in line]
    *others, last = find(OneCopy, 10).untried
    assert others == [
        "retried requests",
        'crashes (declare gs.assumes(faults="crash-recovery"))',
        "Byzantine nodes",
        "lost messages",
        "duplicated messages",
        "the request cas (add it to kinds=)",
        "requests with a key (has_keys=True)",
    ]
    assert last.startswith(f"line {unreached} of ")


@pytest.mark.slow
def test_faults_that_have_occurred_are_not_named():
    untried = find(gs.algorithms.ABD, 40).untried
    assert not {"crashes", "restarts", "lost messages", "duplicated messages"} & set(untried)


@pytest.mark.slow
def test_the_runs_depend_on_the_seed_and_on_nothing_else():
    for subject in (OneCopy, gs.problems.specify(gs.algorithms.ABD, 3, progress=None)):
        one, same, other = (find(subject, 12, seed=seed).states for seed in (1, 1, 2))
        assert one == same != other


def test_the_seed_chooses_the_instances():
    def requests(seed):
        return [Instances(OneCopy, seed).drawn(0, number).ask for number in range(4)]

    assert requests(1) == requests(1) != requests(2)


@pytest.mark.slow
def test_the_seed_chooses_the_schedules_of_the_same_instance(monkeypatch):
    instances = Instances(gs.algorithms.ABD, 0)
    small, drawn = instances.small(), instances.drawn(0, 0)
    monkeypatch.setattr(Instances, "drawn", lambda *arguments: drawn)
    monkeypatch.setattr(Instances, "small", lambda self: small)
    one, same, other = (find(gs.algorithms.ABD, 12, seed=seed).states for seed in (1, 1, 2))
    assert one == same != other


@gs.solves("register", has_keys=True)
class IgnoresKeys(OneCopy):
    pass


class SkipsKnownValues(OneCopy):
    known = ()

    def on_call(self, sender, message):
        if message[0] == "write" and message[1] in self.known:
            return None
        self.known += tuple(message[1:])
        return super().on_call(sender, message)


@pytest.mark.slow
@pytest.mark.parametrize("cls", [IgnoresKeys, SkipsKnownValues])
def test_workloads_have_keys_and_equal_values(cls):
    found = find(cls, 1_000)
    assert found.kind == "check"
    assert gs.replay(found.token, found.spec).outcome == "violated"


@pytest.mark.slow
def test_a_class_that_declares_it_gets_a_server_removed_and_added():
    @gs.solves("state machine replication", adds_servers=True)
    class Rejoins(gs.algorithms.ReconfigurableRaft):
        pass

    undeclared = Instances(gs.algorithms.ReconfigurableRaft, 0)
    assert not any("add_server" in str(undeclared.drawn(0, number).ask) for number in range(0, 60, 2))
    instances = Instances(Rejoins, 0)
    spec = next(spec for number in range(0, 60, 2) if "add_server" in str((spec := instances.drawn(0, number)).ask))
    result = find(spec, 10)
    assert not result.violation
    assert result.checked.seen["executions"] == 10
    assert "a completed request add_server" not in result.untried


@gs.solves("state machine replication", exactly_once=False, kinds=("write", "read"))
class NeverDelivers(OneCopy):
    pass


@pytest.mark.slow
def test_empty_logs_are_not_checked():
    verdict = gs.run(NeverDelivers, 3).verdict
    assert (verdict.outcome, "me.deliver" in verdict.reason) == ("inconclusive", True)
    for result in (verdict, find(NeverDelivers, 5)):
        assert "register" in result.checked.properties
        assert "logs_are_prefixes_of_one_log" not in f"{result.checked.properties} {result}"


def test_a_run_that_observes_nothing_is_inconclusive():
    assert gs.run(gs.algorithms.PerfectLinks, 2, ask={}).verdict.outcome == "inconclusive"


class Monotonic(gs.Problem):
    highest = {}  # noqa: RUF012

    @gs.safety
    def never_decreases(self, view):
        for node, count in view.attribute("count").items():
            assert count >= self.highest.get(node, 0), f"{node} went back to {count}"
            self.highest[node] = count


@gs.solves(Monotonic)
@gs.assumes(channels="reliable")
class Counts:
    count = 0

    def on_start(self):
        for number in (1, 2):
            self.me.send(self.me.peers[0], number)

    def on_message(self, sender, number):
        self.count += number


class KeepsTheLatest(Counts):
    def on_message(self, sender, number):
        self.count = number


@pytest.mark.slow
def test_a_property_remembers_its_own_run_and_no_other():
    assert not find(Counts, 40).violation
    found = find(KeepsTheLatest)
    assert "went back to 1" in found.violation
    assert gs.replay(found.token, found.spec).outcome == "violated"
    assert "remembers earlier states" in gs.explore(gs.problems.specify(KeepsTheLatest, 2)).reason


class PassesThrough(gs.Problem):
    was_between = False

    @gs.safety
    def watch(self, view):
        self.was_between |= any(0 < count < 3 for count in view.attribute("count").values())

    @gs.goal
    def has_passed(self, view):
        return self.was_between


@gs.solves(PassesThrough)
class CountsInSteps(Counts):
    pass


def test_a_goal_sees_what_a_safety_property_has_remembered():
    assert not find(CountsInSteps, 5, nodes=2).violation
    assert gs.explore(gs.problems.specify(CountsInSteps, 2)).outcome == "inconclusive"


@pytest.mark.parametrize("order", ["fifo", "causal"])
def test_repeated_values_are_refused_if_no_workload_can_have_them(order):
    with pytest.raises(gs.GoStoreError, match="leave repeats_values out"):
        gs.problems.Broadcast(order=order, repeats_values=True)


class ReplaysItsLog:
    position = 0

    def on_request(self, request):
        self.me.deliver(request.args[0][self.position % 2])
        self.position += 1
        request.reply()


@pytest.mark.parametrize(("second_log", "outcome"), [("ab", "holds"), ("ba", "violated")])
def test_total_order_distinguishes_the_lives_of_a_node(second_log, outcome):
    with gs.simulate(ReplaysItsLog, 2) as cluster:
        for node, log, lives in (("n1", "ab", (2, 1)), ("n2", second_log, (1, 2) if outcome == "holds" else (2, 2))):
            for deliveries in lives:
                for _ in range(deliveries):
                    cluster.ask_sync(node, "apply", log)
                cluster.faults.restart_sync(node)
        assert gs.check(cluster.deliveries, "total-order").outcome == outcome


class ReplaysOnce(ReplaysItsLog):
    def on_request(self, request):
        super().on_request(request) if self.position < 2 else request.reply()


@pytest.mark.slow
def test_the_model_checker_distinguishes_them_too():
    ask = {node: [("apply", "ab")] * 3 for node in ("n1", "n2")}
    assert gs.explore(ReplaysOnce, 2, ask=ask, check="total-order", crashes=2).outcome == "holds"


class Asks:
    heard = 1

    async def on_request(self, request):
        self.heard = await self.me.call("n2", 1)

    def on_call(self, sender, number):
        self.heard = number
        return 1


@pytest.mark.parametrize(("liar", "victim"), [("n1", "n2"), ("n2", "n1")], ids=["call", "reply"])
def test_tampering_alters_calls_and_replies(liar, victim):
    spec = gs.Specification(
        Asks, 2, ask={"n1": ["ask"]}, byzantine={liar: "tampering"}, always=lambda nodes: nodes[victim].heard == 1
    )
    assert find(spec).outcome == "violated"


@gs.solves("consensus")
@gs.assumes(channels="reliable")
class FirstDecides:
    def on_start(self):
        self.data = self.me.data
        for node in self.me.nodes() if self.me.name == "n1" else ():
            self.me.send(node, self.data["proposal"])

    def on_message(self, sender, value):
        self.me.deliver(value)


def test_every_engine_gives_a_node_its_proposal():
    assert gs.run(FirstDecides, 3).result == "n1"
    assert gs.explore(gs.problems.specify(FirstDecides, 2))
    assert not find(FirstDecides, 5).violation


def test_no_verdict_calls_validity_unchecked_beside_its_invariant():
    spec = gs.problems.specify(FirstDecides, 2)
    with gs.simulate(spec.protocol, spec.nodes) as cluster:
        cluster.sleep_sync(1)
        for verdict_of in (gs.explore, lambda one: gs.check(cluster, one)):
            assert "validity is left to the invariants" in str(verdict_of(spec))
            assert "validity was not checked" in str(verdict_of(spec.without("always")))


class TakesAProposal(FirstDecides):
    def __init__(self, me, proposal):
        self.me = me


@pytest.mark.parametrize(("proposal", "decision"), [(None, "n1"), (0, 0)])
def test_a_parameter_replaces_the_default_proposal_unless_it_is_none(proposal, decision):
    assert gs.run(TakesAProposal, 2, proposal=proposal).result == decision


def test_a_run_says_that_a_timer_could_still_undo_its_result():
    @gs.solves("election")
    class Fickle:
        def on_start(self):
            self.me.deliver("n1")
            self.me.timer("doubt", 30)

        def on_timer(self, name):
            self.me.deliver(self.me.name)

    assert "with a timer still set" in str(gs.run(Fickle, 2).verdict)


class LosesOneWrite(OneCopy):
    async def on_request(self, request):
        if request.args == (4,):
            await self.me.until(lambda: False)
        await super().on_request(request)


@pytest.mark.slow
@pytest.mark.parametrize("jobs", [1, 2])
def test_a_stall_keeps_only_the_requests_that_it_needs(jobs, monkeypatch):
    monkeypatch.setattr("gostore.explore.sampling.model_checks.owes_outputs", lambda execution: False)
    found = gs.find_bugs(LosesOneWrite, runs=300, jobs=jobs)
    assert (found.kind, len(found.spec.ask)) == ("liveness", 1)
    assert gs.replay(found.token, found.spec).outcome == "violated"


class CountsForEver(OneCopy):
    ticks = 0

    async def on_request(self, request):
        while request.args == (2,):
            await self.me.sleep(1 + self.me.random.random())
            self.ticks += 1
        await super().on_request(request)


@pytest.mark.slow
def test_a_long_stall_without_a_cycle_follows_the_first_sentence():
    summary = find(CountsForEver, 1).summary
    assert summary.startswith("No violation in 1 random run")
    assert "which is no proof. A run stalled, and" in summary
    assert "write(2)" in summary


@pytest.mark.slow
def test_shrinking_ends_with_the_time_limit_and_keeps_the_violation(monkeypatch):
    shrunk = find(IgnoresKeys, 1_000)
    monkeypatch.setattr(shrinking, "time", type("Late", (), {"monotonic": lambda: float("inf")}))
    assert len(find(IgnoresKeys, 1_000, limit_s=600).steps) > len(shrunk.steps)


@pytest.mark.slow
@pytest.mark.parametrize(("owner", "stage"), [(model_checks, "reproduce"), (Director, "perform")])
def test_the_time_limit_ends_a_replay_and_the_verdict_names_the_run(owner, stage, monkeypatch):
    original = getattr(owner, stage)

    def late(*arguments):
        past_s = time.monotonic() - 1
        for name in ("end_s", "_latest_s"):
            monkeypatch.setattr(SearchLimits, name, property(lambda self: past_s, lambda *_: None), raising=False)
        return original(*arguments)

    monkeypatch.setattr("gostore.explore.model.work_meter.CHECK_WORK", 1)
    monkeypatch.setattr(owner, stage, late)
    result = find(IgnoresKeys, 1_000, limit_s=600)
    assert result.outcome == "inconclusive"
    assert "the time ended before a replay had confirmed it; raise limit_s" in result.summary


@pytest.mark.slow
def test_each_run_from_the_initial_state_has_its_own_workload(monkeypatch):
    fresh = []
    sample = shared_search.SharedSearch.sample

    def watched(self):
        if self._is_fresh():
            fresh.append(str(self._system.rules.clients.asks))
        return sample(self)

    monkeypatch.setattr(shared_search.SharedSearch, "sample", watched)
    summary = find(OneCopy, 80).summary
    assert 40 < len(set(fresh)) == len(fresh) < 80
    assert f"{len(fresh)} instances" in summary


@gs.solves("consensus", request="propose", deciders="proposers")
@gs.assumes(faults="crash-recovery")
class ForgetsItsPromise:
    def on_start(self):
        self.accepted = self.me.storage.get("accepted", ((0, ""), None))
        self.promised = self.accepted[0]

    def on_call(self, sender, message):
        ballot, value = message
        if ballot < self.promised:
            return None
        self.promised = ballot
        if value is not None:
            self.accepted = self.me.storage["accepted"] = (ballot, value)
        return self.accepted

    async def on_request(self, request):
        ballot = (1, self.me.name)
        promises = (await self.me.quorum((ballot, None), timeout_s=None)).values()
        if all(promises):
            value = max(promises, key=lambda promise: promise[0])[1] or request.args
            if all((await self.me.quorum((ballot, value), timeout_s=None)).values()):
                self.me.deliver(value[0])


@pytest.mark.slow
def test_a_duel_restarts_the_pivot_between_two_rivals(monkeypatch):
    monkeypatch.setattr(shared_search.SharedSearch, "_next_style", lambda self: Style.DUELS)
    monkeypatch.setattr("gostore.explore.bugs.class_search._SharedSampler._may_heal", lambda *arguments: False)
    monkeypatch.setattr(search.Instances, "small", lambda self: gs.Specification(self.subject, 3))
    found = find(ForgetsItsPromise, 200, nodes=3)
    assert found.kind == "check"
    assert "restart" in " ".join(found.steps)


@gs.solves("register", check=None)
@gs.assumes(channels="lossy")
class NeverResends:
    def on_start(self):
        self.waiting = {}

    def on_request(self, request):
        self.waiting[request.id] = request
        self.me.send(self.me.peers[0], ("ask", request.id))

    def on_message(self, sender, message):
        kind, request_id = message
        if kind == "ask":
            self.me.send(sender, ("answer", request_id))
        elif request_id in self.waiting:
            self.waiting.pop(request_id).reply()


def test_a_stall_that_needs_a_lost_message_is_shrunk_too(monkeypatch):
    monkeypatch.setattr(search.Instances, "small", lambda self: gs.Specification(self.subject, 3))
    found = find(NeverResends)
    assert found.kind == "liveness"
    assert sum(map(len, found.spec.ask.values())) == 1
    assert gs.replay(found.token, found.spec).outcome == "violated"
