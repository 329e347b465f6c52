"""Solves the questions with several cases from their text: correctly, or with the named misconception ``flaw``.

This module is the independent reference for the keys, so it imports nothing of GoStore. A solver gets the facts that
the cases share and the text of one case, and returns that case's answer to each part.
"""

import json
import re
from itertools import combinations

from tests.lab.exam import brute_force

SOLVERS = {}
MISCONCEPTIONS = {
    "Vector clocks": [
        "a receipt overwrites",
        "a receipt is not counted",
        "no merge",
        "not transitive",
        "left is before",
    ],
    "A Chandy-Lamport snapshot": ["ignores channels", "records past markers", "records at the last marker"],
}


def solver(title, *misconceptions):
    MISCONCEPTIONS[title] = misconceptions
    return lambda function: SOLVERS.setdefault(title, function)


def solve(question, flaw=""):
    """Return the answer to each part, as a student writes it."""
    facts = " ".join(question.figure.description)
    if question.title not in SOLVERS:
        whole = clocks if question.title == "Vector clocks" else snapshot
        answers = whole(facts, [part.prompt for part in question.parts], flaw)
    else:
        shared, *rest = re.split(r"Case (\w):", facts)
        labels, texts = rest[::2], rest[1::2]
        if "held messages" in question.title:
            shared = facts
        columns = zip(*(SOLVERS[question.title](shared, text, flaw) for text in texts), strict=True)
        answers = [combined(labels, column) for column in columns]
    return [" ".join(map(str, sorted(one) if isinstance(one, set) else one)) or "none" for one in answers]


def combined(labels, column):
    if isinstance(column[0], bool):
        return {label for label, is_true in zip(labels, column, strict=True) if is_true}
    return column[0] if isinstance(column[0], list) else column


def numbers(text):
    return list(map(int, re.findall(r"\b\d+", text)))


def clocks(facts, prompts, flaw):
    clock, concurrent = brute_force.vector_clocks(facts, prompts)
    rows, messages, _ = brute_force.diagram(facts)
    node_of = {event: node for node, row in enumerate(rows) for event in row}
    sends = {receipt: send for send, receipt in messages}
    latest, stamps = [[0] * 3] * 3, {}
    for event, node in sorted(node_of.items()):
        stamp = list(latest[node])
        for entry, count in enumerate(stamps[sends[event]] if event in sends and flaw != "no merge" else ()):
            stamp[entry] = count if flaw == "a receipt overwrites" and entry != node else max(count, stamp[entry])
        stamp[node] += not (event in sends and flaw == "a receipt is not counted")
        stamps[event] = latest[node] = stamp
    pivot = prompts[1][-2]

    def is_direct(a, b):
        return any((node_of[s], node_of[r]) == (node_of[a], node_of[b]) and a <= s and r <= b for s, r in messages)

    if flaw == "not transitive":
        others = node_of.keys() - set(rows[node_of[pivot]])
        concurrent = {one for one in others if not is_direct(one, pivot) and not is_direct(pivot, one)}
    return [stamps[prompts[0][-2]] if flaw else clock, set() if flaw == "left is before" else concurrent]


def snapshot(facts, prompts, flaw):
    received, in_flight = brute_force.snapshot(facts, prompts)
    values = re.findall(r"Payload\((\w)", facts)
    wrong = {"ignores channels": set(), "records past markers": set(values[received[0] :])}
    return [[len(values)] if flaw == "records at the last marker" else received, wrong.get(flaw, in_flight)]


@solver("Cuts", "no message may cross", "the direction is reversed", "every crossing message is in flight")
def cuts(shared, case, flaw):
    verdict, in_flight = brute_force.cut(shared + case, ())
    is_consistent = verdict == "yes"
    wrong = {"no message may cross": is_consistent and not in_flight, "the direction is reversed": not in_flight}
    return wrong.get(flaw, is_consistent), len(in_flight) + (flaw.startswith("every") and not is_consistent)


