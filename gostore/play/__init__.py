"""An interactive game in which you act as a protocol's network: deliver, drop and duplicate its messages by hand.

See ``docs/protocols/play.md``. :mod:`gostore.play.game` holds the state of a game, :mod:`gostore.play.player` is
its notebook widget, and :mod:`gostore.play.fault_coverage` reports which fault scenarios a passing run covered.
"""

from gostore.play.player import play
from gostore.system.lazy import callable_package

__all__ = ["play"]

callable_package(__name__, play)
