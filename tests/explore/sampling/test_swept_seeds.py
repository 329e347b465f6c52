"""``gs.sweep`` spreads the seeds of the random mode over processes, and their tokens replay in the caller's."""

import os

import pytest

import gostore as gs
from tests.support.dask_clusters import local_cluster


class Lottery:
    """A wrong lock: a node that holds it grants it too if it draws a 0."""

    is_inside = False

    async def on_request(self, request):
        while not await self.me.call(self.me.peers[0], "may I?"):
            await self.me.sleep(1)
        self.is_inside = True
        return True

    def on_call(self, sender, message):
        return not self.is_inside or self.me.random.randrange(4) == 0


def hunt(seed, nodes):
    ask = {"n1": ["enter"], "n2": ["enter"]}
    result = gs.explore(
        Lottery, nodes, ask=ask, check="lock", mode="random", seed=seed, max_states=2_000 if nodes < 3 else 1
    )
    return {"outcome": result.outcome, "states": result.states, "counterexample": result.token, "pid": os.getpid()}


def check_table(table):
    assert not table["error"].any()
    assert os.getpid() not in set(table["pid"])
    found = table.dropna(subset="counterexample")
    assert list(found["outcome"]) == ["violated"] * len(found)
    assert len(found) >= 4
    for token in found["counterexample"]:
        assert "both hold the lock" in gs.replay(token, Lottery).violation
    for row in table.itertuples():
        here = hunt(row.seed, row.nodes)
        assert (here["outcome"], here["states"]) == (row.outcome, row.states)
        assert here["counterexample"] in (None, row.counterexample)


@pytest.mark.slow
def test_local_processes_return_tokens_that_replay():
    check_table(gs.sweep(hunt, nodes=[2, 3], seeds=4, jobs=2))


@pytest.mark.slow
def test_a_dask_cluster_returns_tokens_that_replay():
    distributed = pytest.importorskip("distributed")
    with local_cluster(2) as cluster, distributed.Client(cluster) as client:
        check_table(gs.sweep(hunt, nodes=[2, 3], seeds=4, client=client))
