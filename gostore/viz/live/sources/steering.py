"""The controls by which the user interferes with a protocol, goes to another step or run, and opens the debugger."""

from __future__ import annotations

import ast
import shlex
from bisect import bisect_right
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from gostore.common.errors import BadRequest
from gostore.common.user_arguments import is_exact_int
from gostore.sim.protocol.rerun import Rerun, StepIndex
from gostore.viz.live.protocol.run_navigator import RunNavigator, notice
from gostore.viz.static_image import can_be_replaced

if TYPE_CHECKING:
    from gostore.sim.protocol.control import ProtocolControl
    from gostore.viz.live.sources.protocol import ProtocolSource

REQUEST_CHARACTERS_MAX: Final = 1_024


class FailedCheck(NamedTuple):
    """A lab's check that the class fails."""

    name: str
    load: Callable[[], tuple[StepIndex | None, Callable[[], Any]]]
    """Returns the steps of its run, or None if that does not repeat, and a function that creates its debugger."""


class Steering:
    """Carries out the controls of a protocol's view. Invalid input raises :class:`BadRequest`."""

    def __init__(self, source: ProtocolSource) -> None:
        self._source = source
        self._view = source.view
        self._failed_check: FailedCheck | None = None
        self._debugger: Any = None
        self._debugged_step: int | None = None
        """The step at which the debugger was opened, if it shows the same run as the view."""

    def next_event(self) -> None:
        """Pause a simulated protocol, and advance it to the next arrival of a message, timeout or completed save.

        Raises :class:`BadRequest` if none is pending, and :class:`NotSupported` for any other cluster.
        """
        try:
            self._step_to_event()
        finally:
            self._source.show_now()

    def _step_to_event(self) -> None:
        control = self._source.control()
        self._view.controls.clock().pause()
        if isinstance(control, Rerun):
            self._source.runs().move(1)
        else:
            control.step()

    def back(self, steps: int = 1) -> None:
        """Show an earlier step of a simulated protocol. The cluster that opened the view stays as it is.

        A fault, a request or a dropped message then starts a new run from there, which is :attr:`cluster`.

        Args:
            steps: The number of steps to go back.

        Raises:
            NotSupported: The nodes are real processes, or the run is too long or does not repeat.
        """
        _check_count("steps", steps)
        self._navigate(lambda runs: runs.move(-steps))

    def go_to(self, step: int | None = None) -> None:
        """Show the state of a simulated protocol after a step, like :meth:`back`.

        Args:
            step: The number of the step, as in the debugger, or None for the present.
        """
        if step is not None:
            _check_count("step", step)
        self._navigate(lambda runs: runs.go_to(step))

    def restart(self) -> None:
        """Show a new cluster that runs the current definitions of the classes. It stops when the view is closed.

        A simulation keeps its seed, and repeats the requests and faults that preceded the view.
        """
        self._navigate(RunNavigator.restart)

    def _navigate(self, move: Callable[[RunNavigator], None]) -> None:
        source = self._source
        runs = source.runs()
        with source.exclusive():
            if source.clock is not None:
                source.clock.pause()
            runs.follow_user()
            move(runs)
        source.show_now()

    def follow_grade(self, class_name: str, failed: FailedCheck | None, *, restart: bool) -> None:
        """If the view shows a class that a lab has graded, offer to play the check that it fails, and restart it."""
        if (runs := self._source.navigator) is None or not runs.changes.has_class(class_name):
            return
        is_news = failed != self._failed_check
        self._failed_check = failed
        if restart:
            self._view.controls.perform("run", self.restart)
        elif is_news:
            self._source.show_now()

    def notices(self) -> list[dict[str, Any]]:
        runs = self._source.runs()
        if self._failed_check is None or runs.rerun is not None:
            return runs.notices()
        return [*runs.notices(), notice("check", f"Failed check: {self._failed_check.name}", "Play it", "check")]

    def close(self) -> None:
        self._failed_check = None
        self._close_debugger()

    def handle(self, content: Any) -> bool:
        """Handle the use of a control, and return whether it is one that only the view of a protocol has."""
        perform = self._view.controls.perform
        match content:
            case {"type": "clock", "do": "event"}:
                perform("step", self._step_to_event)
            case {"type": "drop", "id": str(message)}:
                perform("drop", lambda: self._branched_control().drop(message))
            case {"type": "expire", "node": str(node), "timer": str(timer)}:
                perform("expire", lambda: self._branched_control().expire(node, timer), node)
            case {"type": "request", "node": str(node), "text": str(text)}:
                perform("request", lambda: self._send_request(node, text), node)
            case {"type": "link", "a": str(a), "b": str(b), "up": bool(is_up)}:
                perform("link", lambda: self._set_link(a, b, is_up=is_up))
            case {"type": "debug", "time_s": int() | float() | None as time_s}:
                perform("debug", lambda: self._open_debugger(time_s))
            case {"type": "debugged"}:
                self._close_debugger()
                if isinstance(step := content.get("step"), int) and self._debugged_step not in (None, step):
                    perform("seek", lambda: self.go_to(step))
            case _:
                return self._seek(content)
        return True

    def _seek(self, content: Any) -> bool:
        """Handle the use of a control that shows another step or run."""
        perform = self._view.controls.perform
        match content:
            case {"type": "seek", "by": int(distance)}:
                perform("seek", lambda: self._navigate(lambda runs: runs.move(distance)))
            case {"type": "seek", "time_s": int(time_s) | float(time_s)}:
                perform("seek", lambda: self._navigate(lambda runs: runs.go_to_time(time_s)))
            case {"type": "seek", "step": None}:
                perform("seek", self.go_to)
            case {"type": "replay"}:
                perform("seek", self._replay)
            case {"type": "branch"}:
                perform("run", self._branched)
            case {"type": "restart"}:
                perform("run", self.restart)
            case {"type": "original"}:
                perform("run", lambda: self._navigate(RunNavigator.return_to_original))
            case {"type": "check"} if (failed := self._failed_check) is not None:
                perform("run", lambda: self._play_check(failed))
            case _:
                return False
        return True

    def _replay(self) -> None:
        self.go_to(0)
        self._view.controls.clock().play()

    def _branched(self) -> Any:
        self._source.runs().branch()
        return self._source.cluster

    def _branched_control(self) -> ProtocolControl:
        self._branched()
        return self._source.control()

    def _send_request(self, node: str, text: str) -> None:
        kind, args = parse_request(text)
        cluster = self._branched()
        if (control := self._source.watch.control) is None:
            cluster.ask_sync(node, kind, *args)
        else:
            control.send_request(node, kind, args)

    def _set_link(self, a: str, b: str, *, is_up: bool) -> None:
        cluster = self._branched()
        (cluster.restore_link_sync if is_up else cluster.fail_link_sync)(a, b)

    def _play_check(self, failed: FailedCheck) -> None:
        steps, debugger = failed.load()
        if steps is None or (clock := self._source.clock) is None:
            self._debugged_step = None
            self._show_debugger(debugger())
        else:
            self._navigate(lambda runs: runs.open_run(steps, f"The run of the failed check “{failed.name}”"))
            clock.play()

    def _open_debugger(self, time_s: float | None) -> None:
        if (clock := self._source.clock) is not None:
            clock.pause()
        violations = [text for _, outcome, text in self._view.picture.get("invariants", ()) if outcome == "violated"]
        self._show_debugger(self.debugger_at(time_s, violations[0] if violations else ""))

    def _show_debugger(self, debugger: Any) -> None:
        """Show the debugger as a widget or, outside Jupyter, as a page that needs no kernel."""
        self._close_debugger()
        if can_be_replaced():
            self._debugger = debugger
            self._view.front.send({"type": "debugger", "place": debugger.place})
        else:
            self._view.front.send({"type": "debugger", "html": debugger.html()})
            debugger.close()

    def _close_debugger(self) -> None:
        if self._debugger is not None:
            self._debugger.close()
        self._debugger = None

    def debugger_at(self, time_s: float | None, title: str) -> Any:
        """Return the debugger of the whole run, opened at the last step up to ``time_s``, or else at the cursor."""
        from gostore.viz.debugger.widget import Debugger, DebuggerPage

        runs = self._source.runs()
        diagram = runs.present.space_time(title=title)
        rows = diagram.whole_run().rows
        count = len(rows) if time_s is None else bisect_right(rows, time_s, key=lambda row: row.time_s)
        if time_s is None and (rerun := runs.rerun) is not None:
            count = next((number for number, row in enumerate(rows, 1) if row.step >= rerun.steps), count)
        # Without the nodes' input logs, the debugger infers the steps, and may count them differently.
        cursor = runs.cursor()
        last = max((row.step for row in rows), default=0)
        if cursor and last == (cursor["last"] or cursor["step"]):
            self._debugged_step = cursor["step"]
        else:
            self._debugged_step = None
        return (Debugger if can_be_replaced() else DebuggerPage)(diagram, start=max(count - 1, 0))


