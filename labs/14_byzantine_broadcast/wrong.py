"""Common bugs of lab 14, as small edits of the reference. ``gostore lab prove 14`` tests that each is caught."""

from gostore.lab import Mistake

ECHOES = "if echoes > (self.n + self.f) / 2:"
DELIVER = "readies > 2 * self.f"
ECHO = 'self.broadcast_once("echo", Echo(sender, text))\n'
ONCE = """        if (step, message.speaker) not in self.done:
            self.done.add((step, message.speaker))
"""
# Every node echoes, and delivers the most frequent text after a second. This assumes a synchronous network.
ROUNDS = """
from typing import NamedTuple


class Initial(NamedTuple):
    text: str


class Relay(NamedTuple):
    speaker: str
    text: str


class Say:
    def __init__(self, me):
        self.me, self.reports = me, {}

    def on_request(self, request):
        for node in [self.me.name, *self.me.peers]:
            self.me.send(node, Initial(request.args[0]))
        request.reply()

    def on_message(self, sender, message):
        speaker = getattr(message, "speaker", sender)
        if speaker not in self.reports:
            self.reports[speaker] = {}
            self.me.timer(speaker, 1.0)
        if isinstance(message, Relay):
            if sender != speaker:
                self.reports[speaker].setdefault(sender, message.text)
        elif self.me.name not in self.reports[speaker]:
            self.reports[speaker][self.me.name] = message.text
            for node in self.me.peers:
                self.me.send(node, Relay(sender, message.text))

    def on_timer(self, speaker):
        texts = list(self.reports[speaker].values())
        for text in dict.fromkeys(texts):
            if texts.count(text) > 1:
                self.me.deliver([speaker, text])
                return
"""

