"""The values and logs of real nodes are legible in JupyterLab, through a partition and a conflict."""

from contextlib import closing

import pytest

from tests.browser.store_scenes import TRANSFER, StoreNotebook
from tests.browser.test_protocol_stage import SERIOUS
from tests.support.extras import axe_source

pytestmark = [pytest.mark.slow, pytest.mark.processes, pytest.mark.timeout(900)]

WRITE = """
from contextlib import suppress
from gostore.core.errors import Conflict, GoStoreError
db = cluster.db
await cluster.wait_settled()
await db.create_container("bank")
await db.set("bank", "x", 1)
await db.set("bank", "x", 2)
"""
# The partition outlasts the client's retries, which would otherwise commit the write at the new leader.
STRAND = """
place = await cluster.locate("x", container="bank")
old = place["leader"]
await db.get("bank", "x", via=old)
await cluster.faults.isolate(old)
with suppress(GoStoreError):
    await db.set("bank", "x", 8, via=old)
await db.set("bank", "x", 3, via=next(node for node in place["holders"] if node != old))
"""
CONFLICT = """
await db.set("bank", "shared", 100)
with suppress(Conflict):
    async with db.transaction() as transaction:
        transaction.set("bank", "shared", await transaction.get("bank", "shared") - 30)
        await db.set("bank", "shared", 20)
"""


def scenes(store, nodes):
    store.execute(WRITE)
    store.follow("x")
    store.expect("[data-kind=value]", "222")
    yield "write"
    store.execute(STRAND)
    store.expect("[data-entry=stored]", "x = 8")
    store.expect("[data-entry=stale]", "2")
    assert store.find("[data-wall=true]")
    yield "partition"
    store.execute("await cluster.faults.heal()\nawait cluster.wait_settled()")
    store.expect("[data-kind=value]", "333")
    store.expect("[data-entry=overwritten]", "x = 8")
    yield "healed"
    store.follow("shared")
    store.execute("for balance in (100, 20, 20):\n    await db.set('bank', 'shared', balance)")
    store.wait("both withdrawals", lambda: store.text("[data-entry=applied]").count("shared = 20") == 6)
    yield "lost_update"
    store.execute(CONFLICT)
    store.expect("[data-entry='no effect']", "shared = 70")
    yield "conflict"
    store.execute(TRANSFER)
    store.follow("alice, bob")
    store.expect("[data-kind=value]", "110110110")
    yield "keys"
    store.execute("await db.set('bank', 'bob', '<img src=x> ' + 'W' * 100)")
    store.follow("bob")
    store.expect("[data-kind=value]", "<img")
    store.unfold()
    yield "more"


@pytest.mark.parametrize("nodes", [3, 5, 12])
def test_values_and_logs_are_legible_docked_and_inline(tools, lab, chromium, nodes):
    faults = {}
    with closing(StoreNotebook(tools, lab, chromium, nodes)) as store:
        chromium.execute_script(axe_source())
        for scene in scenes(store, nodes):
            for layout in ("docked", "inline"):
                if found := store.illegible() + chromium.execute_script(SERIOUS):
                    faults[scene, layout] = found
                store.photograph(f"{scene}_{layout}")
                store.toggle_dock()
    assert faults == {}
