"""Records every input of a protocol node as an entry in the node's input log, from which it can be replayed.

=========== =======================================================================================================
``BEGUN``   time, incarnation, peers, saved value, state of the random generator, facts about the process
``MESSAGE`` time, sender, number, value
``TIMER``   time, name
``REQUEST`` time, number, operation in the client's history, kind, arguments
``SAVED``   time: the latest save is on disk
``MET``     time, peers: nodes or links have changed
``REFUSED`` time, reason: the node is flooding its cluster
``COPY``    a checkpoint: the fields of ``BEGUN``, then the state of the node; see :meth:`RecordingProtocol._copy`
``ENDED``   time, reason: recording has stopped
``DID``     a checksum of the callback's actions, the values that it read from clocks, the timeouts that it set
=========== =======================================================================================================

``DID`` belongs to the preceding entry, and is omitted if the callback had no actions and read nothing. Earlier releases
wrote no timeouts, and ignore them. Times come from the machine's monotonic clock, in seconds since the cluster's start.
"""

from __future__ import annotations

import functools
import os
import sys
from collections.abc import Callable, Hashable, Iterable, Mapping
from typing import TYPE_CHECKING, Any, Final, cast
from zlib import crc32

from gostore.common.env_interfaces import Rng
from gostore.common.policy_slots import PolicySource
from gostore.common.usercode.runtime.set_iteration import SetOrder
from gostore.common.usercode.runtime.virtual_time import Clock
from gostore.protocol.class_loading import Runnable
from gostore.protocol.driver import Driver
from gostore.protocol.neighbourhood import (
    peers_to_log,
    peers_to_wire,
)
from gostore.protocol.node import Action, Core, Note, Send, SetTimer, Write
from gostore.protocol.recordings.checkpoints import ModuleVariables, UncopyableState, checkpoint_app
from gostore.protocol.recordings.input_log import SUSPENDED, FileInputLog
from gostore.protocol.recordings.rng_state import packed_state
from gostore.protocol.value_classes import NO_CLASSES, PLAIN_ONLY, ClassTable, NodeClasses
from gostore.protocol.values import pack, unpack

if TYPE_CHECKING:
    from gostore.protocol.recordings.memory_input_log import MemoryInputLog

BEGUN: Final = 0
MESSAGE: Final = 1
TIMER: Final = 2
REQUEST: Final = 3
SAVED: Final = 4
MET: Final = 5
REFUSED: Final = 6
DID: Final = 7
COPY: Final = 8
ENDED: Final = 9

EVENTS: Final = ("start", "message", "timer", "request", "written", "meet", "refuse")
"""The methods of a core whose calls are recorded. A stand-in that a check runs instead of a class may lack some."""

TYPED: Final = "typed"
"""The fact that a node has kept the classes of named tuples and enums. Earlier releases sent their plain values."""

READS_MAX: Final = 10_000
"""The maximum number of clock reads recorded for one callback. A busy-wait loop can make millions."""

KEPT_WRITE_BYTES_MAX: Final = 1_024
"""Up to this size, a log in memory keeps a write, and computes the checksum of its callback only when it is read."""


InlineLog = tuple[
    Callable[[tuple[Any, ...]], None],
    Callable[[str, bytes], list[Action]],
    Callable[[Hashable], list[Action]],
    Callable[[list[Action]], list[Action]],
]
"""Lets the simulator's fast path log messages and timers itself, which saves two calls for each: the function that
logs an input, the core's ``message`` and ``timer`` without their wrappers, and the function that logs their actions.
"""


