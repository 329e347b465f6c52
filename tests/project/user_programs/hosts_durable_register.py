"""A fault search of an asyncio server that syncs its file, and shares its settings with the client."""

import asyncio
import os
from contextlib import closing, suppress
from pathlib import Path

import gostore as gs

CONFIG = {"host": "db", "port": 7000, "connections": 0}
requests_served = 0


async def server():
    file = Path("/value")

    async def handle(reader, writer):
        global requests_served
        CONFIG["connections"] += 1
        with closing(writer):
            if value := (await reader.readline()).strip():
                with open("/new", "wb") as new:
                    new.write(value)
                    new.flush()
                    os.fsync(new.fileno())
                os.replace("/new", file)
            directory = os.open("/", os.O_RDONLY)
            os.fsync(directory)
            os.close(directory)
            requests_served += 1
            writer.write((file.read_bytes() if file.exists() else b"") + b"\n")

    await asyncio.start_server(handle, "0.0.0.0", CONFIG["port"])


async def call(value):
    reader, writer = await asyncio.open_connection(CONFIG["host"], CONFIG["port"])
    with closing(writer):
        writer.write(value.encode() + b"\n")
        reply = await reader.readline()
    if not reply.endswith(b"\n"):
        raise ConnectionError("no reply")
    return reply.decode().strip() or None


async def workload(cluster):
    for kind, value in [("write", "a"), ("read", None), ("write", "b"), ("read", None)]:
        with suppress(OSError):
            await cluster.history.record("alice", kind, "x", value, asyncio.wait_for(call(value or ""), 1))
        await asyncio.sleep(3)


result = gs.search_faults({CONFIG["host"]: server}, workload, seeds=5)
assert result.outcome == "holds", result
