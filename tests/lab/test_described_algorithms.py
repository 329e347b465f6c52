"""An algorithm that follows a lab's text rule by rule earns full marks, and needs each of the rules."""

from pathlib import Path

import pytest

from gostore.lab import grade, load_lab

LABS = Path(__file__).parents[2] / "labs"

BRACHA = """
class Say:
    def __init__(self, me):
        self.me, self.senders, self.done = me, {}, set()

    def on_request(self, request):
        self.announce("say", self.me.name, request.args[0])
        request.reply()

    def on_message(self, sender, message):
        kind, speaker, text = message
        senders = self.senders.setdefault((kind, speaker, text), set())
        senders.add(sender)
        if kind == "say":  # Echo
            self.announce("echo", sender, text)
        if kind == "echo" and len(senders) >= 3:  # Ready
            self.announce("ready", speaker, text)
        if kind == "ready" and len(senders) >= 2:  # Amplification
            self.announce("ready", speaker, text)
        if kind == "ready" and len(senders) >= 3 and self.is_first("deliver", speaker):  # Delivery
            self.me.deliver([speaker, text])

    def is_first(self, kind, speaker):
        is_new = (kind, speaker) not in self.done
        self.done.add((kind, speaker))
        return is_new

    def announce(self, kind, speaker, text):
        if self.is_first(kind, speaker):
            for node in self.me.nodes():
                self.me.send(node, [kind, speaker, text])
"""


@pytest.mark.parametrize("amplifies", [True, False])
def test_the_rules_of_lab_14(amplifies):
    lab = load_lab(LABS, "14")
    text = (lab.folder / "README.md").read_text(encoding="utf-8")
    assert all(f"*{rule}*:" in text for rule in ("Echo", "Ready", "Amplification", "Delivery"))
    source = BRACHA if amplifies else BRACHA.replace("len(senders) >= 2", "False")
    assert (grade(lab, source, seeds=1, trusted=True).points == lab.points_max) is amplifies
