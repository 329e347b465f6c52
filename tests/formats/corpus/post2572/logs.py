"""Subclasses and owners of the replicated logs, under load and with faults."""

import asyncio
from contextlib import suppress
from dataclasses import replace

import gostore as gs
from gostore.algorithms import PBFT, ChainReplication, MultiPaxos, Nakamoto, Raft, Streamlet, ViewstampedReplication
from gostore.algorithms.pbft import PrePrepare
from gostore.algorithms.replica import LeaderReplica
from gostore.algorithms.state_machines import Command


async def write_at_once(cluster):
    writes = [cluster.ask("n2", "write", number, timeout_s=15) for number in range(20)]
    return (await asyncio.gather(*writes, return_exceptions=True)).count(None)


def burst(protocol, attribute, nodes=3):
    """Return how many of 20 concurrent writes are answered, and the largest value of an attribute."""
    with gs.simulate(protocol, nodes, seed=1, latency=0.005) as cluster:
        cluster.ask_sync("n2", "read", timeout_s=30)
        answered = cluster.run(write_at_once(cluster))
        cluster.sleep_sync(0.5)
        return answered, max(getattr(node, attribute) for node in cluster.instances().values())


class SeesWrites:
    values_seen = frozenset()

    def look_at(self, command):
        if command is not None and command.kind == "write":
            self.values_seen |= {command.args[0]}

    @property
    def writes(self):
        return len(self.values_seen)


class AuditedRaft(SeesWrites, Raft):
    def append(self, entry):
        self.look_at(entry.command)
        super().append(entry)


def program_raft_append():
    return burst(AuditedRaft, "writes")


class AuditedPaxos(SeesWrites, MultiPaxos):
    def learn(self, command):
        self.look_at(command)
        super().learn(command)


def program_multi_paxos_learn():
    return burst(AuditedPaxos, "writes")


class AuditedViews(SeesWrites, ViewstampedReplication):
    def commit(self, commands):
        commands = list(commands)
        for command in commands:
            self.look_at(command)
        super().commit(commands)


def program_viewstamped_commit():
    return burst(AuditedViews, "writes")


class AuditedChain(SeesWrites, ChainReplication):
    def store(self, command):
        self.look_at(command)
        super().store(command)


def program_chain_store():
    return burst(AuditedChain, "writes")


class AuditedPBFT(SeesWrites, PBFT):
    def decide(self, number, command):
        self.look_at(command)
        super().decide(number, command)


def program_pbft_decide():
    return burst(AuditedPBFT, "writes", 4)


class AuditedStreamlet(SeesWrites, Streamlet):
    def notarize(self, block):
        for command in block.commands:
            self.look_at(command)
        super().notarize(block)


def program_streamlet_notarize():
    return burst(AuditedStreamlet, "writes", 4)


class Wiretap(SeesWrites, Raft):
    def on_message(self, sender, message):
        for entry in getattr(message, "entries", ()):
            self.look_at(entry.command)
        super().on_message(sender, message)


def program_raft_on_message():
    return burst(Wiretap, "writes")


class Censor(Nakamoto):
    def next_block(self, block_id):
        block = super().next_block(block_id)
        return replace(block, commands=tuple(command for command in block.commands if command.kind != "write"))


def program_censoring_miners():
    return burst(gs.role(Censor, confirmations=1), "confirmations")


class OwnRelease(Raft):
    releases = 0

    def release(self):
        self.releases += 1

    def on_start(self):
        super().on_start()
        self.release()


def program_own_release():
    return burst(OwnRelease, "releases")


class OwnDeliver(MultiPaxos):
    count = 0

    def deliver(self, command):
        self.count += 1

    def execute(self, command):
        super().execute(command)
        self.deliver(command)


def program_own_deliver():
    return burst(OwnDeliver, "count")


class OwnAttempts(MultiPaxos):
    def __init__(self, me):
        super().__init__(me)
        self.attempts = 0

    def on_request(self, request):
        self.attempts += 1
        super().on_request(request)


def program_own_attempts():
    return burst(OwnAttempts, "attempts")


class OwnTimers(Raft):
    rings = 0

    def on_start(self):
        super().on_start()
        self.me.timer("release", 0.1)
        self.me.timer("propose", 0.1)

    def on_timer(self, name):
        if name in ("release", "propose"):
            self.rings += 1
        else:
            super().on_timer(name)


def program_own_timers():
    return burst(OwnTimers, "rings")


class AsynchronousBackup(LeaderReplica):
    def on_start(self):
        self.follow("n1")

    def propose(self, command):
        self.broadcast([command])
        self.commit([command])

    def send_heartbeats(self):
        self.broadcast([])

    def on_leader_timeout(self):
        pass

    def on_message(self, sender, message):
        if isinstance(message, list):
            self.follow(sender)
            self.commit(message)
        else:
            super().on_message(sender, message)


class CommitsAlone(Raft):
    def advance_commit_index(self):
        self.commit_up_to(len(self.log))


def read_at_lonely_leader(protocol):
    with gs.simulate(protocol, 3, seed=1, channels="fifo") as cluster:
        cluster.ask_sync("n1", "write", 1)
        leader = cluster.instances()["n1"].leader
        for node in sorted(set(cluster.nodes) - {leader}):
            cluster.faults.kill_sync(node)
        cluster.sleep_sync(5)
        return cluster.ask_sync(leader, "read")


def program_own_log_commits_alone():
    return read_at_lonely_leader(AsynchronousBackup)


def program_raft_commits_alone():
    return read_at_lonely_leader(CommitsAlone)


def program_flexible_quorums():
    return read_at_lonely_leader(gs.role(MultiPaxos, q1=3, q2=1))


class Owner:
    def __init__(self, me, log):
        self.me = me
        self.log = me.use(log, on_deliver=self.on_executed)

    def on_request(self, request):
        self.log.submit(Command(("job", 1), self.me.name, "cas", (None, 5)))
        request.reply()

    def on_executed(self, command):
        self.me.deliver((command.id, self.log.results[command.id].value))


def results_by_id(log):
    with gs.simulate(gs.role(Owner, log=log), 4, seed=1, channels="fifo") as cluster:
        cluster.ask_sync("n1", "go")
        cluster.sleep_sync(8)
        return cluster.delivered("n2")


def program_owner_of_raft():
    return results_by_id(Raft)


def program_owner_of_byzantine_logs():
    return [results_by_id(log) for log in (PBFT, Streamlet, gs.role(Nakamoto, confirmations=2))]


class WithoutQuorums(PBFT):
    def is_prepared(self, slot):
        return True

    def is_committed(self, assignment):
        return True


class TwoFaced(PBFT):
    def broadcast(self, message):
        for peer in self.me.peers:
            if isinstance(message, PrePrepare):
                message = replace(message, command=replace(message.command, args=(peer,)))
            self.me.send(peer, message)


def program_byzantine_primary():
    with gs.simulate(WithoutQuorums, 4, seed=1, byzantine={"n1": TwoFaced}) as cluster:
        with suppress(gs.GoStoreError):
            cluster.ask_sync("n2", "write", 1, timeout_s=3)
        return len({str(cluster.delivered(node)) for node in ("n2", "n3", "n4")}) > 1


def program_view_change_broadcast():
    from gostore.algorithms.pbft import ViewChangeBroadcast

    return issubclass(ViewChangeBroadcast, gs.algorithms.BrachaBroadcast)
