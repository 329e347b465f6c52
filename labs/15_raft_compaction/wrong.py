"""Common bugs of lab 15, as small edits of the reference. ``gostore lab prove 15`` tests that each is caught."""

from gostore.lab.attacks.search import FORGOTTEN
from gostore.lab.proof import Mistake

RAFT = "Ongaro and Ousterhout, extended version (2014)"
GUIDE = "Gjengset: Students' Guide to Raft (2016)"
IN_LOG = " and all(entry[1] != command for entry in self.log)"
NEW = "if number > self.done(client):"
SAVED = "self.me.save([self.term, self.voted, self.first, self.log, self.upto, self.totals, self.last])"
CUT = "if self.upto - self.first > 2 * KEPT:"
ENTRIES = '"new": self.log[after - self.first + 1 :], "known": self.known,'

MISTAKES = [
    Mistake(
        "saves neither its term nor its vote", "exactly_once_under_random_faults", FORGOTTEN,
        ("        self.term, self.voted = term, voted\n        self.save()\n",
         "        self.term, self.voted = term, voted\n"),
    ),
    Mistake(
        "a yes to the question before counts as a vote", "new_leader_continues",
        "A vote arrives late. Does it belong to the present term and round of the election?",
        ("if question != self.question:", "if False:"),
    ),
    Mistake(
        "takes as many entries for the same entries", "new_leader_continues",
        "A follower has uncommitted entries of an old leader. Do you detect and replace them?",
        ('(not cut and self.log[at][0] != message["of"])', "False"),
    ),
    Mistake(
        "a repeated request counts again", "a_repeated_request_counts_once",
        "The client missed the reply and retries. Do you recognize the retry?",
        (f"if command[1] > self.done(command[0]){IN_LOG}:", "if True:"), (NEW, "if True:"),
    ),
    Mistake(
        "a repeated request gets the total of today", "a_repeated_request_counts_once",
        "A retry must get the first reply. What was the total when this request was applied?",
        ("request.reply(self.last[client][1])", "request.reply(self.totals[request.args[2]])"),
        origin=f"{RAFT}, section 8: the latest serial number of each client, with the answer",
    ),
    Mistake(
        "an old request counts again", "a_repeated_request_counts_once",
        "A copy of request 2 arrives after request 3. Is it a new request?",
        (f"if command[1] > self.done(command[0]){IN_LOG}:", "if command[1] != self.done(command[0]):"),
        (NEW, "if number != self.done(client):"),
    ),
    Mistake(
        "the saved state lacks the clients", "a_repeated_request_counts_once",
        "Every node was restarted. Does the snapshot contain Ann's latest request and its reply?",
        (SAVED, SAVED.replace("self.last", "{}")),
    ),
    Mistake(
        "acknowledges before it saved", "answered_requests_are_durable",
        "The power fails right after the reply. Had a majority saved the entry?",
        ("            self.log[at + 1 :] = new\n            self.save()\n",
         "            self.log[at + 1 :] = new\n            self.me.timer('later', 0.2)\n"),
        ('        if name == "doubt":',
         '        if name == "later":\n            self.save()\n        elif name == "doubt":'),
        ("        self.log.append([self.term, command])\n        self.save()\n",
         "        self.log.append([self.term, command])\n        self.me.timer('later', 0.2)\n"),
    ),
    Mistake(
        "counts again what the saved state has", "answered_requests_are_durable",
        "Every node was restarted. Does it apply entries again that its saved state already includes?",
        ("self.known = self.upto  # up to this number all is decided", "self.known = self.upto = self.first"),
        (NEW, "if True:"), origin=f"{GUIDE}: entries that are already contained within the snapshot",
    ),
    Mistake(
        "cuts the log and saves no state", "answered_requests_are_durable",
        "Every node was restarted after compacting its log. Was the snapshot saved?",
        (SAVED, "self.me.save([self.term, self.voted, self.first, self.log, self.first, {}, {}])"),
    ),
    Mistake(
        "cannot help a node that needs what was cut", "lagging_node_catches_up",
        "A follower needs entries that the leader has discarded. What does the leader send?",
        ("after = self.next[peer]", "after = max(self.next[peer], self.first)"),
        ('            self.next[sender] = message["upto"]\n            self.send_news(sender)\n',
         '            self.next[sender] = message["upto"]\n'),
    ),
    Mistake(
        "an old snapshot takes back what came after it", "lagging_node_catches_up",
        "An old snapshot arrives late. Does it replace a newer state?",
        ("if upto > self.upto:  # else the message is old", "if True:"),
        ("self.known = max(self.known, upto)", "self.known = upto"), ("same = at <", "same = 0 <= at <"),
        origin=f"{RAFT}, figure 13: a snapshot with a smaller index is discarded",
    ),
    Mistake(
        "never cuts the log", "state_stays_small",
        "The state grows with each request. What must a node still keep of old requests?",
        (CUT, "if False:"),
    ),
    Mistake(
        "keeps every answer", "state_stays_small",
        "The state grows with each request. What must a node still keep of old requests?",
        ("return self.last.get(client, [0])[0]", "return max(self.last.get(client, [0]))"),
        ("request.reply(self.last[client][1])", "request.reply(self.last[client][number])"),
        ("self.last[client] = [number, self.totals[key]]",
         "self.last.setdefault(client, {})[number] = self.totals[key]"),
    ),
    Mistake(
        "the log waits for the slowest node", "state_stays_small",
        "One node is down, perhaps for a year. Does compaction wait for it?",
        (CUT, f"{CUT[:-1]} and all(have >= self.upto - KEPT for have in self.have.values()):"),
    ),
    Mistake(
        "counts what it has", "new_leader_continues",
        "This node has the entry. Does it know that the entry is committed?",
        ('min(message["known"], after + len(new))', "after + len(new)"),
    ),
    Mistake(
        "only the leader knows the clients", "new_leader_continues",
        "The old leader knew Ann's latest request. Do the followers record it, too?",
        (f"{IN_LOG}:", ":"),
        ("            self.last[client] = [number, self.totals[key]]\n",
         "            if self.leader == self.me.name:\n"
         "                self.last[client] = [number, self.totals[key]]\n"),
        origin=f"{RAFT}, section 8: the state machine knows the clients",
    ),
    Mistake(
        "never decides what an old leader left", "new_leader_continues",
        "The entry is already in the new leader's log, from an old term. What commits it?",
        ("self.append(None)  # an entry of my own term: with it, those before are decided", "self.beat()"),
        origin=f"{RAFT}, section 8: a leader begins its term with an entry of its own",
    ),
    Mistake(
        "the snapshot for others lacks the clients", "new_leader_continues",
        "The new leader caught up from a snapshot. Did that contain the client sessions?",
        ('"totals": self.totals, "last": self.last,', '"totals": self.totals, "last": {},'),
    ),
    Mistake(
        "a cut log counts as a short one", "new_leader_continues",
        "Only one of two logs was compacted. Do you compare their last indexes, or their lengths?",
        ('"newest": self.newest()}', '"newest": [self.log[-1][0], len(self.log)]}'),
        ('message["newest"] >= self.newest()', 'message["newest"] >= [self.log[-1][0], len(self.log)]'),
        ('elif kind == "have" and self.leader == self.me.name:\n',
         'elif kind == "have" and self.leader == self.me.name:\n'
         '            message["upto"] = min(message["upto"], self.newest()[1])\n'),
        origin=f"{GUIDE}: which index the first entry of the log has",
    ),
    Mistake(
        "sends its state with every message", "bytes_per_request",
        "Most followers lack only one entry. What do you send them?",
        (ENTRIES, f'{ENTRIES} "state": [self.totals, self.last],'),
    ),
    Mistake(
        "who has led never votes again", "new_leader_continues",
        "A leader learns of a later term. Does it become a follower that votes and times out again?",
        ("        if self.leader == self.me.name:\n            self.calm = False\n            self.on_start()\n", ""),
    ),
    Mistake(
        "replies with the total before the request", "a_repeated_request_counts_once",
        "Amounts and totals may be negative or 0. Is the reply the new total of this key?",
        ("self.last[client] = [number, self.totals[key]]", "self.last[client] = [number, self.totals[key] - amount]"),
    ),
    Mistake(
        "ignores the sign of an amount", "a_repeated_request_counts_once",
        "Amounts and totals may be negative or 0. Is the reply the new total of this key?",
        ("self.totals.get(key, 0) + amount", "self.totals.get(key, 0) + abs(amount)"),
    ),
    Mistake(
        "a snapshot never lowers a total", "lagging_node_catches_up",
        "The totals decreased while a follower was cut off. Does a snapshot replace the follower's whole state?",
        ('self.totals, self.last = message["totals"], message["last"]',
         'self.totals = {key: max(total, self.totals.get(key, total)) for key, total in message["totals"].items()}\n'
         '            self.last = message["last"]'),
    ),
    Mistake(
        "keeps one number per request in memory", "state_stays_small",
        "The state grows with each request. What must a node still keep of old requests?",
        ("        self.waiting = []  # leader: requests\n", "        self.waiting, self.applied = [], []\n"),
        ("            self.upto += 1\n", "            self.upto += 1\n            self.applied.append(self.upto)\n"),
    ),
    Mistake(
        "remembers a request whose entry was replaced", "new_leader_continues",
        "The entry of this request was replaced. Does a table or a waiting client still refer to it?",
        ("        self.waiting = []  # leader: requests\n", "        self.waiting, self.appended = [], {}\n"),
        (f"{IN_LOG}:",
         " and self.appended.get(command[0]) != command:\n            self.appended[command[0]] = command"),
    ),
    Mistake(
        "three votes are always needed", "new_leader_continues",
        "Two of three nodes are connected after two minutes. Are they a majority, and how long do they wait?",
        ("if len(self.yes) > (len(self.me.peers) + 1) // 2:", "if len(self.yes) > 2:"),
    ),
    Mistake(
        "the election timeout grows without a limit", "new_leader_continues",
        "Two of three nodes are connected after two minutes. Are they a majority, and how long do they wait?",
        ("        self.calm = False\n        self.question,",
         "        self.calm, self.failures = False, 0\n        self.question,"),
        ("0.5 + 0.5 * self.me.random.random()", "(0.5 + 0.5 * self.me.random.random()) * 1.3 ** self.failures"),
        ('            self.ask("would you",', '            self.failures += 1\n            self.ask("would you",'),
        ("self.leader, self.calm = sender, True", "self.leader, self.calm, self.failures = sender, True, 0"),
    ),
    Mistake(
        "the longer log wins", "new_leader_continues",
        "The old leader has the longer log, and the others have the newer one. Which may win an election?",
        ('message["newest"] >= self.newest()', 'message["newest"][1] >= self.newest()[1]'),
        # Without this change, leader and follower would reject each other's messages in an endless loop.
        ('["upto"]\n            self.send_news(sender)\n', '["upto"]\n'),
        origin=GUIDE,
    ),
    Mistake(
        "saves its term but not its vote", "exactly_once_under_random_faults", FORGOTTEN,
        ("self.me.save([self.term, self.voted,", "self.me.save([self.term, None,"),
        origin="Ongaro and Ousterhout (2014), figure 2: votedFor is persistent state",
    ),
    Mistake(
        "an old message truncates the log", "new_leader_continues",
        "An old message of the leader arrives late. Does it remove newer entries from the log?",
        ("if self.log[at + 1 : at + 1 + len(new)] != new:", "if self.log[at + 1 :] != new:"),
    ),
]  # fmt: skip
