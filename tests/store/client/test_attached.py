"""A cluster that somebody else runs, seen as a testbed."""

from __future__ import annotations

import json
from typing import Any

import pytest
from click.testing import CliRunner

import gostore as gs
from gostore.cli import main
from gostore.clusters import Testbed
from gostore.common.errors import NotSupported

pytestmark = pytest.mark.processes


def test_it_has_what_a_testbed_has(cluster: Testbed, monkeypatch: pytest.MonkeyPatch) -> None:
    place: Any = cluster
    at = f"127.0.0.1:{place.process_table['n1'].ports['tcp']}"
    with gs.connect(at, place.plan.secret) as client:
        assert {name: node.state for name, node in client.nodes.items()} == dict.fromkeys(("n1", "n2", "n3"), "online")
        assert client.snapshot_sync()["world"] == "hosts"
        assert client.cluster.rest_url_sync().startswith("http://127.0.0.1:")
        fault = client.faults.delay_sync(0.001, source="n1", target="n2")
        assert client.faults.links() == fault.links
        assert cluster.call_sync("n1", "admin", "links")[0]["delay_s"] == 0.001
        client.cluster.wait_until_sync(lambda _: [] if len(client.events) else [("n1", "silent")], "heard", 30)
        with pytest.raises(NotSupported, match="do it on the machine where the node runs"):
            client.faults.kill_sync("n1")
        with pytest.raises(NotSupported, match="gostore node --join"):
            client.cluster.add_node_sync()
        # Two journals of one node do not take each other's events.
        cluster.install_sync("placement", None)
        heard = lambda events: any(event.kind == "fault" for event in events)  # noqa: E731
        cluster.wait_until_sync(lambda _: [] if heard(cluster.events) else [("n1", "silent")], "heard", 30)
    assert cluster.call_sync("n1", "admin", "links") == []  # its faults went with it
    cluster.wait_settled_sync()
    monkeypatch.setenv("GOSTORE_SECRET", place.plan.secret)
    result = CliRunner().invoke(main, ["status", "--at", at, "--json"], catch_exceptions=False)
    assert result.stdout, result.stderr
    told = json.loads(result.stdout.splitlines()[-1])
    assert [(node["name"], node["state"]) for node in told["nodes"]] == [(f"n{n}", "online") for n in (1, 2, 3)]
    assert (result.exit_code, told["problems"]) == (0, [])
