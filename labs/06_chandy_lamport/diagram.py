"""The diagram in the text of lab 06."""

import gostore as gs


def draw(solution):
    """Draw a snapshot of two nodes that catches one payment in flight."""
    with gs.simulate(2, protocol=solution, seed=1, channels="fifo") as cluster:
        cluster.faults.delay_sync(0.1, source="n1")
        cluster.sleep_sync(0.1)
        cluster.ask_sync("n1", "pay", "n2", 10)
        snapshot = cluster.ask_sync("n2", "picture")
    found = ", ".join(f"{key}: {value}" for key, value in sorted(snapshot.items()) if value)
    return cluster.space_time(since_s=0.05, title=f"A snapshot with a payment in flight ({found})")