class RecordingProtocol:
    """Wraps a protocol so that its node records every input in the log ``notes``, for replay.

    ``now`` returns the seconds since the cluster's start. The methods of the node's state machine do not receive
    everything that is recorded, so the caller sets two attributes beforehand: ``number``, the number of the next
    message, and ``asked``, the operation number and serialized arguments of the next request.
    """

    def __init__(self, program: Runnable, notes: FileInputLog | MemoryInputLog, now: Callable[[], float]) -> None:
        self._program = program
        self._notes = notes
        self._now = now
        self.driver: Driver | None = None
        """The driver that runs the node. A checkpoint needs it for the timers and the unanswered requests."""
        self._facts: dict[str, Any] = {}
        self.inline: InlineLog | None = None
        self.number = 0
        self.asked: tuple[int, bytes] = (-1, b"")

    @property
    def name(self) -> str:
        return self._program.name

    @property
    def source(self) -> PolicySource:
        return self._program.source

    def core(
        self,
        name: str,
        peers: tuple[str, ...],
        *,
        life: int,
        rng: Rng,
        clock: Callable[[], float],
        saved: bytes | None,
        note: Callable[[str], None],
    ) -> Core:
        """Return the wrapped protocol's state machine for one start of a node, set up to record its inputs for replay.

        See :class:`~gostore.protocol.class_loading.Runnable`.
        """
        notes = self._notes
        begin = functools.partial(self._program.core, name, peers, life=life, rng=rng, saved=saved, note=note)
        if not notes.active:
            return begin(clock=clock)
        clocks = Clock.of(clock)
        self._facts = {
            "hash": hash("gostore"), "hash_seed": os.environ.get("PYTHONHASHSEED", ""),
            "python": sys.version.split()[0], "fixed_sets": SetOrder.is_fixed,
            "virtual": clocks.steady_s is not None, "begun_s": clocks.begun_s, TYPED: True,
        }  # fmt: skip
        if clocks.epoch_s:
            self._facts["epoch_s"] = clocks.epoch_s
        notes.add((BEGUN, self._now(), life, peers_to_log(peers), saved, packed_state(rng), self._facts))
        reads: list[Any] = []
        core = begin(clock=_read_through(clocks, reads, notes))
        if not all(hasattr(core, event) for event in EVENTS):
            notes.add((ENDED, self._now(), "the node does not run a protocol class"))
        elif notes.active:
            self._follow(core, reads)
        return core

    def _copy(self, core: Core, around: ModuleVariables, following: tuple[Any, ...]) -> tuple[Any, ...] | str:
        """Return a checkpoint entry from which the node can resume, or a string that explains why none can be made.

        After the fields of ``BEGUN``, the entry holds the instance of the user's protocol class, whether a save is in
        progress, the actions held back for it, the timers with their remaining seconds, the count of sent messages, and
        the unanswered requests. The checkpoint precedes the event ``following``, but the driver has already removed
        that event's timer or added its request, so this is undone here.
        """
        driver = self.driver
        if driver is None or not core.saves_repeat:
            return "the state of an external program cannot be copied"
        if core.inbox:  # a round is ending, so the next event may allow a checkpoint
            return SUSPENDED
        try:
            app = checkpoint_app(core, around)
        except UncopyableState as error:
            return str(error)
        timers = [[key_of_timer(name), left_s] for name, left_s in driver.timers_left()]
        requests = driver.open_requests()
        if following[0] == TIMER:
            timers.append([following[2], 0.0])
        elif following[0] == REQUEST:
            requests.pop(following[2], None)
        waiting = [[type(action).__name__, *action] for action in core.held_back()]
        return (
            COPY, self._now(), core.life, peers_to_wire(core.given_peers), core.saved, packed_state(core.rng),
            self._facts, app, core.is_writing, waiting, timers, driver.sent, requests,
        )  # fmt: skip

    def _follow(self, core: Core, reads: list[Any]) -> None:
        """Wrap the event methods of a protocol node's state machine, ``core``, to record each call for replay.

        The wrappers are instance attributes, so the rest of the core runs at full speed.
        """
        event = self._notes.event
        add = self._notes.add
        now = self._now
        started = core.start
        message = core.message
        timer = core.timer
        request = core.request
        written = core.written
        meet = core.meet
        refuse = core.refuse

        # Actions are not kept if they may include a large saved value, or an exception.
        is_eager = isinstance(self._notes, FileInputLog) or not isinstance(core, Core)
        # The checksum of a save depends on the core if it does not repeat, so none of these is kept.
        write_bytes_max = KEPT_WRITE_BYTES_MAX if not is_eager and core.saves_repeat else -1
        add_actions = cast(Callable[[list[Action]], None], add)  # only a log in memory gets any

        def did(actions: list[Action]) -> list[Action]:
            if reads:
                add((DID, checksum_actions(actions, core), tuple(reads[: READS_MAX + 1]), timeouts_of(actions)))
                reads.clear()
            elif not (is_eager or core.failed or (core.is_writing and core.write_size_bytes > write_bytes_max)):
                add_actions(actions)
            elif actions:
                add((DID, checksum_actions(actions, core), (), timeouts_of(actions)))
            return actions

        def on_message(sender: str, data: bytes) -> list[Action]:
            event((MESSAGE, now(), sender, self.number, data))
            return did(message(sender, data))

        def on_timer(name: Hashable) -> list[Action]:
            event((TIMER, now(), name if type(name) is str else key_of_timer(name)))
            return did(timer(name))

        def on_request(number: int, kind: str, args: tuple[Any, ...]) -> list[Action]:
            event((REQUEST, now(), number, self.asked[0], kind, self.asked[1]))
            return did(request(number, kind, args))

        def on_written() -> list[Action]:
            event((SAVED, now()))
            return did(written())

        def on_meet(peers: tuple[str, ...]) -> list[Action]:
            event((MET, now(), peers_to_log(peers)))
            return did(meet(peers))

        def on_refuse(why: str) -> None:
            event((REFUSED, now(), why))
            refuse(why)

        def on_start() -> list[Action]:
            actions = did(started())
            if isinstance(self._notes, FileInputLog) and core.saves_repeat:
                around = ModuleVariables(type(core.app))
                self._notes.copy = lambda following: self._copy(core, around, following)
            return actions

        wrappers = dict(
            zip(EVENTS, (on_start, on_message, on_timer, on_request, on_written, on_meet, on_refuse), strict=True)
        )
        # Avoid ``__dict__``: attribute lookups on an object become slower once its dictionary has been accessed.
        for name, function in wrappers.items():
            setattr(core, name, function)

        self.inline = None if is_eager else (add, message, timer, did)

        def unfollow() -> None:
            self.inline = None
            for name in wrappers:
                delattr(core, name)

        self._notes.stopped = unfollow
        if isinstance(self._notes, FileInputLog):
            self._notes.ended = lambda why: (ENDED, now(), why)


