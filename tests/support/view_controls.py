"""Operates and reads the live view of a protocol without a browser."""

import contextlib


class Copy:
    value = 0

    def on_request(self, request):
        self.value = request.args[0]
        for peer in self.me.peers:
            self.me.send(peer, {"type": "copy", "value": self.value})
        self.me.timer("reset", 5.0)
        request.reply()

    def on_message(self, sender, message):
        self.value = message["value"]

    def on_timer(self, name):
        self.value = 0


@contextlib.contextmanager
def viewed(cluster, **options):
    """Yield the cluster's view, whose ``sent`` has the messages to the front end."""
    with cluster, contextlib.closing(cluster.view(**options)) as view:
        view.sent = []
        view.send = view.sent.append
        yield view


def use(view, **message):
    """Use a control, and return its error."""
    view.receive(message)
    return [sent for sent in view.sent if sent["type"] == "done"][-1]["error"]


def roles(view):
    return {node["id"]: node["role"] for node in view.picture["nodes"] if node["role"]}


def labels(view, name):
    return {node["id"]: dict(node["labels"]).get(name) for node in view.picture["nodes"]}


def lines(view):
    return [line["text"] for line in view.picture["ticker"]]


def flights(view):
    return view.picture["motion"]["flights"]


def notices(view):
    return [notice["kind"] for notice in view.picture["notices"]]
