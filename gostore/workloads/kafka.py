"""The ``kafka`` workload: one append-only log per key, as in a message broker.

Clients send messages, poll from an offset, and commit offsets. The offsets of a key must increase, but may have gaps. A
poll must return messages from the requested offset on without skipping any. Every acknowledged message must have been
read by the end of the run.
"""

from __future__ import annotations

import random
from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Any, Final

from gostore.check.history import History, Operation, Outcome
from gostore.check.models import freeze
from gostore.workloads.requests import ARRAY, INTEGER, Kind, Request
from gostore.workloads.workload import Judgement, Workload

KEYS: Final = 8
"""The number of keys that are in use at a time."""
WRITES_EACH_KEY: Final = 256
"""The number of messages sent to a key before a new key replaces it."""
ASSIGN: Final = 0.05
"""The probability that a client's next request assigns it a new set of keys."""
SHOWN_MAX: Final = 5
"""The maximum number of examples reported for each kind of anomaly."""


def _is_offsets(value: Any) -> bool:
    return isinstance(value, dict) and all(type(offset) is int for offset in value.values())


def _is_messages(value: Any) -> bool:
    return isinstance(value, dict) and all(
        ARRAY.holds(pairs)
        and all(isinstance(pair, list) and len(pair) == 2 and type(pair[0]) is int for pair in pairs or [])
        for pairs in value.values()
    )


OFFSETS: Final = Kind("an object {key: offset}", _is_offsets)
MESSAGES: Final = Kind("an object {key: [[offset, message], ...]}", _is_messages)


class Consumer:
    """The read position of one client: the next offset to poll for each of its keys, and the offsets to commit."""

    def __init__(self) -> None:
        self.next: dict[str, int] = {}
        self.to_commit: dict[str, int] = {}
        self.process = -1


class Kafka(Workload):
    """The ``kafka`` workload: clients append to per-key logs, poll them, and commit their offsets."""

    name = "kafka"
    title = "logs that clients append to and read from"
    final = True

    def __init__(self, nodes: Sequence[str], rng: random.Random, options: Mapping[str, Any]) -> None:
        super().__init__(nodes, rng, options)
        self._keys = [str(number) for number in range(KEYS)]
        self._sent: dict[str, int] = defaultdict(int)
        self._acknowledged: dict[str, int] = {}
        """Maps each key to the highest offset of an acknowledged message."""
        self._clients: dict[int, Consumer] = defaultdict(Consumer)
        self._last: dict[int, dict[str, int]] = {}

    def next(self, worker: int, process: int) -> Request:
        client, rng = self._clients[worker], self.rng
        if client.process != process:
            # The worker continues as a new process, which has not read anything yet.
            client = self._clients[worker] = Consumer()
            client.process = process
        if client.to_commit:
            offsets, client.to_commit = client.to_commit, {}
            return Request("commit_offsets", {"offsets": offsets}, argument=offsets)
        if not client.next or rng.random() < ASSIGN:
            keys = sorted(rng.sample(self._keys, rng.randint(1, len(self._keys))))
            return Request(
                "list_committed_offsets", {"keys": keys}, {"offsets": OFFSETS},
                lambda body: body["offsets"], argument=keys, idempotent=True,
            )  # fmt: skip
        if rng.random() < 0.5:
            return self._poll(client.next)
        index = rng.randrange(len(self._keys))
        key = self._keys[index]
        self._sent[key] = message = self._sent[key] + 1
        if message >= WRITES_EACH_KEY:
            self._keys[index] = str(max(map(int, self._sent)) + KEYS)
        fields = {"key": key, "msg": message}
        return Request("send", fields, {"offset": INTEGER}, lambda body: body["offset"], key, message)

    def _poll(self, offsets: Mapping[str, int]) -> Request:
        def result(body: dict[str, Any]) -> Any:
            return {key: pairs or [] for key, pairs in body["msgs"].items()}

        return Request("poll", {"offsets": dict(offsets)}, {"msgs": MESSAGES}, result, argument=dict(offsets))

    def last(self, worker: int, process: int) -> Request | None:
        """Return the next poll with which the client ``worker`` rereads all logs from offset 0 at the end of the run.

        Return None once it has read past the last acknowledged offset of every key.
        """
        offsets = self._last.setdefault(worker, dict.fromkeys(self._sent, 0))
        if all(offsets[key] > highest for key, highest in self._acknowledged.items()):
            return None
        return self._poll(offsets)

    def done(self, request: Request, worker: int, result: Any) -> None:
        client = self._clients[worker]
        match request.kind:
            case "send":
                self._acknowledged[request.key] = max(result, self._acknowledged.get(request.key, -1))
            case "list_committed_offsets":
                client.next = {key: client.next.get(key, 0) for key in request.argument}
            case "poll":
                following = self._last.get(worker, client.next)
                highest = {key: pairs[-1][0] for key, pairs in result.items() if pairs and key in following}
                following |= {key: offset + 1 for key, offset in highest.items()}
                client.to_commit = highest

    def judge(self, history: History) -> Judgement:
        return _KafkaChecker(history).judge()


