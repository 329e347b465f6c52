"""The docked view shows what a fault costs a background load on real processes."""

from contextlib import closing

import pytest

from tests.browser.store_scenes import StoreNotebook

pytestmark = [pytest.mark.slow, pytest.mark.processes, pytest.mark.timeout(900)]

# The end of sending is marked only if the last requests outlast the next whole second.
START = "load = await cluster.start_load(None, 'ycsb-a', rate=30, seconds=600, keys=50, timeout_s=3)"
# Each picture replaces the strip, so one script must both find and read it.
IS_IN_WINDOW = """
const box = document.querySelector(".gs-load-strip").getBoundingClientRect();
return box.height > 0 && box.bottom <= innerHeight;
"""
FAULT_MARKS = 'return document.querySelector(".gs-load-faults").getAttribute("d")'


def test_a_lost_majority_appears_as_failures_in_the_dock(tools, lab, chromium):
    with closing(StoreNotebook(tools, lab, chromium, 5)) as store:
        assert not store.find(".gs-load-strip")
        store.execute(START)
        store.expect(".gs-load-strip", " ms")
        store.execute("await cluster.faults.kill('n1')\nawait cluster.faults.kill('n3')")
        store.wait("failures", lambda: "failures 0/s" not in store.text(".gs-load-strip"))
        store.execute("await load.stop()")
        store.expect(".gs-load-strip", "load ended")
        store.wait("two kills and the end of sending", lambda: chromium.execute_script(FAULT_MARKS).count("M") == 3)
        assert chromium.execute_script(IS_IN_WINDOW)
        assert store.illegible() == []
        store.click(".gs-to-lecture")
        store.wait("the charts", lambda: chromium.execute_script(IS_IN_WINDOW))
