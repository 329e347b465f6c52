"""The reliable broadcast that a variant of PBFT without signatures needs for its view changes."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import gostore as gs
from gostore.algorithms.bracha_broadcast import BrachaBroadcast
from gostore.algorithms.pbft_messages import ViewChange
from gostore.algorithms.perfect_links import DirectLinks


class ViewChangeBroadcast(BrachaBroadcast):
    """Gives all correct replicas the same ViewChange message of a replica for a view, or none.

    The view is the number of the broadcast. With two broadcasts for one view, a faulty replica could make the others
    derive different assignments from one NewView message, so that no view would ever make progress.
    """

    def __init__(self, me: gs.Me, is_view_change: Callable[[object], bool]) -> None:
        super().__init__(me, links=DirectLinks)
        self.is_view_change = is_view_change

    def next_number(self, value: ViewChange) -> int:
        return value.view

    def is_valid(self, number: int, value: Any) -> bool:
        return super().is_valid(number, value) and self.is_view_change(value) and value.view == number