def _check_count(name: str, value: object) -> None:
    if not is_exact_int(value, at_least=0):
        raise BadRequest(f"{name} must be an integer of at least 0, got {value!r:.40}")


def parse_request(text: str) -> tuple[str, tuple[Any, ...]]:
    """Return the kind and the arguments of a request that is written as ``put x 1`` or as ``put("x", 1)``.

    A word that is not a Python literal is a string.
    """
    text = text.strip()
    kind, parenthesis, rest = text.partition("(")
    try:
        if not text or len(text) > REQUEST_CHARACTERS_MAX:
            raise ValueError
        if parenthesis and kind.isidentifier():
            return kind, tuple(ast.literal_eval(f"[{rest.removesuffix(')')}]"))
        kind, *words = shlex.split(text, posix=False)
    except ValueError, SyntaxError, TypeError, RecursionError, MemoryError:
        raise BadRequest(f'cannot read the request {text!r:.60}; write it as: put x 1, or put("x", [1, 2])') from None
    return kind, tuple(map(_value_of, words))


def _value_of(word: str) -> Any:
    try:
        return ast.literal_eval(word)
    except ValueError, SyntaxError, TypeError, RecursionError, MemoryError:
        if word[0] in "[{(":
            raise BadRequest(f'cannot read {word!r:.40}; write such arguments in a call: put("x", [1, 2])') from None
        return word