def checksum_actions(actions: Iterable[Action], core: Core | None = None) -> int:
    """Return a checksum of a callback's actions, with which a replay detects that it has diverged.

    It covers the messages and their destinations, replies, deliveries, saved values and the number of actions. Printed
    text is excluded, so that a class may print more during a replay. So is the value that an external program saves,
    because the program gets a different directory in each run.
    """
    checksum = 0
    for action in actions:
        if type(action) is Send:  # fast paths for the most frequent actions: sends, then timers
            checksum = crc32(action[2], _sum_of_name(action[0]) ^ checksum)
        elif type(action) is SetTimer:
            checksum = checksum + 1 & 0xFFFFFFFF
        elif type(action) is not Note:
            counts = type(action) is not Write or core is None or core.saves_repeat
            checksum = crc32(getattr(action, "data", b"") if counts else b"", checksum + 1 & 0xFFFFFFFF)
    return checksum


def timeouts_of(actions: Iterable[Action]) -> tuple[float, ...]:
    """Return the durations of the timers that a callback's actions set, in order."""
    return tuple([action[1] for action in actions if type(action) is SetTimer])


@functools.lru_cache(maxsize=10_000)
def _sum_of_name(name: str) -> int:
    return crc32(name.encode(errors="replace"))


def send_as_recorded(core: Core, facts: Mapping[str, Any]) -> None:
    """Make a node that has not started serialize values and order sets as the release of these ``facts`` did."""
    if isinstance(core, Core):
        core.steps.set_order.is_fixed = bool(facts.get("fixed_sets"))
    if not facts.get(TYPED) and isinstance(classes := getattr(core, "classes", None), NodeClasses):
        classes.send_as_plain()


def is_recorded_as(data: bytes, recorded: bytes) -> bool:
    """Return whether a recording of this or an earlier release would hold the message ``data`` as ``recorded``."""
    try:
        return recorded in (data, pack(unpack(data), PLAIN_ONLY))
    except TypeError:  # earlier releases could not send it
        return data == recorded


def keys_of_timer(name: Hashable) -> tuple[str | bytes, ...]:
    """Return the keys under which input logs may hold a timer: that of this release, and that of earlier ones."""
    return key_of_timer(name), key_of_timer(name, PLAIN_ONLY)


def key_of_timer(name: Hashable, classes: ClassTable = NO_CLASSES) -> str | bytes:
    """Encode a timer's name for the input log. A name that cannot be serialized is represented by its ``repr``."""
    if type(name) is str:
        return name
    try:
        return pack(name, classes)
    except TypeError, ValueError:
        return f"\0{name!r}"


def timer_of(key: str | bytes, classes: ClassTable = NO_CLASSES) -> Hashable:
    """Decode a timer name that :func:`key_of_timer` encoded. A name that was not serializable yields its ``repr``."""
    name: Hashable = unpack(key, classes) if isinstance(key, bytes) else key.removeprefix("\0")
    return name


def _read_through(clocks: Clock, reads: list[Any], notes: FileInputLog | MemoryInputLog) -> Clock:
    """Return a wrapper of ``clocks`` that appends every value that the protocol reads to ``reads``."""

    def read(function: Callable[[], Any]) -> Any:
        value = function()
        if len(reads) <= READS_MAX and notes.active:
            reads.append(value)
        return value

    wall_s = clocks.wall_s
    steady_s = clocks.steady_s
    return Clock(
        lambda: read(wall_s), None if steady_s is None else lambda: read(steady_s), clocks.begun_s, read, clocks.epoch_s
    )  # fmt: skip
