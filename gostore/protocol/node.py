"""The pure core of a protocol node: it takes an event and returns the actions to perform in response.

Theory of operation
-------------------
:class:`Core` holds the user's object and runs its callbacks one at a time. Each call that a callback makes on ``me``
becomes an *action*, in order. Actions are plain values that a driver performs (:mod:`gostore.protocol.driver`) and that
the model checker may interleave. The core itself uses no clock, network or disk.

**Persist before send: a message sent after a save leaves only when the saved value is on disk.** An externally visible
action (:class:`Send`, :class:`Reply`, :class:`Deliver`) that follows a save is therefore held back in the core. The
driver receives a :class:`Write` and calls :meth:`Core.written` once the value is durable; that call returns the actions
that were held back. Only one write is in progress at a time. Saves made in the meantime are coalesced into the next
write. All changes that one callback makes to ``me.storage`` form one write, which stands where the first was made.

An ``async`` callback runs until it awaits, and continues in a later event; see :mod:`gostore.protocol.tasks`.

A class may run other classes inside itself as *layers*; see :mod:`gostore.protocol.layers`.

An exception in a callback terminates the node. The actions issued before the exception still take effect, like the
statements before a crash, and :class:`Failed` is the last action.

The file has three parts: the actions, the interface that the user's class sees (:class:`Me` and :class:`Request`), and
:class:`Core`. For speed, :class:`Me` appends the most frequent actions to the core's list itself.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Awaitable, Callable, Hashable, Iterable, Mapping, Sequence
from itertools import takewhile
from typing import TYPE_CHECKING, Any, Final, NamedTuple, TypeVar, cast, overload

from gostore.core.env_interfaces import Rng
from gostore.protocol.call_messages import PREFIXES
from gostore.protocol.durable_state import (
    NODE_SCOPE,
    SAVED_KEY,
    Changes,
    DurableState,
    coalesce,
    pack_changes,
    unpack_changes,
)
from gostore.protocol.layer_messages import LAYER_PREFIX, LayerAddress, LayerPath
from gostore.protocol.message_labels import LABEL_CHARACTERS, label_of
from gostore.protocol.neighbourhood import (
    Neighbourhood,
    destinations,
    on_graph,
)
from gostore.protocol.object_attributes import Handle
from gostore.protocol.request_identity import RequestId, identity_of
from gostore.protocol.roles import Role, nodes_of
from gostore.protocol.rounds import NEEDED_S, OPTIONAL_S, ROUND_TIMER
from gostore.protocol.storage import Storage
from gostore.protocol.tasks import AWAITABLE_TYPES, EXPECTED_SECONDS, Tasks, is_duration, relays_layers
from gostore.protocol.value_classes import NO_CLASSES, ClassTable
from gostore.protocol.value_walk import ATOMS
from gostore.protocol.values import pack, short, unpack, unpack_pairs
from gostore.usercode.runtime.bounded_iterators import ENDLESS, EndlessLoop
from gostore.usercode.runtime.class_contract import instantiate
from gostore.usercode.runtime.error_reports import raised_at
from gostore.usercode.runtime.output_interface import NOTE_CHARACTERS, OutputRouting, runs_callbacks
from gostore.usercode.runtime.step_limit import CALLBACKS, StepBudget

if TYPE_CHECKING:
    from gostore.protocol.layers import LayerStack
    from gostore.public_types import Label, UserValue
    from gostore.usercode.runtime.module_isolation import IsolatedModules

ACTIONS_MAX: Final = 20_000
"""The maximum number of actions in one callback. A node that exceeds it is flooding its cluster and is terminated."""

ACTIONS_PER_PEER_MAX: Final = 10
"""A node with many peers may exceed :data:`ACTIONS_MAX` and :data:`WAITING_MAX` up to this many actions per peer."""

WAITING_MAX: Final = 100_000
"""The maximum number of actions that may be held back while a save is being written to disk."""

_FOREVER: Final = math.inf
_CALL_HEADERS: Final = PREFIXES[0][0] >> 1
"""The upper bits of the first byte of every call, reply and message of a layer, which are quick to test."""

new_action: Final = tuple.__new__
"""Constructs the most frequent actions in half the time that calling their classes takes."""

T = TypeVar("T")

Inbox = tuple[tuple[str, bytes], ...]
"""The senders and the serialized messages of a synchronous round."""


class Send(NamedTuple):
    """The action of sending a serialized message to the node ``to``. ``label`` names it in diagrams and statistics."""

    to: str
    label: str
    data: bytes


class Reply(NamedTuple):
    """The action of replying to a client request. After ``request.fail``, ``ok`` is false and ``data`` says why."""

    request: int
    ok: bool
    data: bytes


class Deliver(NamedTuple):
    """The action of delivering a serialized value to the application (``me.deliver``)."""

    data: bytes


class SetTimer(NamedTuple):
    """The action of starting the timer ``name``, or restarting it if it is already set."""

    name: Hashable
    seconds: float


class WatchCrash(SetTimer):
    """The action of ``me.watch``: a timer of 0 s that the engine starts only when another node is down.

    Once it has started, it is an ordinary timer for recordings, counterexamples and diagrams.
    """

    __slots__ = ()

    @property
    def node(self) -> str:
        """The watched node. Its name is the last part of the timer's, also within that of a layer."""
        name: Any = self.name
        while not isinstance(name, str):
            name = name[-1]
        return name


NO_ORACLE: Final = (
    "only a simulation or a search knows for certain that a node has crashed; "
    "use a detector with timeouts, such as detector=gs.algorithms.HeartbeatDetector"
)
"""Why real processes and the grader refuse ``me.watch``."""


class CancelTimer(NamedTuple):
    """The action of cancelling the timer ``name``."""

    name: Hashable


class Write(NamedTuple):
    """The action of writing a saved value, or changes of ``me.storage``, to disk.

    :mod:`gostore.protocol.durable_state` describes ``data``. Call :meth:`Core.written` once it is durable.
    """

    data: bytes


