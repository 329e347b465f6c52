"""Compares the picture of the gossip with the nodes' events and beliefs, and its durations with the loop's clock.

:func:`check_gossip` checks the names, the arrows and the counts, and :func:`check_durations` the timeline and all
times. Neither uses a hybrid logical stamp, or the code that the picture takes its times from.
"""

from __future__ import annotations

import math
import re
from itertools import combinations

import pytest

from gostore.viz.graphs.sketch import ACCENT
from gostore.viz.palette import DROP, GONE, LINE
from tests.support.sketch_oracle import NAME, NAMES, check_words, names_in

TIME = r"[\d.]+ m?s\b"
FAULT = "down|stopped|paused|cut off|not answering"
SOME = rf"{NAMES}(?: and \d+ more)?"
FAULT_KINDS = {
    "crashes": {"kill"},
    "loses power": {"power_cut"},
    "loses its disk": {"lose_disk"},
    "is paused": {"pause"},
    "is cut off": {"partition", "isolate"},
    "resumes": {"resume"},
}
SINGULARS = {
    "crash": "crashes",
    "lose power": "loses power",
    "lose their disks": "loses its disk",
    "are paused": "is paused",
    "are cut off": "is cut off",
}
FAILURE = rf"(?:master )?({NAMES}|zone \S+|\d+ nodes) ({'|'.join([*SINGULARS, *SINGULARS.values()])})"
TOGETHER_S = 0.1


class LoopTimes:
    """Notes the simulation's time at each event. For real nodes, and for earlier events, it takes their loops' time."""

    KINDS = ("member", "suspect", "fault", "raft_leader", "node_started")

    def __init__(self, cluster):
        self.cluster = cluster
        self.is_simulated = hasattr(cluster, "sim")
        self.noted = [(event.time_s - cluster.events.origin_s, event) for event in cluster.events.select(*self.KINDS)]
        cluster.events.subscribe(self._note, self.KINDS)

    def _note(self, event):
        time_s = self.cluster.sim.now if self.is_simulated else event.time_s - self.cluster.events.origin_s
        self.noted.append((time_s, event))

    def of(self, kind, node=None, **fields):
        """Return the times and the events of one kind that have these fields, in order of time."""
        events = [(time_s, one) for time_s, one in self.noted if one.kind == kind and node in (None, one.node)]
        return sorted(((t, one) for t, one in events if fields.items() <= one.data.items()), key=lambda pair: pair[0])


def is_time(words, time_s):
    """Return whether a text is a time, rounded to its last digit."""
    number, unit = words.lstrip("+").split()
    error = 0.501 * 10 ** -len(number.partition(".")[2]) if float(number) or "." in number else 1e-6
    return abs(float(number) - time_s * (1000 if unit == "ms" else 1)) <= error


def take_timeline(reading):
    """Return the heading of the timeline and its rows, each a list of texts. Mark them as read."""
    (heading,) = reading.take_matching(r"timeline \(.*\)")
    starts = reading.take(lambda text: text.y > heading.y and text.x < 60 and re.fullmatch(TIME, text.words))
    return heading, [[start, *reading.take_line(start.y)] for start in sorted(starts, key=lambda text: text.y)]


