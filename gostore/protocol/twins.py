"""A Byzantine node that consists of two honest copies of a protocol under one name.

The method is that of Bano and others, "Twins: BFT Systems Made Robust" (OPODIS 2021). Each peer exchanges messages with
only one of the copies, and clients' requests go to the copies in turn. The node therefore equivocates and votes twice,
with messages that are all well-formed. A random draw assigns the peers, so the model checker tries every assignment.

The copies have separate attributes, timers, saved values and layers. They share the node's global variables.
"""

from __future__ import annotations

import copy
from collections.abc import Awaitable, Callable, Hashable, Iterable
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Any, ClassVar, Final, NoReturn

from gostore.protocol.layer_messages import LayerAddress, LayerPath, is_layer_message, path_of_message
from gostore.protocol.layers import LayerMe, LayerStack
from gostore.protocol.node import Me, Request
from gostore.protocol.request_identity import RequestId
from gostore.protocol.storage import Storage
from gostore.protocol.supplied_network import SuppliedNetwork
from gostore.protocol.tasks import AWAITABLE_TYPES

SIDES: Final = (0, 1)

SEND_OBSERVER: Final[ContextVar[Callable[[int, str, Any], None] | None]] = ContextVar("twin sends", default=None)
"""Receives (side, receiver, message) for all that a copy addresses to a node, even if that node hears the other."""

_LONG_S: Final = 1e6
"""The duration of one sleep in a wait without end. A timer cannot be infinite."""

_TELLING_CALLBACKS: Final = ("on_call", "on_round")
"""The mere presence of these callbacks changes what a node does, so twins have them only if a copy does."""


@dataclass(eq=False)
class TwinRequest:
    """A client's request to one copy. Its answer is discarded, because no client can trust a Byzantine node."""

    number: int
    kind: str
    args: tuple[Any, ...]
    id: RequestId
    answered: bool = False
    original: Request | None = None
    """The request as the node has received it. A checkpoint of an earlier release lacks it."""

    @property
    def signature(self) -> str:
        """The client's signature."""
        return "" if self.original is None else self.original.signature

    def reply(self, value: Any = None) -> None:
        """Mark the request as answered, and discard ``value``."""
        self.answered = True

    fail = reply


