"""The seeds of protocols keep their runs, also under load and faults."""

import hashlib

import gostore as gs
from gostore import algorithms as library


def hash_of_run(protocol, nodes, request=None):
    with gs.simulate(protocol, nodes, seed=3, latency=0.005) as cluster:
        cluster.faults.loss_sync(0.05)
        if request:
            cluster.load_sync("n2", request, clients=12, count=36, timeout_s=30)
        cluster.faults.kill_sync("n1")
        cluster.sleep_sync(2)
        cluster.faults.restart_sync("n1")
        cluster.sleep_sync(1)
        events = [(event.kind, event.node, event.stamp) for event in cluster.events]
    return len(events), hashlib.sha256(repr(events).encode()).hexdigest()


def program_raft():
    return hash_of_run(library.Raft, 3, ("write", 1))


def program_multi_paxos():
    return hash_of_run(library.MultiPaxos, 3, ("write", 1))


def program_pbft():
    return hash_of_run(library.PBFT, 4, ("write", 1))


def program_swim():
    return hash_of_run(library.SWIM, 6)


def program_kademlia():
    return hash_of_run(library.Kademlia, 12, ("put", "key", 1))