@solver("Orders of delivery", "causal means FIFO", "FIFO means causal", "causal means the order of the others")
def orders(shared, case, flaw):
    row = ", ".join(f"deliver {value}" for value in re.findall(r"\b[w-z]\b", case))
    order, is_total = brute_force.broadcast_orders(f"n4: {row}. {shared}", ())
    fifo, causal = order != "neither", order == "causal order"
    wrong = {"causal means FIFO": (fifo, fifo), "FIFO means causal": (causal, causal), "": (fifo, causal)}
    return wrong.get(flaw, (fifo, is_total == "yes"))


@solver("Consistency of histories", "sequential respects real time", "causal needs one order", "everything is causal")
def histories(_, case, flaw):
    (model,) = brute_force.consistency(case, ())
    is_causal = model == "causal consistency" or (flaw == "everything is causal" and model == "none of these")
    return model == "sequential consistency" and "real time" not in flaw, is_causal and "one order" not in flaw


@solver("Causal broadcast: held messages", "only FIFO", "vectors must be equal", "no second look", "ignores the origin")
def held(facts, case, flaw):
    def read(text):
        return [(int(node) - 1, json.loads(stamp)) for node, stamp in re.findall(r"from n(\d).*?(\[.*?\])", text)]

    def is_ready(origin, stamp):
        entries = {"only FIFO": {origin}, "ignores the origin": {0, 1, 2, 3} - {origin}}.get(flaw, range(4))
        return stamp == counts if "equal" in flaw else all(stamp[entry] <= counts[entry] for entry in entries)

    counts, waiting, (own,) = numbers(facts)[:4], read(facts), read(case)
    is_first = is_ready(*own)
    for _ in range(1 if flaw == "no second look" else len(waiting)):
        for message in [one for one in waiting if is_ready(*one)]:
            waiting.remove(message)
            counts[message[0]] += 1
    return is_first, own in waiting


