"""Capture a class of the running program as self-contained source code."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

from gostore.common.errors import PolicyError
from gostore.common.policy_slots import PolicySource
from gostore.common.usage_hints import class_hint
from gostore.common.usercode.capture.changed_objects import changed_objects
from gostore.common.usercode.capture.dependencies import Collector, NotSerializable, collect, is_local
from gostore.common.usercode.capture.module_collection import with_modules
from gostore.common.usercode.protocol_code import LIBRARY, LIBRARY_MARK
from gostore.common.usercode.runtime.loader import ROLE

SOURCE_SIZE_BYTES_MAX: Final = 1024 * 1024
"""The maximum size, in bytes, of a class's source with its dependencies. A larger source is rejected before it is sent.
"""


class Capture(NamedTuple):
    """The source of a class, and the live object for each global name that this source defines or imports."""

    source: PolicySource
    definitions: Mapping[str, object]


def _class_of(value: object) -> str:
    """Return a class name to suggest in the error message when the user passed ``value`` instead of a class."""
    return "MyRing" if type(value).__module__ in ("builtins", "functools") else type(value).__name__


def policy_source(cls: type | PolicySource) -> PolicySource:
    """Return the self-contained source of ``cls``. A :class:`PolicySource` is returned unchanged.

    Raises :class:`PolicyError`, naming the cause, if the class or one of its dependencies cannot be serialized.
    """
    return cls if isinstance(cls, PolicySource) else capture(cls).source


def capture(
    cls: type, role: Mapping[str, Any] | None = None, also: Iterable[type] = (), *, is_imported: bool = False
) -> Capture:
    """Capture ``cls`` like :func:`policy_source`. The source also defines the classes ``also``, and :data:`ROLE`.

    With ``is_imported``, the source imports ``cls`` from its module instead of defining it.
    """
    if not isinstance(cls, type):
        raise PolicyError(f"{cls!r:.100} is not a class; give the class itself, e.g. {_class_of(cls)}{class_hint(cls)}")

    def gather(collector: Collector) -> tuple[int, int]:
        first_line, own = _import(collector, cls) if is_imported else collector.define(cls)
        body_index = len(collector.definitions) - own
        _define_after(collector, cls, role, also)
        return first_line, body_index

    also = tuple(also)
    try:
        collector, (first_line, body_index) = collect(cls.__name__, gather)
    except RecursionError:
        raise PolicyError(f"{cls.__name__} uses a value that contains itself; make it inside the class") from None
    text, source = _with_modules(collector, cls)
    if cls.__module__.startswith(f"{LIBRARY}.") and not is_local(cls):
        source = source.replace("\n", f"{LIBRARY_MARK}{cls.__module__}.{cls.__name__}\n", 1)
    body, *assigned = collector.definitions[body_index:]
    if len(source.encode()) > SOURCE_SIZE_BYTES_MAX:
        raise PolicyError(
            f"{cls.__name__} and what it uses are {len(source):,} characters; "
            f"at most {SOURCE_SIZE_BYTES_MAX:,} can be sent to the nodes"
        )
    after = text.count("\n") - sum(part.count("\n") + 1 for part in assigned)
    prelude = after - body.count("\n") - 1
    places = ((prelude + 1, 0, first_line), (after + 1, 0, 0)) if assigned else ()
    return Capture(PolicySource(cls.__name__, source, prelude, first_line, places), collector.bindings)


def capture_definitions(definitions: Mapping[str, Any]) -> Capture:
    """Capture several classes and functions in one source, which is named after the first. It has no map of lines."""
    name, first = next(iter(definitions.items()))

    def gather(collector: Collector) -> None:
        for key, value in definitions.items():
            try:
                expression = collector.expression(value, first, key)
            except NotSerializable:
                raise PolicyError(f"{key} is a {type(value).__name__}; expected a class or a function") from None
            if expression != key:
                collector.definitions.append(f"{key} = {expression}")

    collector, _ = collect(name, gather)
    return Capture(PolicySource(name, _with_modules(collector, first)[1], first_line=0), collector.bindings)


def _with_modules(collector: Collector, user: Any) -> tuple[str, str]:
    """Return the collected source, without and with the user's modules, after adding the changes to their objects."""
    source = with_modules(text := collector.text(), collector.modules)
    changes = list(changed_objects(source))
    for change in changes:
        try:
            collector.assign_in_module(change, user)
        except PolicyError, RecursionError:
            raise PolicyError(
                f"{change.module}{change.path} has changed since its import, but this {type(change.value).__name__} "
                "cannot be sent to the nodes; make the change inside the module or the class"
            ) from None
    return (text := collector.text(), with_modules(text, collector.modules)) if changes else (text, source)


def _import(collector: Collector, cls: type) -> tuple[int, int]:
    """Add an import of ``cls`` in place of its definition, and return what :meth:`Collector.define` would."""
    collector.expression(cls, cls, cls.__name__)
    collector.definitions.append(f"# {cls.__name__} is defined in {cls.__module__}.")
    return 0, 1


def _define_after(collector: Collector, cls: type, role: Mapping[str, Any] | None, also: Iterable[type]) -> None:
    """Append the definitions of ``role`` and of the classes ``also`` to the source."""
    for other in also:
        if collector.bindings.get(other.__name__, other) is other or not is_local(other):
            collector.expression(other, cls, other.__name__)
    if role is not None:
        parameters: list[str] = []
        for name, value in role["parameters"].items():
            try:
                parameters.append(f"{name!r}: {collector.expression(value, cls, f'parameter_{len(parameters)}')}")
            except NotSerializable:
                raise PolicyError(
                    f"the parameter {name} of {cls.__name__} is a {type(value).__name__}, which cannot be sent to the "
                    "nodes; make it inside the class"
                ) from None
        roles = role.get("roles", ())
        items = [f"'roles': {roles!r}", f"'parameters': {{{', '.join(parameters)}}}"]
        if group := role.get("group"):
            items.append(f"'group': {group!r}")
            if role.get("is_entry"):
                items.append("'is_entry': True")
        collector.definitions.append(f"{ROLE} = {{{', '.join(items)}}}")
