"""Hosts that are methods of objects, with one object of settings and a shared list of events."""

import asyncio
import logging
from contextlib import closing
from types import SimpleNamespace

import gostore as gs

log = logging.getLogger("echo")
settings = SimpleNamespace(port=7000, names=["a", "b"], served=0)
events = []


class Echo:
    def __init__(self, name, settings):
        self.name, self.settings = name, settings

    async def serve(self):
        await asyncio.start_server(self.handle, "0.0.0.0", self.settings.port)

    async def handle(self, reader, writer):
        with closing(writer):
            line = await reader.readline()
            self.settings.served += 1
            log.debug("served %d", self.settings.served)
            events.append(self.name)
            writer.write(self.name.encode() + line)


async def workload(cluster):
    events.clear()


async def check(cluster):
    for name in settings.names:
        reader, writer = await asyncio.open_connection(name, settings.port)
        with closing(writer):
            writer.write(b"!\n")
            assert await reader.read() == f"{name}!\n".encode()
    assert events == settings.names


hosts = {name: Echo(name, settings).serve for name in settings.names}
result = gs.search_faults(hosts, workload, check, seeds=3, shared=[events])
assert result.outcome == "holds", result
