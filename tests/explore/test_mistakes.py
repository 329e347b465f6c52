"""The model checker finds every planted bug of the labs, except those that are listed here with a reason.

Most turning points of these counterexamples show their bug. Both kinds of test share the searches, which are expensive.
"""

from __future__ import annotations

from functools import cache

import pytest

from gostore.lab.labs import find_lab
from gostore.lab.proof import mistakes_of, solutions_of
from gostore.lab.submissions import extract_class_source
from tests.explore.searches import OTHER_SOLUTIONS, SEARCHES, WORLDS_MAX, searched
from tests.explore.turning_points import changed_lines, shows

pytestmark = pytest.mark.timeout(2400)

COSTS = "all that it does is right; it costs more messages, bytes or memory"
LASTS = "it shows only in how long something takes, and a search has an order, but no durations"
WAITS = "nothing wrong happens; something right does not, after a loss or a cut, and a search may lose every message"
CLOCKS = "clocks have to differ"
LARGER = "it needs more nodes or requests than can be searched"
RESTARTS = "a node must restart between two requests for its vote, and these searches allow no crash"
ELECTIONS = "one node must stand twice and another once, and the search allows only two timeouts"
LEADS_TWICE = "a node must lead twice while a message of its first term is in flight; no search has so many timeouts"
UNFAIR = "each order is right by itself; some nodes only have their turn more often"

ALLOWED = "a leader that works is replaced, which the promise of the search allows"
LATER = "it needs a leader of an earlier election; the search of the lab's own check begins with one"
ALIKE = "all logs have the same entry too many, and the promise of the search is that they are equal"
WORDS = "the requests of the searches have plain words"
AMOUNTS = "all payments of the searches have the same small amount"
ONE_LIAR = "the liar of the searches is always n4"
VALUES = "it needs particular values, which the requests of the searches do not have"
UNASKED = "no request of the searches reads a key that was never written"

GUESSES = "whoever is silent is taken for dead, and a search may lose every message"