class Note(NamedTuple):
    """The action of logging text that the protocol printed."""

    text: str


class Failed(NamedTuple):
    """The last action of a node that terminated because ``callback`` raised ``error``.

    ``facts`` describes where the error occurred, if the exception itself does not carry that information.
    """

    callback: str
    error: BaseException
    facts: dict[str, Any] | None = None


Action = Send | Reply | Deliver | SetTimer | CancelTimer | Write | Note | Failed


ABSENT: Final = object()
"""Stands for an argument that a callback does not take."""

_latest_atom: Final[list[tuple[object, str, bytes]]] = [(ABSENT, "", b"")]
"""Holds the number or string that was sent last, with its label and bytes. A node often sends one to each neighbour,
and it cannot have changed in between.
"""

_TAKES_PART: Final = SetTimer(ROUND_TIMER, OPTIONAL_S)
"""The action by which a node takes part in the next round, if there is one, without asking for it."""

_IGNORED: Final = cast(list[Action], deque(maxlen=0))
"""Discards the actions that are issued outside any callback."""


class _OpenWrite(NamedTuple):
    """The changes of the running callback so far, and the place that is reserved for their :class:`Write`."""

    changes: Changes
    actions: list[Action]
    position: int


class Flood(RuntimeError):
    """Raised in a callback when a node exceeds the limits on messages, timers and other actions."""