MISTAKES = [
    Mistake(
        "delivers what it hears first",
        "equivocation",
        "The speaker sent different texts to different nodes. How do the honest nodes compare them?",
        (ECHO, ECHO + "                self.me.deliver([sender, text])\n"),
        (DELIVER, "False"),
    ),
    Mistake(
        "f + 1 echoes are enough",
        "quorums_are_large_enough",
        "One echo may come from the Byzantine node. How many echoes are needed to exclude a second text?",
        (ECHOES, "if echoes > self.f:"),
    ),
    Mistake(
        "believes the name in the message",
        "nobody_speaks_for_another",
        "n4 used another name. Do you take names from `sender`, and echo only what the speaker itself has sent?",
        (
            "class Initial(NamedTuple):\n    text: str\n",
            "class Initial(NamedTuple):\n    text: str\n    speaker: str\n",
        ),
        ("Initial(request.args[0])", "Initial(request.args[0], self.me.name)"),
        ("Echo(sender, text)", "Echo(message.speaker, text)"),
    ),
    Mistake(
        "believes the names of those who vote",
        "nobody_speaks_for_another",
        "n4 used another name. Do you take names from `sender`, and echo only what the speaker itself has sent?",
        ("speaker: str\n    text: str\n", "speaker: str\n    text: str\n    voter: str\n"),
        (", text))", ", text, self.me.name))"),
        ("senders.add(sender)", "senders.add(message.voter)"),
    ),
    Mistake(
        "delivers at f + 1 ready",
        "if_one_delivers_all_do",
        "One node has delivered. Have enough honest nodes sent 'ready' for all others to deliver too?",
        (DELIVER, "readies > self.f"),
    ),
    Mistake(
        "delivers when it is ready",
        "if_one_delivers_all_do",
        "One node has delivered. Have enough honest nodes sent 'ready' for all others to deliver too?",
        ("            case Ready(", "                    self.deliver_once(speaker, text)\n            case Ready("),
        (DELIVER, "False"),
    ),
    Mistake(
        "echoes both of two texts",
        "equivocation",
        "The speaker sent two texts to every node. May an honest node echo both?",
        (ONCE, ONCE.replace("(step, message.speaker)", "(step, message.speaker, message.text)")),
    ),
    Mistake(
        "never joins those who are ready",
        "if_one_delivers_all_do",
        "n2 and n3 are ready, and n1 has received nothing from n4. When may n1 become ready too?",
        ("if readies > self.f:", "if False:"),
    ),
    Mistake(
        "waits for everybody",
        "an_honest_text_arrives",
        "n4 is down, so a quorum needs all three others. Does a node count itself, and are three nodes enough?",
        (DELIVER, "readies == self.n"),
    ),
    Mistake(
        "counts votes, not names",
        "quorums_are_large_enough",
        "One message was duplicated. Do you count messages, or distinct senders?",
        (
            "setdefault((step, message.speaker, message.text), set())",
            "setdefault((step, message.speaker, message.text), [])",
        ),
        ("senders.add(", "senders.append("),
    ),
    Mistake(
        "delivers again",
        "an_honest_text_arrives",
        "You have already delivered a text of this speaker. Do you remember that?",
        ('if ("deliver", speaker) not in self.done:', "if True:"),
    ),
    Mistake(
        "one vote for all speakers",
        "an_honest_text_arrives",
        "Four nodes broadcast at once. Do you keep a separate state for each speaker?",
        (ONCE, ONCE.replace("(step, message.speaker)", "step")),
    ),
    Mistake(
        "repeats every vote that it hears",
        "messages_per_text",
        "Follow one text in the diagram. How many messages must each node send for it?",
        ("class Say:", "class Relay(NamedTuple):\n    speaker: str\n    text: str\n\n\nclass Say:"),
        (
            "            case Ready(",
            '            case Relay():\n                self.count("relay", sender, message)\n            case Ready(',
        ),
        (
            "senders.add(sender)",
            "if sender not in senders and sender != self.me.name:\n"
            "            for node in self.me.peers:\n"
            "                self.me.send(node, Relay(*message))\n"
            "        senders.add(sender)",
        ),
    ),
    Mistake(
        "decides after a second",
        "an_honest_text_arrives",
        "A message took seconds. Does your class rely on a timeout?",
        source=ROUNDS,
        origin="Lamport, Shostak and Pease: The Byzantine Generals Problem (TOPLAS 4(3), 1982)",
    ),
    Mistake(
        "one who is sure is enough",
        "agreement_under_random_attacks",
        "Open the diagram at this moment. Which nodes echoed this text, and why?",
        ("if readies > self.f:", "if True:"),
        origin="Bracha (1987): of f + 1, one is honest",
    ),
    Mistake(
        "forgets a text that it has delivered",
        "an_honest_text_arrives",
        "You have already delivered a text of this speaker. Do you remember that?",
        (
            "            self.me.deliver([speaker, text])\n",
            "            self.me.deliver([speaker, text])\n"
            '            self.done.remove(("deliver", speaker))\n'
            "            self.senders = {key: senders for key, senders in self.senders.items() if "
            "key[1] != speaker}\n",
        ),
        origin="Cachin, Guerraoui and Rodrigues: Reliable and Secure Distributed Programming (2011)",
    ),
    Mistake(
        "a majority of those that it has heard",
        "quorums_are_large_enough",
        "One echo may come from the Byzantine node. How many echoes are needed to exclude a second text?",
        (ECHOES, "if echoes > len(set().union(*self.senders.values())) / 2 and echoes > 1:"),
        origin="Bracha (1987): the quorums are counted among all n nodes",
    ),
    Mistake(
        "an empty text is none",
        "an_honest_text_arrives",
        "A text may be empty, and may contain any characters.",
        (
            "if (step, message.speaker) not in self.done:",
            "if message.text and (step, message.speaker) not in self.done:",
        ),
    ),
    Mistake(
        "capitals and blanks do not count",
        "an_honest_text_arrives",
        "A text may be empty, and may contain any characters.",
        ("match message:", "message = message._replace(text=message.text.strip().lower())\n        match message:"),
    ),
    Mistake(
        "needs the vote of n1",
        "an_honest_text_arrives",
        "Any of the four nodes may be the faulty one. Does your class rely on a particular node?",
        (DELIVER, f'{DELIVER} and "n1" in self.senders["ready", speaker, text]'),
    ),
    Mistake(
        "trusts every speaker but n4",
        "equivocation",
        "Any of the four nodes may be the faulty one. Does your class rely on a particular node?",
        (ECHO, ECHO + '                if sender != "n4":\n                    self.deliver_once(sender, text)\n'),
    ),
    Mistake(
        "tells texts apart by their beginning",
        "equivocation",
        "The two texts differ only in their last letter. Do you count their echoes separately?",
        (
            "setdefault((step, message.speaker, message.text), set())",
            "setdefault((step, message.speaker, message.text[:64]), set())",
        ),
    ),
    Mistake(
        "forgets a broadcast after half a minute",
        "equivocation",
        "You have already delivered a text of this speaker. Do you remember that?",
        (
            "            self.me.deliver([speaker, text])\n",
            "            self.me.deliver([speaker, text])\n            self.me.timer(speaker, 30.0)\n\n"
            "    def on_timer(self, speaker):\n"
            "        self.done = {one for one in self.done if one[1] != speaker}\n",
        ),
    ),
]