REASONS = {
    "02": {
        "never sends again": WAITS,
        "one counter for all receivers": WAITS,
        "one expected number for all senders": WAITS,
        "no answer to a repeated text": WAITS,
        "takes one answer for all before it": WAITS,
        "remembers the latest text only": WAITS,
        "one dictionary for the texts to all receivers": WAITS,
        "tries a second time, and never a third": WAITS,
        "confirms what comes early, and throws it away": WAITS,
        "sends everything twice, to be safe": COSTS,
        "keeps all texts": COSTS,
        "gives up after ten seconds": LASTS,
        "numbers begin again after 16": LARGER,
        "keeps the last hundred texts only": LARGER,
        "keeps what came twice": COSTS,
        "tries again every 45 seconds": LASTS,
        "throws away what seems to be old": LASTS,
        "never answers the client": WAITS,
        "an empty text is none": WORDS,
        "exponential backoff without a limit": LASTS,
        "replies only after the acknowledgement": WAITS,
        "keeps at most 256 pending texts": LARGER,
        "stores pending texts by their time": WAITS,
        "stores pending texts by their content": WAITS,
        "forgets deliveries after 45 seconds": LASTS,
        "only ASCII survives": WORDS,
        "sends a keep-alive every 45 seconds": COSTS,
        "never deletes buffered texts": COSTS,
    },
    "04": {
        "forwards everything always": COSTS,
        "everybody tells everybody": COSTS,
        "sends once and forgets": WAITS,
        "all texts in every message": COSTS,
        "answers every digest with all texts": COSTS,
        "all by way of one node": WAITS,
        "answers when everybody knows": WAITS,
        "every text travels alone": COSTS,
        "waits for a full bag": LASTS,
        "never compares": WAITS,
        "the highest number stands for all before it": WAITS,
        "tellers use the same numbers": WAITS,
        "compares twice a minute": LASTS,
        "compares how many texts there are": WAITS,
        "always sends the first fifty": LARGER,
        "texts travel in one line": WORDS,
        "all by way of the highest name": WAITS,
        "an empty text is none": WORDS,
        "old texts expire from anti-entropy": LASTS,
        "stops comparing after a quiet minute": LASTS,
        "only the source repairs a loss": WAITS,
        "the time is the identifier of a text": WAITS,
        "lists the latest 256 texts": LARGER,
        "truncates long texts": WORDS,
    },
    "05": {
        "a restarted node lists every node that it hears of": GUESSES,
        "everybody pings everybody": COSTS,
        "one missed answer is death": GUESSES,
        "dead for ever": WAITS,
        "compares wall clocks": CLOCKS,
        "asks only directly": GUESSES,
        "tells nobody": WAITS,
        "who slept accuses everybody": GUESSES,
        "begins anew with old numbers": WAITS,
        "one node watches all": COSTS,
        "nobody watches the first": WAITS,
        "only a majority may declare a death": WAITS,
        "never asks the dead again": WAITS,
        "everything known in every message": COSTS,
        "the time-out is hardly longer than the pause": LASTS,
        "vouches for others without asking them": WAITS,
        "forgets the dead, and believes old counts again": WAITS,
        "counts from zero after a restart": WAITS,
        "a time-out that fits five nodes": LARGER,
        "an outage counts towards an adaptive timeout": LASTS,
        "the timeout grows with each restart": LASTS,
        "stops probing a node that is long dead": WAITS,
        "a counter of silence wraps around": LASTS,
        "the helper is always the first other node": GUESSES,
        "spreads only bad news": LARGER,
    },
    "06": {
        "stops payments": LASTS,
        "passes on every marker": COSTS,
        "everybody looks at twelve o'clock": CLOCKS,
        "closes each book once": LARGER,
        "sorts the payments of a channel": AMOUNTS,
        "a balance of zero counts as missing": AMOUNTS,
        "records a channel for five seconds": LASTS,
        "records a hundred payments per channel": LARGER,
        "identifiers repeat after sixteen snapshots": LARGER,
    },
    "07": {
        "the first in the alphabet goes first": UNFAIR,
        "tells everybody when it leaves": COSTS,
        "the time of day decides who was first": CLOCKS,
        "timestamps have eight bits": LARGER,
        "only the first three names take turns": UNFAIR,
    },
    "09": {
        "skips the write-back for equal values": VALUES,
        "answers when its patience is over": LASTS,
        "never asks again": WAITS,
        "waits for all": WAITS,
        "the time of day is the version": CLOCKS,
        "two equal copies are enough for a read": LARGER,
        "three nodes are always a majority": WAITS,
        "what was never written is 0": UNASKED,
        "capitals do not count": WORDS,
        "an empty value is none": WORDS,
        "compares values when versions are equal": VALUES,
        "a replica ignores a write of the value that it has": VALUES,
        "a write of the newest value skips its second phase": VALUES,
        "a stalled write starts again with a new version": LASTS,
        "a read shares the result of an earlier read": LARGER,
        "saves only the key that has changed": LARGER,
    },
    "11": {
        "the coordinator forgets what was undecided": WAITS,
        "the decision is sent once": WAITS,
        "waits for a node that is off": WAITS,
        "tells everybody": COSTS,
        "saves at every message": COSTS,
        "asks again too rarely": LASTS,
        "replies when all have acknowledged the commit": WAITS,
        "the coordinator does not reserve its own money": LARGER,
        "saves only its latest vote": LARGER,
        "a saved balance of 0 counts as missing": VALUES,
        "remembers its last 64 decisions": LARGER,
        "a restarted coordinator keeps its own money reserved": WAITS,
        "the coordinator always votes yes": VALUES,
    },
    "12": {
        "the highest name leads, once all were seen": LASTS,
        "the same time-out everywhere": LASTS,
        "a majority of those that I reach": LARGER,
        "counts answers, not names": LARGER,
        "the returning node deposes the leader": LASTS,
        "whoever hears a leader says yes to another": LASTS,
        "signs of life are too rare": LASTS,
        "the old leader does not listen": WAITS,
        "a leader is believed in for ever": WAITS,
        "nobody tells the old leader": WAITS,
        "chatters": COSTS,
        "waits long to be sure": LASTS,
        "the vote of an old term binds for ever": WAITS,
        "the time of day is the term": CLOCKS,
        "who starts stands at once": ALLOWED,
        "an old answer counts although the leader has called": LATER,
        "three nodes are always a majority": WAITS,
        "who has led never votes again": WAITS,
        "who asks often enough gets a yes": ALLOWED,
        "the election timeout grows without a limit": LASTS,
        "nodes that are silent for a minute no longer count": LASTS,
        "one pre-vote is enough": ALLOWED,
        "a restarted leader starts an election at once": ALLOWED,
        "ignores the term of a vote": ELECTIONS,
    },
    "13": {
        "AppendEntries clears the vote": LARGER,
        "the old matchIndex is only cut to the log's length": LARGER,
        "never decides what an old leader left": WAITS,
        "keeps decisions to itself": WAITS,
        "sends everything to everybody always": COSTS,
        "one entry a message": COSTS,
        "delivers what it has": LARGER,
        "who has led never votes again": WAITS,
        "hands over its own entries": ALIKE,
        "three votes are always needed": WAITS,
        "an empty command is none": WORDS,
        "a yes to the question before counts as a vote": LARGER,
        "remembers a command whose entry was replaced": WAITS,
        "looks for a retried command in the last 64 entries": LARGER,
        "recognizes only the commands since its start": LARGER,
        "the election timeout grows without a limit": LASTS,
        "saves its term but not its vote": RESTARTS,
        "commits to the end of its log": LARGER,
        "commits a batch of old entries before its no-op": LARGER,
        "ignores the term of a vote": LARGER,
        "counts a duplicated vote": LARGER,
        "counts an acknowledgement of an earlier term": LEADS_TWICE,
    },
    "14": {
        "f + 1 echoes are enough": WAITS,
        "delivers at f + 1 ready": WAITS,
        "delivers when it is ready": WAITS,
        "never joins those who are ready": WAITS,
        "waits for everybody": WAITS,
        "one vote for all speakers": WAITS,
        "repeats every vote that it hears": COSTS,
        "decides after a second": LASTS,
        "a majority of those that it has heard": WAITS,
        "capitals and blanks do not count": WORDS,
        "an empty text is none": WORDS,
        "needs the vote of n1": WAITS,
        "trusts every speaker but n4": ONE_LIAR,
        "tells texts apart by their beginning": WORDS,
    },
}


