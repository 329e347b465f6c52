"""A lesson on a real JupyterHub: three users with servers of their own, whose notebooks are one cluster."""

from __future__ import annotations

import os

import pytest

from tests.hub.hub import PROXY, Hub

pytestmark = [pytest.mark.slow, pytest.mark.processes]

CLASS = """
import threading
import gostore as gs
room = gs.classroom()
view = room.view()
def wait_headline(words):
    shown = threading.Event()
    def look(change=None):
        if view.picture["story"]["head"] == words:
            shown.set()
    view.observe(look, "picture")
    look()
    assert shown.wait(120), view.picture["story"]
    view.unobserve(look, "picture")
print(room.short_code)
"""
LEADER_DIES = """
leader = room.snapshot_sync()["master"]
room.faults.kill_sync(leader)
room.wait_state_sync(leader, "offline")
wait_headline(f"{leader} is down.")
room.faults.restart_sync(leader)
wait_headline("Five nodes, all healthy.")
"""
MISSING = "the proxy of JupyterHub is not installed: install npm, and run `make setup-npm`"
ECHO = "class Echo:\n    def on_request(self, request):\n        return request.kind\n"
RECORD = f"""{ECHO}
with gs.simulate(2, protocol=Echo) as cluster:
    cluster.ask_sync("n1", "hello")
    cluster.recording_sync().save("run.gsrec")
from pathlib import Path
me.fs.write_sync("/ana.gsrec", Path("run.gsrec"))
"""
REPEAT = f"""{ECHO}
room.fs.get_sync("/ana.gsrec", "ana.gsrec")
print(gs.replay("ana.gsrec", Echo).reproduced)
"""
JOIN = "import gostore as gs\nme = gs.join({!r})\nprint(me.name)"


@pytest.fixture(name="hub")
def _hub(tmp_path):
    if not PROXY.exists():
        if os.environ.get("REQUIRE_BROWSER"):
            pytest.fail(MISSING)
        pytest.skip(MISSING)
    with Hub(tmp_path) as hub:
        yield hub


def test_a_lesson(hub: Hub) -> None:
    teacher, ana, bo = (hub.start(user) for user in ("teacher", "ana", "bo"))
    code = teacher.run(CLASS)
    assert ana.run(JOIN.format(code)) == "ana"  # by the name of the account
    assert bo.run(JOIN.format(code)) == "bo"

    ana.run("me.fs.write_sync('/hello', b'from ana')")
    assert bo.run("print(me.fs.read_sync('/hello').decode())") == "from ana"

    ana.run(RECORD)
    assert teacher.run(REPEAT) == "True"

    teacher.run("room.faults.partition_sync(['bo']); room.wait_state_sync('bo', 'offline')")
    teacher.run("wait_headline('Network partition: four nodes have the membership quorum, one does not.')")
    teacher.run("room.faults.heal_sync(); room.wait_state_sync('bo', 'online')")
    assert bo.run("print(me.fs.read_sync('/hello').decode())") == "from ana"

    bo.restart()
    teacher.run("room.wait_state_sync('bo', 'offline')")
    assert bo.run(JOIN.format(code)) == "bo"
    teacher.run("room.wait_state_sync('bo', 'online')")

    teacher.run(LEADER_DIES)

    hub.stop("ana")
    teacher.run("room.wait_state_sync('ana', 'offline'); wait_headline('ana is down.')")
    assert teacher.run("print(room.fs.read_sync('/hello').decode())") == "from ana"
    teacher.run("room.nodes['ana'].remove_sync(); room.wait_state_sync('ana', 'left')")
