"""``request.id`` in a cluster that is launched again from its directory."""

import pytest

import gostore as gs


class Tickets:
    def on_request(self, request):
        return self.me.storage.setdefault(request.id, len(self.me.storage) + 1)


@pytest.mark.processes
def test_a_request_after_a_relaunch_is_not_taken_for_a_retry(tmp_path):
    for ticket in (1, 2):
        with gs.launch(Tickets, 1, path=tmp_path / "cluster") as cluster:
            assert cluster.ask_sync("n1", "take") == ticket
            file = cluster.recording_sync().save(tmp_path / "run.gsrec")
    assert gs.replay(file, Tickets).diverged_at is None
