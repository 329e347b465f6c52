"""Transactions must respect real time, unless the user or the class asks for less, or the history has none."""

import pytest

import gostore as gs

REQUESTS = [("txn", [["append", "x", 1]]), ("txn", [["r", "x", None]])]


class StoresNothing:
    def on_request(self, request):
        return [[step, key, [] if step == "r" else value] for step, key, value in request.args[0]]


@gs.solves("transactional store", consistency="serializable")
class Declares(StoresNothing):
    pass


def check_a_run(cls, **options):
    with gs.simulate(cls, 1) as cluster:
        for request in REQUESTS:
            cluster.ask_sync("n1", *request)
    return gs.check(cluster.history, "transactions", **options)


def spec_of(cls, **options):
    return gs.Specification(cls, 1, ask={"n1": REQUESTS}, check="transactions", **options)


ENGINES = {
    "check": check_a_run,
    "explore": lambda cls, **options: gs.explore(spec_of(cls, **options)),
    "search_faults": lambda cls, **options: gs.search_faults(spec_of(cls, **options), seeds=1, faults="none"),
}


@pytest.mark.parametrize("engine", ENGINES)
def test_a_lost_write_is_a_violation_unless_a_weaker_level_is_chosen(engine):
    assert ENGINES[engine](StoresNothing).summary.startswith("Violated: strict serializability")
    assert ENGINES[engine](StoresNothing, consistency="serializable")
    assert ENGINES[engine](Declares)
    assert not ENGINES[engine](Declares, consistency="strict-serializable")


def test_the_weaker_verdict_says_what_it_has_left_out():
    assert "real-time order was not checked" in check_a_run(StoresNothing, strict=False).summary
    assert "real-time order" in " ".join(gs.explore(spec_of(Declares)).untried)


def test_a_token_repeats_the_level_of_its_search():
    assert gs.replay(gs.explore(spec_of(StoresNothing)).token, StoresNothing).outcome == "violated"


def test_a_file_without_invocations_has_no_real_time():
    lines = [
        "{:process 0 :type :ok :f :txn :value [[:append 1 1]]}",
        "{:process 0 :type :ok :f :txn :value [[:r 1 []]]}",
    ]
    history = gs.check.read_history(lines)
    assert gs.check(history).summary.startswith("Holds: serializability")
    assert gs.check(history, consistency="strict-serializable").outcome == "inconclusive"


class Local:
    value = None

    def on_request(self, request):
        if request.kind == "write":
            self.value = request.args[0]
        return request.reply(self.value)


@pytest.mark.parametrize(("reader", "outcome"), [("n1/2", "holds"), ("n2", "inconclusive")])
def test_a_search_in_which_no_client_has_an_order_holds_only_if_it_is_linearizable(reader, outcome):
    found = gs.explore(Local, 2, ask={"n1": [("write", 1)], reader: ["read"]}, check="register", consistency="causal")
    assert found.outcome == outcome


def test_an_order_of_deliveries_that_no_pair_has_tested_is_inconclusive():
    with gs.simulate(gs.algorithms.FifoBroadcast, 2) as cluster:
        for value, outcome in (("a", "inconclusive"), ("b", "holds")):
            cluster.ask_sync("n1", "broadcast", value)
            cluster.sleep_sync(1)
            assert gs.check(cluster.deliveries, "fifo").outcome == outcome
    assert gs.run(gs.algorithms.FifoBroadcast, 3, ask={"n1": [("broadcast", "a")]}), "its problem has other properties"
