"""Solves exam questions from the text that a student gets, by the definitions and by brute force.

This module is the independent reference for the keys, so it imports nothing of GoStore.
"""

import json
import re
from itertools import permutations


def solve(title, facts, prompts):
    """Return the answer to each prompt: the text of a choice, a list of numbers or a set of letters."""
    return SOLVERS[title](facts, prompts)


def yes_no(truth):
    return "yes" if truth else "no"


def closure(pairs):
    pairs = set(pairs)
    while more := {(a, d) for a, b in pairs for c, d in pairs if b == c} - pairs:
        pairs |= more
    return pairs


def diagram(facts):
    """Return each node's events, the messages, and the happened-before relation."""
    rows = [re.findall(r"\b[a-z]\b", row) for row in re.findall(r"has the events (.*?)\.", facts)]
    messages = re.findall(r"sent at (\w) and received at (\w)", facts)
    local = [(row[i], row[j]) for row in rows for j in range(len(row)) for i in range(j)]
    return rows, messages, closure(local + messages)


def vector_clocks(facts, prompts):
    rows, _, before = diagram(facts)
    *asked, pivot = (prompt[-2] for prompt in prompts)
    clocks = [[sum(other == event or (other, event) in before for other in row) for row in rows] for event in asked]
    others = {event for row in rows for event in row} - {pivot}
    return [*clocks, {event for event in others if (event, pivot) not in before and (pivot, event) not in before}]


def cut(facts, _):
    rows, messages, before = diagram(facts)
    lasts = re.search(r"directly after (\w), (\w) and (\w)", facts).groups()
    inside = {event for row, last in zip(rows, lasts, strict=True) for event in row[: row.index(last) + 1]}
    is_closed = all(cause in inside for cause, effect in before if effect in inside)
    return [yes_no(is_closed), {send for send, receipt in messages if send in inside and receipt not in inside}]


def broadcast_orders(facts, _):
    rows = [re.findall(r"(broadcast|deliver) (\w)", row) for row in facts.split(".")[:-1]]
    logs = [[value for verb, value in row if verb == "deliver"] for row in rows]
    direct = [
        (row[i], row[j][1]) for row in rows for j in range(len(row)) if row[j][0] == "broadcast" for i in range(j)
    ]
    fifo = [(first, second) for (verb, first), second in direct if verb == "broadcast"]
    causal = closure((first, second) for (_, first), second in direct)

    def is_kept(pairs):
        return all(log.index(first) < log.index(second) for log in logs for first, second in pairs)

    order = "causal order" if is_kept(causal) else "FIFO order, but not causal order" if is_kept(fifo) else "neither"
    return [order, yes_no(logs[0] == logs[1] == logs[2])]


def consistency(facts, _):
    found = re.findall(r"(\w): (read|write)\((\w)(?:, |\) → )(\d)\)? lasts from (\d+) to (\d+)", facts)
    operations = [
        (client, kind, key, int(value), int(start), int(end)) for client, kind, key, value, start, end in found
    ]
    real_time = {(a, b) for a in operations for b in operations if a[5] < b[4]}
    program = {(a, b) for a, b in real_time if a[0] == b[0]}
    reads_from = {
        (a, b) for a in operations for b in operations if (a[1], b[1]) == ("write", "read") and a[2:4] == b[2:4]
    }

    def is_legal(order):
        memory = {"x": 0, "y": 0}
        for _, kind, key, value, *_ in order:
            if kind == "write":
                memory[key] = value
            elif memory[key] != value:
                return False
        return True

    def has_order(some, pairs):
        pairs = [(a, b) for a, b in pairs if a in some and b in some]
        legal = filter(is_legal, permutations(some))
        return any(all(order.index(a) < order.index(b) for a, b in pairs) for order in legal)

    if has_order(operations, real_time):
        return ["linearizability"]
    if has_order(operations, program):
        return ["sequential consistency"]
    views = ([one for one in operations if one[1] == "write" or one[0] == client] for client in "ABC")
    causality = closure(program | reads_from)
    return ["causal consistency" if all(has_order(view, causality) for view in views) else "none of these"]


def inputs_in(facts):
    """Return the sender, or None for a local step, and the text of each step in a sequence diagram."""
    return [(sender or None, text) for sender, text in re.findall(r"Step \d+: (?:(n\d) → )?n\d: (.*?)\.(?: |$)", facts)]


