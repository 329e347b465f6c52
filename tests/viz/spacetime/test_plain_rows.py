"""The space-time diagram of a protocol that gives reasons is worded for a reader."""

import re

import pytest

import gostore as gs
from gostore.viz.spacetime import plain_rows

INTERNAL = re.compile(r"\b[A-Z]\w+\(\w+=|\w+/\w+|PerfectLinks:|persists \d+ B")


def diagram_of(cls, *request):
    with gs.simulate(cls, 4, seed=1) as cluster:
        cluster.ask_sync("n1", *request)
        cluster.sleep_sync(0.01)
        return cluster.space_time(events_max=500)


@pytest.mark.slow_except("Raft-write")
@pytest.mark.parametrize(("entry", "kind"), [("Raft", "write"), ("PBFT", "write"), ("CausalBroadcast", "broadcast")])
def test_no_row_of_an_entry_shows_a_class_a_layer_or_a_count_of_bytes(entry, kind):
    diagram = diagram_of(getattr(gs.algorithms, entry), kind, 1)
    assert any(INTERNAL.search(row.words) for row in diagram.rows)
    assert INTERNAL.findall(diagram.text()) == []
    assert INTERNAL.findall(" ".join(re.findall(">([^<]+)<", diagram.svg().rpartition("</style>")[2]))) == []


class Silent:
    def on_request(self, request):
        self.me.timer("begin", 0.001)
        return "begun"

    def on_timer(self, name):
        self.me.save(1)
        self.me.send("n2", {"type": "offer", "price": 3, "item": "tea"})

    def on_message(self, sender, message):
        self.me.deliver(message["item"])


class Talkative(Silent):
    def on_timer(self, name):
        self.me.explain("has waited long enough")
        super().on_timer(name)

    def on_message(self, sender, message):
        self.me.explain("takes the <offer>")
        super().on_message(sender, message)


def rows_in(diagram):
    return re.findall(r"  (n\d [a-z].*)", diagram.text())[-4:]


def test_a_reason_begins_the_first_row_of_its_step_also_after_a_save():
    diagram = diagram_of(Talkative, "go")
    assert rows_in(diagram) == [
        "n1 has waited long enough · has saved its state",
        'n1 sends "offer price 3, item tea" to n2',
        'n2 takes the <offer> · receives "offer price 3, item tea" from n1',
        "n2 delivers tea",
    ]
    assert "takes the &lt;offer&gt;" in diagram.svg()


def test_a_protocol_without_reasons_keeps_its_complete_rows():
    assert rows_in(diagram_of(Silent, "go"))[:2] == [
        "n1 has saved its state",
        'n1 sends "offer price: 3, item: tea" to n2',
    ]


def test_only_the_beginning_of_a_run_without_reasons_is_repeated(monkeypatch):
    monkeypatch.setattr(plain_rows, "PROBED_STEPS", 2)
    diagram = diagram_of(Silent, "go")
    diagram.svg()
    assert diagram.run.history.replayed == 2


class Owner:
    def on_start(self):
        self.broadcast = self.me.use(gs.algorithms.CausalBroadcast, on_deliver=self.take)

    def on_request(self, request):
        self.broadcast.broadcast("hello")
        return "sent"

    def take(self, *delivery):
        pass


def test_the_reasons_of_a_layer_leave_the_values_of_its_owner_in_its_messages():
    diagram = diagram_of(Owner, "go")
    text = diagram.text()
    assert any(change.reason for change in diagram.run.history.changes)
    assert INTERNAL.findall(text) == []
    assert re.search('sends "Data number 0, value ⟨n1, .*hello', text)
