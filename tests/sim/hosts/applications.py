"""Programs that use the libraries of the extra ``apps``. As a script, this prints the traces of simulated runs."""

import asyncio
import socket
import sqlite3
import time
import uuid
from contextlib import closing
from datetime import UTC, datetime, timedelta

import aiofiles
import aiofiles.os
import aiosqlite
import cachetools
import httpx
import uvicorn
from apscheduler.schedulers.asyncio import AsyncIOScheduler
from apscheduler.schedulers.background import BackgroundScheduler
from fastapi import FastAPI, Request
from pydantic import BaseModel, Field

import gostore as gs


class Order(BaseModel):
    amount: int
    id: uuid.UUID = Field(default_factory=uuid.uuid4)
    created: datetime = Field(default_factory=datetime.now)


app = FastAPI()


@app.post("/orders")
def add_order(order: Order, request: Request):
    with closing(sqlite3.connect("orders.db", timeout=60)) as db, db:
        db.execute("create table if not exists orders (amount)")
        db.execute("insert into orders values (?)", [order.amount])
        total, token = db.execute("select sum(amount), random() from orders").fetchone()
    return {"total": total, "token": token, "order": order, "port": request.client.port}


async def fastapi_with_sqlite():
    server = uvicorn.Server(uvicorn.Config(app, log_config=None, ws="none"))
    with socket.create_server(("127.0.0.1", 0)) as sock:
        serving = asyncio.create_task(server.serve([sock]))
        url = "http://{}:{}/orders".format(*sock.getsockname())
        async with httpx.AsyncClient(trust_env=False, timeout=60) as client:
            first = [(await client.post(url, json={"amount": 1})).json() for _ in range(3)]
            others = await asyncio.gather(*(client.post(url, json={"amount": 1}) for _ in range(5)))
            invalid = await client.post(url, json={})
        server.should_exit = True
        await serving
    return len({reply["port"] for reply in first}), sorted(r.json()["total"] for r in others), invalid.status_code


async def asynchronous_files():
    await aiofiles.os.mkdir("folder")
    async with aiofiles.open("folder/new", "w") as file:
        await file.write("text")
    await aiofiles.os.replace("folder/new", "folder/state")
    async with aiofiles.open("folder/state") as file, aiosqlite.connect("folder/db") as db:
        await db.execute("create table t as select ?", [await file.read()])
        rows = await db.execute_fetchall("select * from t")
    await aiofiles.os.remove("folder/state")
    return rows, await aiofiles.os.listdir("folder")


async def expiring_cache():
    cache = cachetools.TLRUCache(2, lambda key, seconds, now: now + seconds)
    cache.update(short=0.1, long=600)
    await asyncio.sleep(0.2)
    return list(cache)


async def scheduled_jobs():
    loop, done = asyncio.get_running_loop(), asyncio.Queue()
    results = []
    for scheduler in (AsyncIOScheduler(timezone=UTC), BackgroundScheduler(timezone=UTC)):
        scheduler.start()
        for number in range(3):
            due = datetime.now(UTC) + timedelta(seconds=0.02)
            job = [done.put_nowait, number]
            scheduler.add_job(loop.call_soon_threadsafe, "date", job, run_date=due, misfire_grace_time=600)
            results.append((await done.get(), -0.001 < time.time() - due.timestamp() < 600))
        while scheduler.get_jobs():  # noqa: ASYNC110
            await asyncio.sleep(0.001)
        scheduler.shutdown()
    return results


async def orders_under_faults(cluster):
    async def order(client):
        for _ in range(10):
            await asyncio.gather(client.post("http://shop:8000/orders", json={"amount": 1}), return_exceptions=True)
            await asyncio.sleep(1)

    async with httpx.AsyncClient(trust_env=False, timeout=1) as client:
        await asyncio.gather(order(client), order(client), cluster.random_faults(10, clients=True))
        return (await client.post("http://shop:8000/orders", json={"amount": 1})).json()["total"]


if __name__ == "__main__":
    programs = (fastapi_with_sqlite, asynchronous_files, expiring_cache, scheduled_jobs)
    hosts = {program.__name__: gs.Host(f"applications:{program.__name__}") for program in programs}
    shop = {"shop": gs.Host("uvicorn", argv=["applications:app", "--host", "0.0.0.0"])}
    for seed in (1, 2, 3, 1):
        with gs.simulate_hosts(hosts, seed=seed) as first, gs.simulate_hosts(shop, seed=seed) as second:
            first.sleep_sync(5)
            total = second.run(orders_under_faults(second))
            assert not first.node_failures() + second.node_failures()
            print(total, first.sim.trace.sha256, second.sim.trace.sha256)