class Me(Handle):
    """A protocol's handle to its node: identity, clock, randomness, messaging, timers and persistent state.

    The node creates it and passes it to ``__init__``; a class without ``__init__`` finds it in ``self.me``. Annotate it
    as ``me: gs.Me`` to get completion and type checks in an editor.

    Whatever is sent, saved, delivered or replied is copied. It may consist of numbers, strings, bytes, None, lists,
    tuples, dictionaries, sets, and the dataclasses, named tuples and enums of the protocol's own code. Any other value
    raises ``TypeError``, and one above 1 MiB or 500 levels of nesting raises ``ValueError``.
    """

    __slots__ = ("_core",)

    _address = LayerAddress()

    def __init__(self, core: Core) -> None:
        self._core = core

    @property
    def name(self) -> str:
        """This node's name, such as ``"n1"``."""
        return self._core.name

    @property
    def peers(self) -> tuple[str, ...]:
        """The names of all other nodes or, on a graph, of the neighbours to which this node has a working link."""
        core = self._core
        # In a large cluster, a node learns of joins and departures only when it reads its peers.
        if core.update_peers is not None:
            core.update_peers()
        return core.peers

    @property
    def predecessors(self) -> tuple[str, ...]:
        """The names of the nodes that can send to this one. Only on a directed graph do they differ from the peers."""
        graph = on_graph(self._core.given_peers)
        return self.peers if graph is None else graph.predecessors

    @property
    def label(self) -> Any:
        """This node's label in the graph, such as ``7`` or ``(0, 1)``. Without a graph, it is the name."""
        graph = on_graph(self._core.given_peers)
        if graph is None or graph.label is None:
            return self._core.name
        return unpack(graph.label)

    def label_of(self, node: Hashable) -> Label:
        """Return the label of a node in the graph, such as that of a message's sender. Without a graph, it is the name.

        Args:
            node: The name or the label of a node.

        Raises:
            ValueError: There is no such node.
        """
        core = self._core
        name = core.name_of(node)
        graph = on_graph(core.given_peers)
        if graph is not None and name in graph.labels:
            return graph.label_of(name)
        if graph is None and core.can_send(name):
            return name
        raise ValueError(f"me.label_of({node!r}): the label of this node is not known; me.nodes() lists the names")

    def name_of(self, node: object) -> str | None:
        """Return the name of a node that is given by its name or its label, such as the argument of a request.

        Args:
            node: Any value.

        Returns:
            The name, as it occurs in :attr:`peers` and as a message's sender, or None if there is no such node.
        """
        try:
            name = self._core.name_of(node)
        except TypeError:  # no label is unhashable
            return None
        if isinstance(name, str) and (self._core.can_send(name) or name in self.nodes()):
            return name
        return None

    @property
    def data(self) -> dict[str, Any]:
        """A copy of this node's attributes in the graph. Without a graph, there are none."""
        graph = on_graph(self._core.given_peers)
        return {} if graph is None else unpack(graph.data, self._core.classes)

    def edge(self, peer: Hashable) -> dict[str, UserValue]:
        """Return a copy of the attributes of the edge to ``peer`` or, if there is none, of the edge from it.

        Args:
            peer: The name or the label of a neighbour.

        Raises:
            ValueError: There is no working link between the two nodes.
        """
        graph = on_graph(self._core.given_peers)
        peer = self._core.name_of(peer)
        # The table lists only the edges that have attributes.
        if graph is not None and peer in graph.edges:
            return dict(unpack(graph.edges[peer], self._core.classes))
        if peer not in self.peers and peer not in self.predecessors:
            raise ValueError(f"me.edge({peer!r}): {self._core.why_unreachable(peer)}")
        return {}

    def nodes(self, role: str | None = None) -> tuple[str, ...]:
        """Return the names of the nodes of a role, such as ``("server1", "server2")``, or of all nodes.

        Args:
            role: The name of a role, or None for all nodes.

        Returns:
            The names, in the same order on every node. This node is not left out, as it is in :attr:`peers`.

        Raises:
            ValueError: The role does not exist.
        """
        core = self._core
        graph = on_graph(core.given_peers)
        if graph is None:
            return nodes_of(role, core.roles, core.name, self.peers)
        names = graph.all_nodes()
        if role is None:
            return names
        return nodes_of(role, core.roles, None, names)

    @property
    def life(self) -> int:
        """The node's incarnation number: 1 after the first start, and one more after each restart."""
        if self._core.on_life_read is not None:
            self._core.on_life_read()
        return self._core.life

    @property
    def random(self) -> Rng:
        """A random generator with the interface of ``random.Random``. In a simulation, the seed determines it."""
        return self._core.rng

    def now(self) -> float:
        """Return the seconds since the cluster's start, by this node's clock. Other nodes' clocks may differ."""
        return self._core.clock()

    def send(self, to: Label, message: UserValue) -> None:
        """Send a copy of a serializable value to the node ``to``, whose ``on_message`` receives it.

        With the default ``channels="lossy"``, the message may be lost, duplicated or overtaken without notice.

        Args:
            to: The name of the receiver. On a graph, this and the other methods also take a label.
            message: The value to send. :class:`~gostore.Me` lists the possible types.

        Raises:
            TypeError: The message has a type that cannot be sent.
            ValueError: The receiver is unknown, or the message is too large.

        Example::

            class Greeter:
                def on_start(self):
                    for peer in self.me.peers:
                        self.me.send(peer, {"type": "hello"})

                def on_message(self, sender, message):
                    self.me.deliver(sender)

            async with gs.simulate(Greeter, 2) as cluster:
                await cluster.wait_settled()
                assert cluster.delivered("n1") == ["n2"]
        """
        core = self._core
        if to not in core.known:
            to = core.look_up(to)
        # Fast paths: most messages are dataclasses, or dictionaries whose type is a short identifier.
        kind = type(message)
        classes = core.classes
        label = classes.labels.get(kind)
        if label is not None:  # a dataclass that has been sent before
            data = pack(message, classes)
        elif kind is dict:
            label = message.get("type")
            if type(label) is not str or len(label) > LABEL_CHARACTERS or not label.isidentifier():
                label = label_of(message)
            data = pack(message, classes)
        else:
            # A number or string that is sent again, as in a broadcast, keeps its label and bytes.
            latest_message, label, data = _latest_atom[0]
            if message is not latest_message:
                label = label_of(message)
                data = pack(message, classes)
                if kind in ATOMS:
                    _latest_atom[0] = message, label, data
        action = new_action(Send, (to, label, data))
        # Fast path: unless a save is pending or a limit is near, Core.do_later would only append the action.
        if core.is_writing or core.flood or len(core.actions) >= ACTIONS_MAX:
            core.do_later(action)
        else:
            core.actions.append(action)

    def call(self, to: Hashable, message: object, timeout_s: float | None = None) -> Awaitable[UserValue]:
        """Send one message to the node ``to``, and return what its ``on_call(sender, message)`` returns. Await this.

        Nothing is retried, and a call that the network duplicates runs twice.

        Args:
            to: The name or the label of the receiver.
            message: The value to send.
            timeout_s: How long to wait for the reply, or None to wait without a limit.

        Raises:
            TimeoutError: No reply has arrived in time. The call may have run nevertheless.
            TypeError: The receiver has no ``on_call``.

        Example::

            class Doubler:
                def on_call(self, sender, message):
                    return 2 * message

                async def on_request(self, request):
                    return await self.me.call("n2", request.args[0], timeout_s=1)

            async with gs.simulate(Doubler, 2) as cluster:
                assert await cluster.ask("n1", "double", 21) == 42
        """
        return self._core.scheduler().call(to, message, timeout_s)

    def quorum(
        self, message: object, count: int | None = None, timeout_s: float | None = None, *,
        nodes: Iterable[Hashable] | None = None,
    ) -> Awaitable[dict[str, UserValue]]:  # fmt: skip
        """Call all nodes, and return ``{node: reply}`` as soon as ``count`` of them have replied. Await this.

        This node is included: its own ``on_call`` runs at the ``await``, without a message.

        Args:
            message: The value that each ``on_call`` receives.
            count: The number of replies to wait for; by default a majority of the receivers.
            timeout_s: How long to wait for them, or None to wait without a limit.
            nodes: Other receivers than all nodes, such as ``me.nodes("server")``.

        Raises:
            TimeoutError: Too few replies have arrived in time.
            ValueError: ``count`` is not between 1 and the number of receivers.

        Example::

            class Voter:
                def on_call(self, sender, message):
                    return "yes"

                async def on_request(self, request):
                    return len(await self.me.quorum("vote", timeout_s=1))

            async with gs.simulate(Voter, 5) as cluster:
                assert await cluster.ask("n1", "elect") == 3
        """
        return self._core.scheduler().quorum(message, count, timeout_s, nodes)

    def sleep(self, seconds: float) -> Awaitable[None]:
        """Suspend the calling callback for ``seconds``, while the node's other callbacks run. Await this.

        Args:
            seconds: The time to sleep, 0 or more.
        """
        return self._core.scheduler().sleep(seconds)

    def round(self) -> Awaitable[list[tuple[str, UserValue]]]:
        """Wait for the end of the synchronous round, and return its messages as (sender, message). Await this.

        They are in the order of the nodes. Raises ``ValueError`` unless the cluster has ``channels="synchronous"``.
        """
        return self._core.scheduler().round()

    def timer(self, name: Hashable, seconds: float) -> None:
        """Call ``on_timer(name)`` once after ``seconds``. Setting a pending timer again restarts it.

        Args:
            name: Any hashable value that identifies the timer, such as ``"retry"`` or ``("retry", 7)``.
            seconds: The time until the timer expires.

        Raises:
            ValueError: The time is negative or not a finite number.

        Example::

            class Ticker:
                def on_start(self):
                    self.me.timer("tick", 1)

                def on_timer(self, name):
                    self.me.deliver(name)
                    self.me.timer("tick", 1)  # a periodic timer sets itself again

            async with gs.simulate(Ticker, 1) as cluster:
                await cluster.sleep(3.5)
                assert len(cluster.delivered("n1")) == 3
        """
        # A float or an int is validated here, because the general test for any type of number is slow.
        if type(seconds) is not float or not 0.0 <= seconds < _FOREVER:
            is_valid = 0 <= seconds < _FOREVER if type(seconds) is int else is_duration(seconds)
            if not is_valid:
                raise ValueError(f"timer({name!r}, {seconds!r}): {EXPECTED_SECONDS}")
            seconds = float(seconds)
        if type(name) is not str:
            hash(name)  # an unhashable name raises here, at the user's line, and not later in the driver
        core = self._core
        action = new_action(SetTimer, (name, seconds))
        # Fast path: unless a limit is near, Core.do would only append the action.
        if core.flood or len(core.actions) >= ACTIONS_MAX:
            core.do(action)
        else:
            core.actions.append(action)

    def cancel(self, name: Hashable) -> None:
        """Cancel the timer ``name``. Cancelling a timer that is not set has no effect.

        Args:
            name: The name that was passed to :meth:`timer`.
        """
        self._core.do(CancelTimer(name))

    def watch(self, node: Hashable) -> None:
        """Call ``on_timer(("crashed", node))`` once ``node`` has crashed. This is an oracle for failure detectors.

        A simulation and a search know that without any message. On real processes, the call terminates this node.

        Args:
            node: The name or the label of another node. The timer has its name.

        Raises:
            ValueError: If there is no such node.
        """
        name = self._core.name_of(node)
        if name == self.name or name not in self.nodes():
            raise ValueError(f"me.watch({node!r}): expected the name of another node, one of me.nodes()")
        self._core.do(WatchCrash(self._timer_name(("crashed", name)), 0.0))

    def _timer_name(self, name: Hashable) -> Hashable:
        """Return the node's name for this object's timer ``name``. The ``me`` of a layer adds its address."""
        return name

    def save(self, value: object) -> None:
        """Persist a value across crashes, replacing the previous one.

        The call returns at once. Messages and replies that follow it leave the node only when the value is on disk.
        After a restart, read the value from :attr:`saved`. A save takes time in proportion to the size of the value,
        so keep a growing log in :attr:`storage`.

        Args:
            value: The value to persist, of any type that can be sent.

        Example::

            class Counter:
                def on_request(self, request):
                    count = (self.me.saved or 0) + 1
                    self.me.save(count)
                    return count

            async with gs.simulate(Counter, 1) as cluster:
                await cluster.ask("n1", "next")
                await cluster.faults.restart("n1")
                assert await cluster.ask("n1", "next") == 2
        """
        self._core.save(pack(value, self._core.classes))

    @property
    def saved(self) -> Any:
        """A copy of the value that was saved last, even before a restart, or None if nothing has been saved."""
        data = self._core.read_durable().entries_of(NODE_SCOPE).get(SAVED_KEY)
        return None if data is None else unpack(data, self._core.classes)

    @property
    def storage(self) -> Storage:
        """A mapping that survives crashes, as in ``me.storage["log", 17] = entry``.

        One change costs the same however many entries there are. See :class:`~gostore.protocol.storage.Storage`.
        """
        return Storage(self)

    def deliver(self, value: object) -> None:
        """Deliver a value to the application, as a broadcast protocol does. The checks inspect these deliveries.

        Args:
            value: The value, of any type that can be sent. In a layer, it goes to the owner's ``on_deliver`` instead.
        """
        if not self._core.is_byzantine:
            self._core.do_later(Deliver(pack(value, self._core.classes)))

    @overload
    def use(
        self, cls: type[T], /, on_deliver: Callable[[UserValue], object] | None = None, name: Hashable = None,
        **parameters: object,
    ) -> T: ...  # fmt: skip

    @overload
    def use(
        self,
        cls: Role,
        /,
        on_deliver: Callable[[UserValue], object] | None = None,
        name: Hashable = None,
        **parameters: object,
    ) -> UserValue: ...

    def use(
        self,
        cls: type | Role,
        /,
        on_deliver: Callable[[UserValue], object] | None = None,
        name: Hashable = None,
        **parameters: object,
    ) -> UserValue:
        """Run another protocol class inside this one, as a layer, and return its object.

        The layer has its own messages, calls, timers, rounds, saved value and storage, and exchanges messages with the
        same layer of other nodes. A message that arrives before its layer exists waits for it. If that layer has a
        name, the owner's ``on_unknown_layer(name)`` is called, and may create it.

        Args:
            cls: A protocol class, or a ``gs.role`` of one with parameters.
            on_deliver: Is called at once with a copy of each value that the layer passes to ``me.deliver``.
            name: Identifies the layer among those of this object: a string, a number or a tuple of these. Without a
                name, the class and the order of creation identify it.
            **parameters: The keyword arguments for the layer's ``__init__``.

        Returns:
            The layer's object. Its ``on_start`` has run, unless an ``__init__`` is running; then it runs afterwards.

        Raises:
            TypeError: An argument has the wrong type, or the parameters do not fit the class.
            ValueError: This object already has a layer of that name.

        Example::

            def __init__(self, me):
                self.broadcast = me.use(ReliableBroadcast, on_deliver=self.show)
        """
        return self._core.layer_stack().use(self._address, cls, on_deliver, name, parameters)

    def __dir__(self) -> list[str]:
        return [name for name in vars(Me) if not name.startswith("_")]

    def __repr__(self) -> str:
        return f"<{self.name}>"