@solver("Quorums", "R + W = N is enough", "two majorities", "a majority writes", "a minority may fail", "only W counts")
def quorums(_, case, flaw):
    count, read, write = numbers(case)
    overlaps = all(min(readers) < write for readers in combinations(range(count), read))  # 0 to write - 1 have it
    spare = max(down for down in range(count) if count - down >= read and count - down >= write)
    wrong = {
        "R + W = N is enough": (read + write >= count, spare),
        "two majorities": (2 * min(read, write) > count, spare),
        "a majority writes": (2 * write > count, spare),
        "a minority may fail": (overlaps, (count - 1) // 2),
        "only W counts": (overlaps, count - write),
    }
    return wrong.get(flaw, (overlaps, spare))


@solver(
    "Paxos: an acceptor's answers",
    "ignores ballots", "breaks promises", "forgets", "needs a higher ballot", "needs its Prepare",
    "keeps its first vote",
)  # fmt: skip
def acceptor(shared, case, flaw):
    def answers(ballot, *value):
        wrong = {
            "breaks promises": ballot >= accepted[0],
            "needs a higher ballot": ballot > promised,
            "needs its Prepare": ballot == promised,
            "keeps its first vote": ballot >= promised and not accepted[0],
        }
        return flaw == "ignores ballots" or (wrong.get(flaw, ballot >= promised) if value else ballot > promised)

    promised, accepted = 0, [0, 0]
    for message in map(numbers, re.findall(r"\(.*?\)", shared)):
        if answers(*message):
            promised, accepted = max(promised, message[0]), message if message[1:] else accepted
    promised *= flaw != "forgets"
    return answers(*numbers(case)), accepted


@solver(
    "Paxos: a proposer's value",
    "own", "first", "last", "largest", "smallest", "most frequent", "counts duplicates", "counts old promises",
)  # fmt: skip
def proposer(shared, case, flaw):
    own, ballot = numbers(shared)
    promises = [one.strip(" .") for one in case.split(";") if numbers(one)[0] == ballot or "old" in flaw]
    if len(promises if "duplicates" in flaw else set(promises)) < 3:
        return (0,)
    votes = [numbers(one)[1:] for one in promises if "none" not in one] or [[0, own]]
    values = [value for _, value in votes]
    wrong = {"own": own, "first": values[0], "last": values[-1], "largest": max(values), "smallest": min(values)}
    return ((wrong | {"most frequent": max(values, key=values.count)}).get(flaw, max(votes)[1]),)


@solver(
    "Raft: votes",
    "ignores logs", "the longest log wins", "only the last term", "must be newer", "both must be as large",
    "votes twice", "ignores old terms", "never votes again", "a refusal keeps the vote",
)  # fmt: skip
def votes(shared, case, flaw):
    log, fields = brute_force.raft_fields(shared + case)
    theirs, own = (fields["lastLogTerm"], fields["lastLogIndex"]), (log[-1], len(log))
    is_fresh = {
        "ignores logs": True,
        "the longest log wins": theirs[1] >= own[1],
        "only the last term": theirs[0] >= own[0],
        "must be newer": theirs > own,
        "both must be as large": theirs[0] >= own[0] and theirs[1] >= own[1],
    }.get(flaw, theirs >= own)
    is_cleared = fields["term"] > fields["currentTerm"] and flaw != "never votes again"
    is_current = fields["term"] >= fields["currentTerm"] or flaw == "ignores old terms"
    grants = is_current and is_fresh and (is_cleared or "n3 →" in case or flaw == "votes twice")
    return grants, is_cleared and not grants and flaw != "a refusal keeps the vote"


@solver(
    "Raft: a follower's log",
    "ignores old terms", "only the length", "always truncates", "never truncates", "trusts leaderCommit",
)  # fmt: skip
def appends(shared, case, flaw):
    log, fields = brute_force.raft_fields(shared + case)
    if fields["term"] < fields["currentTerm"] and flaw != "ignores old terms":
        return len(log), fields["commitIndex"]
    index = fields["prevLogIndex"]
    if flaw == "only the length" and index <= len(log):
        case = re.sub(r"prevLogTerm \d+", f"prevLogTerm {log[index - 1]}", case)
    verdict, after, (commit,) = brute_force.raft_append(shared + case, ())
    if verdict == "no":
        return len(after), commit
    length = {"always truncates": index + 1, "never truncates": max(len(log), len(after))}.get(flaw, len(after))
    return length, fields["leaderCommit"] if flaw == "trusts leaderCommit" else commit


@solver("Raft: committing", "counts old terms", "forgets the leader", "needs all", "needs one follower")
def commits(shared, case, flaw):
    log, fields = brute_force.raft_fields(shared)
    needed = {"forgets the leader": 3, "needs all": 4, "needs one follower": 1}.get(flaw, 2)
    own = [index for index, term in enumerate(log, 1) if term == fields["currentTerm"] or "old" in flaw]
    return (max([fields["commitIndex"], *(at for at in own if sum(has >= at for has in numbers(case)) >= needed)]),)


@solver("Two-phase commit: decisions", "a majority", "counts duplicates", "forgets", "commits at a timeout", "revises")
def decisions(_, case, flaw):
    decision, in_favour = "", []
    for event in case.strip(" .").split(", "):
        if event == "restart" and flaw == "forgets":
            decision, in_favour = "", []
        if "yes" in event and (event not in in_favour or flaw == "counts duplicates"):
            in_favour.append(event)
        if decision and flaw != "revises":
            continue
        if len(in_favour) >= 3 - (flaw == "a majority") or (event, flaw) == ("timeout", "commits at a timeout"):
            decision = "commit"
        elif event == "timeout" or event.endswith("no"):
            decision = "abort"
    return decision == "commit", decision == "abort"


@solver("Two-phase commit: a silent coordinator", "gives up", "all yes means commit", "forgets", "only n1 decides")
def termination(_, case, flaw):
    """Find what the coordinator may have decided."""
    possible = {"abort"} if re.search("not voted|voted no", case) and flaw != "only n1 decides" else {"commit", "abort"}
    possible = set(re.findall(r"decision (\w+)", case)) or possible
    if len(possible) == 2 and (flaw == "gives up" or (flaw == "forgets" and "restarted" in case)):
        possible = {"abort"}
    if flaw == "all yes means commit" and case.count("yes") == 3:
        possible = {"commit"}
    return possible == {"abort"}, len(possible) == 2
