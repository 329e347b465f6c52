"""Notices (``me.notify``): what a node has to tell the user once, however many nodes and runs find it.

A cluster turns the first notice on each topic into a warning. A *caveat* is a notice that weakens a check, such as that
the messages of a Byzantine node have had no effect. A verdict without a violation repeats it, also that of a search.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final

CAVEATS: Final = "caveats"
"""The key of ``checked.bounds`` that has the caveats of a run."""

SHARING: Final = "shared_modules"
"""The key of ``checked.bounds`` that has the caveats about shared modules, which may explain a violation."""

TOPICS_MAX: Final = 20

SHARED_MODULE: Final = "shared module "
"""Precedes a module's name in the topic of a caveat that only verdicts show. The run has a note instead."""

ILL_FORMED: Final = "ill-formed messages"
"""The topic of the caveat with which a node drops the message that it is handling."""

_collected: Final[list[dict[str, str]]] = [{}]
"""The caveats of this process by their topics, and then those of each search that is running in it."""


def add_caveats(caveats: Mapping[str, str]) -> None:
    """Keep those caveats for the running search whose topics are new."""
    for topic, text in caveats.items():
        if len(_collected[-1]) < TOPICS_MAX:
            _collected[-1].setdefault(topic, text)


def caveats_so_far() -> dict[str, str]:
    """Return the caveats of the running search, by their topics."""
    return dict(_collected[-1])


@contextmanager
def collecting_caveats() -> Iterator[dict[str, str]]:
    """Yield a dictionary that gets the caveats of all nodes that run in this process meanwhile."""
    _collected.append({})
    try:
        yield _collected[-1]
    finally:
        _collected.pop()


def caveat_bounds(run: object) -> dict[str, Any]:
    """Return the entries of ``checked.bounds`` with the caveats of a cluster's run, if there are any."""
    watch = getattr(run, "model_watch", None)
    notices = [] if watch is None else watch.notices.values()
    caveats = {notice.topic: notice.text for notice in notices if notice.is_caveat}
    bounds = {CAVEATS: list(caveats.values()), SHARING: sharing_in(caveats)}
    return {key: texts for key, texts in bounds.items() if texts}


def sharing_in(caveats: Mapping[str, str]) -> list[str]:
    """Return the caveats about shared modules. Unlike the others, they matter for a violation too."""
    return [text for topic, text in caveats.items() if topic.startswith(SHARED_MODULE)]


class IllFormedAttack(str):
    """The reason why a search is inconclusive if all messages of an attacker were ill-formed."""


class MessageTally:
    """Counts, within a ``with`` block, the messages that correct nodes get and those that they drop as ill-formed."""

    def __init__(self) -> None:
        self._arrived: Counter[str] = Counter()
        self._dropped: Counter[str] = Counter()
        self._sender = ""

    def __enter__(self) -> None:
        MESSAGE_TALLIES.append(self)

    def __exit__(self, *_: object) -> None:
        MESSAGE_TALLIES.remove(self)

    def note_arrival(self, sender: str) -> None:
        self._sender = sender
        self._arrived[sender] += 1

    def note_drop(self) -> None:
        """Count the latest message as ill-formed."""
        self._dropped[self._sender] += 1

    def vacuity(self) -> str:
        """Name the senders of which no message has reached a rule of the protocol, or return ""."""
        senders = ", ".join(name for name, count in self._arrived.items() if self._dropped[name] >= count)
        text = f"all messages of {senders} were ill-formed, so the attack has tested nothing"
        return senders and IllFormedAttack(text)


MESSAGE_TALLIES: Final[list[MessageTally]] = []
"""The tallies of the running searches, the innermost last."""