def check_durations(reading, times):
    """Check every duration in a fresh reading against a :class:`LoopTimes`. Return how many there are."""
    if "decides that" not in reading.words:
        assert not [words for words in reading.words if re.search(TIME, words)]
        return 0
    heading, rows = take_timeline(reading)
    (news,) = reading.take_matching(rf"{NAME} (is|has) \w+")
    member, _, state = news.words.split()
    changes = times.of("member", member=member, state=state)
    decisions = [pair for pair in changes if list(pair[1].data["path"]) == [pair[1].node]]
    decided_s, decision = max(decisions, key=lambda pair: (pair[1].data["epoch"], -pair[0]))
    delays = {}
    for time_s, event in changes:
        if event.data["epoch"] >= decision.data["epoch"] and event.data["path"]:
            delays.setdefault(event.node, time_s - decided_s)
    discs = {text.words: (text.x, text.y) for text in reading.take_matching(NAME)}

    check_age(heading.words, times.cluster.time_s - decided_s, slack_s=0.01 if times.is_simulated else 5)
    moments = [moments_of(row[1].words, times, decision, decided_s, delays) for row in rows]
    shown = [row[0].words for row in rows]
    # A row may fit several events, such as two crashes of one node. One start must explain all rows.
    explanations = [
        [
            next((one for one in row if is_time(words, one - start_s)), None)
            for words, row in zip(shown, moments, strict=True)
        ]
        for start_s in moments[0]
    ]
    true_s = next((found for found in explanations if None not in found), None)
    assert true_s, f"wrong duration: {[[text.words for text in row[:2]] for row in rows]} against {moments}"
    assert true_s == sorted(true_s), "wrong order"
    check_bars(reading, rows, true_s, member, times)

    last_s = delays[rows[-1][1].words.split()[0]]
    count = len(rows)
    for text in reading.take_matching(rf"\+?{TIME}"):  # Without a sign, it is the end of the curve's axis.
        delay_s = delays[nearest(discs, (text.x, text.y - 18))] if text.words[0] == "+" else last_s
        assert is_time(text.words, delay_s), f"wrong duration: {text.words} instead of {delay_s}"
        count += 1
    for text in reading.take_matching(f"≤ {TIME}"):
        delay_s = max(delays[name] for name, (x, _) in discs.items() if abs(x - text.x) < 1 and name in delays)
        assert is_time(text.words[2:], delay_s), f"wrong duration: {text.words} instead of {delay_s}"
        count += 1
    for name, words in re.findall(rf"({NAME}) heard it [^,.]*, after ({TIME})", reading.story):
        assert is_time(words, delays[name]), f"wrong duration: {words} instead of {delays[name]}"
        count += 1
    assert not [text.words for text in reading.unread if re.search(TIME, text.words)]
    return count


def check_age(words, age_s, slack_s):
    number, unit = match.groups() if (match := re.search(r"(\d+) (s|min) ago", words)) else (0, "s")
    least_s = int(number) * (60 if unit == "min" else 1)
    assert least_s - 0.01 <= age_s < least_s + (60 if unit == "min" else 10) + slack_s, f"wrong age: {words}, {age_s}"


def moments_of(words, times, decision, decided_s, delays):
    """Return the times at which a row of the timeline was true."""
    member = decision.data["member"]
    if re.fullmatch(FAILURE, words):
        return sorted((time_s for time_s in failures_of(words, times) if time_s <= decided_s), reverse=True)
    name, rest = re.fullmatch(rf"(?:master )?({NAME}|the network) (.*)", words).groups()
    if rest.startswith("declares"):
        assert (name, rest) == (decision.node, f"declares {member} {decision.data['state'].replace('left', 'gone')}")
        return [decided_s]
    if rest.endswith("to hear"):
        return [decided_s + delays[name]]
    if rest == f"suspects {member} first":
        doubts = times.of("suspect", member=member)
        # A node behind a partition may have suspected it before, so a fault lets the count begin anew.
        starts = [-math.inf, *(time_s for time_s, _ in times.of("fault"))]
        firsts_s = {
            next((time_s for time_s, one in doubts if time_s > start_s and one.data["incarnation"] == life), None)
            for start_s in starts
            for life in {event.data["incarnation"] for _, event in doubts}
        }
        found = [(time_s, event) for time_s, event in doubts if time_s in firsts_s and event.node == name]
    elif rest == "is elected master":
        found = [pair for pair in times.of("raft_leader", group="masters") if pair[0] <= decided_s][-1:]
        assert [event.node for _, event in found] == [name]
    elif rest == "starts":
        found = times.of("node_started", name)
    elif rest == "heals":
        found = times.of("fault", fault="heal")
    else:
        faults = [pair for pair in times.of("fault") if pair[1].data["fault"] in FAULT_KINDS[rest]]
        found = [pair for pair in faults if name in names_in(str(pair[1].data["arguments"]))]
    return sorted({time_s for time_s, _ in found if time_s <= decided_s}, reverse=True)


