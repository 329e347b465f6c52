"""Subclasses of a log that use the members of its window, which were public in this release."""

import asyncio

import gostore as gs


async def write_at_once(cluster):
    await asyncio.gather(*[cluster.ask("n2", "write", number, timeout_s=30) for number in range(20)])


def burst(protocol):
    with gs.simulate(protocol, 3, seed=1, latency=0.005) as cluster:
        cluster.ask_sync("n2", "read", timeout_s=30)
        cluster.run(write_at_once(cluster))
        cluster.sleep_sync(1)
        return cluster.instances()["n2"]


class Watching(gs.algorithms.Raft):
    handles_batches = True
    admitted = 0
    most_unsent = 0

    def admit(self, command):
        self.admitted += 1
        super().admit(command)
        self.most_unsent = max(self.most_unsent, len(self.unsent))


def program_admit():
    node = burst(gs.role(Watching, window=2))
    return node.admitted, node.most_unsent, node.window_size


class Single(gs.algorithms.Raft):
    def __init__(self, me):
        super().__init__(me, window=2)
        self.batch_size = 1


def program_assigned_batch_size():
    return len(burst(Single).log) > 20
