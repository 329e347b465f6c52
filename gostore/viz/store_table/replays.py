"""Replays a transaction, a repair or a rumour in the table, because each is over between two pictures.

A replay is a walkthrough (:mod:`gostore.viz.live.walkthrough`) whose steps also have a ``head`` and a ``table``.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final

from gostore.core.health import AVAILABLE
from gostore.core.plural import plural
from gostore.trace.followed_write import format_duration
from gostore.viz.cluster.headline import names_of
from gostore.viz.cluster.view_model import Picture, copies
from gostore.viz.store_table import rows
from gostore.viz.store_table.rows import Line, key_names
from gostore.viz.store_table.table import Table, groups_of, step_table

if TYPE_CHECKING:
    from gostore.testbed.index import StoreIndex
    from gostore.testbed.index.records import Repair, RepairCopy, Transaction, TransactionStep
    from gostore.trace.rumour import Rumour

REPAIR_STEPS_MAX: Final = 6
ARROWS_MAX: Final = 6

_EFFECTS: Final = {"locked": "lock", "refused": "refuse", "commit": "commit", "abort": "release"}

Replay = dict[str, Any]


def _step(head: str, caption: str, offset_s: float, table: Table) -> dict[str, Any]:
    texts = {"label": head, "head": head, "caption": caption, "time": format_duration(offset_s)}
    return {**texts, "table": table, "arrows": [], "roles": {}, "failed": False}


def _replay(kind: str, steps: list[dict[str, Any]]) -> Replay:
    return {"kind": kind, "title": f"Replay of a {kind}", "steps": steps, "note": steps[-1]["head"]}


def transaction_replay(index: StoreIndex, picture: Picture, transaction: Transaction) -> Replay:
    """Return a step for each log entry of a transaction, at the moment at which the shard's leader applied it."""
    steps = []
    for now, step in enumerate(transaction.steps):
        lines = [_participant_line(transaction, shard, now) for shard in transaction.keys]
        lines += [_phase_line(transaction, number, now) for number in range(len(transaction.steps))]
        ring = rows.shards_on_ring(index.shards(), list(transaction.keys))
        if now:
            ring["arrows"] = [[_cause_of(transaction, now).node, step.node, _message_to(transaction, now)]]
        table = step_table(index, picture, "database", {"lines": lines, "ring": ring})
        steps.append(_step(*_describe_phase(transaction, now), step.offset_s, table))
    return _replay("transaction", steps)


def _participant_line(transaction: Transaction, shard: int, now: int) -> Line:
    """Return the replicas that have reported the shard's entries, and how many of these each has yet to apply."""
    own = [step for step in transaction.steps if step.shard == shard]
    done = [step for step in transaction.steps[: now + 1] if step.shard == shard]
    now_s = transaction.steps[now].offset_s
    cells = {node: "held" for step in own for node in step.applied}
    cells |= {step.node: "leader" for step in done[-1:] or own[:1]}
    notes = {}
    for node, state in cells.items():
        lag = sum(node not in step.applied or step.applied[node] > now_s for step in done)
        if lag and state == "held":
            notes[node] = rows.lag_note(lag)
    label = key_names(transaction.keys[shard])
    name = f"shard {shard}"
    return {"kind": "shard", "id": name, "label": label, "note": f"in {name}", "cells": cells, "notes": notes}


def _phase_line(transaction: Transaction, number: int, now: int) -> Line:
    step = transaction.steps[number]
    is_done = number <= now
    delay = f" +{format_duration(step.offset_s)}" if is_done and number else ""
    effect = _EFFECTS[step.outcome]
    keys = key_names(transaction.keys.get(step.shard, ()))
    line: Line = {
        "kind": "step",
        "label": f"{number + 1} {step.phase.capitalize()}{delay}",
        "note": f"{effect}s {keys}" if is_done else f"will {effect} {keys}",
        "is_chosen": number == now,
        "cells": {step.node: step.outcome if is_done else "next"},
        "notes": {step.node: step.outcome},
    }
    if number:
        line["arrow"] = [_cause_of(transaction, number).node, _message_to(transaction, number)]
    return line


def _cause_of(transaction: Transaction, number: int) -> TransactionStep:
    """Return the step that led to another: a refusal or the last vote for the decision, and else the coordinator's."""
    before = transaction.steps[:number]
    if transaction.steps[number].phase == "decide":
        return next((step for step in before if step.outcome == "refused"), before[-1])
    return [step for step in before if step.shard == before[0].shard][-1]


def _message_to(transaction: Transaction, number: int) -> str:
    step = transaction.steps[number]
    if step.phase != "decide":
        return "prepare" if step.phase == "prepare" else step.outcome
    if _cause_of(transaction, number).outcome == "refused":
        return "no"
    return "yes" if step.outcome == "commit" else ""


