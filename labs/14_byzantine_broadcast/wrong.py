"""Common bugs of lab 14, as small edits of the reference. ``gostore lab prove 14`` tests that each is caught."""

from gostore.lab.proof import Mistake

ECHOES = 'if kind == "echo" and len(votes) > (len(self.all) + self.liars) / 2:'
DELIVER = "len(votes) > 2 * self.liars"
SAY = """        if kind == "say":
            self.vote("echo", sender, text)
"""
SIGNED = (
    '{"type": "say", "text": request.args[0]}',
    '{"type": "say", "speaker": self.me.name, "text": request.args[0]}',
)
VOTE = '{"type": kind, "speaker": speaker, "text": text}'
ONCE = """        if (kind, speaker) not in self.done:
            self.done.add((kind, speaker))
"""
# All repeat what they have heard; after a second, the text that most have heard counts. Right if messages are quick.
ROUNDS = """
class Say:
    def __init__(self, me):
        self.me, self.reports = me, {}

    def on_request(self, request):
        for node in [self.me.name, *self.me.peers]:
            self.me.send(node, {"type": "say", "text": request.args[0]})
        request.reply()

    def on_message(self, sender, message):
        speaker = message.get("speaker", sender)
        if speaker not in self.reports:
            self.reports[speaker] = {}
            self.me.timer(speaker, 1.0)
        if message["type"] == "heard":
            if sender != speaker:
                self.reports[speaker].setdefault(sender, message["text"])
        elif self.me.name not in self.reports[speaker]:
            self.reports[speaker][self.me.name] = message["text"]
            for node in self.me.peers:
                self.me.send(node, {"type": "heard", "speaker": sender, "text": message["text"]})

    def on_timer(self, speaker):
        texts = list(self.reports[speaker].values())
        for text in dict.fromkeys(texts):
            if texts.count(text) > 1:
                self.me.deliver([speaker, text])
                return
"""

