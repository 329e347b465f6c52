"""Builds the recording of a user's protocol run, for replay, from the nodes' input logs and the cluster's own data."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any, Final

from gostore.client.nodes import ProcessState
from gostore.core.events import Event
from gostore.core.policy_slots import PolicySource
from gostore.protocol.values import pack, short
from gostore.recordings.input_log import InputLogFile
from gostore.recordings.recording import ExternalEvent, RecordedRequest, Recording
from gostore.trace.export import TESTBED

if TYPE_CHECKING:
    from gostore.check.history import Operation
    from gostore.testbed.protocol_cluster import ProtocolCluster

HAPPENED: Final = ("fault", "altered", "drop", "round")
"""Kinds of external events, which a recording must store because they cannot be derived from the nodes' inputs."""

NO_NOTES: Final = "it has left no input log: its GoStore version does not write one, or its disk was full"


def recording_of(
    cluster: ProtocolCluster,
    notes: Iterable[InputLogFile],
    until_s: float,
    sources: Mapping[str, PolicySource],
    attributes: Mapping[str, Mapping[str, str]],
) -> Recording:
    """Build a replayable recording of the nodes' inputs in a cluster's run, up to the time ``until_s``.

    ``notes`` are the nodes' input logs, which must reach at least that time. ``sources`` gives the user's protocol
    class of each node, including nodes that were removed.
    """
    notes = tuple(notes)
    logged_nodes = {file.node for file in notes}
    names = tuple(dict.fromkeys([*cluster.nodes, *sorted(logged_nodes)]))
    if (topology := cluster.first_topology) is not None:  # the changes of its links are among the faults
        names = topology.with_nodes(dict.fromkeys([*topology, *names]))
    ended = {name: cluster.why_ended(name) for name in cluster.nodes if cluster.process_state(name) in _ENDED}
    happened = [
        ExternalEvent(event.time_s, event.node, event.kind, _plain({**event.data, **_cause(event)}))
        for event in cluster.events.recent(len(cluster.events), kinds=HAPPENED)
        if event.time_s <= until_s and (event.kind != "fault" or event.node == TESTBED)
    ]  # fmt: skip
    asked = [operation for operation in cluster.history if (operation.invoked_s or 0.0) <= until_s]
    return Recording(
        cluster.protocol, cluster.channels, names,
        {name: (sources[name].name, sources[name].source) for name in names if name in sources}, until_s,
        tuple(_request(operation, until_s) for operation in asked),
        tuple(sorted(happened, key=lambda one: one.time_s)), ended,
        dict.fromkeys([name for name in names if name not in logged_nodes], NO_NOTES),
        {name: dict(values) for name, values in attributes.items()},
        {"gostore": sys.modules["gostore"].__version__, "python": sys.version.split()[0]}, notes,
        tuple(index for index, operation in enumerate(asked) if operation.argument.get("named")),
        cluster.request_ids.base,
    )  # fmt: skip


_ENDED: Final = (ProcessState.STOPPED, ProcessState.KILLED, ProcessState.CRASHED)


def _request(operation: Operation, until_s: float) -> RecordedRequest:
    argument = operation.argument
    known = operation.returned_s is not None and operation.returned_s <= until_s
    return RecordedRequest(
        str(operation.process), argument["node"], operation.kind, _packed(argument["args"]), operation.invoked,
        operation.invoked_s or 0.0, operation.outcome.value if known else "info",
        _packed(operation.result if known else None), operation.error if known else "",
        operation.returned if known else None, operation.returned_s if known else None,
    )  # fmt: skip


def _cause(event: Event) -> dict[str, Any]:
    return {} if event.cause is None else {"cause": event.cause}


def _packed(value: Any) -> bytes:
    try:
        return pack(value)
    except (TypeError, ValueError):  # the request was rejected because this value cannot be serialized
        return pack(short(value))


def _plain(value: Any) -> Any:
    if isinstance(value, Mapping):
        return {str(name): _plain(item) for name, item in value.items()}
    if isinstance(value, list | tuple | set | frozenset):
        return [_plain(item) for item in value]
    return value if isinstance(value, bool | int | float | str | bytes | type(None)) else str(value)
