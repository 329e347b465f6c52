"""Common bugs of lab 13, as small edits of the reference. ``gostore lab prove 13`` tests that each is caught."""

from gostore.lab.attacks.search import FORGOTTEN
from gostore.lab.proof import Mistake

OWN_TERM = " and self.log[reached - 1][0] == self.term"
NOTHING_NEW = "                self.append(None)  # an entry of my own term: with it, those before are decided\n"
NEWER = ' and message["last"] >= self.last()'
SAME = ' or (after and self.log[after - 1][0] != message["of"])'
GUIDE = "Gjengset: Students' Guide to Raft (2016)"
TAKE = 'min(message["known"], after + len(new))'
IS_NEW = "if not any(entry[1] == command for entry in self.log):"

MISTAKES = [
    Mistake(
        "commits an old term's entry by counting", "figure_8",
        "An entry of an old term is on a majority. Can it still be overwritten (figure 8 of the Raft paper)?",
        (OWN_TERM, ""), (NOTHING_NEW, ""),
    ),
    Mistake(
        "votes without comparing logs", "committed_commands_are_never_lost",
        "The new leader lacks a committed entry. Do voters compare the candidate's log with theirs?",
        (NEWER, ""),
    ),
    Mistake(
        "takes the follower's length for agreement", "uncommitted_entries_are_replaced",
        "A follower has uncommitted entries of an old leader. Do you detect and replace them?",
        (SAME, ""), ("if mine != new:", "if len(mine) < len(new):"),
        ('max(self.have[sender], message["upto"])', 'min(len(self.log), message["upto"])'),
        ('"upto": after + len(new)}', '"upto": len(self.log)}'),
        ('min(message["known"], after + len(new))', 'min(message["known"], len(self.log))'),
    ),
    Mistake(
        "acknowledges before it saved", "committed_commands_are_never_lost",
        "The power fails right after an acknowledgement. Was the entry saved before it was acknowledged?",
        ("            self.log = self.log[:after] + new\n            self.save()\n",
         "            self.log = self.log[:after] + new\n            self.me.timer('later', 0.2)\n"),
        ('        if name == "doubt":',
         '        if name == "later":\n            self.save()\n        elif name == "doubt":'),
        ("        self.log.append([self.term, command])\n        self.save()\n",
         "        self.log.append([self.term, command])\n        self.me.timer('later', 0.2)\n"),
    ),
    Mistake(
        "saves neither its term nor its vote", "all_logs_agree", FORGOTTEN,
        ("        self.term, self.voted = term, voted\n        self.save()\n",
         "        self.term, self.voted = term, voted\n"),
    ),
    Mistake(
        "a retried command gets in twice", "a_repeated_command_counts_once",
        "The client missed the reply and retries. Do you recognize the retry?",
        ("if not any(entry[1] == command for entry in self.log):", "if True:"),
    ),
    Mistake(
        "never decides what an old leader left", "a_repeated_command_counts_once",
        "The entry is already in the new leader's log, from an old term. What commits it?", (NOTHING_NEW, ""),
    ),
    Mistake(
        "answers before a majority has it", "any_majority_makes_progress",
        "No fault has occurred. Which node replies to the client, when, and with what?",
        ("        self.answer()\n\n    def append",
         "        if self.clients.pop(command, None):\n            request.reply(len(self.log) + 1)\n\n    def append"),
    ),
    Mistake(
        "keeps decisions to itself", "any_majority_makes_progress",
        "The leader knows which entries are committed. How do the followers learn that?",
        ('"known": self.known,', '"known": 0,'),
    ),
    Mistake(
        "sends everything to everybody always", "messages_per_command",
        "Follow one command in the diagram. Which nodes must receive it, and which must reply?",
        ('        self.known = max(self.known, min(message["known"], after + len(new)))\n',
         '        self.known = max(self.known, min(message["known"], after + len(new)))\n'
         '        for peer in self.me.peers:\n'
         '            self.me.send(peer, {"type": "have", "term": self.term, "upto": 0})\n'),
    ),
    Mistake(
        "one entry a message", "messages_to_catch_up",
        "A follower lacks a hundred entries. Can one message carry several of them?",
        ('"new": self.log[after:]', '"new": self.log[after : after + 1]'),
        ("                self.answer()\n        elif kind == \"missing\"",
         "                self.answer()\n            if self.have[sender] < len(self.log):\n"
         "                self.send_entries(sender)\n        elif kind == \"missing\""),
    ),
    Mistake(
        "an old message cuts the log", "committed_commands_are_never_lost",
        "An old message of the leader arrives late. Does it remove newer entries from the log?",
        ("if mine != new:", "if self.log[after:] != new:"), origin=GUIDE,
    ),
    Mistake(
        "the longer log wins", "committed_commands_are_never_lost",
        "One log is longer, and the other ends in a later term. Which is more up to date?",
        (NEWER, ' and message["last"][1] >= self.last()[1]'), origin=GUIDE,
    ),
    Mistake(
        "an answer counts for the whole log", "committed_commands_are_never_lost",
        "An acknowledgement arrives late. Does it say which entries it acknowledges?",
        ('max(self.have[sender], message["upto"])', "len(self.log)"), origin=GUIDE,
    ),
    Mistake(
        "a new leader takes its log for decided", "uncommitted_entries_are_replaced",
        "A new leader finds an entry of the old leader in its log. Is that entry committed?",
        ("                self.have = dict.fromkeys(self.me.peers, 0)\n",
         "                self.have = dict.fromkeys(self.me.peers, 0)\n                self.known = len(self.log)\n"),
        origin="Ongaro and Ousterhout (2014): a new leader may not know which entries are committed",
    ),
    Mistake(
        "delivers what it has", "uncommitted_entries_are_replaced",
        "This node has the entry. Does it know that the entry is committed?",
        (TAKE, "after + len(new)"), origin="Ongaro and Ousterhout (2014), figure 2, AppendEntries, step 5",
    ),
    Mistake(
        "a client waits for a number", "committed_commands_are_never_lost",
        "The entry with this number is committed. Is it still the command of the waiting client?",
        ("        self.clients.setdefault(command, []).append(request)\n"
         "        if not any(entry[1] == command for entry in self.log):\n",
         "        commands = [entry[1] for entry in self.log]\n"
         "        known = command in commands\n"
         "        number = commands.index(command) + 1 if known else len(commands) + 1\n"
         "        self.clients.setdefault(number, []).append(request)\n"
         "        if not known:\n"),
        ("        for command in list(self.clients):\n"
         "            number = next((n for n, entry in enumerate(self.log[: self.known], 1) if entry[1] == command), "
         "None)\n"
         "            if number is not None:\n"
         "                for request in self.clients.pop(command):\n",
         "        for number in list(self.clients):\n"
         "            if number <= self.known:\n"
         "                for request in self.clients.pop(number):\n"),
        ("self.leader, self.clients = None, {}", "self.leader = None"),
    ),
    Mistake(
        "an empty command is none", "any_majority_makes_progress",
        "A command may be empty, and may contain any characters.",
        ("if not any(entry[1] == command for entry in self.log):",
         "if command and not any(entry[1] == command for entry in self.log):"),
    ),
    Mistake(
        "three votes are always needed", "any_majority_makes_progress",
        "One of three nodes is down. How many nodes are a majority?",
        ("if len(self.yes) > (len(self.me.peers) + 1) // 2:", "if len(self.yes) > 2:"),
    ),
    Mistake(
        "hands over its own entries", "any_majority_makes_progress",
        "A no-op entry of the leader is not a client's command. Do not deliver it.",
        ("                self.append(None)", '                self.append(f"term {self.term}")'),
    ),
    Mistake(
        "a yes to the question before counts as a vote", "committed_commands_are_never_lost",
        "A vote arrives late. Does it belong to the present term and round of the election?",
        ("if question != self.question:", "if False:"), origin=GUIDE,
    ),
    Mistake(
        "who has led never votes again", "any_majority_makes_progress",
        "A leader learns of a later term. Does it become a follower that votes and times out again?",
        ("        if self.leader == self.me.name:\n            self.calm = False\n            self.on_start()\n", ""),
    ),
    Mistake(
        "remembers a command whose entry was replaced", "a_repeated_command_counts_once",
        "The entry of this command was replaced. Does a table still refer to it?",
        ("        self.delivered = 0\n", "        self.delivered, self.appended = 0, set()\n"),
        (IS_NEW, f"{IS_NEW[:-1]} and command not in self.appended:\n            self.appended.add(command)"),
    ),
    Mistake(
        "looks for a retried command in the last 64 entries", "a_repeated_command_counts_once",
        "The client missed the reply and retries. Do you recognize the retry?",
        (IS_NEW, IS_NEW.replace("self.log", "self.log[-64:]")),
    ),
    Mistake(
        "recognizes only the commands since its start", "a_repeated_command_counts_once",
        "The client missed the reply and retries. Do you recognize the retry?",
        ("        self.delivered = 0\n", "        self.delivered, self.restored = 0, len(self.log)\n"),
        (IS_NEW, IS_NEW.replace("self.log", "self.log[self.restored :]")),
    ),
    Mistake(
        "a text marks its no-op entries", "any_majority_makes_progress",
        "A command may be empty, and may contain any characters.",
        ("self.append(None)", 'self.append("noop")'), ("if command is not None:", 'if command != "noop":'),
    ),
    Mistake(
        "the election timeout grows without a limit", "any_majority_makes_progress",
        "No majority existed for two minutes. Did your timeouts grow too long?",
        ("        self.calm = False\n        self.question,",
         "        self.calm, self.failures = False, 0\n        self.question,"),
        ("0.5 + 0.5 * self.me.random.random()", "(0.5 + 0.5 * self.me.random.random()) * 1.3 ** self.failures"),
        ('            self.ask("would you",', '            self.failures += 1\n            self.ask("would you",'),
        ("self.leader, self.calm = sender, True", "self.leader, self.calm, self.failures = sender, True, 0"),
    ),
    Mistake(
        "saves its term but not its vote", "all_logs_agree", FORGOTTEN,
        ("self.me.save([self.term, self.voted,", "self.me.save([self.term, None,"),
        origin="Ongaro and Ousterhout (2014), figure 2: votedFor is persistent state",
    ),
]  # fmt: skip