MISTAKES = [
    Mistake(
        "delivers what it hears first", "equivocation",
        "The speaker sent different texts to different nodes. How do the honest nodes compare them?",
        (SAY, SAY + "            self.me.deliver([sender, text])\n"), (DELIVER, "False"),
    ),
    Mistake(
        "f + 1 echoes are enough", "quorums_are_large_enough",
        "One echo may come from the Byzantine node. How many echoes are needed to exclude a second text?",
        (ECHOES, 'if kind == "echo" and len(votes) > self.liars:'),
    ),
    Mistake(
        "believes the name in the message", "nobody_speaks_for_another",
        "A name inside a message can be forged. Do you use `sender` instead?",
        SIGNED, (SAY, SAY.replace("sender", 'message["speaker"]')),
    ),
    Mistake(
        "believes the names of those who vote", "nobody_speaks_for_another",
        "A name inside a message can be forged. Do you use `sender` instead?",
        (VOTE, VOTE.replace("}", ', "from": self.me.name}')), ("votes.add(sender)", 'votes.add(message["from"])'),
    ),
    Mistake(
        "delivers at f + 1 ready", "if_one_delivers_all_do",
        "One node has delivered. Have enough honest nodes sent 'ready' for all others to deliver too?",
        (DELIVER, "len(votes) > self.liars"),
    ),
    Mistake(
        "delivers when it is ready", "if_one_delivers_all_do",
        "One node has delivered. Have enough honest nodes sent 'ready' for all others to deliver too?",
        (f'kind == "ready" and {DELIVER}', 'kind == "echo" and len(votes) > (len(self.all) + self.liars) / 2'),
    ),
    Mistake(
        "echoes both of two texts", "equivocation",
        "The speaker sent two texts to every node. May an honest node echo both?",
        (ONCE, ONCE.replace("(kind, speaker)", "(kind, speaker, text)")),
    ),
    Mistake(
        "never joins those who are ready", "if_one_delivers_all_do",
        "n2 and n3 are ready, and n1 has received nothing from n4. When may n1 become ready too?",
        ('if kind == "ready" and len(votes) > self.liars:', "if False:"),
    ),
    Mistake(
        "waits for everybody", "an_honest_text_arrives", "n4 is down. Does a node wait for messages from all four?",
        (DELIVER, "len(votes) == len(self.all)"),
    ),
    Mistake(
        "counts votes, not names", "quorums_are_large_enough",
        "One message was duplicated. Do you count messages, or distinct senders?",
        ("setdefault((kind, speaker, text), set())", "setdefault((kind, speaker, text), [])"),
        ("votes.add(", "votes.append("),
    ),
    Mistake(
        "delivers again", "an_honest_text_arrives",
        "You have already delivered a text of this speaker. Do you remember that?",
        (' and ("deliver", speaker) not in self.done', ""),
    ),
    Mistake(
        "one vote for all speakers", "an_honest_text_arrives",
        "Four nodes broadcast at once. Do you keep a separate state for each speaker?",
        (ONCE, ONCE.replace("(kind, speaker)", "kind")),
    ),
    Mistake(
        "repeats every vote that it hears", "messages_per_text",
        "Follow one text in the diagram. How many messages must each node send for it?",
        ("        votes.add(sender)\n",
         "        if sender not in votes and sender != self.me.name:\n            for node in self.me.peers:\n"
         "                self.me.send(node, {\"type\": \"heard\", \"speaker\": speaker, \"text\": text})\n"
         "        votes.add(sender)\n"),
    ),
    Mistake(
        "decides after a second", "an_honest_text_arrives",
        "A message took seconds. Does your class rely on a timeout?",
        source=ROUNDS, origin="Lamport, Shostak and Pease: The Byzantine Generals Problem (TOPLAS 4(3), 1982)",
    ),
    Mistake(
        "one who is sure is enough", "agreement_under_random_attacks",
        "Open the diagram at this moment. Which nodes echoed this text, and why?",
        ('if kind == "ready" and len(votes) > self.liars:', 'if kind == "ready":'),
        origin="Bracha (1987): of f + 1, one is honest",
    ),
    Mistake(
        "forgets a text that it has delivered", "an_honest_text_arrives",
        "You have already delivered a text of this speaker. Do you remember that?",
        ("            self.me.deliver([speaker, text])\n",
         '            self.me.deliver([speaker, text])\n            self.done.remove(("deliver", speaker))\n'
         "            self.votes = {key: votes for key, votes in self.votes.items() if key[1] != speaker}\n"),
        origin="Cachin, Guerraoui and Rodrigues: Reliable and Secure Distributed Programming (2011)",
    ),
    Mistake(
        "a majority of those that it has heard", "quorums_are_large_enough",
        "One echo may come from the Byzantine node. How many echoes are needed to exclude a second text?",
        (ECHOES, 'known = {node for votes in self.votes.values() for node in votes}\n'
                 '        if kind == "echo" and len(votes) > len(known) / 2 and len(votes) > 1:'),
        origin="Bracha (1987): the quorums are counted among all n nodes",
    ),
    Mistake(
        "an empty text is none", "an_honest_text_arrives", "A text may be empty, and may contain any characters.",
        ("if (kind, speaker) not in self.done:", "if text and (kind, speaker) not in self.done:"),
    ),
    Mistake(
        "capitals and blanks do not count", "an_honest_text_arrives",
        "A text may be empty, and may contain any characters.",
        ('message["type"], message["text"]', 'message["type"], message["text"].strip().lower()'),
    ),
    Mistake(
        "needs the vote of n1", "an_honest_text_arrives",
        "Any of the four nodes may be the faulty one. Does your class rely on a particular node?",
        (DELIVER, f'{DELIVER} and "n1" in votes'),
    ),
    Mistake(
        "trusts every speaker but n4", "equivocation",
        "Any of the four nodes may be the faulty one. Does your class rely on a particular node?",
        (SAY, SAY + '            if sender != "n4" and ("deliver", sender) not in self.done:\n'
                    '                self.done.add(("deliver", sender))\n'
                    "                self.me.deliver([sender, text])\n"),
    ),
    Mistake(
        "tells texts apart by their beginning", "equivocation",
        "The two texts differ only in their last letter. Do you count their echoes separately?",
        ("setdefault((kind, speaker, text), set())", "setdefault((kind, speaker, text[:64]), set())"),
    ),
    Mistake(
        "forgets a broadcast after half a minute", "equivocation",
        "You have already delivered a text of this speaker. Do you remember that?",
        ("            self.me.deliver([speaker, text])\n",
         "            self.me.deliver([speaker, text])\n            self.me.timer(speaker, 30.0)\n\n"
         "    def on_timer(self, speaker):\n"
         "        self.done = {one for one in self.done if one[1] != speaker}\n"),
    ),
]  # fmt: skip
