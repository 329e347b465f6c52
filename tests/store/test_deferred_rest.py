"""A spawned node loads its HTTP server only for its first client, and loses no request by that."""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection
from urllib.parse import urlsplit

import pytest

import gostore as gs
from gostore.common.system.platforms import START_METHOD_VARIABLE


@gs.service("modules")
class Modules:
    def __init__(self, node):
        pass

    @gs.remote
    async def has(self, name: str) -> bool:
        import sys

        return name in sys.modules


def ask_health(url):
    connection = HTTPConnection(urlsplit(url).netloc, timeout=120)
    try:
        connection.request("GET", "/?part=health")
        return connection.getresponse().status
    finally:
        connection.close()


@pytest.mark.processes
def test_a_spawned_node_loads_aiohttp_for_its_first_clients_and_serves_them_all(monkeypatch):
    monkeypatch.setenv(START_METHOD_VARIABLE, "spawn")
    with gs.launch(1, services=[Modules], db={"shards": 1}) as cluster, ThreadPoolExecutor(3) as threads:
        assert not cluster.call_sync("n1", "modules", "has", "aiohttp")
        assert list(threads.map(ask_health, [cluster.nodes["n1"].rest_url] * 3)) == [200] * 3
        assert cluster.call_sync("n1", "modules", "has", "aiohttp")


def test_any_other_node_imports_its_server_at_once():
    code = "import sys, gostore.store.node; assert 'gostore.store.fs.rest.server' in sys.modules"
    subprocess.run([sys.executable, "-c", code], check=True, timeout=500)
