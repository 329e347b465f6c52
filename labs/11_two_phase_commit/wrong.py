"""Common bugs of lab 11, as small edits of the reference. ``gostore lab prove 11`` tests that each is caught."""

from gostore.lab.proof import Mistake

AT_ONCE = """
class Bank:
    def __init__(self, me):
        self.me, self.balance = me, me.saved or 1000

    def on_request(self, request):
        if request.kind == "balance":
            request.reply(self.balance)
            return
        for node, change in request.args[0].items():
            self.me.send(node, {"type": "change", "by": change})
        request.reply(True)

    def on_message(self, sender, message):
        if self.balance + message["by"] >= 0:
            self.balance += message["by"]
            self.me.save(self.balance)
"""

PROMISED = """            held[id] = change
            self.me.save(self.book)
"""
VOTE = '"yes": self.promise(id, message["change"])})\n'
ON_TIMER = "    def on_timer(self, name):\n"
GIVES_UP = """    def on_timer(self, name):
        if isinstance(name, tuple):
            self.book["held"].pop(name[0], None)
            self.me.save(self.book)
            return
"""
ASSUMES_YES = """    def on_timer(self, name):
        if isinstance(name, tuple):
            self.on_message(self.me.name, {"type": "end", "id": name[0], "yes": True})
            return
"""
WAIT_LONG = PROMISED + "            self.me.timer((id,), 30.0)\n"
DECIDE = """        request, changes, _ = self.open.pop(id)
"""
SEND_END = """            self.me.send(node, {"type": "end", "id": id, "yes": yes})
"""
ASK = """                self.me.send(id.split(".")[0], {"type": "what became of", "id": id})
"""

