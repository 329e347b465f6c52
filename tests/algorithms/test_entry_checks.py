"""The entries' own checks catch mistakes that their problems accept."""

import pytest

import gostore as gs
from tests.algorithms import trial
from tests.algorithms.entries import ENTRIES

ENTRY_BY_NAME = {entry.name: entry for entry in ENTRIES}


class RepliesWithItsTotal(gs.algorithms.PushSum):
    """The request ``estimate`` does not divide by the weight."""

    def on_request(self, request):
        if request.kind == "estimate":
            request.reply(self.total)
        else:
            super().on_request(request)


class MovesTwice(gs.algorithms.DijkstraRing):
    """A node uses the privilege twice in each lap."""

    def on_message(self, sender, message):
        if self.is_privileged(message.value):
            super().on_message(sender, message)
            self.me.deliver(self.value)


@pytest.mark.slow_for("MovesTwice")
@pytest.mark.parametrize("variant", [RepliesWithItsTotal, MovesTwice])
def test_an_own_check_catches_a_mistake(variant):
    with pytest.raises((AssertionError, gs.GoStoreError)):
        trial.simulate(ENTRY_BY_NAME[variant.__base__.__name__], 0, variant)