def failures_of(words, times):
    """Return the nodes that a row such as "zone z2 crashes" may stand for, by the time at which the first failed."""
    subject, verb = re.fullmatch(FAILURE, words).groups()
    faults = [pair for pair in times.of("fault") if pair[1].data["fault"] in FAULT_KINDS[SINGULARS.get(verb, verb)]]
    named = set(times.cluster.nodes_in(subject[5:])) if subject.startswith("zone ") else names_in(subject)
    found = {}
    for start_s, first in faults:
        hit = [names_in(str(one.data["arguments"])) for time_s, one in faults if 0 <= time_s - start_s <= TOGETHER_S]
        together = set().union(*hit)
        if named <= together and named & names_in(str(first.data["arguments"])):
            found[start_s] = named
        elif not named and len(together) >= int(subject.split()[0]):
            found[start_s] = together
    return found


def check_bars(reading, rows, true_s, member, times):
    """Check that each labelled bar spans the wait for its row, on the scale of the line beneath it.

    The failure of a node that is neither the news nor a master begins no wait.
    """
    rects = [one for one in reading.elements if one.tag == "rect" and one.get("fill") in (GONE, ACCENT)]
    starts_s = []
    for row, time_s in zip(rows, true_s, strict=True):
        bars = [one for one in rects if 0 < float(one.get("y")) + float(one.get("height")) - row[0].y < 6]
        assert len(bars) == len(row[2:]), "a bar lacks its label"
        for bar in bars:
            ((left, _, right, _),) = (line for line in reading.paths() if len(line) == 4 and 0 < line[1] - row[0].y < 6)
            scale = (right - left - 2) / (true_s[-1] - true_s[0] or 1)
            spans = [(left + scale * (one - true_s[0]), max(scale * (time_s - one), 2)) for one in starts_s]
            drawn = float(bar.get("x")), float(bar.get("width"))
            assert any(drawn == pytest.approx(span, abs=0.3) for span in spans), "wrong bar"
        words = row[1].words
        victims = failures_of(words, times)[time_s] if re.fullmatch(FAILURE, words) else {member}
        masters = {one.node for at_s, one in times.of("raft_leader", group="masters") if at_s <= time_s}
        if words.startswith("master ") or (member in victims and not re.match(r"\d", words)):
            starts_s = [time_s]
        elif len(victims) > 1 and victims & {member, *masters}:  # The row does not say whether it has the master.
            starts_s.append(time_s)


def nearest(discs, point):
    return min(discs, key=lambda name: math.dist(discs[name], point))


def is_set(words, names, everybody):
    """Return whether words such as "all nodes except n4" or "n1, n2 and 3 more" describe a set of nodes."""
    if words.startswith("all nodes except"):
        return names == everybody - names_in(words)
    if match := re.fullmatch(r"(all )?(\d+) nodes?", words):
        return len(names) == int(match[2]) and (not match[1] or names == everybody)
    more = re.search(r"(\d+) more", words)
    return names_in(words) <= names and len(names) == len(names_in(words)) + int(more[1] if more else 0)


def check_gossip(reading, now, before):
    if "decides that" in reading.words:
        check_rumour(reading, now, before)
    else:
        check_beliefs(reading, now, before)


def is_belief(sentence, believers, alive, everybody):
    who, whom, others = re.fullmatch(r"(.*) believes? (.*) to be alive(?:, but not (.*))?", sentence).groups()
    if not is_set(who, believers, everybody):
        return False
    if whom == "each other":
        return believers == alive and is_set(others or "", everybody - alive, everybody)
    return believers == alive if whom == "only itself" else is_set(whom, alive, everybody)