class Twins:
    """The base of the class that :mod:`gostore.protocol.byzantine` appends to the honest class's source.

    That class defines ``honest`` and ``draw_side``.
    """

    honest: ClassVar[Any]
    draw_side: ClassVar[Any]
    copy_count = len(SIDES)

    __relays_layers__ = True  # the sender of a message decides which copy's layer gets it

    def __init__(self, me: Me, **parameters: Any) -> None:
        self.me = me
        self.sides: dict[str, int] = {}
        """The copy, 0 or 1, with which each peer exchanges messages."""
        self.next_side = 0
        """The copy that gets the next client request."""
        self.stacks: dict[int, TwinStack] = {}
        """The layers of each copy that has some."""
        # The sides of the present neighbours are drawn now. That of a later one is drawn on first contact.
        for peer in (*me.peers, *me.predecessors):
            self.side_of(peer)
        self.copies = [self._create(side, copy.deepcopy(parameters)) for side in range(self.copy_count)]

    def __getattr__(self, name: str) -> NoReturn:
        raise AttributeError(
            f"a node with twins has no attribute {name!r}: its two objects are in `copies`. It is Byzantine, so leave "
            "it out of an invariant or predicate"
        )

    def _create(self, side: int, parameters: dict[str, Any]) -> Any:
        """Create the copy of the honest class for ``side``, with a :class:`TwinMe` as its ``me``."""
        twin = self.honest.__new__(self.honest)
        # On an honest node, a mutable class attribute is private state, so the copies must not share it either.
        if hasattr(twin, "__dict__"):
            for name in dir(self.honest):
                if name.startswith("__"):
                    continue
                value = getattr(self.honest, name)
                if isinstance(value, list | dict | set):
                    setattr(twin, name, copy.deepcopy(value))
        # As on an honest node, a class without __init__ finds its handle in `self.me`.
        if self.honest.__init__ is object.__init__:
            twin.me = TwinMe(self, side)
        else:
            twin.__init__(TwinMe(self, side), **parameters)
        return twin

    def side_of(self, peer: str) -> int:
        """Return the copy with which a peer exchanges messages."""
        if peer not in self.sides:
            self.sides[peer] = self.draw_side()
        return self.sides[peer]

    def transmit(self, to: str, message: Any) -> None:
        """Send the message of a copy to a node that hears that copy."""
        self.me.send(to, message)

    def alter_call(self, to: str, value: Any) -> Any:
        """Return what the node ``to`` gets as the ``value`` of a call or a reply. Twins alter nothing."""
        return value

    def sign(self, value: Any) -> str:
        """Return the signature that a copy asks for. The copies share the node's."""
        return self.me.sign(value)

    def stack_of(self, side: int) -> TwinStack:
        """Return the layers of one copy."""
        if side not in self.stacks:
            self.stacks[side] = TwinStack(TwinMe(self, side))
        return self.stacks[side]

    def _route(self, sender: str, message: Any) -> tuple[int, Any]:
        """Return the copy that receives a message, and its content. A copy's message to itself carries its side."""
        if sender == self.me.name:
            return message["twin"], message["message"]
        return self.side_of(sender), message

    def inbox_of(self, side: int, inbox: list[tuple[str, Any]], layer: LayerPath = ()) -> list[tuple[str, Any]]:
        """Return those messages of a synchronous round that one copy, or one ``layer`` of it, receives."""
        received = []
        for sender, message in inbox:
            receiver, content = self._route(sender, message)
            if receiver == side and path_of_message(content) == layer:
                value = content[-1] if layer else content  # without the layer's address
                received.append((sender, value))
        return received

    def _run(self, side: int, callback: str, *arguments: Any) -> Any:
        """Run the method ``callback`` of one copy, if it has one, and return its result."""
        return self._call(getattr(self.copies[side], callback, None), callback, *arguments)

    def _call(self, function: Callable[..., Any] | None, callback: str, *arguments: Any) -> Any:
        """Return the result of ``function``, or None if there is no function or it continues as a task."""
        result = function and function(*arguments)
        if not isinstance(result, AWAITABLE_TYPES):
            return result
        self.me._core.scheduler().spawn(callback, result, None)  # one event may start a task in each copy
        return None

    def on_start(self) -> None:
        """Start the layers of both copies, then the copies."""
        for stack in list(self.stacks.values()):
            stack.start()
        for side in range(self.copy_count):
            self._run(side, "on_start")

    def on_request(self, request: Request) -> None:
        """Answer the client at once, and pass its request to the copy whose turn it is."""
        side = self.next_side
        self.next_side = (side + 1) % self.copy_count
        request.reply()
        self._run(
            side, "on_request", TwinRequest(request.number, request.kind, request.args, request.id, original=request)
        )

    def on_message(self, sender: str, message: Any) -> None:
        """Pass a message to the copy that hears its sender, or to that copy's layer."""
        side, content = self._route(sender, message)
        if is_layer_message(content):
            self.stack_of(side).receive(sender, content)
        else:
            self._run(side, "on_message", sender, content)

    def on_timer(self, name: tuple[int, Hashable]) -> None:
        """Pass a timer to the copy that has set it, or to that copy's layer."""
        # TwinMe.timer has put the side in front of the name.
        side, own_name = name
        if side in self.stacks and self.stacks[side].owns_timer(own_name):
            self.stacks[side].expire(own_name)
        else:
            self._run(side, "on_timer", own_name)

    def on_link(self, peer: str, is_up: bool) -> None:
        """Tell both copies and their layers that a link has changed."""
        for stack in list(self.stacks.values()):
            stack.change_link(peer, is_up)
        for side in range(self.copy_count):
            self._run(side, "on_link", peer, is_up)

    def _on_call(self, sender: str, message: Any) -> Any:
        """Pass a call to the copy that hears its sender. This is the node's ``on_call`` if a copy has one."""
        side, content = self._route(sender, message)
        return self.answer(side, sender, content)

    def answer(self, side: int, sender: str, message: Any) -> Any:
        """Pass a call to one copy or to its layer. A call that neither can answer is lost."""
        receiver = self.copies[side]
        if is_layer_message(message):
            stack = self.stack_of(side)
            path = path_of_message(message)
            receiver = stack.layers.get(path) if stack.hears(path, sender) else None
            message = message[-1]
        if not hasattr(receiver, "on_call"):
            # The coroutine never returns, so the caller gets no reply.
            return TwinMe(self, side).time_out(None)
        if sender != self.me.name:
            _note_send(side, [sender], ("reply",))  # No caller hears both copies, so the value makes no difference.
        return receiver.on_call(sender, message)

    def _on_round(self, inbox: list[tuple[str, Any]]) -> bool:
        """Run each ``on_round`` of the copies and their layers, and return whether any needs another round."""
        results = []
        for side, stack in list(self.stacks.items()):
            for layer, function in stack.round_callbacks().items():
                results.append(self._call(function, "on_round", self.inbox_of(side, inbox, layer)))
        results += [self._run(side, "on_round", self.inbox_of(side, inbox)) for side in range(self.copy_count)]
        return any(results)

    def __init_subclass__(cls) -> None:
        """Give the subclass those of :data:`_TELLING_CALLBACKS` that its honest class has."""
        for name in _TELLING_CALLBACKS:
            if hasattr(getattr(cls, "honest", None), name):
                setattr(cls, name, getattr(cls, f"_{name}"))


