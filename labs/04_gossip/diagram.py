"""The diagram in the text of lab 04."""

import gostore as gs


def draw(solution):
    """Draw the first rounds in which one text spreads among five nodes."""
    with gs.simulate(5, protocol=solution, seed=1) as cluster:
        cluster.sleep_sync(0.02)
        cluster.ask_sync("n1", "tell", "rain")
        cluster.sleep_sync(1.0)
    informed_s = max(cluster.events.of_kind("recv", node=node)[0].time_s for node in ("n2", "n3", "n4", "n5"))
    return cluster.space_time(since_s=0.01, until_s=informed_s + 0.001, title="A text spreads by gossip")