MISTAKES = [
    Mistake(
        "says yes before it is saved", "yes_vote_is_binding",
        "The power fails right after a yes vote. Was the vote saved before it was sent?",
        (PROMISED, "            held[id] = change\n"), (VOTE, VOTE + "                self.me.save(self.book)\n"),
    ),
    Mistake(
        "said yes, waits long, gives up", "yes_vote_is_binding",
        "n2 voted yes and then heard nothing for two minutes. May it decide alone?",
        (PROMISED, WAIT_LONG), (ON_TIMER, GIVES_UP),
    ),
    Mistake(
        "said yes, waits long, goes ahead", "yes_vote_is_binding",
        "n2 voted yes and then heard nothing for two minutes. May it decide alone?",
        (PROMISED, WAIT_LONG), (ON_TIMER, ASSUMES_YES),
    ),
    Mistake(
        "those who wait decide among themselves", "yes_vote_is_binding",
        "All participants have voted yes. Can they know what the coordinator told its client?",
        ('"change": change})', '"change": change, "all": list(request.args[0])})'),
        (VOTE, VOTE + '                self.all[id] = message["all"]\n'),
        ("        self.count = 0\n", "        self.count, self.all, self.too = 0, {}, {}\n"),
        (ASK, ASK + '                for node in self.all.get(id, ()):\n'
                    '                    self.me.send(node, {"type": "did you say yes", "id": id})\n'),
        ('        elif kind == "vote" and id in self.open:',
         '        elif kind == "did you say yes" and id in self.book["held"]:\n'
         '            self.me.send(sender, {"type": "I did", "id": id})\n'
         '        elif kind == "I did":\n'
         '            self.too.setdefault(id, set()).add(sender)\n'
         '            if len(self.too[id]) == len(self.all.get(id, ())):\n'
         '                self.on_message(sender, {"type": "end", "id": id, "yes": True})\n'
         '        elif kind == "vote" and id in self.open:'),
    ),
    Mistake(
        "the coordinator forgets what was undecided", "no_participant_stays_in_doubt",
        "The coordinator crashed before it decided. How do the participants learn of the abort?",
        ('kind == "what became of" and id not in self.open', 'kind == "what became of" and id in self.book["agreed"]'),
    ),
    Mistake(
        "the decision is sent once", "no_participant_stays_in_doubt",
        "The decision was lost on its way to n2. How does n2 learn it?",
        (ASK, "                pass\n"),
    ),
    Mistake(
        "a repeated decision is applied again", "a_transfer_counts_once",
        "A message was duplicated. Does a node recognize a transfer that it has applied?",
        (SEND_END, SEND_END.replace("yes}", 'yes, "change": changes[node]}')),
        ('elif kind == "end" and id in self.book["held"]:', 'elif kind == "end":'),
        ('change = self.book["held"].pop(id)', 'change = message.get("change", self.book["held"].pop(id, 0))'),
    ),
    Mistake(
        "a late question opens the transfer again", "a_transfer_counts_once",
        "A copy of the prepare message arrived after the commit. Does it start the transfer again?",
        ('if id not in self.book["done"]:', "if True:"),
    ),
    Mistake(
        "forgets what it has done", "a_transfer_counts_once",
        "n2 restarted, and got late copies of messages. Does it still know its votes and its finished transfers?",
        ("self.me.save(self.book)", 'self.me.save({**self.book, "done": []})'),
    ),
    Mistake(
        "everybody does what it can", "transfers_end_in_time",
        "n2 cannot pay. Has n3 applied its change before all votes were in?", source=AT_ONCE,
    ),
    Mistake(
        "waits for a node that is off", "transfers_end_in_time",
        "n5 is down and never votes. When does the coordinator abort and release n2's money?",
        ("        self.me.timer(id, PATIENCE_S)\n", ""),
    ),
    Mistake(
        "promises the same money twice", "no_balance_below_zero",
        "n3 voted yes on two transfers. Does a yes vote reserve the money?",
        ("if other < 0)", "if False)"),
    ),
    Mistake(
        "counts on money that may not come", "no_balance_below_zero",
        "n3 spends 600 from a transfer that has not committed. What if that transfer aborts?", (" if other < 0)", ")"),
    ),
    Mistake(
        "answers before the decision is saved", "decisions_survive_crashes",
        "The coordinator crashed right after its reply. Had it saved the decision?",
        (SEND_END + "        request.reply(yes)\n", SEND_END), (DECIDE, DECIDE + "        request.reply(yes)\n"),
    ),
    Mistake(
        "the same names again after a restart", "decisions_survive_crashes",
        "n1 has restarted. Does it reuse the ID of an earlier transfer?", (".{self.me.life}.", "."),
    ),
    Mistake(
        "tells everybody", "messages_per_transfer",
        "Follow one transfer in the diagram. Who learns something new from each message?",
        ("        for node in changes:\n", "        for node in [self.me.name, *self.me.peers]:\n"),
    ),
    Mistake(
        "saves at every message", "saves_per_transfer",
        "What would a crash lose without this save? If nothing, omit the save.",
        ('        kind, id = message["type"], message["id"]\n',
         '        kind, id = message["type"], message["id"]\n        self.me.save(self.book)\n'),
    ),
    Mistake(
        "asks again too rarely", "seconds_in_doubt",
        "The coordinator has restarted. How soon does n2 learn the outcome?",
        ("AGAIN_S = 0.5", "AGAIN_S = 5.0"),
    ),
    Mistake(
        "a restart frees what was promised", "yes_vote_is_binding",
        "The power fails right after a yes vote. Was the vote saved before it was sent?",
        ("        self.open = {}", '        self.book["held"] = {}\n        self.open = {}'),
        origin="Gray: Notes on Data Base Operating Systems (1978)",
    ),
    Mistake(
        "most have said yes", "transfers_end_in_time",
        "n5 is down and has not voted. May the transfer commit without its vote?",
        ("len(yes) == len(changes)", "len(yes) > len(changes) / 2"),
        origin="Bernstein, Hadzilacos and Goodman: Concurrency Control and Recovery (1987)",
    ),
    Mistake(
        "counts answers, not names", "transfers_end_in_time",
        "n5 is down, and the other votes were duplicated. Do you count messages, or voters?",
        ("request.args[0], set())", "request.args[0], [])"), ("yes.add(sender)", "yes.append(sender)"),
        ("len(yes) == len(changes)", "len(yes) >= len(changes)"),
        origin="Gray: Notes on Data Base Operating Systems (1978): all have to agree",
    ),
    Mistake(
        "forgets soon how a transfer ended", "decisions_survive_crashes",
        "n2 was down for two minutes. Does the coordinator still know its decision?",
        ('            self.book["agreed"].append(id)\n',
         '            self.book["agreed"].append(id)\n            self.me.timer((id,), 30.0)\n'),
        (ON_TIMER, GIVES_UP.replace('["held"].pop(name[0], None)', '["agreed"].remove(name[0])')),
        origin="Mohan, Lindsay and Obermarck (1986): a commit is remembered until all have confirmed it",
    ),
    Mistake(
        "moves the money at once, and takes it back", "no_balance_below_zero",
        "n3 spends 600 from a transfer that has not committed. What if that transfer aborts?",
        (" + sum(other for other in held.values() if other < 0)", ""),
        ("            held[id] = change\n",
         '            held[id] = change\n            self.book["balance"] += change\n'),
        ('            if message["yes"]:\n                self.book["balance"] += change\n',
         '            if not message["yes"]:\n                self.book["balance"] -= change\n            else:\n'),
        origin="Garcia-Molina and Salem: Sagas (SIGMOD 1987): others see what is taken back",
    ),
    Mistake(
        "the time is the ID of a transfer", "transfers_end_in_time",
        "n1 got several transfers at the same moment. Does each have its own ID and state?",
        ('{self.me.life}.{self.count}"', '{int(self.me.now() * 1000)}"'),
    ),
    Mistake(
        "replies when all have acknowledged the commit", "transfers_end_in_time",
        "n2 voted and then crashed. Was its vote saved? Must the reply wait for its acknowledgement?",
        ("        self.count = 0\n", "        self.count, self.unconfirmed = 0, {}\n"),
        ("        request.reply(yes)\n",
         "        if yes:\n            self.unconfirmed[id] = (request, set(changes))\n"
         "        else:\n            request.reply(False)\n"),
        ('                self.book["done"].append(id)\n            self.me.save(self.book)\n',
         '                self.book["done"].append(id)\n            self.me.save(self.book)\n'
         '            self.me.send(sender, {"type": "ack", "id": id})\n'
         '        elif kind == "ack" and id in self.unconfirmed:\n'
         "            request, missing = self.unconfirmed[id]\n"
         "            missing.discard(sender)\n"
         "            if not missing:\n"
         "                self.unconfirmed.pop(id)[0].reply(True)\n"),
    ),
    Mistake(
        "the coordinator always votes yes", "transfers_end_in_time",
        "Any number of nodes may pay, including the coordinator. Does each of them vote?",
        ("if left + min(change, 0) < 0:", "if left + min(change, 0) < 0 and not id.startswith(self.me.name):"),
    ),
    Mistake(
        "the coordinator does not reserve its own money", "no_balance_below_zero",
        "The coordinator pays for both transfers. Does it reserve its own money, too?",
        ("for other in held.values() if other < 0)",
         "for name, other in held.items() if other < 0 and name[:2] != self.me.name)"),
    ),
    Mistake(
        "saves only its latest vote", "yes_vote_is_binding",
        "n2 voted yes on two transfers, and then restarted. Has it saved both votes, and does it ask again?",
        (PROMISED, PROMISED.replace("self.book", '{**self.book, "held": {id: change}}')),
    ),
    Mistake(
        "a saved balance of 0 counts as missing", "decisions_survive_crashes",
        "n2 had a balance of 0 when it restarted. Is 0 the same as nothing saved?",
        ("        self.open = {}",
         '        self.book["balance"] = self.book["balance"] or 1000\n        self.open = {}'),
    ),
    Mistake(
        "remembers its last 64 decisions", "decisions_survive_crashes",
        "n2 was down during 70 later transfers. When may n1 forget a decision?",
        ('self.book["agreed"].append(id)', 'self.book["agreed"] = [*self.book["agreed"], id][-64:]'),
    ),
    Mistake(
        "a restarted coordinator keeps its own money reserved", "no_participant_stays_in_doubt",
        "n1 had reserved its own money when it crashed. Who releases that money?",
        (ASK, "                if not id.startswith(self.me.name):\n    " + ASK),
    ),
]  # fmt: skip
