"""The addresses of layers, and the messages and timer names that carry them.

A layer's message is an ordinary message, so every transport, recording and fault treats it like any other. It is the
list ``[LAYER, classes, names, value]``, which has one address however deeply the layer is nested. A layer's call has
such a list as its message (:mod:`gostore.protocol.call_messages`).

``classes`` has one step for each layer from the node's own class down, as in ``"Log/Paxos[]/Links#2"``. ``[]`` marks a
layer that has a name, and ``names`` lists these names. ``#2`` marks its owner's second unnamed layer of a class.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Callable, Hashable, Sequence
from typing import Any, Final, NamedTuple

from gostore.protocol.call_messages import is_call_message

LAYER: Final = b"\xffgs:l"

LAYER_PREFIX: Final = b"\x94\xc4\x05" + LAYER
"""The first bytes of a serialized message: the msgpack headers of the list and of its marker, and the marker."""

_NAMED: Final = "[]"
_TIMER: Final = "layer "
"""The prefix of the first part of a layer's timer name."""
_MARKS: Final = re.compile(r"\[\]|#\d+")
"""Matches the marks ``[]`` and ``#2`` in the ``classes`` of an address."""
_LAYERS_OF_LABEL: Final = re.compile(r"^(?:[A-Z_]\w*/)+")
"""Matches the classes at the beginning of a label, such as ``Log/Paxos/``."""

LayerPath = tuple[Hashable, ...]
"""Identifies a layer on every node. A step is the layer's name or, as bytes, the step of an unnamed one's address."""


class LayerAddress(NamedTuple):
    """The place of a layer in its node's stack. The node's own class has the empty address."""

    classes: str = ""
    names: tuple[Hashable, ...] = ()

    def below(self, cls: str, name: Hashable | None, number: int) -> LayerAddress:
        """Return the address of a sublayer of the class ``cls``. An unnamed one is the ``number``-th of that class."""
        classes = f"{self.classes}/{cls}" if self.classes else cls
        if name is not None:
            return LayerAddress(classes + _NAMED, (*self.names, name))
        if number == 1:
            return LayerAddress(classes, self.names)
        return LayerAddress(f"{classes}#{number}", self.names)

    def wrap(self, message: Any) -> list[Any]:
        """Return what travels when the layer sends ``message``."""
        return [LAYER, self.classes, list(self.names), message]

    def timer_name(self, name: Hashable) -> Hashable:
        """Return the node's name for the layer's timer ``name``, such as ``("layer Log/Paxos[]", 7, "retry")``."""
        return _TIMER + self.classes, *self.names, name


def path_of(classes: str, names: Sequence[Hashable]) -> LayerPath:
    """Return the path of an address. It omits the classes of named layers, so that these may differ between nodes."""
    steps = _steps_of(classes)
    if not names:
        return steps
    remaining = iter(names)  # each named step takes the next name
    return tuple(next(remaining, None) if step is None else step for step in steps)


@functools.lru_cache(maxsize=4096)
def _steps_of(classes: str) -> tuple[bytes | None, ...]:
    """Split the ``classes`` of an address into the steps of its path, with None in place of each name."""
    return tuple(None if step.endswith(_NAMED) else step.encode() for step in classes.split("/"))


def path_of_timer(name: Hashable) -> LayerPath | None:
    """Return the layer of a result of :meth:`LayerAddress.timer_name`, or None for any other timer."""
    # A layer's timer is named ("layer " + classes, *names of the layers, the layer's own name for the timer).
    if type(name) is tuple and len(name) > 1 and type(name[0]) is str and name[0].startswith(_TIMER):
        classes = name[0].removeprefix(_TIMER)
        layer_names = name[1:-1]
        return path_of(classes, layer_names)
    return None


def is_layer_message(message: Any) -> bool:
    """Return whether a deserialized message belongs to a layer. Its last item is then the user's value."""
    return (
        type(message) is list
        and len(message) == 4
        and type(message[0]) is bytes
        and message[0] == LAYER
        and type(message[1]) is str
        and type(message[2]) is list
    )


def path_of_message(message: Any) -> LayerPath:
    """Return the layer to which a deserialized message belongs. That of the node's own class is the empty path."""
    return path_of(message[1], message[2]) if is_layer_message(message) else ()


def without_address(message: Any) -> Any:
    """Return a deserialized message as it would be if its sender were no layer."""
    if is_call_message(message):
        return [*message[:-1], payload_of(message)]
    return payload_of(message)


def payload_of(message: Any) -> Any:
    """Return the user's value in a deserialized message, without the envelopes of a call and of a layer."""
    if is_call_message(message):
        message = message[-1]
    return message[-1] if is_layer_message(message) else message


@functools.lru_cache(maxsize=4096)
def label_prefix(classes: str) -> str:
    """Return how the labels of a layer's messages begin, such as ``Log/Paxos/``. All instances of a class share it."""
    return f"{_MARKS.sub('', classes)}/"


def sender_text(message: list[Any]) -> str:
    """Describe the layer that has sent a message, without its owners: ``Links``, or ``Paxos[7]`` if it has a name."""
    _, classes, names, _ = message
    # The last step is that of the layer itself.
    step: str = classes.rpartition("/")[2]
    if step.endswith(_NAMED) and names:
        return f"{step.removesuffix(_NAMED)}[{names[-1]}]"
    return step


def layers_in_label(label: str) -> list[str]:
    """Return the classes of the layers in the label of a message or timer, the outermost first."""
    return label.split("/")[:-1]


def own_label(label: str) -> str:
    """Return a label without the classes of its layers, for a place that has room for one word."""
    # A label is a path such as Log/Paxos/Accept, which journals store as one string.
    return _LAYERS_OF_LABEL.sub("", label)


def timer_label(name: Any, text_of: Callable[[Any], str]) -> str:
    """Describe a timer as ``text_of`` does, but one of a layer like its messages: ``Log/Paxos/retry 7``."""
    if path_of_timer(name) is None:
        return text_of(name)
    classes, *layer_names, own_name = name
    prefix = label_prefix(classes.removeprefix(_TIMER))
    return prefix + " ".join(map(text_of, [own_name, *layer_names]))
