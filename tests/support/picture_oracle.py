"""Checks every picture that a simulated store's view emits, and every step of its replays, against the nodes.

A picture is compared while the simulation stands at its moment. A step is compared with a record that was made inside
the callback of its event. A claim about a file's readability starts a read through each node.
"""

import re
from collections import Counter
from types import SimpleNamespace

import gostore as gs
from gostore.common.adaptive_timeouts import BACKLOG_S
from gostore.common.errors import NotFound
from tests.support.index_oracle import WORDS, Holdings, check_table
from tests.support.replica_oracle import check_replicas

READ_S = 3.0
LAG_S = 0.6
"""The virtual time after which a change has had its picture."""


class PictureOracle:
    def __init__(self, cluster, view, contents):
        self.cluster, self.view, self.contents = cluster, view, contents
        self.followed = None
        self.counts = Counter()
        self.errors = []
        self.records = []
        self.claims = {}
        self.trials = []
        view.observe(self._on_picture, "picture")
        cluster.events.subscribe(self._record, ("transaction", "commit", "conflict", "chunk_copied", "member"))

    def _on_picture(self, change):
        try:
            self._check_picture(change.new)
        except Exception as error:  # The view would only log it.
            error.add_note(f"at {self.cluster.sim.now}: {change.new['story']}")
            self.errors.append(error)

    def _check_picture(self, picture):
        cluster, table = self.cluster, picture["table"]
        self.counts["pictures"] += 1
        assert (picture["time_s"], picture["note"]) == (round(cluster.sim.now, 3), ""), picture["note"]
        truth = Holdings(cluster, is_quiet=False)
        cut = {frozenset(link) for link, effect in cluster.faults.links().items() if effect.drop >= 1}
        assert {frozenset((link["a"], link["b"])) for link in picture["links"]} == cut
        headline = picture["news"] if table["rows"][table["open"]].get("subject") else picture["story"]["head"]
        assert headline.startswith("Network partition") == any(link <= set(truth.up) for link in cut)
        for node in picture["nodes"]:
            life = cluster.process_state(node["id"])
            assert (node["state"] == "paused", node["state"] == "down") == (life == "paused", not life.alive), node
        for line in table["rows"]["database"]["lines"]:
            if line.get("note") == "no quorum":
                assert "leader" not in line["cells"].values(), line
        self._try_claims(table["rows"]["files"]["lines"], truth)
        check_table(cluster, table, truth)
        if self.followed and table["selection"]:
            self.counts.update(check_replicas(cluster, table, *self.followed))

    def _try_claims(self, lines, truth):
        members = [name for name in truth.up if truth.belief(name, name) == "online"]
        for line in (line for line in lines if line["label"] in self.contents):
            path, note = line["label"], line["note"]
            former = self.claims.get(path)
            if former is None or former.note != note:
                if former is not None:
                    former.until_s = self.cluster.sim.now
                trial = SimpleNamespace(path=path, note=note, since_s=self.cluster.sim.now, until_s=None, reads={})
                self.claims[path] = trial
                if former is not None and not note.startswith("may fail"):  # The first fault meets cold caches.
                    self.trials.append(trial)
                    for node in members:
                        self.cluster.sim.client().spawn(self._read(trial, node), name="trial read")

    async def _read(self, trial, node):
        faults = self.cluster.events.recent(5, kinds=["fault"])
        if any(event.data["fault"] == "resume" and event.time_s > self.cluster.sim.now - BACKLOG_S for event in faults):
            await self.cluster.sleep(BACKLOG_S)  # For this long, a resumed node takes new requests for expired ones.
        try:
            await self.cluster.call(node, "fs", "read", trial.path, timeout_s=READ_S)
            trial.reads[node] = self.cluster.sim.now, None
        except gs.GoStoreError as error:
            trial.reads[node] = self.cluster.sim.now, error

    def check_reads(self):
        """Judge the reads during which the claim has stood, and no fault has occurred."""
        faults = [event.time_s for event in self.cluster.events.of_kind("fault")]
        for trial in self.trials:
            is_denied = trial.note.startswith(("unreadable", "lost"))
            named = re.findall(r"n\d+", trial.note)
            for node, (end_s, error) in trial.reads.items():
                is_withdrawn = trial.until_s is not None and trial.until_s <= end_s + LAG_S
                if is_withdrawn and (is_denied != bool(error)):
                    self.counts["reads after their claim"] += 1
                elif any(trial.since_s < at <= end_s for at in faults) or (named and node not in named):
                    continue
                elif trial.note == "some nodes":
                    assert not all(error for _, error in trial.reads.values()), trial
                else:
                    assert is_denied == bool(error), (node, trial)
                    self.counts["failed reads" if error else "reads"] += 1

    # replays

    def _record(self, event):
        truth = Holdings(self.cluster, is_quiet=False)
        shards = range(len(next(iter(truth.up.values())).db.replicas))
        record = SimpleNamespace(
            event=event,
            disks=truth.disks,
            epochs={name: node.cls.view.epoch for name, node in truth.up.items()},
            beliefs={name: truth.belief(name, event.data.get("member")) for name in truth.up},
            shards=[{name: own.replication.status() for name, own in truth.replicas(n).items()} for n in shards],
        )
        self.records.append(record)

    def check_replays(self):
        """Replay the latest transaction, repair and rumour, whatever has happened since."""
        activity = self.view._controller.source.index.activity
        selection = self.view._controller.source.subject.selection
        for kind in ("transaction", "repair", "rumour"):
            try:
                self.view._controller.source.replay_row(kind)
            except NotFound:
                continue
            if kind == "transaction":
                times = [step.order for step in activity.transactions(selection.places)[0].steps]
            elif kind == "repair":
                done = [int(step["head"].split()[1]) for step in self.view.walkthrough["steps"]]
                times = [activity.repair().copies[max(count - 1, 0)].order for count in done]
            else:
                times = [arrival.event.time_s for arrival in self.cluster.follow_rumour().arrivals]
            for step, time_s in zip(self.view.walkthrough["steps"], times, strict=True):
                if records := [record for record in self.records if record.event.time_s == time_s]:
                    self.counts[f"steps of {kind}s"] += 1
                    self._check_step(step, records)

    def _check_step(self, step, records):
        # One callback may install several membership views.
        record = records[-1] if step["table"]["open"] == "members" else records[0]
        disks = dict(record.disks)
        if step["head"].startswith("Repair: 0 "):
            disks[record.event.node] = disks[record.event.node] - {record.event.data["chunk"]}
        rows = step["table"]["rows"]
        columns = list(disks)
        if step["table"]["open"] == "database":  # A transaction omits the nodes that hold nothing in any step.
            lines = [
                line for one in self.view.walkthrough["steps"] for line in one["table"]["rows"]["database"]["lines"]
            ]
            columns = [name for name in disks if any(name in line["cells"] for line in lines)]
        assert step["table"]["columns"] == columns
        for name, cell in rows["members"]["summary"].items():
            assert cell.get("word") != "down" or name not in record.epochs, (name, step)
            assert "count" not in cell or cell["count"] <= record.epochs[name], (name, step)
        for line in rows[step["table"]["open"]]["lines"]:
            cells = line.get("cells", {})
            known = {name for name in record.epochs if cells.get(name) != "unknown"}
            held = {name for name, cell in cells.items() if cell in ("held", "leader")}
            where = (step["head"], line, record.event)
            if line["kind"] in ("chunk", "shard"):
                self.counts.update("unknown cells" if cell == "unknown" else "cells" for cell in cells.values())
                assert not any(cells.get(name) == "down" for name in known), where
            if line["kind"] == "chunk":
                # A batch of copies is on the disk just before the events that report them.
                at_once = [one.event for one in self.records if 0 <= one.event.time_s - record.event.time_s < 0.001]
                known -= {event.node for event in at_once if event.data.get("chunk") == line["id"]} - held
                assert held == {name for name in known if line["id"] in disks[name]}, where
            elif line["kind"] == "shard":
                replicas = record.shards[int(line["id"].split()[1])]
                voters = {name for name in replicas if all(name in own.members for own in replicas.values())}
                voters -= {name for name in voters if replicas[name].role == "recovering"}  # It is still being filled.
                assert voters & known <= held <= set(replicas), where
                assert all(replicas[name].role == "primary" for name in held if cells[name] == "leader"), where
            elif line["kind"] == "belief":
                beliefs = next(one.beliefs for one in records[::-1] if one.event.data.get("member") == line["id"])
                for name in known & set(cells):
                    assert cells[name] == WORDS.get(beliefs[name], beliefs[name]), (name, beliefs, where)
