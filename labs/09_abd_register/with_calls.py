"""A solution of lab 09 with calls and typed messages: the register of Attiya, Bar-Noy and Dolev, as two quorum calls.

A reply that arrives after its timeout is ignored. Messages may be lost, but also be late by seconds, so no single
timeout fits both. Each attempt therefore waits long, and a timer starts the next one in the meantime.
"""

from contextlib import suppress
from dataclasses import dataclass
from typing import Any, NamedTuple

RETRY_S = 0.3
TIMEOUT_S = 30.0


class Version(NamedTuple):
    """Orders the writes. The last three fields make the version of each write unique."""

    counter: int = 0
    node: str = ""
    life: int = 0
    number: int = 0


class Copy(NamedTuple):
    version: Version = Version()
    value: Any = None


@dataclass(frozen=True)
class Query:
    key: str


@dataclass(frozen=True)
class Store:
    key: str
    copy: Copy


@dataclass
class Operation:
    request: Any
    copy: Copy | None = None  # the result of the first phase


class Register:
    def __init__(self, me):
        self.me = me
        self.copies = me.saved or {}
        self.operations = {}  # number -> an operation that has no reply yet
        self.count = 0

    def on_call(self, sender, message):
        own = self.copies.get(message.key, Copy())
        match message:
            case Query():
                return own
            case Store(key, copy) if copy.version > own.version:
                self.copies[key] = copy
                self.me.save(self.copies)
        return None

    async def on_request(self, request):
        self.count += 1
        self.operations[self.count] = Operation(request)
        await self.on_timer(self.count)

    async def on_timer(self, number):
        """Make one attempt at an operation. The first attempt that finishes a phase decides its result."""
        self.me.timer(number, RETRY_S)
        operation = self.operations[number]
        key = operation.request.args[0]
        with suppress(TimeoutError):
            if operation.copy is None:
                copies = await self.me.quorum(Query(key), timeout_s=TIMEOUT_S)
                operation.copy = operation.copy or self.choose(number, operation.request, copies)
            if number in self.operations:
                await self.me.quorum(Store(key, operation.copy), timeout_s=TIMEOUT_S)
            if self.operations.pop(number, None):
                self.me.cancel(number)
                operation.request.reply(operation.copy.value if operation.request.kind == "read" else None)

    def choose(self, number, request, copies):
        """Return the copy that an operation stores in its second phase."""
        newest = max(copies.values(), key=lambda copy: copy.version)
        if request.kind == "read":
            return newest
        return Copy(Version(newest.version.counter + 1, self.me.name, self.me.life, number), request.args[1])
