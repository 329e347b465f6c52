"""A lab's live view follows the class that is being graded."""

import subprocess
import sys

import pytest

PROGRAM = """
from IPython.core.interactiveshell import InteractiveShell
import gostore as gs

shell = InteractiveShell.instance()
CLASS = '''class Turn:
    def on_start(self):
        self.version = %d
    def on_request(self, request):
        request.reply()
'''
shell.run_cell(CLASS % 1, store_history=True)
gs.lab("07").watch(shell.user_ns["Turn"])
view = gs.simulate(shell.user_ns["Turn"], 3).start_sync().view()
shell.run_cell(CLASS % 2, store_history=True)
assert view.cluster.instances()["n1"].version == 2
assert [notice["kind"] for notice in view.picture["notices"]] == ["other", "check"]
view.receive({"type": "check"})
holders = []
view.go_to(0)
for step in range(view.picture["cursor"]["step"], view.picture["cursor"]["last"] + 1):
    view.go_to(step)
    holders.append([node["role"] for node in view.picture["nodes"]].count("holds lock"))
assert max(holders) > 1, holders
view.close()
"""


@pytest.mark.slow
def test_the_view_restarts_after_an_edit_and_plays_the_failed_check():
    result = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