def _describe_phase(transaction: Transaction, now: int) -> tuple[str, str]:
    done = transaction.steps[: now + 1]
    step = done[-1]
    keys = key_names(transaction.keys.get(step.shard, ()))
    latest = {one.shard: one.outcome for one in done}
    locked = [key for shard in latest if latest[shard] == "locked" for key in transaction.keys.get(shard, ())]
    refusal = next((one for one in done if one.reason), None)
    why = f"Shard {refusal.shard} refused: {refusal.reason}." if refusal else "Not every shard voted yes in time."
    if step.outcome == "locked":
        return f"Shard {step.shard} locks {keys}, and votes yes.", "The lock stays until the transaction is decided."
    if step.outcome == "refused" and locked:
        return "The transaction cannot commit.", why
    if locked:
        waits = "stays locked until its shard hears" if len(locked) == 1 else "stay locked until their shards hear"
        return f"The transaction is decided: {step.outcome}.", f"{key_names(locked)} {waits} of the decision."
    if step.outcome != "commit":
        return "The transaction has aborted.", f"{why} Nothing was written."
    if step.phase == "write":
        return "The transaction has committed.", f"It touches only shard {step.shard}, so it needs no locks."
    return "The transaction has committed.", "Each of its shards has applied it, and released its locks."


def repair_replay(index: StoreIndex, picture: Picture, repair: Repair, path: str) -> Replay:
    """Return the state before a repair and after each of a few batches of its copies, with the file ``path`` on top."""
    made = repair.copies
    repair = repair._replace(follows_failure=repair.follows_failure or index.is_mirrored())
    batches = min(len(made), REPAIR_STEPS_MAX)
    ends = [len(made) * batch // batches for batch in range(batches + 1)]
    path = path or index.path_of(made[-1].chunk) or ""
    steps = []
    for done, following in zip(ends, [*ends[1:], len(made)], strict=True):
        earlier = index.before(made[done:], were_missing=repair.follows_failure)
        row = rows.files_row(earlier, groups_of(picture), path)
        for line in row["lines"]:
            if line["kind"] == "chunk":
                line["notes"] = {copy.node: "new" for copy in made[:done] if copy.chunk == line["id"]}
        row["ring"]["arrows"] = _copy_arrows(earlier, path, made[done:], following - done)
        if picture.get("chunks"):
            row["ring"]["chunks"] = earlier.dots()
        head = f"Repair: {done:,} of {copies(len(made))} made."
        caption = _describe_progress(index, earlier, repair, done)
        steps.append(_step(head, caption, made[max(done - 1, 0)].offset_s, step_table(earlier, picture, "files", row)))
    return _replay("repair", steps)


def _describe_progress(present: StoreIndex, earlier: StoreIndex, repair: Repair, done: int) -> str:
    """Describe a repair after ``done`` copies. The table shows later changes too, so the caption names them."""
    waiting = plural(len({copy.chunk for copy in repair.copies[done:]}), "chunk")
    if done == len(repair.copies):
        sentences = ["These copies have all arrived."]
    elif not repair.follows_failure:
        sentences = [f"{waiting} still to be copied to an owner."]
    else:
        sentences = [f"{waiting} still short of a copy."]
        if not earlier.totals().unread_shards and all(file.health in AVAILABLE for file in earlier.files(1)):
            sentences.append("Every file is readable.")
    if lacking := present.totals().short_chunks:
        sentences.append(f"At present, {plural(lacking, 'chunk')} {'lacks' if lacking == 1 else 'lack'} a copy.")
    if deleted := sum(present.path_of(chunk) is None for chunk in {copy.chunk for copy in repair.copies}):
        sentences.append(f"Not shown: {plural(deleted, 'chunk')} that no known file uses.")
    if repair.count > len(repair.copies):
        sentences.append(f"{repair.count - len(repair.copies):,} later copies are not replayed.")
    return " ".join(sentences)


def _copy_arrows(index: StoreIndex, path: str, pending: Sequence[RepairCopy], batch_size: int) -> list[list[str]]:
    """Return the copies that the file is about to get, or else those of the next batch."""
    file = index.file(path)
    letters = {chunk.key: rows.letter_of(chunk) for chunk in file.chunks} if file else {}
    links: dict[tuple[str, str], list[str]] = {}
    for copy in pending:
        if copy.chunk in letters:
            links.setdefault((copy.source, copy.node), []).append(letters[copy.chunk])
    labels = {link: f"copy {names_of(sorted(names), 2)}" for link, names in links.items()}
    labels = labels or {(copy.source, copy.node): "" for copy in pending[:batch_size]}
    return [[*link, label] for link, label in labels.items()][:ARROWS_MAX]


def rumour_replay(index: StoreIndex, picture: Picture, rumour: Rumour) -> Replay:
    """Return a step for each node that has heard a rumour."""
    rumour = rows.with_all_uninformed(index, rumour)
    audience = [*(arrival.node for arrival in rumour.arrivals), *rumour.uninformed]
    steps = []
    for count, beliefs in enumerate(index.activity.beliefs_during(rumour), 1):
        arrival = rumour.arrivals[count - 1]
        lines = [rows.heading("Each column is what that node believes"), rows.belief_line(rumour.member, beliefs)]
        lines += rows.rumour_lines(rumour, count)
        summary: dict[str, Any] = {node["id"]: {"word": "\u2013"} for node in picture["nodes"]}
        summary |= {node: {"count": rumour.epoch} for node in audience[:count]}
        summary |= {node: {"word": "old", "is_behind": True} for node in audience[count:]}
        row = {"lines": lines, "ring": rows.rumour_on_ring(rumour, count), "summary": summary}
        head = f"{count} of {len(audience)} {'know' if count > 1 else 'knows'} that {rows.news_of(rumour)}."
        caption = f"The master, {audience[0]}, decided it. {rumour.caption(arrival) if count > 1 else ''}".strip()
        steps.append(_step(head, caption, arrival.time_s, step_table(index, picture, "members", row)))
    return _replay("rumour", steps)
