"""An explanation includes the steps that supplied the conflicting values, however long ago they happened."""

import pytest

import gostore as gs


class Relay:
    """n1 passes a proposal to n3 through n2. Chatter then pushes these steps out of the nearest causes."""

    value = None

    def on_request(self, request):
        if request.kind == "propose":
            self.value = request.args[0]
            self.me.send("n2", {"type": "forward", "value": self.value})
        elif request.kind == "chat":
            self.me.send("n2", {"type": "chat", "count": 100})
        else:
            self.me.deliver(request.args[0] if request.args else self.value)
        request.reply()

    def on_message(self, sender, message):
        if message["type"] == "chat" and message["count"] < 160:
            self.me.send(sender, {"type": "chat", "count": message["count"] + 1})
        elif message["type"] == "forward":
            self.value = message["value"]
            if self.me.name == "n2":
                self.me.send("n3", message)


def explanation(value, *decided):
    with gs.simulate(Relay, 4, seed=1) as cluster:
        for node, *request in (
            ("n1", "propose", value),
            ("n3", "chat"),
            ("n4", "decide", "pear"),
            ("n3", "decide", *decided),
        ):
            cluster.ask_sync(node, *request)
            cluster.sleep_sync(1)
    return gs.check(cluster, "agreement").space_time()


@pytest.mark.parametrize("value", ["apple", "a ripe apple", 7, ("n1", "apple"), {"fruit": "apple"}])
def test_a_value_is_followed_over_two_hops_to_its_request(value):
    steps = [(row.event.node, row.event.kind) for row in explanation(value).rows if "chat" not in row.words]
    assert steps[:5] == [("n1", "request"), ("n1", "send"), ("n2", "recv"), ("n2", "send"), ("n3", "recv")]


def test_the_debugger_flags_the_arrival_of_a_text_but_not_of_a_number():
    def flags(value):
        return [label for kind, _, label in explanation(value).debugger().document()["marks"] if kind == "origin"]

    assert flags("apple") == ["pear arrives", "apple arrives"]
    assert flags(7) == ["pear arrives"]


def test_an_unrelated_value_is_not_followed():
    assert not [row for row in explanation("apple", "plum").rows if "apple" in row.words]
