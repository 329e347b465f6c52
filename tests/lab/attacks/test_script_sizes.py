"""The failure of a directed schedule is shrunk for its diagram, but never for its grade."""

from contextlib import closing

import pytest

from gostore.lab import Wrong, simplest
from gostore.lab.class_under_test import ProtocolSubject
from gostore.lab.submissions import extract_class_source
from gostore.lab.ui.failure_diagram import draw_failure

TRUNCATES = """
class Log:
    def __init__(self, me):
        self.me, self.log = me, []

    def on_request(self, request):
        self.log.append(f"<b>entry {len(self.log)}</b>")
        if len(self.log) == 13:
            del self.log[-2:]
        self.me.save(self.log)
        request.reply(len(self.log))
"""


def failure(*, minimizes):
    """Return the failure of a script with 100 requests, its cluster and its diagram."""
    with closing(ProtocolSubject(extract_class_source(TRUNCATES, "Log"), trusted=True)) as log:
        log.shown = True
        log.minimizes = minimizes

        def script():
            with log.simulate(log.at_most(5, least=3, step=2), 1) as cluster:
                replies = [cluster.ask_sync("n1", "append") for _ in range(log.at_most(100))]
            if len(replies) < 5:
                raise Wrong("another failure")
            if replies[-1] != len(replies):
                raise Wrong("an entry is lost", about=[cluster.history.latest])

        with pytest.raises(Wrong) as caught:
            simplest(script, shrinking=log)
        cluster = log.clusters[-1]
        return caught.value, cluster, draw_failure(cluster, caught.value)


def test_the_smallest_run_with_the_same_failure_is_drawn_with_its_changes():
    wrong, cluster, diagram = failure(minimizes=True)
    assert (wrong.text, len(cluster.nodes), len(cluster.history)) == ("an entry is lost", 3, 13)
    assert "receives request append ⇒ log loses '<b>entry 11</b>'" in diagram.text()
    assert "persists a change: saved loses '<b>entry 11</b>'" in diagram.text()
    assert "<b>" not in diagram.svg()


def test_a_grade_uses_the_full_numbers():
    _, cluster, _ = failure(minimizes=False)
    assert (len(cluster.nodes), len(cluster.history)) == (5, 100)
