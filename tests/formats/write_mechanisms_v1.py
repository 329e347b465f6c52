"""Wrote ``mechanisms_v1``, a store that has a class with parameters in every slot. Do not run it again."""

import json
import shutil
import tempfile
from pathlib import Path

import gostore as gs

TARGET = Path(__file__).with_name("mechanisms_v1")


class Timeout:
    def __init__(self, me, timeout_s):
        self.timeout_s = timeout_s

    def suspects(self, peer, silent_s):
        return silent_s > self.timeout_s


class FirstPeers:
    def __init__(self, me, fanout):
        self.fanout = fanout

    def targets(self, peers):
        return peers[: self.fanout]


class Pauses:
    def __init__(self, me, pauses_s):
        self.pauses_s = pauses_s

    def pause_s(self, copy):
        return self.pauses_s.get(copy.target, 0.0)


class Refuses:
    def __init__(self, me, words):
        self.words = words

    def choose(self, replicas):
        raise ValueError(" ".join(self.words))


class Tuned(gs.RaftReplication):
    is_linearizable = True

    def __init__(self, group, lease_s):
        super().__init__(group)


@gs.service("greeter")
class Greeter:
    def __init__(self, node, greeting):
        self.greeting = greeting

    @gs.remote
    async def greet(self):
        return self.greeting


def write_cluster() -> None:
    policies = {
        "detector": gs.role(Timeout, timeout_s=30.0),
        "gossip": gs.role(FirstPeers, fanout=2),
        "repair": gs.role(Pauses, pauses_s={"n2": 0.01}),
        "reads": gs.role(Refuses, words=("stored", "parameters")),
        "replication": gs.role(Tuned, lease_s=0.3),
        "placement": gs.role(gs.HashRing, seed=5),
    }
    settings = {"db": {"shards": 1}, "ring": {"tokens_per_node": 2}, "services": [gs.role(Greeter, greeting="hi")]}
    with tempfile.TemporaryDirectory() as path:
        with gs.launch(1, path=path, secret="the secret of a sample", policies=policies, **settings) as cluster:
            cluster.fs.write_sync("/large", b"large" * 2000)
            cluster.db.create_container_sync("t")
            cluster.db.set_sync("t", "k", 1)
        shutil.copytree(path, TARGET, ignore=shutil.ignore_patterns("*.log", "place", "anchor", "lock", ".gitignore"))
    record = json.loads((TARGET / "cluster.json").read_text("utf-8"))
    del record["place"], record["foreign"]
    record["nodes"]["n1"]["ports"] = {}
    (TARGET / "cluster.json").write_text(json.dumps(record, indent=1), "utf-8")


if __name__ == "__main__":
    write_cluster()
