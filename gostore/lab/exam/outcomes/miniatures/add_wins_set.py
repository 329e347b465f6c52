"""An observed-remove set of one element, and a replica that applies a removal before its addition."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import gostore as gs
from gostore.lab.exam.outcomes.miniatures.base import Miniature, puzzles_of
from gostore.lab.exam.questions import listed


@dataclass(frozen=True)
class Add:
    """Adds the element with a unique tag."""

    tag: str


@dataclass(frozen=True)
class Remove:
    """Cancels the tags that its sender has observed."""

    tags: tuple[str, ...]


class AddWinsSet(Miniature):
    """A replica, of which only one removes."""

    def __init__(self, me: gs.Me) -> None:
        super().__init__(me)
        self.added: set[str] = set()
        self.cancelled: set[str] = set()
        self.removal: Remove | None = None
        self.is_applied = False

    def on_request(self, request: gs.Request) -> None:
        update = Add(request.args[0]) if request.kind == "add" else Remove(tuple(sorted(self.added)))
        self.send_to_all(update)
        self.on_message(self.me.name, update)

    def on_message(self, sender: str, message: Add | Remove) -> None:
        if isinstance(message, Add):
            self.added.add(message.tag)
        else:
            self.removal = message
        if self.removal and not self.is_applied and self.is_ready(self.removal):
            self.cancelled = self.added.intersection(self.removal.tags)
            self.is_applied = True

    def is_ready(self, removal: Remove) -> bool:
        return self.added.issuperset(removal.tags)

    def facts(self) -> list[str]:
        tags = sorted(self.added - self.cancelled)
        facts = [f"has exactly {listed(tags)}" if tags else "has no tag"]
        if self.removal and self.is_applied:
            facts.append(f"has applied a Remove that names exactly {listed(self.removal.tags)}")
        return facts


class IgnoresCausalOrder(AddWinsSet):
    """A late addition brings the element back."""

    def is_ready(self, removal: Remove) -> bool:
        return True


PUZZLES: Final = puzzles_of(
    AddWinsSet,
    "an add-wins set",
    "broadcast",
    setting="Three nodes replicate a set with one possible element, which is present while a node has a tag for it.",
    rules=(
        "To add the element with the tag x or y, a node sends Add with that tag. Applying it gives a node the tag.",
        "To remove the element, a node sends Remove, which names all tags that it has, perhaps none. Applying it "
        "deletes those of them that a node has.",
        "A node applies its own update at once, and sends it to both others. They apply an Add when it arrives.",
        "A node holds a Remove back until it has applied the Add of each tag that the Remove names.",
    ),
    requests=("n1 add x", "n2 remove", "n3 add y"),
    mistakes={IgnoresCausalOrder: "In rule 4, a node applies a Remove when it arrives."},
)
