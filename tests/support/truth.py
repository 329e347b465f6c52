"""What the live view says, read from the screen in one moment, and whether it contradicts itself.

Each rule compares texts that a reader sees beside each other; none asks what the view is made of.
"""

from __future__ import annotations

import re
from collections import Counter
from typing import Any

STATES = ("online", "starting", "joining", "cut off", "suspected", "paused", "leaving", "down", "stopped")
NUMBERS = ("no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten")

READ = """
const text = (selector) => document.querySelector(selector)?.textContent ?? "";
const all = (selector) => [...document.querySelectorAll(selector)];
const nodes = all(".gs-node")
  .map((node) => [node.dataset.node, node.querySelector(".gs-state").textContent, node.ariaDescription]);
const facts = all(".gs-detail dt").map((term) => [term.textContent, term.nextSibling.textContent]);
const columns = all(".gs-columns .gs-slot").map((column) => column.textContent);
const leader = (line) => [...line.querySelectorAll(".gs-slot")].findIndex((cell) => cell.dataset.state === "leader");
const leads = all(".gs-line[data-kind=shard]").map((line) => [line.dataset.id, columns[leader(line)] ?? ""]);
const why = document.querySelector(".gs-why");
return {
  head: text(".gs-story b"), more: text(".gs-story span"), nodes, facts: Object.fromEntries(facts),
  chips: all(".gs-chip").map((chip) => chip.textContent),
  missing: text("[data-gauge=missing] b"), panel: text(".gs-detail h3"), target: text(".gs-target"),
  selected: document.querySelector(".gs-selected")?.dataset.node ?? null,
  why: why.hidden ? null : [why.querySelector("h3").textContent, why.querySelector("p").textContent],
  leads: Object.fromEntries(leads),
  clock: text(".gs-clock"), status: text(".gs-status"), news: text(".gs-news-now"),
  events: all(".gs-events-list time").map((time) => time.textContent),
  can: all(".gs-actions [data-act]:enabled").map((button) => button.dataset.act),
};
"""


def seconds(clock: str) -> float:
    minutes, rest = clock.split(":")
    return 60 * int(minutes) + float(rest)


def contradictions(seen: dict[str, Any]) -> list[str]:
    """Pairs of texts that cannot both be true, in words; empty for a picture that agrees with itself."""
    found: list[str] = []

    def expect(fits: object, what: str) -> None:
        if not fits:
            found.append(what)

    states = {name: state for name, state, _ in seen["nodes"]}
    masters = [name for name, _, spoken in seen["nodes"] if spoken.endswith(", master")]
    for name, state, spoken in seen["nodes"]:
        expect(state in STATES, f"{name} has the unknown state {state!r}")
        expect(spoken.startswith(f"{name}, {state}"), f"{name} is {state!r}, and is read out as {spoken!r}")
    head, more = seen["head"], seen["more"]
    if head == "The cluster has stopped.":
        return found
    counted = {}
    for chip in seen["chips"]:
        count, _, word = chip.partition(" ")
        if word in STATES:
            counted[word] = int(count)
    expect(counted == Counter(states.values()), f"the chips say {counted}, the nodes {dict(Counter(states.values()))}")

    told = dict(_told(f"{head} {more}" if head.startswith("The partition has healed") else head))
    cut = [name for name, state in states.items() if state == "cut off"]
    troubled = {name: state for name, state in states.items() if state not in ("online", "stopped", "cut off")}
    expect(told == troubled, f"the story is {head!r} {more!r}, but the nodes are {troubled}")
    expect(("Network partition" in head) == bool(cut), f"the story is {head!r}, but {cut} are cut off")
    if cut and (match := re.search(r"(\w+) nodes? ha(?:s|ve) the membership quorum, (\w+) do", head)):
        expect(_number(match[2]) == len(cut), f"the story is {head!r}, but {cut} are cut off")
    if "all healthy" in head:
        expect(set(states.values()) <= {"online", "stopped"}, f"all is well, but the nodes are {states}")

    missing = int(seen["missing"].replace(",", "") or 0)
    for words in (more, " ".join(seen["chips"]), seen["facts"].get("repair", "")):
        if match := re.search(r"([\d,]+|one|\b1) (?:copy|copies|replicas?)(?: is| are)? missing", words):
            count = 1 if match[1] == "one" else int(match[1].replace(",", ""))
            expect(count == missing, f"{words!r}, but the gauge shows {missing}")
    if "fully replicated" in more:
        expect(not missing, f"{more!r}, but {missing} copies are missing")
    if match := re.search(r"(\S+) is the (?:new )?master", more):
        expect(masters == [match[1]], f"{more!r}, but the masters in the picture are {masters}")
    if "master is being elected" in more:
        expect(not masters, f"{more!r}, but {masters} is marked as the master")
    for group, leader in seen["leads"].items():
        silent = states.get(leader) in ("down", "stopped", "paused")
        expect(not silent, f"{leader} leads {group}, and is {states.get(leader)}")
    if "masters" in seen["leads"]:
        led = [seen["leads"]["masters"]] if seen["leads"]["masters"] in states else []
        expect(led == masters, f"the masters are led by {led}, but {masters} is marked as the master")

    chosen = seen["selected"]
    if chosen is None:
        expect(
            seen["facts"].get("master", "none") == (masters[0] if masters else "none"), "the panel names another master"
        )
    else:
        state = states[chosen]
        expect(seen["panel"] == chosen, f"{chosen} is selected, and the panel shows {seen['panel']}")
        expect(
            seen["facts"]["state"].split(" · ")[0] == state,
            f"{chosen} is {state}, the panel says {seen['facts']['state']}",
        )
        if re.fullmatch(rf"{chosen}: [a-z ]+", seen["target"]):
            expect(seen["target"] == f"{chosen}: {state}", f"{chosen} is {state}, below stands {seen['target']!r}")
    if seen["why"]:
        found += _wrong_answer(seen["why"], states, masters, cut=bool(cut))

    past = seen["clock"] != "now"
    expect(past == (seen["status"] == "replay"), f"the clock shows {seen['clock']}, the status {seen['status']}")
    expect(not (past and seen["can"]), f"the past can be changed: {seen['can']}")
    expect(past or not seen["news"], f"the present is shown, and {seen['news']!r}")
    if past:
        late = [time for time in seen["events"] if seconds(time) > seconds(seen["clock"]) + 1.2]
        expect(not late, f"at {seen['clock']} these events have not happened: {late}")
    return found


def _told(story: str) -> list[tuple[str, str]]:
    """What a sentence says of nodes: ``n2 and n3 are down, n4 is starting.``"""
    found = []
    states = "|".join(state for state in STATES if state != "online")
    for names, word in re.findall(rf"((?:n\d+(?:, | and )?)+) (?:is|are) ({states})\b", story):
        found += [(name, word) for name in re.findall(r"n\d+", names)]
    return found


def _number(word: str) -> int:
    return NUMBERS.index(word) if word in NUMBERS else int(word)


def _wrong_answer(answer: list[str], states: dict[str, str], masters: list[str], *, cut: bool) -> list[str]:
    """An open answer about a node, against what the picture shows of that node."""
    title, text = answer
    if not (match := re.match(r"(?:Why is|Why does|What is the state of) (n\d+)(?: (.*))?\?", title)):
        return []
    name, said = match[1], match[2] or "online"
    state = states[name]
    fits = {"the master": name in masters, "have the quorum": cut and state == "online"}.get(said, said == state)
    if said == "online" and "It runs" in text:
        fits = state == "online"
    return [] if fits else [f"{name} is {state}, and the answer is {title!r} {text!r}"]
