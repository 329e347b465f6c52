"""A node's notice becomes one warning, and a caveat reaches every verdict without a violation."""

import pytest

import gostore as gs

TEXT = "The read was not tested."


class Doubtful:
    def on_request(self, request):
        self.me.notify(TEXT, is_caveat=True)
        request.reply(None)


class Sure:
    def on_request(self, request):
        request.reply(None)


def test_a_cluster_warns_once_and_its_verdict_repeats_a_caveat():
    with gs.simulate(Doubtful, 3) as cluster:
        with pytest.warns(RuntimeWarning, match=TEXT):
            cluster.ask_sync("n1", "read")
        cluster.ask_sync("n2", "read")
        assert TEXT in gs.check(cluster, "register").summary
        assert TEXT in gs.check(cluster.history, "register").summary


@pytest.mark.parametrize(
    "search",
    [gs.explore, lambda spec: gs.find_bugs(spec, runs=5, jobs=2), lambda spec: gs.search_faults(spec, seeds=2)],
    ids=["explore", "find_bugs", "search_faults"],
)
def test_a_search_names_only_its_own_caveats(search):
    for protocol, count in ((Doubtful, 1), (Sure, 0)):
        spec = gs.Specification(protocol, 2, ask={"n1": ["read"]}, check="register")
        assert search(spec).summary.count(TEXT) == count


@pytest.mark.slow_except("True")
@pytest.mark.processes
@pytest.mark.parametrize("is_checked", [True, False])
def test_real_nodes_of_a_class_without_assumptions_warn_once(is_checked):
    def run():
        with gs.launch(Doubtful, 2) as cluster:
            for node in cluster.nodes:
                cluster.ask_sync(node, "read")
            if is_checked:
                assert TEXT in gs.check(cluster, "register").summary

    with pytest.warns(RuntimeWarning, match=TEXT) as caught:
        run()
    assert len(caught) == 1
