"""The diagram of a minimized run has every new step, and draws repeated ones once."""

from gostore.lab import Wrong
from gostore.lab.class_under_test import ProtocolSubject
from gostore.lab.submissions import extract_class_source
from gostore.lab.ui.failure_diagram import draw_failure

PING_PONG = """
class Player:
    def __init__(self, me):
        self.me, self.mark = me, None

    def on_request(self, request):
        self.mark = request.kind
        if request.kind == "serve":
            self.me.timer("toss", 0.001)
        request.reply()

    def on_timer(self, name):
        self.me.send("n2", "ball")

    def on_message(self, sender, message):
        self.me.send(sender, message)
"""


def livelock_diagram(interruption=lambda cluster: None):
    subject = ProtocolSubject(extract_class_source(PING_PONG, "Player"), trusted=True)
    subject.shown = True
    with subject.simulate(3, 1) as cluster:
        cluster.ask_sync("n1", "serve")
        cluster.sleep_sync(0.1)
        interruption(cluster)
        cluster.sleep_sync(0.1)
        cluster.ask_sync("n1", "end")
    wrong = Wrong("no progress", about=[list(cluster.history)[-1]])
    wrong.is_minimized = True
    return draw_failure(cluster, wrong)


def receivers(diagram):
    return [row.event.node for row in diagram.rows if row.event.kind == "recv"]


def test_a_livelock_is_drawn_as_its_prefix_and_one_cycle():
    diagram = livelock_diagram()
    assert len(diagram.run.rows) > 100
    assert receivers(diagram) == ["n2", "n1"]
    assert diagram.nodes == ("n1", "n2")
    assert "toss" in next(row.words for row in diagram.rows if row.event.kind == "send")
    [(before_gap, _)] = diagram.landmarks
    assert diagram.rows[before_gap + 1].event.data["name"] == "end"


def test_a_step_is_drawn_again_after_its_node_has_changed():
    diagram = livelock_diagram(lambda cluster: cluster.ask_sync("n2", "change"))
    [changed] = [row.event for row in diagram.rows if (row.event.node, row.event.kind) == ("n2", "request")]
    last = [row for row in diagram.rows if row.event.kind == "recv"][-1]
    assert last.event.node == "n2"
    assert last.event.time_s >= changed.time_s
    assert last.source is not None


def test_the_diagram_and_the_debugger_say_what_a_restart_lost():
    def restart(cluster):
        cluster.faults.power_cut_sync("n1")
        cluster.faults.restart_sync("n1")

    diagram = livelock_diagram(restart)
    [row] = [row for row in diagram.rows if "`mark`" in row.words]
    assert diagram.run.words == {id(row.event): row.words}
