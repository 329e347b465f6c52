"""The program of checked_load.py, with an app in the same process that runs a load of its own.

Only a testbed starts apps, and its nodes all have one release. So this starts the app as a testbed does, through the
internal names that this release and the last one share. The app's directory is in the working directory.
"""

import asyncio
import os
import runpy
import sys
from pathlib import Path

import gostore as gs
from gostore.clusters.apps import Apps
from gostore.common.system.env import real_env
from gostore.store.app_node import AppNode
from gostore.store.config import process_config

checked_load = runpy.run_path(str(Path(__file__).with_name("checked_load.py")))

APP_CALLS = ("add", "write", "lock", "watch", "leased")


@gs.service("resident")
class Resident:
    """Holds a lock for its whole life, so that its lease must outlast the replacement of every node."""

    async def on_start(self):
        self.lock = self.node.db.lock(f"{self.node.name} lives", ttl_s=60)


async def start_app(name, members):
    folder = os.path.abspath(name)  # noqa: ASYNC240
    common = {"name": name, "secret": os.environ["GOSTORE_SECRET"], "data_dir": folder, "host": "127.0.0.1"}
    settings = Apps({name: Resident}, members, count_max=1).settings(name, common, members, incarnation=1, life=1)
    app = AppNode(process_config(settings), real_env(name, folder))
    await app.start()
    await app._life.started.wait()
    return app._life.app


async def main(address, name, seed, pause_s, *calls):
    load_class = checked_load["CheckedLoad"]

    class AppLoad(load_class):
        async def check(self):
            await super().check()
            await resident.lock.lease.keep_alive()

    async with gs.connect(address, os.environ["GOSTORE_SECRET"]) as client:
        resident = await start_app(f"{name}app", dict(client._connected().members))
        await resident.lock.acquire()
        of_client = load_class(client, int(seed), name, float(pause_s))
        of_app = AppLoad(resident.node, int(seed), f"{name}app", float(pause_s))
        await checked_load["run_rounds"]({of_client: calls, of_app: APP_CALLS})


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