def _note_send(side: int, receivers: Iterable[str], message: Any) -> None:
    """Tell the :data:`SEND_OBSERVER`, if there is one, that a copy has addressed ``message`` to ``receivers``."""
    if (observer := SEND_OBSERVER.get()) is not None:
        for to in receivers:
            observer(side, to, message)


class TwinMe:
    """The ``me`` of one copy. Its messages to the other copy's peers are lost."""

    def __init__(self, node: Twins, side: int) -> None:
        self._node = node
        self._side = side

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):  # copying probes for special methods before ``_node`` exists
            raise AttributeError(name)
        return getattr(self._node.me, name)

    def __repr__(self) -> str:
        return f"<{self.name}, twin {self._side}>"

    def _name_of(self, node: Any) -> str:
        name: str = self._node.me._core.name_of(node)
        return name

    def _reaches(self, to: str) -> bool:
        """Return whether the node ``to`` hears this copy. A copy always hears itself."""
        return to == self.name or self._node.side_of(to) == self._side

    def _addressed(self, to: str, message: Any) -> Any:
        """Return ``message``, wrapped with this copy's side if the node sends it to itself."""
        return {"twin": self._side, "message": message} if to == self.name else message

    def send(self, to: str, message: Any) -> None:
        to = self._name_of(to)
        _note_send(self._side, [to], message)
        if self._reaches(to):
            self._node.transmit(to, self._addressed(to, message))

    def sign(self, value: Any) -> str:
        return self._node.sign(value)

    def send_at_once(self, to: str, message: Any) -> None:
        """Send like any other message. A Byzantine node may delay it."""
        self.send(to, message)

    async def call(self, to: str, message: Any, timeout_s: float | None = None) -> Any:
        """Call the node ``to`` if it hears this copy. Otherwise the call is lost, and can only time out."""
        to = self._name_of(to)
        _note_send(self._side, [to], message)
        if not self._reaches(to):
            await self.time_out(timeout_s)
        return await self._node.me.call(to, self._addressed(to, message), timeout_s)

    async def quorum(
        self,
        message: Any,
        count: int | None = None,
        timeout_s: float | None = None,
        *,
        nodes: Iterable[Hashable] | None = None,
    ) -> dict[str, Any]:
        """Call the nodes that hear this copy, and time out if their replies cannot make up the quorum."""
        called = sorted({self.name, *self.peers} if nodes is None else {*map(self._name_of, nodes)})
        needed = len(called) // 2 + 1 if count is None else count
        _note_send(self._side, called, message)
        replies = {}
        if self.name in called:  # this copy answers itself, without a message
            own = self._node.answer(self._side, self.name, copy.deepcopy(message))
            replies[self.name] = await own if isinstance(own, AWAITABLE_TYPES) else own
        peers = [node for node in called if node != self.name and self._reaches(node)]
        if peers:  # they all get the call, so at least one reply is awaited
            # Wait for the replies that the quorum lacks, but for no more than these peers can give.
            reachable = min(max(needed - len(replies), 1), len(peers))
            replies |= await self._node.me.quorum(message, reachable, timeout_s, nodes=peers)
        if len(replies) < needed:
            await self.time_out(timeout_s)
        return replies

    async def time_out(self, timeout_s: float | None) -> NoReturn:
        """Wait as a caller does whose messages are lost: until the timeout, or for ever."""
        while timeout_s is None:
            await self._node.me.sleep(_LONG_S)
        await self._node.me.sleep(timeout_s)
        raise TimeoutError(f"no reply within {timeout_s} s")

    async def round(self, layer: LayerPath = ()) -> list[tuple[str, Any]]:
        inbox = await self._node.me.round()
        return self._node.inbox_of(self._side, inbox, layer)

    def timer(self, name: Hashable, seconds: float) -> None:
        self._node.me.timer((self._side, name), seconds)

    def cancel(self, name: Hashable) -> None:
        self._node.me.cancel((self._side, name))

    def save(self, value: Any) -> None:
        """Replace this copy's part of the node's saved value."""
        values = self._saved_values()
        values[self._side] = value
        self._node.me.save(values)

    @property
    def saved(self) -> Any:
        return self._saved_values()[self._side]

    @property
    def storage(self) -> Storage:
        return Storage(self._node.me, ("twin", self._side))

    def use(self, cls: Any, /, on_deliver: Any = None, name: Hashable = None, **parameters: Any) -> Any:
        return self._node.stack_of(self._side).use(LayerAddress(), cls, on_deliver, name, parameters)

    def network(self, peers: Any = None, *, rounds: bool = False) -> SuppliedNetwork:
        return self._node.stack_of(self._side).supply(LayerAddress(), peers, rounds)

    def _saved_values(self) -> list[Any]:
        """Return the node's saved value, which is a list with the value of each copy."""
        return self._node.me.saved or [None for _ in SIDES]


