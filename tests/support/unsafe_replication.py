"""Six classic unsafe shortcuts, each as a class for the store's slot ``replication``.

``python -m tests.support.unsafe_replication [CLASS ...] [--checks 20]`` counts the default checks that find each.
"""

import argparse
import asyncio
import dataclasses
import time

import gostore as gs
from gostore.store.raft.messages import AppendReply
from gostore.store.raft.raft import Raft


class NoReadBarrier(gs.RaftReplication):
    """The leader answers reads without asking a majority."""

    is_linearizable = False

    async def read_barrier(self, deadline_s):
        if self.role != "primary":
            await super().read_barrier(deadline_s)


class LongLease(gs.RaftReplication):
    """The leader trusts a majority's confirmation for far longer than an election takes."""

    is_linearizable = False
    until_s = 0.0

    async def read_barrier(self, deadline_s):
        now_s = asyncio.get_running_loop().time()
        if self.role != "primary" or now_s > self.until_s:
            await super().read_barrier(deadline_s)
            self.until_s = now_s + 10


class ChangedCore(gs.RaftReplication):
    """Runs the subclass ``core`` of Raft's state machine."""

    def _on_change(self):
        self._change_core()
        super()._on_change()

    def on_view(self, view):
        super().on_view(view)
        self._change_core()

    def _change_core(self):
        if self._group.raft is not None:
            self._group.raft.__class__ = self.core


class CommitsAlone(Raft):
    def persisted(self, number, now_s):
        has_work = super().persisted(number, now_s)
        log = self.log
        if self.role == "leader" and log.configuration_index <= log.committed < log.durable:
            log.commit(log.durable)
            return True
        return has_work


class AckBeforeMajority(ChangedCore):
    """The leader commits what it has on its own disk."""

    is_linearizable = False
    core = CommitsAlone


class RepliesAtOnce(Raft):
    def ready(self, now_s):
        ready = super().ready(now_s)
        if ready is not None:
            acks = [item for item in ready.messages_synced if isinstance(item[1], AppendReply)]
            ready.messages = [*ready.messages, *acks]
        return ready


class AckBeforeSync(ChangedCore):
    """A follower acknowledges entries that are not yet on its disk."""

    is_linearizable = False
    core = RepliesAtOnce


class VotesForAnyLog(Raft):
    def _on_vote(self, source, vote, now_s):
        super()._on_vote(source, dataclasses.replace(vote, last=self.log.last), now_s)


class NoElectionRestriction(ChangedCore):
    """A replica votes for a candidate whose log lacks committed entries."""

    is_linearizable = False
    core = VotesForAnyLog


class ElectsItself(Raft):
    def _start_election(self, now_s, *, transfer=False):
        super()._start_election(now_s, transfer=transfer)
        if self.role == "pre-candidate" and self.log.committed > 1:
            self._become_candidate(now_s)
            self._become_leader(now_s)


class FailoverWithoutVotes(ChangedCore):
    """A follower that misses its leader takes over without an election."""

    is_linearizable = False
    core = ElectsItself


SHORTCUTS = (NoReadBarrier, LongLease, AckBeforeMajority, AckBeforeSync, NoElectionRestriction, FailoverWithoutVotes)


def count_findings(cls, checks):
    """Run the default check from ``checks`` different first seeds, and print what each has needed."""
    count = gs.check_store.__kwdefaults__["seeds"]
    for first in range(1, checks * count, count):
        began_s = time.process_time()
        verdict = gs.check_store(policies={"replication": cls}, seeds=range(first, first + count), jobs=1)
        cost = f"{verdict.checked.bounds['seeds']} seeds, {time.process_time() - began_s:.0f} CPU s"
        print(f"{cls.__name__} from seed {first} ({cost}): {verdict.summary:.200}", flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("classes", nargs="*")
    parser.add_argument("--checks", type=int, default=20)
    arguments = parser.parse_args()
    for shortcut in SHORTCUTS:
        if shortcut.__name__ in (arguments.classes or [shortcut.__name__]):
            count_findings(shortcut, arguments.checks)