def check_beliefs(reading, now, before):
    beliefs = now.snapshot["beliefs"]
    everybody = set(now.nodes)
    alive = {
        a: {a} | {b for b in everybody & beliefs[a].keys() if beliefs[a][b] not in ("suspect", "offline", "left")}
        for a in beliefs
    }
    groups = [({a for a in alive if alive[a] == alive[one]}, alive[one]) for one in alive]
    rule_y = max((line[1] for line in reading.paths(stroke=LINE) if len(line) == 4), default=math.inf)
    lines = sorted(reading.take(lambda text: text.y > rule_y), key=lambda text: text.y)
    sentences = re.findall(r"\w[^.]*", " ".join(text.words for text in lines).replace("All ", "all "))
    assert len(sentences) == min(len({frozenset(names) for names in alive.values()}), 4)
    for sentence in sentences:
        if not re.fullmatch(r"\d+ more nodes have other beliefs", sentence):
            assert any(is_belief(sentence, *group, everybody) for group in groups), f"wrong beliefs: {sentence}"

    discs = {name: (x + w / 2, y + h / 2) for _, name, x, y, w, h in reading.layout["targets"]}
    assert discs.keys() == everybody
    assert {text.words for text in reading.take_matching(NAME)} <= everybody
    doubts = {(a, b) for a in beliefs for b in beliefs[a] if beliefs[a][b] == "suspect" and a != b}
    curves = [numbers for numbers in reading.paths(stroke=DROP) if len(numbers) == 6]
    arrows = {(nearest(discs, curve[:2]), nearest(discs, curve[-2:])) for curve in curves}
    assert arrows == (set() if reading.take_matching(rf"{len(doubts)} suspicions;.*") else doubts)
    lines = reading.paths(stroke=GONE, **{"stroke-width": "0.8"})
    trusts = {frozenset((a, b)) for a, b in combinations(alive, 2) if a in alive[b] and b in alive[a]}
    drawn = {frozenset((nearest(discs, line[:2]), nearest(discs, line[2:]))) for line in lines}
    assert drawn == (trusts if len(discs) <= 12 else set()), "wrong lines"
    roles = {
        text.words.split()[0] if names_in(text.words) else nearest(discs, (text.x, text.y - 4)): text.words
        for text in reading.take_matching(rf"({NAME} )?(master|{FAULT})")
    }
    leader = next(group["leader"] for group in now.snapshot["groups"] if group["name"] == "masters")
    masters = {name for name in roles if roles[name].endswith("master")}
    assert masters <= {leader} - now.faults.keys(), "wrong master"
    assert masters or now.faults or leader is None
    assert all(roles[name].endswith(now.faults[name]) for name in roles.keys() - masters)
    assert len(discs) > 12 or roles.keys() >= now.faults.keys()
    is_split = "no side of the partition" in reading.story.lower()
    claims = {
        rf"({NAME}) is suspected by (\d+) node": lambda name, count: (
            int(count) == sum(b == name and (is_split or a not in now.faults) for a, b in doubts)
        ),
        rf"({SOME}) (?:is|are) not declared offline yet": lambda words: is_set(
            words, {name for name in now.faults if now.nodes.get(name) == "online"}, everybody
        ),
        rf"({NAME}) is the master": lambda name: {name} == masters,
    }
    check_words(reading.rest(), now, before, claims)