class Request:
    """A client request, as passed to ``on_request``. Answer it once, either now or in a later callback.

    ``cluster.ask("n1", "put", "x", 1)`` arrives with the :attr:`kind` ``"put"`` and the :attr:`args` ``("x", 1)``. A
    value that ``on_request`` returns is the reply, unless it is None. Annotate it as ``request: gs.Request``.
    """

    __slots__ = ("_core", "answered", "args", "id", "kind", "number")

    def __init__(self, core: Core, number: int, kind: str, args: tuple[Any, ...]) -> None:
        self.kind: str = kind
        """The name of the request, such as ``"put"``."""
        self.args: tuple[Any, ...] = args
        """Copies of the arguments that the client has passed after the kind."""
        self._core = core
        self.number: int = int(number)
        """A number that distinguishes the requests at this node."""
        self.id: RequestId = identity_of(number)
        """The client's name and the count of its requests, such as ``("ann", 3)``. No other request has this
        identity, but a client that retries the request uses it again, at any node.
        """
        self.answered: bool = False
        """Whether :meth:`reply` or :meth:`fail` has been called."""

    def reply(self, value: object = None) -> None:
        """Send ``value`` to the client as the successful result of the request.

        Args:
            value: The result that ``cluster.ask`` returns, of any type that can be sent.
        """
        self._answer(True, pack(value, self._core.classes))

    def fail(self, text: str) -> None:
        """Report to the client that the request was not carried out, with ``text`` as the reason.

        Args:
            text: The reason. ``cluster.ask`` raises ``RequestFailed`` with it.
        """
        self._answer(False, pack(str(text)))

    def _answer(self, ok: bool, data: bytes) -> None:
        """Issue the one :class:`Reply` of this request. Like a message, it waits for a pending save."""
        if self.answered:
            raise ValueError(f"{self!r} has already been answered")
        self.answered = True
        self._core.do_later(Reply(self.number, ok, data))

    def __repr__(self) -> str:
        return f"<request {self.kind}({', '.join(short(value, 40) for value in self.args)})>"


