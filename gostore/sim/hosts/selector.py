"""The modules ``selectors`` and ``select`` for simulated sockets."""

from __future__ import annotations

import select
import selectors
from collections.abc import Iterable, Iterator, Mapping
from selectors import EVENT_READ, EVENT_WRITE, SelectorKey
from typing import Any

from gostore.sim.hosts.process import HostProcess, Replacement
from gostore.sim.hosts.sockets import FIRST_SOCKET, SocketTable
from gostore.sim.machines.determinism_guard import forbid


class HostSelector(selectors._BaseSelectorImpl):
    """A level-triggered selector. Like epoll, it looks only at the sockets that have changed."""

    def __init__(self, process: HostProcess) -> None:
        super().__init__()
        self._process = process
        self._sockets = process.part(SocketTable)
        self._keys: dict[int, SelectorKey] = vars(self)["_fd_to_key"]
        self._candidates: dict[int, None] = {}
        self._is_interrupted = False

    def register(self, fileobj: Any, events: int, data: Any = None) -> SelectorKey:
        key = super().register(fileobj, events, data)
        if key.fd not in self._sockets:
            super().unregister(fileobj)
        if key.fd < FIRST_SOCKET:
            forbid(f"select and loop.add_reader are simulated only for sockets, not for {fileobj!r}; use a socketpair")
        self._sockets[key.fd].watchers[self, key.fd] = None
        self.examine(key.fd)
        return key

    def unregister(self, fileobj: Any) -> SelectorKey:
        key = super().unregister(fileobj)
        self._candidates.pop(key.fd, None)
        if key.fd in self._sockets:
            del self._sockets[key.fd].watchers[self, key.fd]
        return key

    def close(self) -> None:
        for descriptor in list(self._keys):
            self.unregister(descriptor)
        super().close()

    def _events(self, descriptor: int) -> int:
        endpoint = self._sockets.get(descriptor)
        return 0 if endpoint is None else endpoint.events() & self._keys[descriptor].events

    def examine(self, descriptor: int) -> None:
        """Note that a registered socket may have become ready."""
        if self._events(descriptor):
            self._candidates[descriptor] = None
            self._process.scheduler.notify(self)

    def interrupt(self) -> None:
        """Make a waiting :meth:`select` return."""
        if not self._is_interrupted:
            self._is_interrupted = True
            self._process.scheduler.notify(self)

    def _has_news(self) -> bool:
        return self._is_interrupted or any(map(self._events, self._candidates))

    def select(self, timeout: float | None = None) -> list[tuple[SelectorKey, int]]:
        if timeout is None or timeout > 0:
            self._is_interrupted = False
            self._process.wait(self, self._has_news, timeout)
        else:
            self._process.sleep(0.0)  # a poll takes time, so that a loop around it lets the network advance
        ready = [(self._keys[fd], events) for fd in self._candidates if (events := self._events(fd))]
        self._candidates = {key.fd: None for key, _ in ready}
        return ready


def _descriptor(file: Any) -> int:
    return file if isinstance(file, int) else int(file.fileno())


def _wait_for(process: HostProcess, wanted: Mapping[int, int], timeout_s: float | None) -> dict[int, int]:
    with HostSelector(process) as selector:
        for descriptor, events in wanted.items():
            if events:
                selector.register(descriptor, events)
        return {key.fd: events for key, events in selector.select(timeout_s)}


def _select(
    process: HostProcess, readers: Iterable[Any], writers: Iterable[Any], _: object, timeout_s: float | None = None
) -> tuple[list[Any], ...]:
    groups = {EVENT_READ: list(readers), EVENT_WRITE: list(writers)}
    wanted: dict[int, int] = {}
    for event, files in groups.items():
        for descriptor in map(_descriptor, files):
            wanted[descriptor] = wanted.get(descriptor, 0) | event
    ready = _wait_for(process, wanted, timeout_s)
    return *([f for f in files if ready.get(_descriptor(f), 0) & event] for event, files in groups.items()), []


class _Poll:
    """The object that ``select.poll`` returns."""

    def __init__(self, process: HostProcess) -> None:
        self._process = process
        self._wanted: dict[int, int] = {}
        self._flags = {EVENT_READ: vars(select)["POLLIN"], EVENT_WRITE: vars(select)["POLLOUT"]}

    def register(self, file: Any, mask: int = -1) -> None:
        self._wanted[_descriptor(file)] = sum(event for event, flag in self._flags.items() if mask & flag)

    modify = register

    def unregister(self, file: Any) -> None:
        del self._wanted[_descriptor(file)]

    def poll(self, timeout_ms: float | None = None) -> list[tuple[int, int]]:
        timeout_s = None if timeout_ms is None or timeout_ms < 0 else timeout_ms / 1000
        return [
            (descriptor, sum(flag for event, flag in self._flags.items() if events & event))
            for descriptor, events in _wait_for(self._process, self._wanted, timeout_s).items()
        ]


def _become_simulated(process: HostProcess, selector: Any) -> None:
    selector.__class__ = HostSelector
    HostSelector.__init__(selector, process)


def replacements() -> Iterator[Replacement]:
    yield Replacement(select, "select", _select)
    yield Replacement(select, "poll", _Poll)
    for name in ("SelectSelector", "PollSelector", "EpollSelector", "KqueueSelector"):
        if hasattr(selectors, name):
            yield Replacement(getattr(selectors, name), "__init__", _become_simulated)