class TwinStack(LayerStack):
    """The layers of one copy."""

    def __init__(self, twin: TwinMe) -> None:
        super().__init__(twin._node.me._core)
        self._twin = twin

    def _new_me(self, address: LayerAddress, on_deliver: Callable[[Any], object] | None) -> LayerMe:
        return TwinLayerMe(self._twin, address, on_deliver)

    def _outermost(self) -> Any:
        return self._twin._node.copies[self._twin._side]

    def _start(self, layer: Any) -> None:
        """Start a layer, after giving the node those of :data:`_TELLING_CALLBACKS` that the layer has."""
        node = self._twin._node
        for name in _TELLING_CALLBACKS:
            if hasattr(layer, name):
                setattr(node, name, getattr(node, f"_{name}"))
        super()._start(layer)

    def _add_to_inbox(self, layer: Any, sender: str, message: list[Any]) -> None:
        """Do nothing, because the core has put the message into the inbox of both copies."""


class TwinLayerMe(LayerMe):
    """The ``me`` of a layer of one copy. It acts through the ``me`` of that copy."""

    __slots__ = ("_twin",)

    def __init__(self, twin: TwinMe, address: LayerAddress, on_deliver: Callable[[Any], object] | None) -> None:
        super().__init__(twin._node.me._core, address, on_deliver)
        self._twin = twin

    def _stack(self) -> LayerStack:
        return self._twin._node.stack_of(self._twin._side)

    def send(self, to: Any, message: Any) -> None:
        if not self._keep_for_round(to, message):
            self._twin.send(to, self._address.wrap(message))

    def sign(self, value: Any) -> str:
        return self._twin.sign(value)

    def call(self, to: Any, message: Any, timeout_s: float | None = None) -> Awaitable[Any]:
        return self._twin.call(to, self._as_call(message), timeout_s)

    def quorum(
        self, message: Any, count: int | None = None, timeout_s: float | None = None, *,
        nodes: Iterable[Any] | None = None,
    ) -> Awaitable[dict[str, Any]]:  # fmt: skip
        return self._twin.quorum(self._as_call(message), count, timeout_s, nodes=self._called(nodes))

    def _round_of_node(self) -> Awaitable[list[tuple[str, Any]]]:
        return self._twin.round(self._path)

    def timer(self, name: Hashable, seconds: float) -> None:
        self._twin.timer(self._address.timer_name(name), seconds)

    def cancel(self, name: Hashable) -> None:
        self._twin.cancel(self._address.timer_name(name))

    @property
    def storage(self) -> Storage:
        return Storage(self._core.me, ("twin", self._twin._side, self._path))

    def use(self, cls: Any, /, on_deliver: Any = None, name: Hashable = None, **parameters: Any) -> Any:
        return self._stack().use(self._address, cls, on_deliver, name, parameters)

    def network(self, peers: Any = None, *, rounds: bool = False) -> SuppliedNetwork:
        return self._stack().supply(self._address, peers, rounds)
