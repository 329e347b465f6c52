"""Compares every statement that a simulated store makes about itself with the truth of `store_oracle.py`."""

from __future__ import annotations

import asyncio
import base64
import re
import traceback
from collections.abc import Awaitable
from typing import Any

import gostore as gs
from gostore.cli.status import _look
from gostore.store.api.values import unpack
from gostore.store.fs.header import Header
from gostore.store.fs.rest.reading import describe
from tests.support.index_oracle import check_graphs, check_table
from tests.support.store_oracle import COPIES, TABLE, Oracle


class _StatusClient:
    """Lets the command `gostore status` examine a simulated cluster."""

    def __init__(self, cluster: Any) -> None:
        self.snapshot = cluster.snapshot
        self.statuses = lambda: cluster.reports.statuses
        self.fs = cluster.fs
        self.admin = self

    async def attach(self) -> _StatusClient:
        return self

    async def find_running(self, names: list[str]) -> dict[str, int]:
        return {}

    async def version(self, name: str) -> str:
        return ""


def _nodes_in_caption(axes: Any, subject: str) -> set[str]:
    (caption,) = {text.get_text() for text in axes.texts if subject in text.get_text()}
    return set(re.findall(r"\bn\d+", caption))


class Audit:
    """One examination of a quiet cluster. ``false`` maps each false statement to what was said."""

    def __init__(self, oracle: Oracle) -> None:
        self.oracle = oracle
        self.cluster = cluster = oracle.cluster
        self.false: dict[str, Any] = {}
        self.snapshot = cluster.snapshot_sync()  # before the trial commits wake any idle group
        self.commits = oracle.trial_commits()
        self.up = oracle.up()
        self.sides = oracle.sides()
        self.side = max(self.sides, key=len)
        self.leaderless = self.snapshot["replication"] == "quorum"
        members = [name for name, node in self.up.items() if name in node.cls.view.online]
        self.via = min(self.side.intersection(members) or self.side)
        self.is_whole = len(self.side.intersection(members)) == len(cluster.nodes)
        self.stuck = {shard for shard, accepted in self.commits.items() if not accepted}
        # Only then must every question get an answer. Otherwise an error or "unknown" is acceptable.
        self.is_readable = not self.stuck and len(self.sides) == 1 and len(members) == len(self.up)
        self.lost = oracle.absent(cluster.nodes)
        self.is_sound = not oracle.missing(self.up) and all(self.copies(shard) >= COPIES for shard in self.commits)

    def run(self, *parts: str) -> dict[str, Any]:
        for part in parts or ("nodes", "shards", "chunks", "places", "view", "plot", "status", "writes"):
            getattr(self, f"check_{part}")()
        return self.false

    def expect(self, statement: str, is_true: object, *said: object) -> None:
        if not is_true:
            self.false.setdefault(statement, said)

    def equal(self, statement: str, said: object, truth: object) -> None:
        self.expect(statement, said == truth, said, truth)

    def ask(self, statement: str, question: Awaitable[Any]) -> Any:
        try:
            return self.cluster.run(asyncio.wait_for(question, 15 if self.is_readable else 1.5))
        except (gs.GoStoreError, TimeoutError) as error:
            self.expect(f"{statement} answers", not self.is_readable, error)
            return None

    def call(self, service: str, function: str, *args: object) -> Any:
        return self.ask(f"{service}.{function}", self.cluster.call(self.via, service, function, *args))

    def copies(self, shard: int) -> int:
        return max(map(len, self.commits[shard].values()), default=0)

    def metric(self, name: str) -> float:
        return sum(self.up[node].admin.alarms()[name][1] for node in self.side)

    def expect_holders(self, statement: str, said: list[str], shard: int) -> None:
        if self.is_readable:
            self.equal(statement, sorted(said), sorted(set().union(*self.commits[shard].values())))
        else:
            self.expect(statement, set(said) <= self.oracle.loggers(shard), shard, said)

    def check_nodes(self) -> None:
        statistics = self.cluster.statistics_sync()
        for row in self.snapshot["nodes"]:
            if (name := row["name"]) in self.up:
                disk = self.oracle.disk(name)
                self.equal("chunks per node", (row["chunks"], row["bytes"]), (len(disk), sum(disk.values())))
                keys = [keys for shard in self.commits for keys in self.oracle.containers(name, shard).values()]
                self.equal("objects per node", statistics[name]["db"]["objects"], sum(map(len, keys)))
        rumour = self.cluster.follow_rumour()
        informed = {name for name, node in self.up.items() if node.cls.view.epoch >= rumour.epoch}
        if self.is_readable:
            self.equal("rumour", {arrival.node for arrival in rumour.arrivals} & set(self.up), informed)

    def check_shards(self) -> None:
        groups = {group["name"]: group for group in self.snapshot["groups"]}
        listed = self.call("db", "shards")
        for shard, accepted in self.commits.items():
            said = self.snapshot["health"]["shards"][shard]
            if accepted:
                states = ["healthy" if self.copies(shard) >= COPIES else "under-replicated"]
                # Without a master, a restarted node stays suspected although it works. Its copy need not count.
                if any(receivers & set(self.up[name].cls.suspected()) for name, receivers in accepted.items()):
                    states.append("under-replicated")
            else:
                states = ["lost"] if self.is_whole else ["lost", "unreachable"]
            self.expect("shard health", said["state"] in states, said, states)
            self.expect_holders("shard holders", said["holders"], shard)
            leader = None if self.leaderless else next(iter(accepted), None)
            group = groups.get(f"shard {shard}", {})
            state = ("serving" if self.leaderless else "led") if accepted else "no quorum"
            self.equal("groups", (group.get("leader"), group.get("state")), (leader, state))
            if listed is not None:
                primaries = [*accepted] if self.is_readable else [*accepted, None]
                self.expect("db.shards", listed[shard]["primary"] in primaries, listed[shard], accepted)
                self.expect("db.shards", accepted or not listed[shard]["settled"], listed[shard])
                self.expect_holders("db.shards", listed[shard]["holders"], shard)
        if self.stuck or self.is_readable:
            self.equal("metric of leaders", self.metric("shards_without_leader") > 0, bool(self.stuck))

    def check_chunks(self) -> None:
        oracle = self.oracle
        said = self.snapshot["health"]["chunks"]
        absent = oracle.absent(self.side)
        self.equal("total copies", said["copies"], sum(len(oracle.disk(name)) for name in self.up))
        self.expect("lost chunks", said["lost"] <= len(self.lost), said)
        self.expect("census is complete", said["exact"] or not self.is_readable, said)
        self.expect("overall health", self.is_sound or self.snapshot["health"]["state"] != "healthy")
        if said["exact"]:
            truths = [(oracle.missing(side), len(oracle.absent(side))) for side in self.sides]
            self.expect("missing copies", (said["missing"], said["lost"] + said["unreachable"]) in truths, said, truths)
        if self.is_readable:
            lost = self.lost if self.is_whole else []
            self.equal("lost chunks", said["lost"], len(lost))
            self.equal("metric of loss", self.metric("chunks_lost"), len(lost))
            self.equal("metric of copies", self.metric("copies_missing"), oracle.missing(self.side))
            self.equal("fs.lost", [file["path"] for file in self.call("fs", "lost") or ()], lost)
            sizes = [self.cluster.fs.size_sync(f"/d{number}") for number in range(3)]
            self.equal("du", sum(sizes), sum(map(len, oracle.contents.values())))
        if self.is_readable and self.is_whole:
            self.equal("scrub", [file["path"] for file in self.cluster.fs.scrub_sync().get("lost", ())], self.lost)
        if (files := self.call("fs", "lost", True)) is not None:
            self.equal("fs.lost(away)", [file["path"] for file in files], absent)
        if (check := self.call("fs", "check")) is not None:
            self.equal("fs.check", (check["chunks"], check["lost"]), (len(oracle.contents), len(absent)))
            self.equal("health of fs.check", check["health"]["missing"], oracle.missing(self.side))
            self.equal("health of fs.check", check["unreachable"], 0 if self.is_whole else len(absent))
        if (check := self.call("fs", "check", True)) is not None:
            skipped = set(check["skipped_shards"])
            checked = {path for path, shard in oracle.shard_of.items() if shard not in skipped}
            self.expect("partial fs.check", self.stuck <= skipped and not (skipped and self.is_readable), check)
            self.equal("partial fs.check", (check["chunks"], check["lost"]), (len(checked), len(checked & set(absent))))

    def worst_file(self) -> tuple[str, set[str]]:
        return min(self.oracle.holders(self.side).items(), key=lambda item: len(item[1]))

    def check_places(self) -> None:
        for shard, key in self.oracle.key_of.items():
            if place := self.ask("locate", self.cluster.locate(key, container=TABLE)):
                self.equal("locate", place["shard"], shard)
                self.expect_holders("locate", place["owners"], shard)
        path, holders = self.worst_file()
        stat = self.call("fs", "stat", path)
        for place in filter(None, (stat and stat["place"], self.call("admin", "locate_file", path))):
            self.equal("locate_file", place["shard"], self.oracle.shard_of[path])
            self.expect_holders("locate_file", place["owners"], self.oracle.shard_of[path])
            self.equal("held", sorted(place["chunks"][0]["held"]), sorted(holders))
            self.expect("held", place["chunks"][0]["health"] != "lost" or path in self.lost, place)
        if stat:
            digest = base64.b64encode(bytes.fromhex(self.oracle.chunk_of[path])).decode()
            self.equal("size", stat["size"], len(self.oracle.contents[path]))
            self.equal("digest", describe(self.header(path))["Repr-Digest"], f"sha-256=:{digest}:")

    def header(self, path: str) -> Header:
        shard = self.oracle.shard_of[path]
        name = min(self.oracle.keepers(shard))
        store = self.up[name].db.replicas[shard].machine.store
        rows = (row for physical in self.oracle.containers(name, shard) for row in store.rows(physical))
        return next(Header.from_value(path, unpack(row.packed)) for row in rows if row.key.endswith(path[3:]))

    def check_view(self) -> None:
        view = self.cluster.view()
        try:
            view.step(0.1)
            self.check_words(view.picture)
            try:
                check_table(self.cluster, view.picture["table"])
                check_graphs(self.cluster)
            except AssertionError:
                self.false["table and graphs"] = traceback.format_exc()
            if self.is_readable:
                path, holders = self.worst_file()
                view.show_file(path)
                self.equal("file mark", set(view.picture["mark"]["owners"]), holders)
                view.show_key(self.oracle.key_of[0], container=TABLE)
                self.expect_holders("key mark", view.picture["mark"]["owners"], 0)
        finally:
            view.close()

    def check_plot(self) -> None:
        path, holders = self.worst_file()
        axes = self.cluster.plot(file=path if self.is_readable else None)
        title = axes.get_title("left")
        for noun, truth in (("shard", self.stuck), ("chunk", self.oracle.absent(self.side))):
            if noun == "shard" or self.is_readable:
                counts = re.findall(rf"(\d+) {noun}s? (?:lost|unreachable)", title)
                self.equal("plot", sum(map(int, counts)), len(truth))
        if self.is_whole or not (self.lost or self.stuck):
            self.equal("plot", "lost" in title, bool(self.lost or self.stuck))
        if self.is_readable:
            self.equal("plot of a file", _nodes_in_caption(axes, path), holders)
            shard, key = max(self.oracle.key_of.items())
            axes = self.cluster.plot(key=key, container=TABLE)
            self.expect_holders("plot of a key", [*_nodes_in_caption(axes, f"{key} belongs to shard {shard}")], shard)

    def check_words(self, picture: dict[str, Any]) -> None:
        story = " ".join(picture["story"].values())
        is_praised = bool(re.search("all healthy|fully replicated", story))
        self.expect("headline", self.is_sound or not is_praised, story)
        self.expect("headline", is_praised or not (self.is_sound and self.is_whole), story)
        self.expect("headline", not self.stuck or not re.search("accepts? writes|for an election", story), story)
        if self.is_whole:
            self.expect("headline", (" lost" in story) == bool(self.lost or self.stuck), story)
        if counted := re.search(r"can write to (\d+) of", story):
            truths = [sum(bool(side & set(accepted)) for accepted in self.commits.values()) for side in self.sides]
            self.expect("headline", int(counted[1]) in truths, story)
        copies = re.match(r"[\d,]+", dict(picture["summary"])["chunks"])
        alive = self.cluster.running()  # A paused node keeps its last known count.
        if len(alive) == len(self.up):
            self.equal("total copies", copies and copies[0], f"{sum(len(self.oracle.disk(name)) for name in alive):,}")
        answers = picture["answers"]
        denies = answers["gauge:missing"][1].startswith("No")
        self.expect("why", not (denies and self.oracle.missing(self.up)), answers["gauge:missing"])
        for shard in self.commits if self.leaderless else self.stuck:
            text = " ".join(answers[f"group:shard {shard}"])
            self.expect("why", not re.search(r"n\d+ lead|election|vote for", text), text)

    def check_status(self) -> None:
        problems = self.cluster.run(_look(_StatusClient(self.cluster)))["problems"]
        self.expect("status", bool(problems) != (self.is_sound and self.is_whole), problems)
        if self.is_whole and self.is_readable:
            self.equal("status", [line.split()[0] for line in problems if line.startswith("/")], self.lost[:10])
        try:
            self.cluster.wait_settled_sync(timeout_s=40 if self.is_readable and self.is_whole else 0.5)
        except gs.GoStoreError as error:
            self.expect("wait_settled", not (self.is_readable and self.is_whole), error)
            if any(not self.oracle.loggers(shard) for shard in self.stuck):
                self.expect("wait_settled", "no replica" in str(error), error)
        else:
            self.expect("wait_settled", not self.stuck)

    def check_writes(self) -> None:
        if self.leaderless and not self.is_readable:
            return  # Substitutes would accept the write in a second, empty file system.
        outcome = self.cluster.try_write_sync(self.via)
        self.expect("try_write", outcome or not self.is_readable, outcome)
        if counted := re.search(r"reaches (\d+) of (\d+) \w+ of shard (\d+)", outcome.sentence):
            reached, voters, shard = map(int, counted.groups())
            self.expect("try_write", 2 * reached <= voters and not self.side & set(self.commits[shard]), outcome)
            self.expect("try_write", reached <= len(self.oracle.loggers(shard) & self.side), outcome)
        shard = min(self.stuck, default=0)
        value = f"<followed at {self.snapshot['time_s']}>"
        key = self.oracle.key_of[shard]
        followed = self.cluster.follow_write_sync(key, value, container=TABLE, via=self.via, timeout_s=1)
        stored = {name for name in self.up if any(value.encode() in data for _, data in self.oracle.files(name))}
        self.expect("follow_write", not (followed and self.stuck), followed)
        for caption in (hop.caption for hop in followed.hops):
            self.expect("follow_write", set(re.findall(r"n\d+(?=.* on disk)", caption)) <= stored, caption)
            self.expect("follow_write", not (self.leaderless and "lead" in caption), caption)
            for name, number in re.findall(r"(n\d+) holds a replica of shard (\d+)", caption):
                self.expect("follow_write", name in self.oracle.loggers(int(number)), caption)