def snapshot(facts, _):
    steps = inputs_in(facts)
    markers = {sender: at for at, (sender, text) in enumerate(steps) if text.startswith("Marker")}
    first = min(markers.values())
    return [
        [first],
        {text[-2] for at, (sender, text) in enumerate(steps) if first < at < markers[sender] and "Pay" in text},
    ]


def causal_delivery(facts, _):
    def deliverable(steps):
        messages = [(int(sender[1]) - 1, json.loads(text[8:-4]), text[-2]) for sender, text in steps]
        done = set()
        for _ in messages:
            counts = [sum(origin == node and value in done for origin, _, value in messages) for node in range(4)]
            done |= {value for _, past, value in messages if all(map(int.__le__, past, counts))}
        return done

    steps = inputs_in(facts)
    return [deliverable(steps) - deliverable(steps[:-1]), {text[-2] for _, text in steps} - deliverable(steps)]


def acceptor(facts, _):
    promised = 0
    accepted = None
    for kind, number, value in re.findall(r"(Prepare|Accept)\((\d+)\.n\d(?:, (\w))?", facts):
        if int(number) < promised:
            reply = "nothing"
        elif kind == "Prepare":
            reply = f"Promise that reports {accepted}"
        else:
            reply, accepted = "Accepted", value
        promised = max(promised, int(number))
    return [reply, accepted]


def proposer(facts, _):
    if len(set(re.findall(r"(n\d) → n1: Promise", facts))) + 1 < 3:
        return ["nothing"]
    reported = [(int(number), value) for number, value in re.findall(r"\((\d+)\.n\d, (\w)\)", facts)]
    return [f"Accept with the value {max(reported, default=(0, 'w'))[1]}"]


def raft_fields(facts):
    """Return n1's log, and the first number after each name, which for ``currentTerm`` is that of n1."""
    log = json.loads(re.search(r"\[.*?\]", facts)[0])
    return log, {name: int(number) for name, number in reversed(re.findall(r"(\w+) (\d+)", facts))}


def raft_vote(facts, _):
    log, fields = raft_fields(facts)
    voted = "nobody" if fields["term"] > fields["currentTerm"] else re.search(r"votedFor (\w+)", facts)[1]
    is_fresh = fields["lastLogTerm"] > log[-1] or (
        fields["lastLogTerm"] == log[-1] and fields["lastLogIndex"] >= len(log)
    )
    grants = fields["term"] >= fields["currentTerm"] and voted == "nobody" and is_fresh
    return [yes_no(grants), [max(fields["term"], fields["currentTerm"])], "n2" if grants else voted]


def raft_append(facts, _):
    log, fields = raft_fields(facts)
    index = fields["prevLogIndex"]
    if index > len(log) or log[index - 1] != fields["prevLogTerm"]:
        return ["no", log, [fields["commitIndex"]]]
    for term in json.loads(re.search(r"entries (\[.*?\])", facts)[1]):
        if log[index : index + 1] != [term]:
            log = [*log[:index], term]
        index += 1
    return ["yes", log, [max(fields["commitIndex"], min(fields["leaderCommit"], index))]]


def coordinator(facts, _):
    decision = "undecided"
    in_favour = set()
    for sender, text in inputs_in(facts):
        before = decision
        if text == "Vote(yes)":
            in_favour.add(sender)
        if before == "undecided" and text in ("Vote(no)", "its timer expires"):
            decision = "abort"
        elif before == "undecided" and len(in_favour) == 3:
            decision = "commit"
    is_sent = decision != before or (text == "Inquiry" and decision != "undecided")
    return [f"Decision({decision})" if is_sent else "nothing", decision]


def participant(facts, _):
    texts = [text for _, text in inputs_in(facts)]
    if texts[-1].startswith("Decision"):
        return ["nothing", texts[-1][9:-1]]
    if texts[-1] == "its timer expires":
        return ["Inquiry", "undecided"]
    has_refused = "request: refuse" in texts[: texts.index("Prepare")]
    return ["Vote(no)", "abort"] if has_refused else ["Vote(yes)", "undecided"]


SOLVERS = {
    "Vector clocks": vector_clocks,
    "A cut": cut,
    "Orders of broadcast": broadcast_orders,
    "Consistency models": consistency,
    "A Chandy-Lamport snapshot": snapshot,
    "Causal broadcast": causal_delivery,
    "Paxos: an acceptor": acceptor,
    "Paxos: a proposer": proposer,
    "Raft: a vote": raft_vote,
    "Raft: appending entries": raft_append,
    "Two-phase commit: the coordinator": coordinator,
    "Two-phase commit: a participant": participant,
}