def check_rumour(reading, now, before):
    changes = sorted((event for event in now.events if event.kind == "member"), key=lambda event: event.time_s)
    decisions = [event for event in changes if list(event.data["path"]) == [event.node]]
    # Nodes that join together share an epoch, so any of these decisions is the latest.
    decision = max(decisions, key=lambda event: (event.data["epoch"], f"“{event.data['member']} " in reading.story))
    member, state, epoch = (decision.data[field] for field in ("member", "state", "epoch"))
    reports = {decision.node: decision}
    for event in changes:
        if (event.data["member"], event.data["state"]) == (member, state) and event.data["epoch"] >= epoch:
            reports.setdefault(event.node, event)
    parents = {name: event.data["path"][-2] for name, event in reports.items() if event is not decision}
    running = {name for name in now.nodes if now.faults.get(name) not in ("down", "paused")}
    missed = running - reports.keys()
    total = len(reports) + len(missed)

    _, rows = take_timeline(reading)
    assert reports[rows[-1][1].words.split()[0]].time_s == max(event.time_s for event in reports.values())
    subjects = [match[1] for row in rows if (match := re.fullmatch(FAILURE, row[1].words))]
    victims = {subject for subject in subjects if re.fullmatch(NAME, subject)}
    hollow = [one for one in reading.elements if one.get("stroke-dasharray") and one.tag == "rect"]
    boxed = [
        [float(one.get(a)) + float(one.get(b)) / 2 for a, b in (("x", "width"), ("y", "height"))] for one in hollow
    ]
    listed = {
        text.words for text in reading.take(lambda text: any(math.dist((text.x, text.y - 4), at) < 1 for at in boxed))
    }
    absent = missed | (now.faults.keys() - reports.keys() - victims)
    unlisted = sum(int(text.words.split()[1]) for text in reading.take_matching(r"\+ \d+ more"))
    assert (listed <= absent, len(listed) + unlisted) == (True, len(absent)), (listed, absent)
    check_tree(reading, parents, reports.keys())
    reading.take_matching(rf"(\+|≤ )?{TIME}|0")
    has_curve = "nodes that have heard" in reading.words
    assert total >= 8 or not has_curve
    assert [text.words for text in reading.take_matching(r"\d+")] == [str(total)] * has_curve
    assert [text.words for text in reading.take_matching(r"\d+ of \d+")] == [f"{len(reports)} of {total}"] * has_curve
    assert len(reading.take_matching(rf"{member} (is|has) {state}")) == 1

    beliefs = now.snapshot["beliefs"]
    deciders = [event.node for event in decisions]
    cut = {one for one in missed if now.faults.get(one) == "cut off"}
    claims = {
        rf"“({NAME}) (?:is|has) (\w+)”": lambda *news: news == (member, state),
        r"All (\d+) (running )?nodes have heard": lambda count, are_running: (
            int(count) == len(reports) and not missed and (not are_running or reports.keys() == running)
        ),
        r"(\d+) of (\d+) (?:running )?nodes": lambda heard, count: (int(heard), int(count)) == (len(reports), total),
        rf"(?:from reaching|cannot reach) ({SOME}|\d+ nodes)": lambda words: is_set(words, cut, running),
        rf"({NAME}) heard it (?:last|most recently), after {TIME}": lambda name: name == rows[-1][1].words.split()[0],
        rf"({NAME}), the master, has decided": lambda name: name == decision.node,
        rf"({NAME}) has replaced ({NAME}) as the master": lambda new, old: (
            new == decision.node != old and (old in deciders or now.faults)
        ),
        rf"Other news: ({SOME}) (?:is|are) offline": lambda words: all(
            now.nodes[name] == "offline" and name != member for name in names_in(words)
        ),
        rf"({NAMES})(?: and \d+ more)? still (?:suspects? {member}|believes? {member} to be (\w+))": (
            lambda names, belief: all(beliefs[name][member] == (belief or "suspect") for name in names_in(names))
        ),
    }
    check_words(reading.rest(), now, before, claims)


def check_tree(reading, parents, informed):
    """Check the columns and the arrows. A node that has told nodes of the folded hops has one arrow to their box."""

    def hops_to(name):
        return 1 + hops_to(parents[name]) if name in parents else 0

    places = {text.words: (text.x, text.y - 4) for text in reading.take_matching(NAME)}
    assert places.keys() == informed
    folds = [one for one in reading.elements if one.get("rx") == "6" and one.get("fill-opacity") == "0.06"]
    fold_x = float(folds[0].get("x")) if folds else math.inf
    discs = {name: place for name, place in places.items() if place[0] < fold_x}
    curves = [numbers for numbers in reading.paths(stroke=ACCENT) if len(numbers) == 8]
    arrows = [(nearest(discs, one[:2]), "" if one[-2] > fold_x - 6 else nearest(discs, one[-2:])) for one in curves]
    told = {(parent, name if name in discs else "") for name, parent in parents.items() if parent in discs}
    assert sorted(arrows) == sorted(told), "wrong parents"
    for title in reading.take_matching(r"(new )?master|hops? \d+(–\d+)?|\d+ nodes?"):
        column = [name for name, (x, _) in places.items() if abs(x - title.x) < 1 or min(x, title.x) > fold_x]
        numbers = [int(number) for number in re.findall(r"\d+", title.words)] or [0]
        if "node" in title.words:
            assert numbers == [len(column)]
        else:
            assert {hops_to(name) for name in column} == set(range(numbers[0], numbers[-1] + 1))
