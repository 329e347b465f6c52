"""What a message says on its arrow."""

from __future__ import annotations

from typing import Any

import pytest

from gostore.algorithms.state_machines import Command
from gostore.protocol.message_labels import CHARACTERS, content_of, text_of, text_of_content
from gostore.protocol.values import pack, unpack


@pytest.mark.parametrize(
    ("message", "text"),
    [
        ("it's ok", "it's ok"),
        (7, "7"),
        (None, "None"),
        (["may I?", 3], "may I? 3"),
        (("ask", 3, "n2"), "ask 3, n2"),
        (["don't", "n2", 'say "no"'], 'don\'t n2, say "no"'),
        ([1, "a"], "[1, a]"),
        ({"type": "ask"}, "ask"),
        ({"at": [3, "n2"], "type": "ask"}, "ask at: [3, n2]"),
        ({"x": 1, "y": {"z": 2}}, "x: 1, y: {z: 2}"),
        ({}, ""),
        ([], "[]"),
    ],
)
def test_what_matters_stands_first_and_without_quotes(message: Any, text: str) -> None:
    assert text_of(message) == text_of(message, large=True) == text


@pytest.mark.parametrize("message", ["x" * 10**4, list(range(10**4)), {"type": "a", "b": [b"x" * 10**4] * 99}])
def test_a_large_message_has_a_short_text(message: Any) -> None:
    data = pack(message)
    assert len(content_of(data)) < 2 * CHARACTERS + 10
    assert len(text_of_content(content_of(data))) == CHARACTERS


def test_the_content_survives_the_file_of_a_journal() -> None:
    data = pack(["may I?", 3])
    assert text_of_content(content_of(data)) == text_of_content(data.hex()) == "may I? 3"
    assert text_of_content("no digits") == text_of_content(b"") == ""


@pytest.mark.parametrize("text", ["", "'" * 90, '"a' * 9, "x" * 200])
@pytest.mark.parametrize("container", [list, tuple, frozenset])
def test_a_batch_is_described_as_if_all_of_it_were_read(text: str, container: Any) -> None:
    commands = container(Command(-number, "", text) for number in range(60))
    for data in (pack(commands), pack(Command(0, "", "", commands))):
        assert text_of_content(content_of(data)) == text_of(unpack(data), large=True)
