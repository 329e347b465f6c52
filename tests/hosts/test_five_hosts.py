"""Five hosts: a small MTU that nobody is told of, a client behind a firewall, a cut cable, a dead member.

The namespaces need root, so CI runs `make slow` as root.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from .conftest import WAIT_S
from .namespaces import PORT, Switch, why_not

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.timeout(600)]

FIRST = f"10.77.7.1:{PORT}"


@pytest.fixture
def switch(tmp_path: Path) -> Iterator[Switch]:
    reason = why_not()
    if reason:
        pytest.skip(reason)
    made = Switch(tmp_path)
    yield made
    made.close()


def states(switch: Switch, asked: str, wanted: dict[str, str]) -> None:
    """Wait until `gostore status` shows these states, and nothing that is left to do."""
    deadline = time.monotonic() + 2 * WAIT_S
    healthy = set(wanted.values()) == {"online"}
    shown: Any = None
    while time.monotonic() < deadline:
        try:
            shown = switch.run("h6", "-m", "gostore.cli", "status", "--at", asked, "--json", status=0 if healthy else 1)
        except AssertionError as error:  # not yet so
            shown = error
            continue
        if {node["name"]: node["state"] for node in shown["nodes"]} == wanted:
            return
    raise AssertionError(shown)


def test_five_hosts(switch: Switch) -> None:
    for number in range(1, 6):
        switch.add(number, mtu=1300 if number == 5 else 1500)
    client, walled = switch.add(6), switch.add(7, firewall=True)
    # All listen on every address; what they tell others is found out, but for one that is told it.
    switch.start("h1", host="0.0.0.0")
    for host in ("h2", "h3", "h5"):
        switch.start(host, FIRST, host="0.0.0.0")
    switch.start("h4", FIRST, host="0.0.0.0", advertise="10.77.7.4")
    everybody = {f"h{number}": "online" for number in range(1, 6)}
    states(switch, FIRST, everybody)

    for host in (client, walled):
        for asked in (FIRST, f"10.77.7.5:{PORT}"):
            switch.errand(host, asked, "sizes")
        assert switch.errand(host, FIRST, "watched")["nodes"] == everybody

    switch.link("h3", "down")
    states(switch, FIRST, {**everybody, "h3": "offline"})
    switch.errand(client, FIRST, "sizes")
    switch.link("h3", "up")
    states(switch, FIRST, everybody)

    switch.kill("h4")
    switch.link("h4", "down")  # a host that is off answers not even that nobody listens
    second = f"10.77.7.2:{PORT}"
    states(switch, second, {**everybody, "h4": "offline"})
    for host in (client, walled):
        asked = switch.errand(host, second, "writes")["asked"]
        assert asked
        assert "h4" not in asked
