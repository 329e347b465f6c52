"""Each word is explained once, and a message leads to the words that a beginner cannot know."""

from __future__ import annotations

import re
import traceback
from collections.abc import Callable

import pytest
from click.testing import CliRunner

from gostore.cli import main
from gostore.common.errors import ErrorWithGlossary, GoStoreError, Timeout, Unavailable, error_from_wire
from gostore.common.glossary import GLOSSARY, HARD, MEANINGS, find, pointer

NO_QUORUM = "shard 3: no quorum of n1, n2 confirmed in time that n1 is the leader: try again"
WORDS = "Words: shard, quorum, leader (gostore glossary shard)"


def test_every_word_has_one_explanation() -> None:
    assert len(MEANINGS) == sum(len(words.split(", ")) for words in GLOSSARY)
    assert [word for word in HARD if word not in MEANINGS] == []


@pytest.mark.parametrize(
    ("asked", "found"),
    [
        ("raft", "Raft"),
        ("Majorities", "majority"),
        (" preference  list", "preference list"),
        ("keys", "key"),
        ("", None),
    ],
)
def test_a_word_is_found_whatever_its_form(asked: str, found: str | None) -> None:
    assert find(asked) == found


@pytest.mark.parametrize(
    ("message", "line"),
    [
        (NO_QUORUM, WORDS),
        ("2 replicas of the masters' group, n1's replica", "Words: replica, master (gostore glossary replica)"),
        ("the key is missing from the container: the node has no such value", ""),
        ("there is no file '/the leader/of a shard', nor `epoch`", ""),
        (
            f"no master, no leader; the log of n1:\n    in epoch 3\n    {WORDS}",
            "Words: master (gostore glossary master)",
        ),
        ("db.shards = 0, /ring/x, ring.replicas, misleaders, during", ""),
    ],
)
def test_a_message_leads_to_its_hard_words(message: str, line: str) -> None:
    assert pointer(message) == line


def shown_by_python(error: BaseException) -> str:
    return "".join(traceback.format_exception(error))


def shown_by_ipython(error: BaseException) -> str:
    # The core tests run without a notebook, too.
    ultratb = pytest.importorskip("IPython.core.ultratb")
    text: str = ultratb.AutoFormattedTB(mode="Context").text(type(error), error, error.__traceback__)
    return re.sub(r"\x1b\[[\d;]*m", "", text)


@pytest.mark.parametrize("show", [shown_by_python, shown_by_ipython])
def test_a_traceback_explains_each_word_once(show: Callable[[BaseException], str]) -> None:
    def fail() -> None:
        try:
            raise Unavailable(NO_QUORUM)
        except GoStoreError as error:
            raise Timeout("shard 3 has no leader in epoch 7") from error

    with pytest.raises(Timeout) as caught:
        fail()
    text = show(caught.value)
    assert [line for line in text.splitlines() if line.startswith("Words")] == [
        WORDS,
        "Words: epoch (gostore glossary epoch)",
    ]


def test_an_error_that_nobody_reads_is_not_searched(monkeypatch: pytest.MonkeyPatch) -> None:
    searched = []
    monkeypatch.setattr("gostore.common.errors.pointer", lambda text, known: searched.append(text) or WORDS)
    error = error_from_wire(Unavailable(NO_QUORUM).to_wire())
    assert (str(error), error.to_wire()) == (NO_QUORUM, ["unavailable", NO_QUORUM, True, {}])
    assert searched == []
    error.add_note("a note of the user")
    assert shown_by_python(error).endswith(f"{NO_QUORUM}\n{WORDS}\na note of the user\n")
    assert searched == [NO_QUORUM]


def test_errors_that_follow_from_each_other_in_a_circle_end() -> None:
    one, other = ErrorWithGlossary("a shard"), ErrorWithGlossary("a ring")
    one.__cause__, other.__cause__ = other, one
    assert one.__notes__ == ["Words: shard (gostore glossary shard)"]


def test_the_command_explains_lists_and_suggests() -> None:
    def run(*arguments: str) -> str:
        return " ".join(CliRunner().invoke(main, ["glossary", *arguments]).output.split())

    assert run("preference", "lists") == f"preference list: {MEANINGS['preference list']}"
    assert run("majority").startswith("quorum, majority: A quorum is a set")
    assert all(word in run() for word in MEANINGS)
    assert run("quorom") == (
        "Error: the glossary has no entry 'quorom'; did you mean 'quorum'? `gostore glossary` lists all entries"
    )
    assert run("xyzzy") == "Error: the glossary has no entry 'xyzzy'; `gostore glossary` lists all entries"