class _KafkaChecker:
    """Checks the history of a ``kafka`` run for lost, duplicated, skipped and reordered messages."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._problems: dict[str, list[tuple[str, float | None]]] = defaultdict(list)
        self._logs: dict[str, dict[int, Any]] = defaultdict(dict)
        """The logs, as key -> offset -> message, reconstructed from acknowledgements and polls."""
        self._read: dict[str, set[Any]] = defaultdict(set)

    def judge(self) -> Judgement:
        sends: dict[tuple[str, Any], Operation] = {}
        polls = []
        for operation in sorted(self._history, key=lambda one: one.returned or 0):
            if operation.kind == "send":
                sends[operation.key, freeze(operation.argument)] = operation
                if operation.outcome is Outcome.OK:
                    self._enter(operation, operation.key, operation.result, operation.argument)
            elif operation.kind == "poll" and operation.outcome is Outcome.OK:
                polls.append(operation)
                for key, pairs in operation.result.items():
                    for offset, message in pairs:
                        self._enter(operation, key, offset, message)
                        self._read[key].add(freeze(message))
        self._judge_logs(sends)
        self._judge_polls(polls, sends)
        self._judge_sends()
        judgement = Judgement(
            figures={"keys": len(self._logs), "errors": {k: len(v) for k, v in self._problems.items()}}
        )
        for name, problems in self._problems.items():
            more = f" (and {len(problems) - SHOWN_MAX} more)" if len(problems) > SHOWN_MAX else ""
            judgement.problems.append(f"{name}: {'; '.join(text for text, _ in problems[:SHOWN_MAX])}{more}")
        times = [time_s for problems in self._problems.values() for _, time_s in problems if time_s is not None]
        judgement.time_s = min(times, default=None)
        return judgement

    def _wrong(self, name: str, text: str, operation: Operation | None = None) -> None:
        self._problems[name].append((text, None if operation is None else operation.returned_s))

    def _enter(self, operation: Operation, key: str, offset: int, message: Any) -> None:
        log = self._logs[key]
        other = log.setdefault(offset, message)
        if freeze(other) != freeze(message):
            self._wrong("inconsistent-offsets", f"key {key} has {other} and {message} at offset {offset}", operation)

    def _judge_logs(self, sends: Mapping[tuple[str, Any], Operation]) -> None:
        for key, log in self._logs.items():
            offset_of: dict[Any, int] = {}
            read = self._read[key]
            highest = max((offset for offset, message in log.items() if freeze(message) in read), default=-1)
            for offset in sorted(log):
                message = freeze(log[offset])
                if message in offset_of:
                    self._wrong(
                        "duplicate", f"key {key} has {log[offset]} at offsets {offset_of[message]} and {offset}"
                    )
                offset_of[message] = offset
                send = sends.get((key, message))
                if message not in read and send is not None and send.outcome is Outcome.OK:
                    name = "lost-write" if offset < highest else "unseen"
                    self._wrong(name, f"{log[offset]} at offset {offset} of key {key} was never read", send)

    def _judge_polls(self, polls: Sequence[Operation], sends: Mapping[tuple[str, Any], Operation]) -> None:
        offsets = {key: sorted(log) for key, log in self._logs.items()}
        indexes = {
            key: {offset: index for index, offset in enumerate(log_offsets)} for key, log_offsets in offsets.items()
        }
        for poll in polls:
            for key, pairs in poll.result.items():
                if key not in poll.argument:
                    self._wrong("unasked", f"process {poll.process} got key {key}, which it had not asked for", poll)
                    continue
                before = poll.argument[key] - 1
                for number, (offset, message) in enumerate(pairs):
                    inside = "int-" if number else ""
                    description = f"process {poll.process} read offset {offset} of key {key} after {before}"
                    if offset <= before:
                        self._wrong(f"{inside}nonmonotonic-poll", description, poll)
                    else:
                        index = indexes[key][offset]
                        if index and offsets[key][index - 1] > before:
                            self._wrong(f"{inside}poll-skip", f"{description}, without {offsets[key][index - 1]}", poll)
                    before = offset
                    send = sends.get((key, freeze(message)))
                    if send is None:
                        self._wrong("garbage read", f"{message} of key {key} was never sent", poll)
                    elif send.outcome is Outcome.FAIL:
                        self._wrong("G1a", f"{message} of key {key} was read, but sending it had failed", poll)

    def _judge_sends(self) -> None:
        latest: dict[tuple[Any, str], int] = {}
        for send in self._history:
            if send.kind == "send" and send.outcome is Outcome.OK:
                before = latest.get((send.process, send.key), -1)
                if send.result <= before:
                    description = (
                        f"process {send.process} was given offset {send.result} of key {send.key} after {before}"
                    )
                    self._wrong("nonmonotonic-send", description, send)
                latest[send.process, send.key] = send.result
