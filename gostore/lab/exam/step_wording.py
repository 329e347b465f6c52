"""Matches a step that a student has written in words, such as "n2 gets the vote from n1", with the name of a step."""

from __future__ import annotations

import re
import unicodedata
from typing import Final

_SYNONYMS: Final = {
    "timeout": r"tim(?:e[sd]?|ing)[ -]?outs?|timer",
    "restart": r"(?:crash|restart|reboot|recover)(?:e?s|ed|y)?",
}
_RECEIVES: Final = r"receives?|received|gets?|got|handles|←|<-+"
_FILLER: Final = re.compile(
    rf"{_RECEIVES}|a|an|the|its|s|and|then|is|has|to|from|of|at|by|on|for|with|node|server|message|term|ballot|value"
    r"|sends?|sent|arrives?|arrival|reaches|delivers?|delivered|replies|answers|grants|election|expire[sd]?|fires"
    r"|starts?|takes|coordinator|participant|proposer|acceptor|candidate|primary|backup|replica|head|tail|tag"
)
_NODE: Final = r"\bn\d+\b"


def words_of(text: str) -> list[str]:
    """Return the runs of letters and digits in lower case, without the punctuation, brackets and arrows around them."""
    return re.findall(r"[^\W_]+", unicodedata.normalize("NFKC", text).casefold())


def can_mean(written: str, name: str) -> bool:
    """Return whether ``written`` agrees with the step ``name`` in all that it says. Any unknown word is a mismatch."""
    text = unicodedata.normalize("NFKC", written).casefold()
    for word, pattern in _SYNONYMS.items():
        text = re.sub(rf"\b(?:{pattern})\b", word, text)
    return _is_arrival(text, words_of(name)) if "→" in name else _is_local_step(text, words_of(name))


def may_mean_sending(written: str) -> bool:
    """Return whether words about a message leave open that it has only been sent, as "n1 sends Vote to n2" does."""
    text = unicodedata.normalize("NFKC", written).casefold()
    is_notation = re.match(rf"{_NODE}\W*(to\s+)?{_NODE}", text)
    return not is_notation and not re.search(rf"{_RECEIVES}|arriv|reaches|deliver", text)


def _is_local_step(text: str, name: list[str]) -> bool:
    node, action, *_ = name
    words = [action if word == f"{action}s" else word for word in words_of(text)]
    is_known = all(word in (*name, "request", "requests", "payload") or _FILLER.fullmatch(word) for word in words)
    return is_known and action in words and re.findall(_NODE, text)[:1] == [node]


def _is_arrival(text: str, name: list[str]) -> bool:
    sender, receiver, kind, *fields = name
    # A node within parentheses, or after a ballot's number, belongs to a field.
    masked = re.sub(r"\(.*\)|\d\.n\d+", lambda match: " " * len(match[0]), text)
    ends = list(re.finditer(_NODE, masked))
    if not 0 < len(ends) <= 2:
        return False
    before = masked[: ends[0].start()]
    after = masked[ends[0].end() :]
    is_receiver_first = re.search(r"\b(to|at)\s*$", before) or re.match(rf"[\s:]*({_RECEIVES})", after)
    expected = [receiver, sender] if is_receiver_first else [sender, receiver]
    if [end[0] for end in ends] != expected[: len(ends)] or not (is_receiver_first or ends[1:]):
        return False
    for end in reversed(ends):
        text = f"{text[: end.start()]} {text[end.end() :]}"
    words = [word for word in words_of(text) if not _FILLER.fullmatch(word)]
    for length in (1, 2):  # The type may be written as two words.
        if "".join(words[:length]) in (kind, f"{kind}s"):
            remaining = iter(fields)
            return all(word in remaining for word in words[length:])
    return words == fields[-1:]  # A message may also be named by its value alone.
