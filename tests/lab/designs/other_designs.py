"""Solutions of the Raft labs in designs that the labs' own solutions do not have, as edits of the references."""

from gostore.lab.known_bugs import Mistake

_TICKING = '''

class Ticks:
    """Stands for `me`, and counts all timers down with one periodic tick, as etcd does."""

    def __init__(self, me):
        self.me, self.left = me, {}
        self.name, self.peers, self.saved = me.name, me.peers, me.saved

    random = property(lambda self: self.me.random)
    nodes = property(lambda self: self.me.nodes)
    send = property(lambda self: self.me.send)
    save = property(lambda self: self.me.save)
    deliver = property(lambda self: self.me.deliver)

    def timer(self, name, seconds):
        self.left[name] = round(seconds / TICK_S)

    def cancel(self, name):
        self.left.pop(name, None)


class NAME(WithTimers):
    def __init__(self, me):
        super().__init__(Ticks(me))
        me.timer("tick", TICK_S)

    def on_timer(self, _):
        self.me.me.timer("tick", TICK_S)
        self.me.left = {name: left - 1 for name, left in self.me.left.items()}
        for name in sorted(self.me.left):
            if self.me.left.get(name, 1) <= 0:
                self.me.cancel(name)
                super().on_timer(name)
'''


def edited(source, *changes):
    return Mistake("an edit", "", "", *changes).applied_to(source)


def ticking(lab, tick_s, *changes):
    """Return the reference with these changes, as a class that counts ticks."""
    source = edited(lab.reference.read_text("utf-8"), *changes, (f"class {lab.class_name}:", "class WithTimers:"))
    return source + _TICKING.replace("TICK_S", str(tick_s)).replace("NAME", lab.class_name)


# Lab 15 as in the paper: a node discards all applied entries, and sends the snapshot that it took then.
WHOLE_SNAPSHOTS = (
    ("from typing", "from copy import deepcopy\nfrom typing"),
    ("self.last_applied, self.state()])", "self.first_index, self.snapshot])"),
    (
        "self.totals, self.sessions = state",
        "self.snapshot = state\n        self.totals, self.sessions = deepcopy(state)",
    ),
    ("> 2 * KEPT:", ">= 30:"),
    ("self.last_applied - KEPT - self.first_index", "self.last_applied - self.first_index"),
    (
        "self.first_index = self.last_applied - KEPT",
        "self.first_index, self.snapshot = self.last_applied, deepcopy(self.state())\n            self.save()",
    ),
    (
        "self.last_applied, self.term_at(self.last_applied), self.state()",
        "self.first_index, self.log[0][0], self.snapshot",
    ),
)
PIPELINED = (
    *WHOLE_SNAPSHOTS,
    ("first_index + 1 :]\n", "first_index + 1 :]\n            self.next_index[peer] += len(entries)\n"),
)

DROPS_LATER_ENTRIES = [("if index <= self.last_index() and self.term_at(index) == term:", "if False:")]
INSTALLS_STALE_SNAPSHOT = [
    ("if index > self.last_applied:", "if index > self.first_index:"),
    ("max(self.commit_index, index)", "index"),
]