def found(lab, source, searches):
    """Return the result of the first search that finds a violation in a class, or None."""
    protocol = extract_class_source(source, lab.class_name)
    for search in searches:
        result = searched(protocol, search)
        if result.found:
            assert result.token is None or result.replay().reproduced, f"a simulation shows it, too: {result.found}"
            return result
    return None


LABS = {number: find_lab(None, number) for number in SEARCHES}
SOLUTIONS = [
    (number, name)
    for number, lab in LABS.items()
    for name in solutions_of(lab)
    if name != "with_calls" or number in ("07", "09", "11")  # calls are slow to search
]
MISTAKES = {(number, mistake.name): mistake for number, lab in LABS.items() for mistake in mistakes_of(lab)}
FINDABLE = [(number, name) for number, name in MISTAKES if name not in REASONS[number]]

SHOWN_MIN = 0.8
"""The share of the turning points that must show their bug."""

LONGEST = [("11", "with_calls"), ("13", "second"), ("13", "third")]
"""The solutions whose searches take minutes. The slow tests search a tenth of their states, and the sweeps all."""


def searches_for(number, name):
    if name == "reference":
        return SEARCHES[number] + OTHER_SOLUTIONS.get(number, [])
    return OTHER_SOLUTIONS.get(number, SEARCHES[number])


@pytest.mark.slow_except("02-second")
@pytest.mark.parametrize(
    ("number", "name"), [pytest.param(*one, marks=pytest.mark.sweep if one in LONGEST else ()) for one in SOLUTIONS]
)
def test_the_searches_accept_a_solution(number, name):
    assert found(LABS[number], solutions_of(LABS[number])[name], searches_for(number, name)) is None


@pytest.mark.slow
@pytest.mark.parametrize(("number", "name"), LONGEST)
def test_the_beginning_of_a_long_search_accepts_a_solution(number, name):
    searches = [one | {"max_states": one.get("max_states", WORLDS_MAX) // 10} for one in searches_for(number, name)]
    assert found(LABS[number], solutions_of(LABS[number])[name], searches) is None


@cache
def counterexample(number, name):
    source = MISTAKES[number, name].applied_to(LABS[number].reference.read_text(encoding="utf-8"))
    return found(LABS[number], source, SEARCHES[number])


@pytest.mark.slow_except(
    "02-throws away what is older than the latest", "09-answers the client first, then tells the others"
)
@pytest.mark.parametrize(("number", "name"), FINDABLE)
def test_a_planted_bug_is_found_unless_a_reason_is_listed(number, name):
    assert counterexample(number, name) is not None


def turning_points(numbers):
    """Return for each bug of these labs that is a change of lines whether its turning point shows such a line."""
    shown = {}
    for number, name in (one for one in FINDABLE if one[0] in numbers):
        result = counterexample(number, name)
        point = result.turning_point()
        assert 0 <= point.step <= len(result.steps), name
        assert point.steps_to_violation == (len(result.steps) - point.step if point.step else 0), name
        if result.token is not None and point.step and not MISTAKES[number, name].source:
            text = LABS[number].reference.read_text(encoding="utf-8")
            right, wrong = (
                extract_class_source(one, LABS[number].class_name).source
                for one in (text, MISTAKES[number, name].applied_to(text))
            )
            shown[number, name] = shows(result, point, changed_lines(right, wrong))
    return shown


@pytest.mark.slow
@pytest.mark.parametrize(
    ("numbers", "bugs_min"), [(["07"], 1), (["02", "04", "06", "07", "09", "11", "12", "14"], 41)], ids=["07", "many"]
)
def test_most_turning_points_show_the_mistake(numbers, bugs_min):
    shown = turning_points(numbers)
    assert len(shown) >= bugs_min
    assert sum(shown.values()) >= SHOWN_MIN * len(shown), [bug for bug, is_shown in shown.items() if not is_shown]


def test_every_reason_belongs_to_a_planted_bug():
    assert {(number, name) for number in REASONS for name in REASONS[number]} <= MISTAKES.keys()