class Core:
    """The state machine of one incarnation of a protocol node: runs the user's callbacks and collects their actions.

    ``cls`` is the user's class, loaded separately for this incarnation, and ``steps`` limits how long a callback may
    run. ``saved`` is the value on the node's disk, and ``clock`` implements ``me.now()``.

    Each event method returns the actions to perform now, in order.
    """

    saves_repeat: bool = True
    """Whether a replay of the run saves the same bytes. This is false for external programs."""

    is_byzantine: bool = False
    """Whether the node is Byzantine. No property covers its deliveries, so they are discarded."""

    modules: IsolatedModules | None = None
    """The node's private copies of the modules that its class imports."""

    routing: OutputRouting | None = None
    """Leads what the callbacks write to the standard streams to :meth:`write_output`."""

    _unfinished_line: Note | None = None
    """The latest note that has no line break yet; see :meth:`write_output`."""

    on_life_read: Callable[[], None] | None = None
    """Is called when the protocol reads its incarnation number, which the model checker tracks only then."""

    on_saved_read: Callable[[], None] | None = None
    """Is called when the protocol reads its saved value, which tells the model checker what a callback depends on."""

    update_peers: Callable[[], None] | None = None
    """Is called before the protocol reads its peers, in a cluster that is too large to tell each node of a change."""

    inbox: Inbox = ()
    """The senders and the messages of the synchronous round that is ending."""

    roles: tuple[str, ...] = ()
    """The names of the cluster's roles."""

    parameters: Mapping[str, Any] = {}
    """The keyword arguments for the ``__init__`` of the user's class."""

    def __init__(
        self,
        cls: Any,
        steps: StepBudget,
        name: str,
        peers: tuple[str, ...],
        *,
        life: int,
        rng: Rng,
        clock: Callable[[], float],
        saved: bytes | None,
    ) -> None:
        self.name = name
        self.set_peers(peers)
        self.life = life
        self.rng = rng
        self.clock = clock
        self.saved = saved
        self._open_write: _OpenWrite | None = None
        """The write that collects the running callback's changes of ``me.storage``, or None if it has made none."""
        self.app: Any = None
        """The instance of the user's protocol class."""
        self.failed = False
        """Whether a callback has raised an exception. No callback runs after that."""
        self.me = Me(self)
        self.cls = cls
        self.classes: ClassTable = NO_CLASSES
        """The classes of the typed values that this node sends and receives."""
        self.steps = steps
        self.tasks: Tasks | None = None
        """The suspended callbacks, or None until the protocol uses any; see :meth:`scheduler`."""
        self.layers: LayerStack | None = None
        """The layers, or None until the protocol uses any; see :meth:`layer_stack`."""
        self.known = {name, *self.peers} if on_graph(peers) is not None else {name}
        """Destinations known to be valid. This cache avoids a linear search of the peers, which is slow if there are
        many.
        """
        self.actions: list[Action] = []
        """The actions that the running callback has issued so far."""
        self.flood = ""
        """The reason why the node may issue no more actions, or an empty string if it is not flooding."""
        self._waiting: list[Action] = []
        """The actions that are held back until the write in progress is durable, including further writes."""
        self.is_writing = False
        """Whether a write of the saved value is in progress."""

    # events

    def start(self) -> list[Action]:
        """Instantiate the user's protocol class, call its ``on_start``, and return the resulting actions."""
        actions = self._run("__init__", self._make)
        on_start = getattr(self.app, "on_start", None)
        if self._on_round() is not None:
            actions.append(SetTimer(ROUND_TIMER, NEEDED_S))  # the first round takes place even without messages
        # The layers start first, so that their owner's on_start can use them.
        if self.layers is not None:
            actions += self._run("on_start", self.layers.start)
        if on_start is None:
            return actions
        return actions + self._run("on_start", on_start)

    def message(self, sender: str, data: bytes) -> list[Action]:
        """Handle a serialized message: pass it to its layer, to the task that it concerns, or to ``on_message``."""
        if data[0] >> 1 == _CALL_HEADERS:  # one byte rules out most ordinary messages
            # A class that relays the messages of layers gets them in on_message, unless the core has layers itself.
            if data.startswith(LAYER_PREFIX) and (self.layers is not None or not relays_layers(self.app)):
                return self._run("on_message", self.layer_stack().receive_packed, sender, data)
            if data.startswith(PREFIXES):  # a call or a reply
                return self._run("on_call", self.scheduler().receive, sender, data)
        # The inbox keeps the message only if on_round or an `await me.round()` will read it.
        if self.is_synchronous and (self._on_round() is not None or (self.tasks and self.tasks.round_waits())):
            self.inbox += ((sender, data),)
        on_message = getattr(self.app, "on_message", None)
        if on_message is None:
            return []
        try:
            message = unpack(data, self.classes)
        except (TypeError, ValueError) as error:  # a typed value does not fit the class that this node has
            return self._run("on_message", _raise, _at(on_message, error))
        return self._run("on_message", on_message, sender, message)

    def collect(self, messages: Inbox) -> bool:
        """Add all messages of a round to the inbox and return True, if none of them runs a callback or is a call.

        Otherwise return False, and each must be passed to :meth:`message`.
        """
        if self.failed or self._on_round() is None or hasattr(self.app, "on_message"):
            return False
        for _, data in messages:
            # A call, a reply or a layer's message needs the dispatch in `message`.
            if data[0] >> 1 == _CALL_HEADERS and data.startswith((LAYER_PREFIX, *PREFIXES)):
                return False
        self.inbox += messages
        return True

    def timer(self, name: Hashable) -> list[Action]:
        """Handle the expiry of a timer: the end of a round, a task's timeout, a layer's timer, or ``on_timer``."""
        if self.is_synchronous and name == ROUND_TIMER:
            return self._run("on_round", self._end_round)
        if self.tasks is not None and name in self.tasks.timers:
            return self._run("on_timer", self.tasks.expire, name)
        if self.layers is not None and self.layers.owns_timer(name):
            return self._run("on_timer", self.layers.expire, name)
        on_timer = getattr(self.app, "on_timer", None)
        if on_timer is None:
            return []
        return self._run("on_timer", on_timer, name)

    def request(self, number: int, kind: str, args: tuple[Any, ...]) -> list[Action]:
        """Pass a client's request to ``on_request``. ``number`` identifies it in the :class:`Reply`."""
        request = Request(self, number, kind, args)
        on_request = getattr(self.app, "on_request", None)
        if on_request is None:
            return self._run("on_request", lambda: request.fail(f"{type(self.app).__name__} has no on_request"))

        def ask() -> None:
            # The arguments are copied within the callback, so that an error there is reported as the node's failure.
            request.args = self.own_arguments(args)
            value = on_request(request)
            if isinstance(value, AWAITABLE_TYPES):
                self.scheduler().spawn("on_request", value, request)
            elif value is not None:
                self.answer(request, value)

        return self._run("on_request", ask)

    def answer(self, request: Request, value: Any) -> None:
        """Reply with the result of ``on_request``, unless it is None or the request has been answered."""
        if value is not None and not request.answered:
            try:
                request.reply(value)
            except (TypeError, ValueError) as error:
                raise self.unsendable_result("on_request", value, error) from None

    def unsendable_result(self, callback: str, value: Any, error: Exception) -> Exception:
        """Return the exception for a callback whose result ``value`` could not be serialized because of ``error``.

        The callback has returned already, so the exception is made to point to its first line.
        """
        described = type(error)(f"{callback} returned {short(value, 40)}: {error}")
        if self.layers is not None:
            return described  # the callback that has returned may be a layer's, so its line is unknown
        return _at(getattr(self.app, callback), described)

    def written(self) -> list[Action]:
        """Handle the completion of the latest :class:`Write`, and return the actions that were waiting for it."""
        self.is_writing = False
        # Only the actions before the next save may leave: the later ones may depend on a value that is not durable yet.
        ready = list(takewhile(lambda action: not isinstance(action, Write), self._waiting))
        waiting = self._waiting[len(ready) :]
        self._waiting = waiting
        if waiting:
            # Coalesce the saves made in the meantime into one write. The remaining actions wait for it. That is safe,
            # because it only makes an action wait for more saves than those that preceded it.
            write = Write(coalesce(action.data for action in waiting if isinstance(action, Write)))
            self._waiting = [action for action in waiting if not isinstance(action, Write)]
            self.is_writing = True
            ready.append(write)
        return ready

    def cancel_write(self) -> None:
        """Forget the write in progress and the actions that wait for it. Only the model checker may do this."""
        self.is_writing = False
        self._waiting.clear()

    def held_back(self) -> list[Action]:
        """Return the sends, replies and deliveries that wait until the value from the latest ``me.save`` is on disk."""
        return list(self._waiting)

    def resume(self, restored: Callable[[Any], Any], writing: bool, waiting: Iterable[Action]) -> None:
        """Resume from a checkpoint instead of calling :meth:`start`.

        ``restored`` rebuilds the instance of the user's protocol class, given that class. ``writing`` is true if a save
        was in progress, and ``waiting`` holds the actions that were held back for it.
        """
        self.app = restored(self.cls)
        self.is_writing = writing
        self._waiting.extend(waiting)

    def meet(self, peers: tuple[str, ...]) -> list[Action]:
        """Replace the peers after nodes or links have changed. On a graph, call ``on_link`` for each changed link."""
        old_graph = on_graph(self.given_peers)
        new_graph = on_graph(peers)
        self.known.update(destinations(self.given_peers))  # a message to a former peer is lost, but is no error
        self.set_peers(peers)
        callbacks = [] if self.layers is None else [self.layers.change_link]
        on_link = getattr(self.app, "on_link", None)
        if on_link is not None:
            callbacks.append(on_link)
        if old_graph is None or new_graph is None or not callbacks:
            return []
        actions: list[Action] = []
        for peer, is_up in new_graph.changes_since(old_graph):
            for callback in callbacks:
                actions += self._run("on_link", callback, peer, is_up)
        return actions

    def set_peers(self, peers: Sequence[str]) -> None:
        """Store the peers as an engine has given them, and as the protocol sees them."""
        self.given_peers = cast(tuple[str, ...], peers)
        self.peers = peers.peers if type(peers) is Neighbourhood else self.given_peers
        self.is_synchronous = type(peers) is Neighbourhood and peers.is_synchronous
        self._names_by_label: dict[Hashable, str] | None = None
        """Caches the names of this node and its neighbours by label; :meth:`name_of` fills it on first use."""

    def refuse(self, why: str) -> None:
        """Mark the node as sending without end, so that its next action raises :class:`Flood` and terminates it."""
        self.flood = why

    # operations behind ``me``

    def do(self, action: Action) -> None:
        """Add an action, such as setting a timer, to the running callback's result without waiting for a pending save.

        Raises :class:`Flood` if the node has issued too many actions.
        """
        if self.flood:
            raise Flood(self.flood)
        count = len(self.actions)
        # The limit is the larger of the two, so that a node with many peers can still broadcast.
        if count >= ACTIONS_MAX and count >= ACTIONS_PER_PEER_MAX * len(self.peers):
            raise Flood(f"more than {count:,} actions, such as messages and timers, in one callback")
        self.actions.append(action)

    def do_later(self, action: Action) -> None:
        """Issue a send, reply or delivery, holding it back until any pending ``me.save`` is on disk.

        Raises :class:`Flood` if too many actions are issued or held back.
        """
        if not self.is_writing:
            self.do(action)
        elif len(self._waiting) < max(WAITING_MAX, ACTIONS_PER_PEER_MAX * len(self.peers)):
            self._waiting.append(action)
        else:
            raise Flood(f"{len(self._waiting):,} messages wait for the disk")

    def scheduler(self) -> Tasks:
        """Return :attr:`tasks`, creating it on first use."""
        if self.tasks is None:
            self.tasks = Tasks(self)
        return self.tasks

    def continue_callback(self, callback: str, result: object) -> None:
        """Let a callback that has returned ``result`` continue as a task, if it is ``async``."""
        if isinstance(result, AWAITABLE_TYPES):
            self.scheduler().spawn(callback, result, None)

    def layer_stack(self) -> LayerStack:
        """Return :attr:`layers`, creating it on first use."""
        if self.layers is None:
            from gostore.protocol.layers import LayerStack  # that module extends this one

            self.layers = LayerStack(self)
        return self.layers

    def note(self, text: str) -> None:
        """Issue a :class:`Note` for text that the protocol printed."""
        self.do(Note(text))

    def look_up(self, node: Hashable) -> str:
        """Return the name of a peer, and cache it as a valid destination. Raises ``ValueError`` for other nodes."""
        name = self.name_of(node)
        if not self.can_send(name):
            raise ValueError(f"send to {node!r}: {self.why_unreachable(name)}")
        self.known.add(name)
        return name

    def name_of(self, node: Any) -> str:
        """Return the name of the node with this name or label. Any other value is returned unchanged."""
        graph = on_graph(self.given_peers)
        if graph is None or isinstance(node, list | dict | set):  # an unhashable value is no label
            return cast(str, node)
        if node in graph.labels:  # its keys are the names
            return cast(str, node)
        if self._names_by_label is None:
            nearby = (self.name, *graph.predecessors, *destinations(graph))
            self._names_by_label = graph.names_by_label(nearby)
        # A node that is no neighbour is rare, so only then are all labels decoded.
        return self._names_by_label.get(node) or graph.names_by_label(graph.labels).get(node, node)

    def can_send(self, to: str) -> bool:
        """Return whether ``to`` is a valid destination. A message over a failed link is valid, but lost."""
        return to in self.known or to in self.peers or to in destinations(self.given_peers)

    def why_unreachable(self, node: object, unknown: str = "there is no such node") -> str:
        """Return the text of the error for a node that is not a peer. ``unknown`` is the default reason."""
        graph = on_graph(self.given_peers)
        reason = unknown
        if graph is not None and node in graph.nodes:
            reason = f"{self.name} has no link to {node}"
        peers = short(", ".join(self.peers), 1_000) or "none"
        return f"{reason}; me.peers are {peers}"

    def own_arguments(self, args: tuple[Any, ...]) -> tuple[Any, ...]:
        """Return a copy of a request's arguments in which typed values have this node's classes."""
        if ATOMS.issuperset(map(type, args)):  # numbers and strings are immutable, so they need no copy
            return args
        return tuple(unpack(pack(list(args)), self.classes))

    # durable state

    @property
    def saved(self) -> bytes | None:
        """The serialized state of the node's disk, as it will be once all writes are complete."""
        # Until the state has been parsed, nothing can have changed it.
        return self._first_saved if self._durable is None else self._durable.serialized()

    @saved.setter
    def saved(self, data: bytes | None) -> None:
        # The model checker sets this before every callback, and few of them use it. So it is parsed on first use.
        self._first_saved = data
        self._durable: DurableState | None = None

    def read_durable(self) -> DurableState:
        """Return the node's durable state to the protocol, which from now on may depend on it."""
        if self.on_saved_read is not None:
            self.on_saved_read()
        return self._durable_state()

    def _durable_state(self) -> DurableState:
        """Return the durable state, which is parsed on first use, without reporting a read."""
        if self._durable is None:
            self._durable = DurableState(self._first_saved)
        return self._durable

    def save(self, data: bytes) -> None:
        """Issue a write of its own for a serialized value, or for serialized changes."""
        self._durable_state().apply(unpack_changes(data))
        self.issue_write(data)

    def change(self, changes: Changes) -> None:
        """Add changes of ``me.storage`` to the one write of the running callback."""
        # That list is in place between callbacks, where no write would be issued.
        if self.actions is _IGNORED:
            raise RuntimeError("me.storage can only be changed in a callback of its node; send the node a request")
        if self._open_write is None:
            # The write takes its place now, so that the messages that follow wait for it. It is filled in later.
            actions = self._waiting if self.is_writing else self.actions
            self.issue_write(b"")
            self._open_write = _OpenWrite({}, actions, len(actions) - 1)
        self._open_write.changes.update(changes)
        self._durable_state().apply(changes)

    def finish_changes(self) -> None:
        """Complete the write that :meth:`change` has begun, if any."""
        if self._open_write is not None:
            changes, actions, position = self._open_write
            actions[position] = Write(pack_changes(changes))
            self._open_write = None

    def issue_write(self, data: bytes) -> None:
        """Start a write, or queue it behind the one in progress. Every change of the durable state comes here."""
        if self.is_writing:
            self.do_later(Write(data))
        else:
            self.is_writing = True
            self.do(Write(data))

    # callbacks

    def _make(self) -> None:
        """Create the instance of the user's protocol class."""
        self.app = instantiate(self.cls, "me", self.me, self.parameters)

    def _on_round(self) -> Callable[..., object] | None:
        """Return the protocol's ``on_round`` callback, or None if it has none or there are no rounds."""
        # With other channels, a method of this name may be a helper of a class that is older than the callback.
        return getattr(self.app, "on_round", None) if self.is_synchronous else None

    def _end_round(self) -> None:
        """Pass a copy of its messages to each ``on_round``, and to each callback that awaits ``me.round()``."""
        # The most frequent case has neither layers nor tasks, and needs none of the tables below.
        if self.layers is None and self.tasks is None and (on_round := self._on_round()) is not None:
            packed = self.inbox
            self.inbox = ()
            # This comes first, so that a request for another round, which sets the same timer, replaces it.
            self.do(_TAKES_PART)
            self._finish_round(on_round(unpack_pairs(packed, self.classes)))
            return
        inboxes: dict[LayerPath, Inbox] = {(): self.inbox}  # the empty path is that of the node's own class
        if self.layers is not None:
            inboxes = self.layers.sort_inbox(self.inbox)
        self.inbox = ()

        def copy_inbox(layer: LayerPath) -> list[tuple[str, Any]]:
            messages = unpack_pairs(inboxes.get(layer, ()), self.classes)
            if not layer:
                return messages
            return [(sender, message[-1]) for sender, message in messages]  # without the layer's address

        if self.tasks is not None:
            self.tasks.end_round(copy_inbox)
        callbacks = {} if self.layers is None else self.layers.round_callbacks()
        on_round = self._on_round()
        if on_round is not None:
            callbacks[()] = on_round
        if callbacks:
            self.do(_TAKES_PART)
        for layer, callback in callbacks.items():
            self._finish_round(callback(copy_inbox(layer)))

    def _finish_round(self, result: object) -> None:
        """Handle the result of ``on_round``: a coroutine becomes a task, and a true value asks for another round."""
        if result is not None and isinstance(result, AWAITABLE_TYPES):
            self.scheduler().spawn("on_round", result, None)
        elif result:
            self.ask_for_round()

    def ask_for_round(self, is_needed: object = True) -> None:
        """If ``is_needed``, let another round take place even if no node sends a message."""
        if is_needed:
            self.do(SetTimer(ROUND_TIMER, NEEDED_S))

    def write_output(self, text: str) -> None:
        """Issue a :class:`Note` for each line that the running callback writes to a standard stream."""
        # print() writes a line in several pieces. They are joined unless another action has come in between.
        unfinished = self._unfinished_line
        if unfinished and self.actions and self.actions[-1] is unfinished:
            self.actions.pop()
            text = unfinished.text[:NOTE_CHARACTERS] + text
        *complete_lines, last_line = text.split("\n")
        for line in complete_lines:
            self.note(line)
        if last_line:
            self._unfinished_line = Note(last_line)
            self.do(self._unfinished_line)

    @runs_callbacks
    def _run(  # noqa: PLR0912  # every callback passes through here, so its steps are not separate functions
        self, name: str, call: Callable[..., object], first: Any = ABSENT, second: Any = ABSENT
    ) -> list[Action]:
        """Run a callback and return its actions. Any exception but ``KeyboardInterrupt`` becomes a :class:`Failed`.

        ``name`` is that of the callback in error reports. ``first`` and ``second`` are the arguments for ``call``. They
        are spelled out, because calls with ``*`` are slower.
        """
        if self.failed:
            return []
        routing = self.routing
        if routing is not None and not routing.users:  # a simulation enters it once for all callbacks
            with routing:
                return Core._run(self, name, call, first, second)
        actions: list[Action] = []
        self.actions = actions
        # Refill the budget that stops endless loops. StepBudget.allow is inlined, unless the budget is used up.
        steps_left = self.steps.left
        if steps_left.__length_hint__():
            next(CALLBACKS)
            steps_left.__setstate__(0)
        else:
            self.steps.allow()
        try:
            if second is not ABSENT:
                result = call(first, second)
            elif first is not ABSENT:
                result = call(first)
            else:
                result = call()
            if result is not None and isinstance(result, AWAITABLE_TYPES):
                self.scheduler().spawn(name, result, None)
            if self.tasks is not None:
                self.tasks.run()  # the tasks that this event has started or woken
        except KeyboardInterrupt:
            raise
        except BaseException as error:
            # Whatever the code has raised after it ran out of steps, the cause is the endless loop.
            if self.steps.exhausted:
                error = EndlessLoop(ENDLESS).with_traceback(error.__traceback__)
            self.failed = True
            if isinstance(error, MemoryError):
                self.app = None  # free its memory for the other nodes in this process
            running_task = "" if self.tasks is None else self.tasks.running
            actions.append(Failed(running_task or name, error))
        # The reserved Write is filled in even after a failure, so that no empty one is left among the actions.
        if self._open_write is not None:
            self.finish_changes()
        self.actions = _IGNORED  # freeing the actions now, while they are in the CPU's cache, is much faster
        return actions


def _raise(error: Exception) -> None:
    """Raise ``error``. This stands in for a callback, so that the node fails in the usual way."""
    raise error


def _at(function: Any, error: Exception) -> Exception:
    """Return ``error`` with a traceback that points to the first line of ``function``.

    The function is not running, so error reports would otherwise have no line of user code to show.
    """
    code = getattr(function, "__code__", None)
    return error if code is None else raised_at(error, code.co_filename, code.co_firstlineno)
